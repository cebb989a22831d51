package core

import (
	"testing"
	"time"
)

// TestRejoin checks the case in which n2 loses its disk, and is removed and admitted again while another change
// of the Raft configuration is in progress. The old server must be removed before the new one is added, because
// its votes and its log are lost.
func TestRejoin(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "mint d ttl=99999999999"), Options{HasRecord: true})
	b.becomeLeader()
	b.advance(500*time.Millisecond, "n3")
	b.c.lead.configChange = "n4"
	b.takeActions()
	b.commit("remove n2")
	b.advance(100*time.Millisecond, "n3")
	b.commit("admit n2 member eth0=10.0.0.2 tok=d")
	b.step(MembershipDone{Name: "n4"})
	b.advance(time.Second, "n3", "n2")
	changes := func() (out []Membership) {
		for _, a := range b.takeActions() {
			if m, ok := a.(Membership); ok {
				out = append(out, m)
			}
		}
		return out
	}
	if got := changes(); len(got) != 1 || got[0] != (Membership{Name: "n2", Remove: true}) {
		t.Errorf("got membership changes %+v, want the removal of n2", got)
	}
	b.step(Servers{List: []Server{{"n1", true}, {"n3", true}}})
	b.step(MembershipDone{Name: "n2"})
	b.advance(time.Second, "n3", "n2")
	if got := changes(); len(got) != 1 || got[0] != (Membership{Name: "n2"}) {
		t.Errorf("got membership changes %+v after the removal, want n2 added as a non-voter", got)
	}
}

// TestRejoinUnderAnotherLeader checks that a new leader removes the old server of a node that was removed and
// admitted again under its predecessor, even if the node announces itself before the removal can begin.
func TestRejoinUnderAnotherLeader(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "mint d ttl=99999999999", "remove n2",
		"admit n2 member eth0=10.0.0.2 tok=d"), Options{HasRecord: true})
	b.step(Leadership{Leader: "n1", Term: 2})
	b.c.lead.configChange = "n4"
	b.step(BarrierDone{Term: 2, OK: true})
	b.commit("up n2 boot=b2")
	b.advance(time.Second, "n2", "n3")
	b.takeActions()
	b.step(MembershipDone{Name: "n4"})
	b.advance(100*time.Millisecond, "n2", "n3")
	if trace := b.takeTrace(); countLines(trace, "member n2 voter=false remove=true") != 1 {
		t.Errorf("the old n2 was not removed as a voter exactly once:\n%s", trace)
	}
}

// TestRejoinIsNotRepeatedAfterRestart checks that a leader that replays its log after all nodes have restarted
// does not act on the removal of a node that has since joined again.
func TestRejoinIsNotRepeatedAfterRestart(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "mint d ttl=99999999999"), Options{HasRecord: true})
	b.step(Leadership{Leader: "n1", Term: 2})
	b.commit("remove n2")
	b.commit("admit n2 member eth0=10.0.0.2 tok=d")
	b.commit("up n2 boot=b2")
	b.step(BarrierDone{Term: 2, OK: true})
	b.advance(time.Second, "n2", "n3")
	if trace := b.takeTrace(); countLines(trace, "member n2") != 0 {
		t.Errorf("the membership of the rejoined n2 was changed:\n%s", trace)
	}
}
