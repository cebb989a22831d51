package cluster

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/state"
)

// TestTransferCandidates checks that the witness node is the preferred successor of a leader that steps down,
// unless its log is far behind.
func TestTransferCandidates(t *testing.T) {
	up := func(n ids.Node, r state.Role) state.Node {
		return state.Node{Name: n, Role: r, Up: ids.Incarnation{Node: n, Boot: ids.Boot("boot-" + n), Gen: 7}}
	}
	s := state.State{Nodes: []state.Node{up("node2", state.Member), up("node3", state.Witness)}}
	at := func(n ids.Node, last uint64) raftnode.Follower { return raftnode.Follower{Name: n, LastIndex: last} }
	const far = 1000
	for _, c := range []struct {
		could []raftnode.Follower
		want  []ids.Node
	}{
		{nil, nil},
		{[]raftnode.Follower{at("node2", far)}, []ids.Node{"node2"}},
		{[]raftnode.Follower{at("node2", far), at("node3", far)}, []ids.Node{"node3", "node2"}},
		{[]raftnode.Follower{at("node2", far), at("node3", far-core.TransferLag)}, []ids.Node{"node3", "node2"}},
		{[]raftnode.Follower{at("node2", far), at("node3", far-core.TransferLag-1)}, []ids.Node{"node2"}},
		{[]raftnode.Follower{at("node3", 0), at("node2", 0)}, []ids.Node{"node3", "node2"}},
	} {
		if got := transferCandidates(s, c.could); !slices.Equal(got, c.want) {
			t.Errorf("transferCandidates(%+v) = %v, want %v", c.could, got, c.want)
		}
	}
}
