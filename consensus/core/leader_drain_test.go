package core

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// TestSlowDrainIsRenewed checks that a drain does not expire as long as its requester is waiting. The leader's own
// drain is never completed here, because nobody takes over the leadership.
func TestSlowDrainIsRenewed(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c", "want web stopped"), Options{HasRecord: true})
	b.becomeLeader()
	b.advance(secs, "n2", "n3")
	b.commit("drain n1 acquire")
	q := plan.DrainRequest{StopQuery: plan.StopQuery{Node: "n1"}, Entry: b.s.Drain.Entry}
	for elapsed := time.Duration(0); elapsed < 3*state.DrainRequestTimeout; elapsed += secs {
		d := b.c.View().DecideDrain(q, 0)
		if d.Waiting.IsZero() {
			t.Fatalf("after %v: got %+v, want the drain to be waiting", elapsed, d)
		}
		if d.Cmd != nil {
			b.commitCmd(*d.Cmd)
		}
		b.advance(secs, "n2", "n3")
	}
}

// TestDrainedLeaderStepsDown checks that a starting group delays the leadership transfer only if the drain has to wait
// for that group anyway.
func TestDrainedLeaderStepsDown(t *testing.T) {
	for _, c := range []struct {
		name, nodes, drain string
		want               int
	}{
		{"the group can use the node", "n1,n2", "drain n1 acquire", 0},
		{"the group cannot use the node", "n2", "drain n1 acquire", 1},
		{"the group may be down", "n1,n2", "drain n1 acquire allow=web", 1},
	} {
		b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
		conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup web " + c.nodes + " ip1\n")
		if err != nil {
			t.Fatal(err)
		}
		b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf})
		b.commit(c.drain)
		b.commit("grant web n2")
		b.becomeLeader()
		b.advance(secs, "n2", "n3")
		wantCount(t, c.name, countLines(b.takeTrace(), "StepDown"), c.want)
	}
}
