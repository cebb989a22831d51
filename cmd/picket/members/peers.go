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
	self   ids.Node
	before []Peer
	state  func() state.State
	log    atomic.Pointer[opened]

	mu        sync.Mutex
	announced map[ids.Node][]state.LinkAddr // see Others
}

type opened struct {
	PeersLog
	stored []storedAdmission
	// recovered stands in for the addresses of PeersFile, where that is gone.
	recovered []Peer
	// own caches the result of formerLinks.
	own     []state.LinkAddr
	readOwn sync.Once
}

// NewPeers starts with the peers that were kept before. They decide about connections while the log is being
// opened.
func NewPeers(self ids.Node, before []Peer, current func() state.State) *Peers {
	return &Peers{self: self, before: before, state: current, announced: map[ids.Node][]state.LinkAddr{}}
}

// Open adds the log once it is open.
func (b *Peers) Open(l PeersLog) {
	o := &opened{PeersLog: l, stored: readAdmissions(l, b.state(), b.before)}
	if servers, _, _ := l.Servers(); len(b.before) == 0 && len(servers) > 1 {
		o.recovered = readAddresses(l, b.state())
	}
	b.log.Store(o)
}

// Known lists the nodes that were known before this start, or that the cluster named when this node joined.
func (b *Peers) Known() []Peer { return b.before }

// Replayed reports whether the state is at least as new as what an earlier process of this node knew.
func (b *Peers) Replayed() bool {
	l := b.log.Load()
	return l != nil && l.Replayed()
}

// newest returns the state, and whether it is at least as new as all that this node has known of its peers. One that has
// joined under a name of before finds that name in the oldest entries already, beside keys that were replaced since.
func (b *Peers) newest() (s state.State, done bool) {
	done = b.Replayed() // this must be read before the state
	s = b.state()
	return s, done && !slices.ContainsFunc(b.before, func(p Peer) bool { return p.At > s.Index })
}

// recorded lists the other nodes, with the addresses that the Raft log or PeersFile has for them.
func (b *Peers) recorded() []Peer {
	s, done := b.newest()
	before := b.before
	if l := b.log.Load(); l != nil && l.recovered != nil {
		before = l.recovered
	}
	return otherNodes(b.self, s, before, done)
}

// ForNextStart lists the other nodes for the next start. A node that has restarted knows only those log entries that a
// leader has told it are committed, so without this list it would not know whom to ask. While the log is
// replayed there is nothing to keep: the state is older than the list, and a process that ends then must leave
// the list as it was.
func (b *Peers) ForNextStart() ([]Peer, bool) {
	s, done := b.newest()
	if s.Node(b.self) == nil || !done {
		return nil, false
	}
	return otherNodes(b.self, s, nil, true), true
}

// Admits reports whether a node may talk to this one. Once the log is replayed and names this node, the state
// decides. Before that, a node is also admitted if it was known before this start, if the cluster named it when
// this node joined, or if it is a voter.
func (b *Peers) Admits(name ids.Node, keyHash string) bool {
	l := b.log.Load()
	s, done := b.newest()
	if s.Node(b.self) != nil && done {
		x := s.Node(name) // another machine of the same name has another key
		return x != nil && (keyHash == "" || x.Key == "" || x.Key == keyHash)
	}
	e := beforeReplay{state: s, before: b.before}
	if l != nil {
		e.stored = l.stored
	}
	if yes, known := e.admits(name, keyHash); known {
		return yes
	}
	if p, _ := e.kept(name); p != nil {
		return true
	}
	if l != nil { // raft's newest configuration is known before any command of the log
		servers, _, err := l.Servers()
		return err == nil && slices.ContainsFunc(servers, func(x raftnode.Server) bool { return x.Name == name })
	}
	return false
}

// Knows reports whether a node is admitted with exactly that key. Admits takes any key of a node whose own it does not
// know, and then only the CA vouches for it.
func (b *Peers) Knows(name ids.Node, keyHash string) bool {
	s := b.state()
	x := s.Node(name)
	named := x != nil && x.Key == keyHash ||
		slices.ContainsFunc(b.before, func(p Peer) bool { return p.Name == name && p.Key == keyHash })
	if l := b.log.Load(); l != nil {
		named = named || slices.ContainsFunc(l.stored, func(a storedAdmission) bool { return a.name == name && a.key == keyHash })
	}
	return keyHash != "" && named && b.Admits(name, keyHash)
}

// addrs are the links of a peer that have a valid address.
func (p Peer) addrs() []mesh.PeerLink {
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
		if links := p.addrs(); len(links) > 0 {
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
		for _, l := range p.addrs() {
			u.Links = append(u.Links, udp.Link{Interface: l.Interface, Addr: l.Addr})
		}
		out = append(out, u)
	}
	return out
}

// beforeReplay decides about peers before the log is replayed. After a restart of all nodes none knows what is
// committed before one leads, and none can lead before they admit each other. Until then a node uses its newest
// snapshot, the kept peers, which are newer, and the admissions in its log since then. Those may not be
// committed, so the nodes that they replace are admitted, too.
type beforeReplay struct {
	state  state.State
	before []Peer
	stored []storedAdmission
}

// storedAdmission is an admission in the log on disk. It may not be committed.
type storedAdmission struct {
	name  ids.Node
	key   string
	index uint64
}

// kept returns the kept peer of that name. gone says that the node was removed after the state was made.
func (e beforeReplay) kept(name ids.Node) (p *Peer, gone bool) {
	if i := slices.IndexFunc(e.before, func(b Peer) bool { return b.Name == name }); i >= 0 {
		return &e.before[i], false
	}
	return nil, len(e.before) > 0 && e.before[0].At > e.state.Index
}

// admits reports whether a machine with that key may talk as a node. known is false if nothing is known of the
// node. An empty key matches any.
func (e beforeReplay) admits(name ids.Node, key string) (yes, known bool) {
	p, gone := e.kept(name)
	x := e.state.Node(name)
	has, since := "", uint64(0)
	switch {
	case p != nil && p.Admitted != 0 && (x == nil || p.Admitted >= x.Admitted):
		has, since, known = p.Key, p.Admitted, true
	case x != nil && !gone:
		has, since, known = x.Key, x.Admitted, true
	}
	if known && (key == "" || has == "" || has == key) {
		return true, true
	}
	for _, a := range e.stored {
		if a.name == name && a.index > since {
			if known = true; key == "" || a.key == "" || a.key == key {
				return true, true
			}
		}
	}
	return false, known || gone && x != nil
}

// readAdmissions lists the admissions in the log on disk that are newer than the state and the kept peers.
func readAdmissions(r PeersLog, s state.State, before []Peer) []storedAdmission {
	after := s.Index
	for _, p := range before {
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
func otherNodes(self ids.Node, s state.State, before []Peer, replayed bool) []Peer {
	e := beforeReplay{state: s, before: before}
	first := s.Node(self) == nil || !replayed
	var out []Peer
	for i := range s.Nodes {
		n := &s.Nodes[i]
		p, gone := e.kept(n.Name)
		switch {
		case n.Name == self || gone && !replayed:
		case p != nil && !replayed && p.Admitted >= n.Admitted, p != nil && !replayed && p.Admitted == 0:
			out = append(out, *p)
		default:
			out = append(out, PeerOf(&s, n))
		}
	}
	for _, p := range before {
		if first && s.Node(p.Name) == nil && p.Name != self {
			out = append(out, p)
		}
	}
	return out
}
