package members

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// RunAddressSwapRecorder records the addresses of nodes that have swapped addresses with each other, whenever this
// node is the leader, until ctx is canceled. Every other address change is reported to the Raft log by the
// affected node itself.
func (l *Locator) RunAddressSwapRecorder(ctx context.Context) error {
	return cluster.Every(ctx, time.Second, func() { l.recordAddressSwaps(ctx) })
}

func (l *Locator) recordAddressSwaps(ctx context.Context) {
	actual := l.Peers.announcements()
	if len(actual) == 0 || !l.Leads() {
		return
	}
	actual[l.Self()] = LinkAddrs(l.Conf.Links)
	s := l.State()
	cmd := state.Renumber{Nodes: nodesWithSwappedAddresses(s, actual)}
	if _, r := state.Apply(s, s.Index+1, state.Entry{Cmd: cmd}); !r.OK() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, linkUpdateTimeout)
	defer cancel()
	if _, err := l.Propose(ctx, cmd); err != nil {
		l.Log.Info("failed to record exchanged addresses; will retry", "err", err)
	}
}

// nodesWithSwappedAddresses returns the nodes whose actual addresses must be recorded in a single entry: those that have an
// address which s records for another node, and those other nodes. It omits a node that has the address of a
// node which is not known to have moved.
func nodesWithSwappedAddresses(s state.State, actual map[ids.Node][]state.LinkAddr) []state.NodeAddresses {
	moved := maps.Clone(actual)
	maps.DeleteFunc(moved, func(name ids.Node, links []state.LinkAddr) bool {
		return s.Node(name) == nil || slices.Equal(s.Node(name).Links, links)
	})
	stayed := func(name ids.Node) bool { return moved[name] == nil }
	for size := -1; size != len(moved); {
		size = len(moved)
		maps.DeleteFunc(moved, func(name ids.Node, links []state.LinkAddr) bool {
			return slices.ContainsFunc(AddressHolders(s, name, links), stayed)
		})
	}
	involved := map[ids.Node]bool{}
	for name, links := range moved {
		for _, holder := range AddressHolders(s, name, links) {
			involved[name], involved[holder] = true, true
		}
	}
	var out []state.NodeAddresses
	for _, name := range slices.Sorted(maps.Keys(involved)) {
		out = append(out, state.NodeAddresses{Node: name, Links: moved[name]})
	}
	return out
}

// AddressHolders lists the nodes other than self for which s records one of the addresses in links.
func AddressHolders(s state.State, self ids.Node, links []state.LinkAddr) []ids.Node {
	wanted := func(l state.LinkAddr) bool {
		return slices.ContainsFunc(links, func(x state.LinkAddr) bool { return x.Addr == l.Addr })
	}
	var out []ids.Node
	for _, n := range s.Nodes {
		if n.Name != self && slices.ContainsFunc(n.Links, wanted) {
			out = append(out, n.Name)
		}
	}
	return out
}
