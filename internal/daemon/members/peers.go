// Package members manages cluster membership and the credentials with which nodes prove it. It implements
// "picket init" and "picket join", tracks the addresses of peers, renews certificates, rotates the CA and the
// heartbeat keys, and keeps a node from voting if its Raft store was rolled back.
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

// PeersFile is the file in the state directory that saves the list of peers for the next start.
const PeersFile = "peers.json"

// Peer describes another node, in the form that PeersFile stores for use before the Raft log has been replayed.
// Key and Admitted are copied from state.Node, and At is the log index of the state that they were copied from.
// Files written by older versions have none of these three fields.
type Peer struct {
	Name     ids.Node         `json:"name"`
	Links    []state.LinkAddr `json:"links"`
	Key      string           `json:"key,omitempty"`
	Admitted uint64           `json:"admitted,omitempty"`
	At       uint64           `json:"at,omitempty"`
	// Routing is always written as true, because picket 0.4.0 sends no heartbeats across routers without it.
	Routing bool `json:"routing,omitempty"`
}

// PeerOf returns the Peer for node n of state s.
func PeerOf(s *state.State, n *state.Node) Peer {
	return Peer{n.Name, n.Links, n.Key, n.Admitted, s.Index, true}
}

// PeersLog is the part of the Raft node that Peers uses.
type PeersLog interface {
	Replayed() bool
	Servers() ([]raftnode.Server, uint64, error)
	Stored(after uint64, f func(index uint64, data []byte))
}

// Peers tracks the other nodes of the cluster and decides which machines may connect to this node. It also
// works before the Raft log has been replayed.
type Peers struct {
	self  ids.Node
	saved []Peer
	state func() state.State
	log   atomic.Pointer[openedLog]

	mu        sync.Mutex
	announced map[ids.Node][]state.LinkAddr // addresses that override the log; see Others
}

// openedLog is an open Raft log together with the data that Peers has read from it.
type openedLog struct {
	PeersLog
	onDisk     func() state.State
	admissions []storedAdmission
	// recovered holds addresses read from the log, which replace those of PeersFile if that file was lost.
	recovered []Peer
	// ownLinks caches the result of ownLinksFromDiskLog.
	ownLinks     []state.LinkAddr
	ownLinksOnce sync.Once
}

// NewPeers returns a Peers for the node self. saved holds the contents of PeersFile, which determine the
// connections that are allowed while the Raft log is being opened. current must return the current state.
func NewPeers(self ids.Node, saved []Peer, current func() state.State) *Peers {
	return &Peers{self: self, saved: saved, state: current, announced: map[ids.Node][]state.LinkAddr{}}
}

// AttachLog gives Peers access to the Raft log. Call it once the log has been opened. onDisk returns the state at the
// end of the log, which may not be committed.
func (ps *Peers) AttachLog(l PeersLog, onDisk func() state.State) {
	o := &openedLog{PeersLog: l, onDisk: onDisk, admissions: readAdmissions(l, ps.state(), ps.saved)}
	if servers, _, _ := l.Servers(); len(ps.saved) == 0 && len(servers) > 1 {
		o.recovered = peersWithoutKeys(onDisk())
	}
	ps.log.Store(o)
}

// Saved returns the peers that were loaded from PeersFile: those known before this start, or those that the
// cluster reported when this node joined.
func (ps *Peers) Saved() []Peer { return ps.saved }

// Replayed reports whether the state is at least as new as the state that the previous process of this node
// had.
func (ps *Peers) Replayed() bool {
	l := ps.log.Load()
	return l != nil && l.Replayed()
}

// currentState returns the state, and reports whether it is at least as new as everything that this node has
// known about its peers.
//
// A replayed log is not sufficient for that. A machine that has joined under a previously used name finds that
// name in the oldest entries, together with peer keys that have since been replaced.
func (ps *Peers) currentState() (s state.State, upToDate bool) {
	upToDate = ps.Replayed() // must be read before the state
	s = ps.state()
	return s, upToDate && !slices.ContainsFunc(ps.saved, func(p Peer) bool { return p.At > s.Index })
}

// recordedPeers returns the other nodes with the addresses that the Raft log or PeersFile records for them.
func (ps *Peers) recordedPeers() []Peer {
	s, upToDate := ps.currentState()
	saved := ps.saved
	if l := ps.log.Load(); l != nil && l.recovered != nil {
		saved = l.recovered
	}
	return otherNodes(ps.self, s, saved, upToDate)
}

// PeersToSave returns the peers to save in PeersFile. A restarted node applies only the log entries that a
// leader has told it are committed, so without this list it would not know which nodes to contact.
//
// The second result is false if nothing should be saved. That is the case while the log is being replayed: the
// state is then older than the saved list, so a process that exits must leave that list unchanged.
func (ps *Peers) PeersToSave() ([]Peer, bool) {
	s, upToDate := ps.currentState()
	if s.Node(ps.self) == nil || !upToDate {
		return nil, false
	}
	return otherNodes(ps.self, s, nil, true), true
}

// MayConnect reports whether the named node may connect to this one with the given key. Once the Raft log has been
// replayed and contains this node, only the state decides. Until then, a node is also admitted if it was known
// before this start, if the cluster reported it when this node joined, or if it is in the Raft configuration.
func (ps *Peers) MayConnect(name ids.Node, keyHash string) bool {
	l := ps.log.Load()
	s, upToDate := ps.currentState()
	if s.Node(ps.self) != nil && upToDate {
		x := s.Node(name) // a different machine with the same name has a different key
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
	if l != nil { // Raft knows its latest configuration before any command is applied
		servers, _, err := l.Servers()
		return err == nil && slices.ContainsFunc(servers, func(x raftnode.Server) bool { return x.Name == name })
	}
	return false
}

// MayConnectWithKnownKey reports whether the named node is admitted and is known to have exactly the given key. In
// contrast, Admits accepts any key for a node whose key is unknown, in which case only the CA vouches for the
// node.
func (ps *Peers) MayConnectWithKnownKey(name ids.Node, keyHash string) bool {
	s := ps.state()
	x := s.Node(name)
	recorded := x != nil && x.Key == keyHash ||
		slices.ContainsFunc(ps.saved, func(p Peer) bool { return p.Name == name && p.Key == keyHash })
	if l := ps.log.Load(); l != nil {
		recorded = recorded || slices.ContainsFunc(l.admissions, func(a storedAdmission) bool { return a.name == name && a.key == keyHash })
	}
	return keyHash != "" && recorded && ps.MayConnect(name, keyHash)
}

// validLinks returns the links of the peer that have a valid address.
func (p Peer) validLinks() []mesh.PeerLink {
	var out []mesh.PeerLink
	for _, l := range p.Links {
		if a, err := netip.ParseAddr(l.Addr); err == nil {
			out = append(out, mesh.PeerLink{Interface: l.Interface, Addr: a})
		}
	}
	return out
}

// MeshPeers converts peers to the address map that the mesh uses. It omits peers without a valid address.
func MeshPeers(list []Peer) map[ids.Node][]mesh.PeerLink {
	out := map[ids.Node][]mesh.PeerLink{}
	for _, p := range list {
		if links := p.validLinks(); len(links) > 0 {
			out[p.Name] = links
		}
	}
	return out
}

// HeartbeatPeers converts peers to the form that the heartbeat transport uses.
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
