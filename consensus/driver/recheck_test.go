package driver

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
)

type responsiveLog struct {
	*fakeEnv
	nodes []ids.Node
}

func (a *responsiveLog) Answering() []ids.Node { return a.nodes }

// TestRecheckPeers checks that RecheckPeers gives the core the current list of responsive Raft peers.
func TestRecheckPeers(t *testing.T) {
	w := newFakeEnv(t)
	a := &responsiveLog{fakeEnv: w, nodes: []ids.Node{"b", "c"}}
	w.d.log = a
	for _, a.nodes = range [][]ids.Node{{"b", "c"}, {"c"}} {
		w.d.RecheckPeers()
		(<-w.d.queue)()
		if !slices.Equal(w.d.responsive, a.nodes) {
			t.Errorf("the core was notified of responsive nodes %v, want %v", w.d.responsive, a.nodes)
		}
	}
}

type answeringLog struct{ responsiveLog }

func (a *answeringLog) AnsweredInTerm(uint64) []ids.Node { return a.nodes }
func (a *answeringLog) OnFirstAnswer(func())             {}

// TestFirstAnswers checks that the core of a new leader learns who has answered before it begins to decide, and whenever
// another server answers.
func TestFirstAnswers(t *testing.T) {
	w := newFakeEnv(t)
	a := &answeringLog{responsiveLog{fakeEnv: w}}
	w.d.log, w.d.leader = a, core.Leadership{Leader: w.d.opts.Core.Self, Term: 4}
	if w.d.step(core.BarrierDone{Term: 4}); w.d.answered.Term != 4 {
		t.Errorf("the core was notified of %+v, want an empty list for term 4", w.d.answered)
	}
	a.nodes = []ids.Node{"b"}
	w.d.RecheckPeers()
	if (<-w.d.queue)(); !slices.Equal(w.d.answered.Nodes, a.nodes) {
		t.Errorf("the core was notified of %+v, want %v", w.d.answered, a.nodes)
	}
}
