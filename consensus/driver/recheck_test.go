package driver

import (
	"slices"
	"testing"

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
