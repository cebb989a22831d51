//go:build vm

package vmlab

import (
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

func (s *scenario) testServiceDeadline() {
	const script, port, unmanagedPort = "/etc/picket/scripts/web", 8001, 8002
	m := s.node("node1")
	mustExec(s, s.ctx, m, "mkdir", "-p", "/etc/picket/scripts")
	writeGuestFile(s, s.ctx, m, script, overlap.Script("/bin/server", port), 0o755)
	mustExec(s, s.ctx, m, "sh", "-c", overlap.Script("/bin/server", unmanagedPort), "-", "start")
	formClusterWith(s.T, s.ctx, s.l, "single_node: accepted\n"+expiryConfig("{profile: cautious}", "node1")+
		"      - script: "+script+"\n    deadline_covers: services\n")
	s.awaitStatus("the deadline covers the service", formTimeout, func(st cluster.Status) bool { return st.Group("web").Deadline.Covers == "services" })

	host, err := s.l.network.addHost("reader", bridgeName(Public), "192.168.60.240")
	s.must(err)
	client, own := overlap.Client{Name: "client", Enter: host.runInNamespace}, Addr(m.Index, Public).String()
	web, unmanaged := overlap.New(s), overlap.New(s)
	web.Watch(client, vip, port, overlap.Stream, overlap.NewStreams)
	web.Watch(client, own, port, overlap.Stream, overlap.NewStreams, overlap.Datagrams)
	unmanaged.Watch(client, own, unmanagedPort, overlap.Stream, overlap.NewStreams)
	web.AwaitServed(m.Name)
	unmanaged.AwaitServed(m.Name)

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
	mustExec(s, s.ctx, m, script, "status")                           // The silence of a stopped service would prove nothing.
	for path := range heardSince(silenced) {
		s.Errorf("%s: the service answers again without a daemon", path)
	}

	web.Stop()
	mustExec(s, s.ctx, m, "rm", "/run/no-picket")
	again := overlap.New(s)
	again.Watch(client, vip, port, overlap.NewStreams)
	again.Watch(client, own, port, overlap.NewStreams)
	again.AwaitServed(m.Name)
}
