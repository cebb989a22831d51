//go:build integration && slow

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/internal/keepalived"
	"github.com/picket-ha/picket/integration/internal/overlap"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestCompareFormerOwners runs keepalived and Patroni with the clients of TestServiceDeadlineFaults, and logs where the
// former owner is still heard. It checks only that another node takes over. No service manager restarts a killed daemon,
// and Patroni has no watchdog.
func TestCompareFormerOwners(t *testing.T) {
	if os.Getenv("PICKET_PEERS") == "" {
		t.Skip("takes minutes and does not test picket: set PICKET_PEERS")
	}
	if os.Getuid() != 0 {
		t.Skip("needs root, to open sockets in the lab's network namespaces")
	}
	requirePrograms(t, "keepalived", "patroni", "etcd", "psql", "curl")
	for name, observe := range map[string]func(*scenario, ownerFault){"keepalived": observeKeepalived, "patroni": observePatroni} {
		for _, fault := range []ownerFault{partitionFault, killFault, freezeFault} {
			t.Run(name+"-"+fault.name, func(t *testing.T) {
				t.Parallel()
				// keepalived calls setgroups(2) before it runs a script, which the lab's user namespace does not allow.
				tc := newClusterWithoutPicket(t, func(o *netlab.Options) { o.Privileged = name == "keepalived" })
				observe(&scenario{Cluster: tc.Cluster, T: t, ctx: t.Context(), owner: "node1"}, fault)
			})
		}
	}
}

// injectInto is like inject for a daemon that consists of all processes with the given name in the owner's PID namespace.
func (f ownerFault) injectInto(s *scenario, program string) {
	if f.partition != "" {
		s.separateFromPeers(s.owner, f.partition)
	}
	if f.signal != "" {
		pids := strings.Fields(s.runOn(s.owner, "pgrep", "-x", program))
		for _, signal := range []string{"STOP", f.signal} { // No process gets to react to the end of another.
			s.runOn(s.owner, append([]string{"kill", "-" + signal}, pids...)...)
		}
	}
}

func observeKeepalived(s *scenario, fault ownerFault) {
	s.installServers()
	conf := keepalived.Default
	conf.Options = `notify_master "/etc/picket/scripts/web start" root` + "\n" + `notify_backup "/etc/picket/scripts/web stop" root`
	for i, n := range serviceNodes {
		s.must(conf.Write(filepath.Join(s.Lab.Dir(), "nodes", n, "etc"), n, i))
		s.runOn(n, "sh", "-ec", startContainer+"\nsetsid "+strings.Join(keepalived.Command, " ")+" >/etc/picket/keepalived.log 2>&1 &")
		s.retryShell(s.owner, "ip address | grep -F "+cluster.VIP+" && /etc/picket/scripts/web status || { cat /etc/picket/keepalived.log; false; }")
	}
	s.pinClientToOwner()
	o := s.watchWeb(s.newServiceClients(), scriptPort)
	fault.injectInto(s, "keepalived")
	s.logOverlap(o)
}

func observePatroni(s *scenario, fault ownerFault) {
	s.startPatroniCluster(patroniMinimumTiming)
	s.retryShell("node2", "curl -sf http://127.0.0.1:8008/synchronous")
	s.runOnClient("psql", "-U", "postgres", "-h", s.publicAddr(s.owner), "-c", overlap.CreateMarker)
	o := s.watchDB(s.newServiceClients(), "")
	fault.injectInto(s, "patroni")
	o.AwaitTakeover(s.owner)
	marker, committed := s.advanceMarker("node2")
	s.logOverlap(o)
	s.Logf("%d paths had outdated reads", len(o.OutdatedReads(marker, committed)))
}

// logOverlap watches for watchPeriod after the takeover, and logs until when each client heard the former owner.
func (s *scenario) logOverlap(o *overlap.Observer) {
	takeover := o.AwaitTakeover(s.owner)
	s.sleep(watchPeriod)
	heard := o.Overlap(s.owner)
	text := fmt.Sprintf("in %.1f s after the takeover, the former owner was heard on %d of %d paths", time.Since(takeover).Seconds(), len(heard), len(o.Paths()))
	for _, p := range o.Paths() {
		if heard[p] > 0 {
			text += fmt.Sprintf("\n%s: until %.1f s", p, heard[p].Seconds())
		}
	}
	s.Log(text)
}
