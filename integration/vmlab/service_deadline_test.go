//go:build vm

package vmlab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/internal/overlap"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/wait"
)

// TestServiceDeadline checks on kernels with and without tcx that the service of a frozen daemon stops responding, stays
// silent when the daemon is killed, and is reachable again under the next daemon.
func TestServiceDeadline(t *testing.T) {
	for _, suite := range []string{suiteWithTCX, suiteWithoutTCX} {
		t.Run(suite, func(t *testing.T) {
			s := startDeadlineLab(t, suite, func(o *Options, _ Distro) {
				o.Names = []string{"node1"}
				o.Files = map[string]string{"bin/server": overlap.BuildServer(t, t.TempDir())}
			})
			defer s.logOnFailure()
			s.testServiceDeadline()
		})
	}
}

const (
	observedScript  = "/etc/picket/scripts/web"
	observedService = "      - script: " + observedScript + "\n        may_run_twice: true\n"
	observerAddress = "192.168.60.240"

	observedPort, unmanagedPort = 8001, 8002
)

// installObservedServers installs the group's service, and starts a second server that picket does not manage.
func (s *scenario) installObservedServers(m *Machine) {
	mustExec(s, s.ctx, m, "mkdir", "-p", "/etc/picket/scripts")
	writeGuestFile(s, s.ctx, m, observedScript, overlap.Script("/bin/server", observedPort), 0o755)
	mustExec(s, s.ctx, m, "sh", "-c", overlap.Script("/bin/server", unmanagedPort), "-", "start")
}

func (s *scenario) awaitServicesCovered() {
	s.awaitStatus("the deadline covers the service", formTimeout, func(st cluster.Status) bool { return st.Group("web").Deadline.Covers == "services" })
}

func (s *scenario) addObservingClient() overlap.Client {
	host, err := s.l.network.addHost("reader", bridgeName(Public), observerAddress)
	s.must(err)
	return overlap.Client{Name: "client", Enter: host.runInNamespace}
}

// watchObservedServers connects to both servers on the owner m, and waits for their answers.
func (s *scenario) watchObservedServers(client overlap.Client, m *Machine) (web, unmanaged *overlap.Observer) {
	own := Addr(m.Index, Public).String()
	web, unmanaged = overlap.New(s), overlap.New(s)
	web.Watch(client, vip, observedPort, overlap.Stream, overlap.NewStreams)
	web.Watch(client, own, observedPort, overlap.Stream, overlap.NewStreams, overlap.Datagrams)
	unmanaged.Watch(client, own, unmanagedPort, overlap.Stream, overlap.NewStreams)
	web.AwaitServed(m.Name)
	unmanaged.AwaitServed(m.Name)
	return web, unmanaged
}

func (s *scenario) testServiceDeadline() {
	m := s.node("node1")
	s.installObservedServers(m)
	formClusterWith(s.T, s.ctx, s.l, "single_node: accepted\n"+expiryConfig("{profile: cautious}", "node1")+observedService)
	s.awaitServicesCovered()
	client := s.addObservingClient()
	web, unmanaged := s.watchObservedServers(client, m)

	mustExec(s, s.ctx, m, "sh", "-c", "touch /run/no-picket; killall -STOP picket")
	// The other server shows that the machine was not merely slow.
	heardSince := func(since time.Time) map[overlap.Path]time.Duration {
		for range 5 {
			unmanaged.AwaitServed(m.Name)
		}
		return web.Heard(m.Name, since)
	}
	wait.Until(s, commandTimeout, "the service is silent", func() bool { return len(heardSince(time.Now())) == 0 })
	silenced := time.Now()
	mustExec(s, s.ctx, m, "sh", "-c", "killall -KILL picket || true") // The kernel kills a daemon that froze while it extended an address.
	mustExec(s, s.ctx, m, observedScript, "status")                   // The silence of a stopped service would prove nothing.
	for path := range heardSince(silenced) {
		s.Errorf("%s: the service answers again without a daemon", path)
	}

	web.Stop()
	mustExec(s, s.ctx, m, "rm", "/run/no-picket")
	again := overlap.New(s)
	again.Watch(client, vip, observedPort, overlap.NewStreams)
	again.Watch(client, Addr(m.Index, Public).String(), observedPort, overlap.NewStreams)
	again.AwaitServed(m.Name)
}

// TestServiceDeadlineFailover checks that no client hears a former owner after the takeover: by virtual IP, by node address, or
// through a port that is forwarded to a server outside the group.
func TestServiceDeadlineFailover(t *testing.T) {
	const forwardedPort = 8003
	s := startDeadlineLab(t, suiteWithTCX, func(o *Options, distro Distro) {
		files, err := distro.ProgramFiles("usr/sbin/nft")
		if err != nil {
			t.Fatal(err)
		}
		o.Lean = true
		files["bin/server"] = overlap.BuildServer(t, t.TempDir())
		o.Files, o.Modules = files, []string{"nf_tables", "nft_chain_nat", "nft_nat", "nft_fib_ipv4", "nf_conntrack_netlink"}
	})
	defer s.logOnFailure()
	for _, m := range s.l.Machines {
		s.installObservedServers(m)
		mustExec(s, s.ctx, m, "nft", fmt.Sprintf(`add table ip ports; add chain ip ports in { type nat hook prerouting priority -100; }
			add rule ip ports in fib daddr type local tcp dport %d dnat to %v:%d`, forwardedPort, Addr(m.Index, Public), unmanagedPort))
	}
	// Three emulated machines that also serve clients stall for seconds on two cores.
	_, nodesAndGroup, _ := strings.Cut(expiryConfig("", "node1", "node2", "node3"), "\nnodes:")
	formClusterWith(t, s.ctx, s.l, storageTiming+"nodes:"+nodesAndGroup+observedService)
	client := s.addObservingClient()
	const partition = `nft 'add table ip cut; add chain ip cut in { type filter hook input priority 0; }
		add chain ip cut out { type filter hook output priority 0; }
		add rule ip cut in iif != lo ip saddr != ` + observerAddress + ` drop; add rule ip cut out oif != lo ip daddr != ` + observerAddress + ` drop'`
	for _, fault := range []struct{ inject, repair string }{
		{"touch /run/no-picket; killall -STOP picket", "killall -CONT picket; rm /run/no-picket"},
		{"touch /run/no-picket; killall -KILL picket", "rm /run/no-picket"},
		{partition, "nft delete table ip cut"},
	} {
		t.Log(fault.inject)
		old := s.node(s.awaitArmed())
		s.awaitServicesCovered()
		web, unmanaged := s.watchObservedServers(client, old)
		web.Watch(client, vip, forwardedPort, overlap.Stream, overlap.NewStreams)
		web.AwaitServed(old.Name)
		for _, m := range s.l.Machines {
			if m != old {
				web.WatchSuccessor(client, Addr(m.Index, Public).String(), observedPort, overlap.NewStreams)
			}
		}
		mustExec(s, s.ctx, old, "sh", "-c", fault.inject)
		web.AwaitTakeover(old.Name)
		wait.Until(s, commandTimeout, "the address has expired", func() bool { return !s.listsVIP(old.Name) })
		unmanaged.AwaitServed(old.Name)
		mustExec(s, s.ctx, old, "sh", "-c", fault.repair)
		s.awaitArmed()
		web.AssertNoOverlap(old.Name)
		web.Stop()
		unmanaged.Stop()
	}
}
