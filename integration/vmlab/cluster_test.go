//go:build vm

package vmlab

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

const (
	// commandTimeout limits one picket command. Under TCG, a TLS handshake alone takes tens of milliseconds.
	commandTimeout = 30 * time.Second
	formTimeout    = 3 * time.Minute
	// pollInterval is the pause between two queries. It is long because a machine has one slow core.
	pollInterval = 500 * time.Millisecond
)

// clusterTiming allows for three machines under TCG on two busy cores. All of them can stall for 3 s, and a leader that steps down then
// may get no successor before the leases expire. The drain time is shortened, because no writes are in flight to the shared disk once
// QEMU has exited.
const (
	clusterTiming = "{profile: cautious, drain: 2s, raft_heartbeat: 2s, raft_election: 2s, disk_stall: 4s, " + leaseTiming + "}"
	leaseTiming   = "lease: 19s, watchdog: 19s"
)

// clusterConfig returns the standard cluster configuration: the group web, and a BMC and a watchdog for each
// machine. A virtual or software watchdog counts as fencing evidence only if anyEvidence is true.
//
// The BMCs use cipher suite 3, the only one that ipmi_sim supports.
func clusterConfig(anyEvidence bool) string {
	var b strings.Builder
	b.WriteString("cluster: demo\nquarantine: off\ntiming: " + clusterTiming + "\nheartbeat: {interval: 500ms, warn: 2s, dead: 4s}\n")
	if anyEvidence {
		b.WriteString("watchdog_evidence: any\n")
	}
	b.WriteString("nodes:\n")
	for i := range 3 {
		fmt.Fprintf(&b, "  node%d:\n    fence:\n      - ipmitool: -I lanplus -H %s -U %s -f /etc/picket/bmc -C 3\n      - watchdog: {}\n", i+1, BMCAddr(i), BMCUser)
	}
	fmt.Fprintf(&b, "groups:\n  web:\n    nodes: [node1, node2]\n    failback: true\n    resources:\n      - ip: %s/24\n        interface: eth0\n", vip)
	fmt.Fprintf(&b, "      - filesystem: /webdata\n        device: %s\n        type: ext4\n", proto.SharedDisk)
	return b.String()
}

