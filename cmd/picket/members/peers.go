// Package members is about who belongs to the cluster, and how nodes prove it: picket init and join, the
// addresses of the peers, certificates, heartbeat keys, and whether this node may vote.
package members

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/udp"
)

// PeersFile, in the state directory, keeps the peers for the next start.
const PeersFile = "peers.json"

// Peer is a node as PeersFile has it, for the time before the log is read. Key and Admitted are those of
// state.Node, and At is the log index of the state that they come from. Files of older versions have none of the
// three.
type Peer struct {
	Name     ids.Node         `json:"name"`
	Links    []state.LinkAddr `json:"links"`
	Key      string           `json:"key,omitempty"`
	Admitted uint64           `json:"admitted,omitempty"`
	At       uint64           `json:"at,omitempty"`
}

// PeerOf makes a Peer of a node in the state.
func PeerOf(s *state.State, n *state.Node) Peer {
	return Peer{n.Name, n.Links, n.Key, n.Admitted, s.Index}
}

// PeersLog is what Peers needs of the log on disk.
type PeersLog interface {
	Replayed() bool
	Servers() ([]raftnode.Server, uint64, error)
	Stored(after uint64, f func(index uint64, data []byte))
}

// Peers knows the other nodes, also before the log is read.
type Peers struct {
	self  ids.Node
	saved []Peer
	state func() state.State
	log   atomic.Pointer[openedLog]

	mu        sync.Mutex
	announced map[ids.Node][]state.LinkAddr // see Others
}

type openedLog struct {
	PeersLog
	admissions []storedAdmission
	// recovered stands in for the addresses of PeersFile, where that is gone.
	recovered []Peer
	// ownLinks caches the result of formerLinks.
	ownLinks     []state.LinkAddr
	ownLinksOnce sync.Once
}

// NewPeers starts with the peers that were kept before. They decide about connections while the log is being
// opened.
func NewPeers(self ids.Node, saved []Peer, current func() state.State) *Peers {
	return &Peers{self: self, saved: saved, state: current, announced: map[ids.Node][]state.LinkAddr{}}
}

// AttachLog adds the log once it is open.
func (ps *Peers) AttachLog(l PeersLog) {
	o := &openedLog{PeersLog: l, admissions: readAdmissions(l, ps.state(), ps.saved)}
	if servers, _, _ := l.Servers(); len(ps.saved) == 0 && len(servers) > 1 {
		o.recovered = readAddresses(l, ps.state())
	}
	ps.log.Store(o)
}

// Saved lists the nodes that were known before this start, or that the cluster named when this node joined.
func (ps *Peers) Saved() []Peer { return ps.saved }

// Replayed reports whether the state is at least as new as what an earlier process of this node knew.
func (ps *Peers) Replayed() bool {
	l := ps.log.Load()
	return l != nil && l.Replayed()
}

// currentState returns the state, and whether it is at least as new as all that this node has known of its peers. One that has
// joined under a name of before finds that name in the oldest entries already, beside keys that were replaced since.
func (ps *Peers) currentState() (s state.State, upToDate bool) {
	upToDate = ps.Replayed() // this must be read before the state
	s = ps.state()
	return s, upToDate && !slices.ContainsFunc(ps.saved, func(p Peer) bool { return p.At > s.Index })
}

// recordedPeers lists the other nodes, with the addresses that the Raft log or PeersFile has for them.
func (ps *Peers) recordedPeers() []Peer {
	s, upToDate := ps.currentState()
	saved := ps.saved
	if l := ps.log.Load(); l != nil && l.recovered != nil {
		saved = l.recovered
	}
	return otherNodes(ps.self, s, saved, upToDate)
}

// ForNextStart lists the other nodes for the next start. A node that has restarted knows only those log entries that a
// leader has told it are committed, so without this list it would not know whom to ask. While the log is
// replayed there is nothing to keep: the state is older than the list, and a process that ends then must leave
// the list as it was.
func (ps *Peers) ForNextStart() ([]Peer, bool) {
	s, upToDate := ps.currentState()
	if s.Node(ps.self) == nil || !upToDate {
		return nil, false
	}
	return otherNodes(ps.self, s, nil, true), true
}

