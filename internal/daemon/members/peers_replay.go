package members

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// replayView decides which peers to admit before the Raft log has been replayed.
//
// After all nodes have restarted, none knows what is committed until there is a leader, and there can be no
// leader until the nodes admit each other. In the meantime a node combines its latest snapshot, the saved
// peers, which are newer, and the later admissions in its log. Those admissions may not be committed, so the
// machines that they replace are admitted as well.
type replayView struct {
	state      state.State
	saved      []Peer
	admissions []storedAdmission
}

// storedAdmission is a state.NodeAdmit entry in the log on disk. It may not be committed.
type storedAdmission struct {
	name  ids.Node
	key   string
	index uint64
}

// savedPeer returns the saved peer with the given name, or nil. removed is true if the saved list is newer than
// the state and lacks the node, which means that a node of that name in the state has since been removed.
func (v replayView) savedPeer(name ids.Node) (p *Peer, removed bool) {
	if i := slices.IndexFunc(v.saved, func(b Peer) bool { return b.Name == name }); i >= 0 {
		return &v.saved[i], false
	}
	return nil, len(v.saved) > 0 && v.saved[0].At > v.state.Index
}

// admits reports whether a machine with the given key may connect as the named node. An empty key matches any
// key. known is false if the view has no information about the node.
func (v replayView) admits(name ids.Node, key string) (admitted, known bool) {
	p, removed := v.savedPeer(name)
	x := v.state.Node(name)
	knownKey, admittedAt := "", uint64(0)
	switch {
	case p != nil && p.Admitted != 0 && (x == nil || p.Admitted >= x.Admitted):
		knownKey, admittedAt, known = p.Key, p.Admitted, true
	case x != nil && !removed:
		knownKey, admittedAt, known = x.Key, x.Admitted, true
	}
	if known && (key == "" || knownKey == "" || knownKey == key) {
		return true, true
	}
	for _, a := range v.admissions {
		if a.name == name && a.index > admittedAt {
			if known = true; key == "" || a.key == "" || a.key == key {
				return true, true
			}
		}
	}
	return false, known || removed && x != nil
}

// readAdmissions returns the admissions in the log on disk that are newer than both the state and the saved
// peers.
func readAdmissions(r PeersLog, s state.State, saved []Peer) []storedAdmission {
	after := s.Index
	for _, p := range saved {
		after = max(after, p.At)
	}
	var out []storedAdmission
	r.Stored(after, func(index uint64, data []byte) {
		if !state.Holds[state.NodeAdmit](data) {
			return
		}
		if e, err := state.Decode(data); err == nil {
			a := e.Cmd.(state.NodeAdmit)
			out = append(out, storedAdmission{a.Name, a.Key, index})
		}
	})
	return out
}

// peersWithoutKeys returns the nodes and addresses of the state at the end of the log on disk. A
// node that knew no addresses could not help to elect the leader that would tell it what is committed. The end
// of the log may be uncommitted, so the result contains no keys.
func peersWithoutKeys(s state.State) []Peer {
	var out []Peer
	for _, n := range s.Nodes {
		out = append(out, Peer{Name: n.Name, Links: n.Links, Routing: true})
	}
	return out
}

// otherNodes returns the nodes of s other than self. Until the log has been replayed, and while s does not
// contain self, it merges in the saved peers, because they are newer than an old snapshot.
func otherNodes(self ids.Node, s state.State, saved []Peer, replayed bool) []Peer {
	view := replayView{state: s, saved: saved}
	addSaved := s.Node(self) == nil || !replayed
	var out []Peer
	for i := range s.Nodes {
		n := &s.Nodes[i]
		p, removed := view.savedPeer(n.Name)
		switch {
		case n.Name == self || removed && !replayed:
		case p != nil && !replayed && p.Admitted >= n.Admitted, p != nil && !replayed && p.Admitted == 0:
			out = append(out, *p)
		default:
			out = append(out, PeerOf(&s, n))
		}
	}
	for _, p := range saved {
		if addSaved && s.Node(p.Name) == nil && p.Name != self {
			out = append(out, p)
		}
	}
	return out
}
