package core

import (
	"testing"
	"time"
)

// TestRejoin: n2's disk is lost; it is removed and joined anew while another change of raft's servers is under way. The
// server of the old n2 goes before the new one is a server: its votes and its log are lost.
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
		t.Errorf("changes of the servers: %+v", got)
	}
	b.step(Servers{List: []Server{{"n1", true}, {"n3", true}}})
	b.step(MembershipDone{Name: "n2"})
	b.advance(time.Second, "n3", "n2")
	if got := changes(); len(got) != 1 || got[0] != (Membership{Name: "n2"}) {
		t.Errorf("changes of the servers after that: %+v", got)
	}
}

// TestRejoinUnderAnotherLeader: the leader that saw n2 removed and admitted anew is gone before the server of the old
// n2 is. The next one takes it out all the same, also when n2 has announced itself before it comes to that.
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
		t.Errorf("the old vote stays:\n%s", trace)
	}
}

// After all nodes have restarted, the first leader applies the log again, including the removal of a node that has long
// since joined again.
func TestRejoinIsNotRepeatedAfterRestart(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "mint d ttl=99999999999"), Options{HasRecord: true})
	b.step(Leadership{Leader: "n1", Term: 2})
	b.commit("remove n2")
	b.commit("admit n2 member eth0=10.0.0.2 tok=d")
	b.commit("up n2 boot=b2")
	b.step(BarrierDone{Term: 2, OK: true})
	b.advance(time.Second, "n2", "n3")
	if trace := b.takeTrace(); countLines(trace, "member n2") != 0 {
		t.Errorf("the new n2 loses its vote:\n%s", trace)
	}
}
