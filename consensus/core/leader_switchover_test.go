package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestSwitchoverWaitsForAddressProbe checks that a group is revoked for a switchover only after its next owner
// has had time to probe for its addresses, and that a group that is simply being stopped is revoked
// immediately.
func TestSwitchoverWaitsForAddressProbe(t *testing.T) {
	for _, c := range []struct {
		name  string
		lines []string
		waits bool
	}{
		{"standby", []string{"standby n1"}, true},
		{"move", []string{"move web n2"}, true},
		{"stopped for good", []string{"want web stopped"}, false},
	} {
		s := clusterState(t, "up n3 boot=a session=77", "up n1 boot=x", "up n2 boot=y", "grant web n1", "started web")
		b := newTestNode(t, "n3", s, Options{HasRecord: true})
		b.becomeLeader()
		b.advance(time.Second, "n1", "n2")
		b.takeActions()
		for _, l := range c.lines {
			b.commit(l)
		}
		b.step(Tick{})
		trace := b.takeTrace()
		told, asked := countLines(trace, "send n2 ready"), countLines(trace, "propose Revoke")
		if c.waits && (told != 1 || asked != 0) || !c.waits && (told != 0 || asked != 1) {
			t.Errorf("%s: wrong number of ready messages or revokes in the first step:\n%s", c.name, trace)
		}
		if b.advance(100*time.Millisecond, "n1", "n2"); c.waits {
			if trace = b.takeTrace(); countLines(trace, "ready") != 0 || countLines(trace, "propose Revoke") != 1 {
				t.Errorf("%s: want one revoke and no further ready message after the probe; trace:\n%s", c.name, trace)
			}
		}
	}
}

// TestCanceledSwitchoverNoticeIsNotReused checks that the notice for a canceled switchover does not count for a
// later one.
func TestCanceledSwitchoverNoticeIsNotReused(t *testing.T) {
	s := clusterState(t, "up n3 boot=a session=77", "up n1 boot=x", "up n2 boot=y", "grant web n1", "started web")
	b := newTestNode(t, "n3", s, Options{HasRecord: true})
	b.becomeLeader()
	b.advance(time.Second, "n1", "n2")
	b.commit("standby n1")
	b.step(Tick{})
	b.commit("standby n1 off")
	b.advance(time.Second, "n1", "n2")
	b.takeActions()
	b.commit("standby n1")
	b.step(Tick{})
	if trace := b.takeTrace(); countLines(trace, "send n2 ready") != 1 || countLines(trace, "propose Revoke") != 0 {
		t.Errorf("%s", trace)
	}
}

// TestReadyMessageTriggersPrepare checks that a Ready message makes a node prepare the group and name its
// current owner, but only if the group exists and the epoch is current.
func TestReadyMessageTriggersPrepare(t *testing.T) {
	s := clusterState(t, "up n3 boot=c", "up n2 boot=b", "up n1 boot=a session=77", "grant web n2", "started web")
	epoch := s.Group("web").Epoch
	for _, c := range []struct {
		name  string
		ready Ready
		want  int
	}{
		{"a group of another node", Ready{"web", epoch}, 1},
		{"an earlier epoch", Ready{"web", epoch - 1}, 0},
		{"no group", Ready{"db", epoch}, 0},
	} {
		b := newTestNode(t, "n1", s, Options{HasRecord: true})
		b.becomeFollower()
		b.commitReports()
		b.advance(200*time.Millisecond, "n3")
		b.takeActions()
		b.step(Received{From: "n3", Msg: Message{Ready: &c.ready}})
		n := 0
		for _, a := range b.takeActions() {
			switch a := a.(type) {
			case Prepare:
				if n++; a.Former != ids.Node("n2") {
					t.Errorf("%s: Prepare names %q as the former owner, want n2", c.name, a.Former)
				}
			case Run, Propose:
				t.Errorf("%s: %+v", c.name, a)
			}
		}
		wantCount(t, c.name, n, c.want)
	}
}