// runPicket runs a picket command in a machine. The caller must check the exit code.
func runPicket(t testing.TB, ctx context.Context, m *Machine, args ...string) proto.Response {
	t.Helper()
	timeout := commandTimeout
	if args[0] == "reload" { // It waits for a trial run of the program, and then for the new daemon.
		timeout *= 3
	}
	a, err := m.Do(ctx, proto.Request{Argv: append([]string{"/bin/picket"}, args...), TimeoutMS: timeout.Milliseconds()})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func writeGuestFile(t testing.TB, ctx context.Context, m *Machine, path, text string, mode uint32) {
	t.Helper()
	if a, err := m.Do(ctx, proto.Request{File: path, Stdin: []byte(text), Mode: mode}); err != nil || a.Exit != 0 {
		t.Fatal(m.Name, path, err, string(a.Err))
	}
}

// machineStatus returns the cluster's status from one machine, or the zero Status if the daemon does not
// respond.
func machineStatus(t testing.TB, ctx context.Context, m *Machine) (s cluster.Status) {
	t.Helper()
	s, _ = (&testCluster{ctx: ctx}).statusOf(m)
	return s
}

// awaitMachineStatus polls a machine's status until it satisfies cond, and fails the test on timeout.
func awaitMachineStatus(t testing.TB, ctx context.Context, m *Machine, within time.Duration, what string, cond func(cluster.Status) bool) cluster.Status {
	t.Helper()
	for end := time.Now().Add(within); ; time.Sleep(pollInterval) {
		s := machineStatus(t, ctx, m)
		if cond(s) {
			return s
		}
		if time.Now().After(end) {
			t.Fatalf("timed out after %v waiting for \"%s\": %s\n%s", within, what, runPicket(t, ctx, m, "status").Out, mustExec(t, ctx, m, "tail", "-n", "30", "/var/log/picket"))
		}
	}
}

// formCluster creates a cluster as an administrator would, with picket init, token create, join and apply.
func formCluster(t *testing.T, ctx context.Context, l *Lab) {
	formClusterWith(t, ctx, l, clusterConfig(true))
}

// formClusterWith is like formCluster, but applies the given cluster configuration.
func formClusterWith(t *testing.T, ctx context.Context, l *Lab, config string) {
	t.Helper()
	joinMachines(t, ctx, l, config)
	// Do not wait for the state ok, because status warns permanently about "watchdog_evidence: any" and about
	// watchdogs that have not been drilled.
	awaitMachineStatus(t, ctx, l.Machines[0], formTimeout, "web runs on node1", func(s cluster.Status) bool {
		return s.Group("web").Owner == "node1" && s.Group("web").State == "running"
	})
}

// joinMachines creates the cluster and applies the configuration, without waiting for its groups.
func joinMachines(t *testing.T, ctx context.Context, l *Lab, config string) {
	t.Helper()
	one := l.Machines[0]
	links := func(i int) []string {
		return []string{"--link", "eth0=" + Addr(i, Public).String(), "--link", "eth1=" + Addr(i, Heartbeat).String(), "--no-start"}
	}
	mustPicket := func(m *Machine, args ...string) string {
		t.Helper()
		a := runPicket(t, ctx, m, args...)
		// Exit code 3 means that there is no leader at the moment. Elections are frequent on a busy host.
		for end := time.Now().Add(formTimeout); a.Exit == 3 && time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
			a = runPicket(t, ctx, m, args...)
		}
		if a.Exit != 0 {
			t.Fatalf("%s: picket %s: exit %d: %s%s", m.Name, strings.Join(args, " "), a.Exit, a.Out, a.Err)
		}
		return string(a.Out)
	}
	for _, m := range l.Machines {
		writeGuestFile(t, ctx, m, "/etc/picket/bmc", BMCPassword+"\n", 0o600)
		mustExec(t, ctx, m, "touch", "/run/no-picket")
	}
	// A machine has a single emulated core, so a realtime daemon would delay the lab's requests.
	startDaemon := func(m *Machine) {
		mustExec(t, ctx, m, "sh", "-c", "sed -i 's/^realtime:.*/realtime: off/' /etc/picket/node.yaml && rm /run/no-picket")
	}
	mustPicket(one, append([]string{"init", "--name", "node1", "--cluster", "demo"}, links(0)...)...)
	startDaemon(one)
	awaitMachineStatus(t, ctx, one, formTimeout, "a leader", func(s cluster.Status) bool { return s.Leader == "node1" && s.Quorum.OK })
	apply := func(text string) {
		t.Helper()
		writeGuestFile(t, ctx, one, "/tmp/cluster.yaml", text, 0o600)
		mustPicket(one, "apply", "/tmp/cluster.yaml")
	}
	// Apply the cautious timing first. With the default timing, constant elections and TLS handshakes among
	// three machines saturate two CPUs, and the cluster may never form on a slow host.
	apply(config[:strings.Index(config, "groups:")])
	mustPicket(one, "reload") // The new timing requires a reload. Nodes that join later start with it.
	for i, m := range l.Machines[1:] {
		token := regexp.MustCompile(`picket1\.[a-z0-9]+\.[a-z0-9]+`).FindString(mustPicket(one, "token", "create"))
		join := append([]string{"join", Addr(0, Public).String(), "--token", token, "--name", m.Name}, links(i+1)...)
		// Connections occasionally break on a busy host. The command's error says when it can be retried.
		for range 4 {
			if a := runPicket(t, ctx, m, join...); a.Exit == 0 || !strings.Contains(string(a.Err), "rerun the command") {
				break
			}
			time.Sleep(time.Second)
		}
		if a := mustExec(t, ctx, m, "ls", "/etc/picket/"); !strings.Contains(a, "node.yaml") {
			mustPicket(m, join...)
		}
		startDaemon(m)
	}
	awaitMachineStatus(t, ctx, one, formTimeout, "every machine votes", func(s cluster.Status) bool {
		return s.Quorum.Voters == len(l.Machines) && s.Quorum.Reachable == len(l.Machines)
	})
	apply(config)
}