// Admits reports whether a node may talk to this one. Once the log is replayed and names this node, the state
// decides. Before that, a node is also admitted if it was known before this start, if the cluster named it when
// this node joined, or if it is a voter.
func (ps *Peers) Admits(name ids.Node, keyHash string) bool {
	l := ps.log.Load()
	s, upToDate := ps.currentState()
	if s.Node(ps.self) != nil && upToDate {
		x := s.Node(name) // another machine of the same name has another key
		return x != nil && (keyHash == "" || x.Key == "" || x.Key == keyHash)
	}
	view := replayView{state: s, saved: ps.saved}
	if l != nil {
		view.admissions = l.admissions
	}
	if admitted, known := view.admits(name, keyHash); known {
		return admitted
	}
	if p, _ := view.savedPeer(name); p != nil {
		return true
	}
	if l != nil { // raft's newest configuration is known before any command of the log
		servers, _, err := l.Servers()
		return err == nil && slices.ContainsFunc(servers, func(x raftnode.Server) bool { return x.Name == name })
	}
	return false
}

// AdmitsExactKey reports whether a node is admitted with exactly that key. Admits takes any key of a node whose own it does not
// know, and then only the CA vouches for it.
func (ps *Peers) AdmitsExactKey(name ids.Node, keyHash string) bool {
	s := ps.state()
	x := s.Node(name)
	recorded := x != nil && x.Key == keyHash ||
		slices.ContainsFunc(ps.saved, func(p Peer) bool { return p.Name == name && p.Key == keyHash })
	if l := ps.log.Load(); l != nil {
		recorded = recorded || slices.ContainsFunc(l.admissions, func(a storedAdmission) bool { return a.name == name && a.key == keyHash })
	}
	return keyHash != "" && recorded && ps.Admits(name, keyHash)
}

// validLinks are the links of a peer that have a valid address.
func (p Peer) validLinks() []mesh.PeerLink {
	var out []mesh.PeerLink
	for _, l := range p.Links {
		if a, err := netip.ParseAddr(l.Addr); err == nil {
			out = append(out, mesh.PeerLink{Interface: l.Interface, Addr: a})
		}
	}
	return out
}

// MeshPeers are the addresses of peers for the mesh.
func MeshPeers(list []Peer) map[ids.Node][]mesh.PeerLink {
	out := map[ids.Node][]mesh.PeerLink{}
	for _, p := range list {
		if links := p.validLinks(); len(links) > 0 {
			out[p.Name] = links
		}
	}
	return out
}

// HeartbeatPeers are the addresses of peers for heartbeats.
func HeartbeatPeers(list []Peer) []udp.Peer {
	var out []udp.Peer
	for _, p := range list {
		u := udp.Peer{Name: p.Name}
		for _, l := range p.validLinks() {
			u.Links = append(u.Links, udp.Link{Interface: l.Interface, Addr: l.Addr})
		}
		out = append(out, u)
	}
	return out
}

// replayView decides about peers before the log is replayed. After a restart of all nodes none knows what is
// committed before one leads, and none can lead before they admit each other. Until then a node uses its newest
// snapshot, the kept peers, which are newer, and the admissions in its log since then. Those may not be
// committed, so the nodes that they replace are admitted, too.
type replayView struct {
	state      state.State
	saved      []Peer
	admissions []storedAdmission
}

// storedAdmission is an admission in the log on disk. It may not be committed.
type storedAdmission struct {
	name  ids.Node
	key   string
	index uint64
}

// savedPeer returns the kept peer of that name. gone says that the node was removed after the state was made.
func (v replayView) savedPeer(name ids.Node) (p *Peer, removed bool) {
	if i := slices.IndexFunc(v.saved, func(b Peer) bool { return b.Name == name }); i >= 0 {
		return &v.saved[i], false
	}
	return nil, len(v.saved) > 0 && v.saved[0].At > v.state.Index
}

// admits reports whether a machine with that key may talk as a node. known is false if nothing is known of the
// node. An empty key matches any.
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

// readAdmissions lists the admissions in the log on disk that are newer than the state and the kept peers.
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

// readAddresses returns the nodes with the addresses that they have at the end of the log on disk. A node that knew none
// could not help to elect the leader that would tell it what is committed. The end may not be, so no keys are taken from it.
func readAddresses(r PeersLog, s state.State) []Peer {
	r.Stored(s.Index, func(index uint64, data []byte) {
		if e, err := state.Decode(data); err == nil {
			s, _ = state.Apply(s, index, e)
		}
	})
	var out []Peer
	for _, n := range s.Nodes {
		out = append(out, Peer{Name: n.Name, Links: n.Links})
	}
	return out
}

// otherNodes lists the other nodes of the state. Until the log is replayed, and while it does not name this
// node, it adds the peers that were known before: they are newer than an old snapshot.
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
