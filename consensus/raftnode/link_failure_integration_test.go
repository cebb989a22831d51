//go:build integration

package raftnode

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/tier"
)

// firewall is a packetDropper that uses nftables in the test's own network namespace.
type firewall struct{ t *testing.T }

// withFirewall runs the calling test again in a new network namespace. It reports true only in that second run.
func withFirewall(t *testing.T) bool {
	t.Helper()
	for _, tool := range []string{"nft", "ip"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s to cut a link: %v", tool, err)
		}
	}
	if !testns.ReexecTest(t, unix.CLONE_NEWNET) {
		return false
	}
	mustRun(t, "ip", "link", "set", "lo", "up")
	mustRun(t, "nft", "add table inet cut; add chain inet cut in { type filter hook input priority 0; }")
	return true
}

func (f firewall) Cut(addr netip.Addr) {
	mustRun(f.t, "nft", fmt.Sprintf("add rule inet cut in ip saddr %s drop; add rule inet cut in ip daddr %[1]s drop", addr))
}

func (f firewall) Restore() { mustRun(f.t, "nft", "flush chain inet cut in") }

func mustRun(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
}

// tolerateLoad is a cluster.tuneOptions for tests that run in real time. With the default profile, a process
// that gets no CPU for 300 ms, or a write that takes 500 ms, correctly causes an election.
func tolerateLoad(o *Options) {
	o.Timing.DiskStall = 0
	setRaftTimeouts(o, time.Hour)
	if o.Name == "node1" {
		setRaftTimeouts(o, 3*time.Second)
	}
}

// TestSilentLinkFailure checks that the leader keeps its role when the kernel's firewall drops every packet on
// one of its two links. Only the slow tier uses the default profile, because that needs an idle machine; see
// also TestSilentLinkFailureInVirtualTime.
func TestSilentLinkFailure(t *testing.T) {
	t.Parallel()
	if !withFirewall(t) {
		return
	}
	c := newTCPCluster(t, 3, 2)
	if tier.Soak {
		testSilentLinkFailure(t, c, firewall{t}, []int{0, 1, 0, 1}, 3*time.Second)
		return
	}
	c.tuneOptions = tolerateLoad
	testSilentLinkFailure(t, c, firewall{t}, []int{0, 1}, time.Minute)
}

// TestDeposedCannotVerifyOverTCP checks the same as TestDeposedCannotVerify, with real packet loss and
// retransmission.
func TestDeposedCannotVerifyOverTCP(t *testing.T) {
	t.Parallel()
	if withFirewall(t) {
		testDeposedCannotVerify(t, newTCPCluster(t, 3, 1), firewall{t})
	}
}

// multiProcessCluster describes a three-node cluster in which node3 runs in a separate process.
type multiProcessCluster struct {
	CA   pki.CA
	Port uint16
}

const node3Env = "PICKET_TEST_NODE3"

func init() { children["node3"] = node3Child }

// node3Child runs node3 for TestTransferToUnreachableFollower until its standard input is closed.
func node3Child(t *testing.T) {
	var a multiProcessCluster
	if err := json.Unmarshal([]byte(os.Getenv(node3Env)), &a); err != nil {
		t.Fatal(err)
	}
	c := a.newLocalPart(t, func(m *member) bool { return m.name == "node3" })
	c.start(c.members[2])
	fmt.Println("READY")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// newLocalPart returns the cluster with meshes for the members that run in this process.
func (a multiProcessCluster) newLocalPart(t *testing.T, isLocal func(*member) bool) *cluster {
	c := newPartialCluster(t, nil, a.CA, a.Port, 3, 1, isLocal)
	if !tier.Soak {
		c.tuneOptions = tolerateLoad
	}
	return c
}

// TestTransferToUnreachableFollower checks transfers to a follower that is cut off, or whose process is
// stopped, just after it has responded. The first transfer must block proposals for no more than one election
// timeout, and later ones must not block them.
//
// Only make soak checks the duration in real time; see also TestTransferToUnreachableFollowerInVirtualTime.
func TestTransferToUnreachableFollower(t *testing.T) {
	t.Parallel()
	if !withFirewall(t) {
		return
	}
	test := func(t *testing.T, disconnect func(to *member, pid int)) {
		a := multiProcessCluster{newCA(t, "test"), freeport.Find(t)}
		c := a.newLocalPart(t, func(m *member) bool { return m.name != "node3" })
		pid := runNode3(t, a)
		if gap := transferToUnreachable(t, c, func(to *member) { disconnect(to, pid) }); tier.Soak && gap > 2*c.timing.RaftElection {
			t.Errorf("no entry was accepted for %v", gap)
		}
	}
	t.Run("stopped", func(t *testing.T) {
		test(t, func(_ *member, pid int) {
			if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
				t.Fatal(err)
			}
		})
	})
	t.Run("cut-off", func(t *testing.T) {
		test(t, func(to *member, _ int) { firewall{t}.Cut(to.addrs[0]) })
	})
}

func runNode3(t *testing.T, a multiProcessCluster) (pid int) {
	t.Helper()
	b, err := json.Marshal(a)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childEnv+"=node3", node3Env+"="+string(b))
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGCONT)
		in.Close()
		_ = cmd.Wait()
	})
	for s := bufio.NewScanner(out); s.Scan(); {
		if s.Text() == "READY" {
			return cmd.Process.Pid
		}
	}
	t.Fatal("node3 did not start")
	return 0
}
