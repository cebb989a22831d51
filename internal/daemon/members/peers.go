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
