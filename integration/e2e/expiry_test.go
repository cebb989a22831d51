//go:build integration

package e2e

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// withoutDevices is a cluster file whose nodes have no fence device, and whose group proves itself by the expiry of its
// addresses.
func withoutDevices(resources string) string {
	return "cluster: demo\ntiming: " + timing + "\nquarantine: off\nnodes: {node1: {}, node2: {}, node3: {}}\n" +
		"groups:\n  " + cluster.Web + ":\n    nodes: [node1, node2, node3]\n    proof: expiry\n    resources:\n" + resources
}

// TestExpiry: a cluster without any fence device takes over what only has addresses, once the kernel of the lost owner
// has removed them. No machine is reset or switched off for it.
func TestExpiry(t *testing.T) {
	w := form(t, func(o *cluster.Options) {
		o.VIPs = []netip.Addr{netip.MustParseAddr(cluster.VIP), netip.MustParseAddr(vip6)}
		o.File = withoutDevices(resource(cluster.VIP+"/24") + resource(vip6+"/64"))
	})
	boot := func(s *story, n string) string {
		st, err := s.Lab.Node(s.ctx, n)
		s.must(err)
		return string(st.Boot)
	}
	lose := func(play func(string, func(*story)), what string, reboots bool, do, undo func(*story)) {
		play(what, func(s *story) {
			was := boot(s, s.owner)
			do(s)
			s.await("another node has the group", func(st cluster.Status) bool {
				return running(st) && st.Group(cluster.Web).Owner != s.owner
			})
			if why := s.picket(s.others()[0], "events"); !strings.Contains(why, "have expired on "+s.owner) {
				s.Errorf("no event tells of the proof:\n%s", why)
			}
			undo(s)
			s.well()
			s.noFence()
			s.noPower("")
			if now := boot(s, s.owner); (now != was) != reboots {
				s.Errorf("%s had boot %s, and has %s", s.owner, was, now)
			}
		})
	}
	// Nobody renews the addresses of a killed daemon, nor of one that is stopped.
	lose(w.slowStory, "killed", false, func(s *story) { s.must(s.Lab.Kill(s.ctx, s.owner)) },
		func(s *story) { s.must(s.Lab.StartDaemon(s.ctx, s.owner)) })
	lose(w.story, "stopped", false, func(s *story) { s.must(s.Lab.Pause(s.ctx, s.owner)) }, (*story).resumeOwner)
	lose(w.story, "cut-off", false, func(s *story) { s.split(s.owner, netlab.Both) },
		func(s *story) { s.must(s.Lab.Heal(s.ctx, "", "")) })
	lose(w.story, "without-power", true, func(s *story) { s.must(s.Lab.Power(s.ctx, s.owner, false)) },
		func(s *story) { s.must(s.Lab.Power(s.ctx, s.owner, true)) })
	w.story("moves", func(s *story) {
		to := s.others()[0]
		s.picket(s.owner, "group", "move", cluster.Web, "--to", to)
		s.await(
			"it has moved",
			func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner == to },
		)
		s.unmovedFor(to, 4*time.Second)
		s.noFence()
	})
}

// resumeOwner continues the paused daemon of the former owner, or starts a new one if the kernel has killed it. The
// kernel does so when the pause interrupts the extension of an address (see package deadline), and a test cannot choose
// where its signal arrives. That timer expires before the addresses do, so the outcome is settled after a takeover.
func (s *story) resumeOwner() {
	s.Helper()
	node, err := s.Lab.Node(s.ctx, s.owner)
	s.must(err)
	switch {
	case node.Daemon == "paused":
		s.must(s.Lab.Resume(s.ctx, s.owner))
	case node.ExitCode == 128+int(syscall.SIGKILL):
		s.Logf("the daemon on %s was paused while it extended an address, and the kernel killed it", s.owner)
		s.must(s.Lab.StartDaemon(s.ctx, s.owner))
	default:
		s.Fatalf("the paused daemon on %s is %s, and its last exit code is %d", s.owner, node.Daemon, node.ExitCode)
	}
}

// unmovedFor watches a group that runs on a node for longer than its addresses live.
func (s *story) unmovedFor(node string, d time.Duration) {
	s.Helper()
	s.stays("it runs on", d, func(st cluster.Status) bool { return running(st) && st.Group(cluster.Web).Owner == node })
}
