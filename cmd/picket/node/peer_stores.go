package node

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// seenFile keeps, over a restart, how far every peer had come.
const seenFile = "seen.json"

// seen is the furthest that one peer was ever heard to be: what a store that has lost nothing still
// holds. Admitted is the log index of its admission and Key the hash of its certificate's key: a node that
// joined anew begins anew. Session is the process that had the start counter Start: two have never the same.
// Applied is the furthest entry that any process of the node was heard to have applied, Before the furthest
// that one before that process was: this is what its store must have held when it was opened.
type seen struct {
	Admitted uint64 `json:"admitted"`
	Key      string `json:"key,omitempty"`
	Start    uint64 `json:"start"`
	Session  uint64 `json:"session,omitempty"`
	Applied  uint64 `json:"applied"`
	Before   uint64 `json:"before,omitempty"`
}

// goesOn reports whether a process with that start counter and end of its log may follow what was seen.
func (p seen) goesOn(start, session, last uint64) bool {
	if start < p.Start || last < p.Applied {
		return false
	}
	return start > p.Start || p.Session == 0 || session == p.Session
}

// opened reports whether a process whose log ended there when it was opened may follow what was seen. While it
// asks, the leader already fills its log, and its heartbeats say so: what this very process was heard to
// have applied says nothing against the store that it was started with.
func (p seen) opened(start, session, last uint64) bool {
	if p.Session != 0 && start == p.Start && session == p.Session {
		return last >= p.Before
	}
	return p.goesOn(start, session, last)
}

// peerStores remembers how far the store of every peer has come, and notices a peer whose state directory went back in
// time: a restored backup has forgotten votes and entries that it once promised to keep, and must neither vote nor be
// believed (rule 18).
type peerStores struct {
	mu     sync.Mutex
	files  *stateFiles
	log    *slog.Logger
	peers  map[ids.Node]seen
	doubt  map[ids.Node]doubt
	behind map[ids.Node]heartbeat.Beat // what shows that a peer went back
	newest map[ids.Node]heartbeat.Beat // of each peer, by the time at which it was built
	dirty  bool
}

// doubt is a run of heartbeats of one process that are all behind. A single one may have been under way
// for long; a process that says so for a second means it.
type doubt struct{ session, first uint64 }

const doubtFor = uint64(time.Second)

// newPeerStores reads what an earlier process remembered.
func newPeerStores(k *stateFiles) (*peerStores, error) {
	m := &peerStores{files: k, log: k.log, peers: map[ids.Node]seen{}, doubt: map[ids.Node]doubt{},
		behind: map[ids.Node]heartbeat.Beat{}, newest: map[ids.Node]heartbeat.Beat{}}
	return m, readStateFile(k.dir, seenFile, &m.peers)
}

// Heard compares a heartbeat that proves life with what was heard before. A node's log never ends before
// an entry that it has applied, and its start counter never falls.
func (m *peerStores) Heard(admitted uint64, key string, b heartbeat.Beat) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[b.From]
	if p.Admitted != admitted {
		p = seen{Admitted: admitted, Key: key}
		delete(m.behind, b.From)
		delete(m.doubt, b.From)
		delete(m.newest, b.From)
	}
	// One link's heartbeats may be read after newer ones of another: what was said before is no evidence.
	if old := m.newest[b.From]; old.Boot == b.Boot && b.Seq < old.Seq {
		return
	}
	m.newest[b.From] = b
	if p.goesOn(b.Start, b.Session, b.LastIndex) {
		if d := m.doubt[b.From]; d.session != b.Session || b.Seq > d.first {
			delete(m.doubt, b.From)
		}
		before := p.Before
		if b.Start != p.Start || b.Session != p.Session {
			before = p.Applied
		}
		if n := (seen{admitted, key, b.Start, b.Session, max(p.Applied, b.Applied), before}); n != p {
			m.peers[b.From], m.dirty = n, true
		}
		return
	}
	m.suspect(p, b)
}

// SetBack compares a heartbeat of a machine that was set back in time with its memory: its process is the one that was
// heard, or an earlier one, and by its clock nothing that it says is new. Such a machine resets itself as soon as it hears
// of that. One that lives on and has lost entries is one whose store went back.
func (m *peerStores) SetBack(admitted uint64, b heartbeat.Beat) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[b.From]; p.Admitted == admitted && !p.goesOn(b.Start, b.Session, b.LastIndex) {
		m.suspect(p, b)
	}
}

// suspect takes in a heartbeat that is behind what was seen.
func (m *peerStores) suspect(p seen, b heartbeat.Beat) {
	d := m.doubt[b.From]
	if d.session != b.Session || d.first > b.Seq {
		m.doubt[b.From] = doubt{b.Session, b.Seq}
		return
	}
	if _, told := m.behind[b.From]; b.Seq-d.first >= doubtFor && !told {
		m.behind[b.From] = b
		m.log.Error("ignoring a node whose state directory was restored from a backup; join it again with a new state directory",
			"code", reason.StoreSetBack, "node", b.From, "start", b.Start, "start_seen", p.Start,
			"last_index", b.LastIndex, "applied_seen", p.Applied)
	}
}

// Known compares a starting node's store with what is remembered of it. x is what the log says of the node,
// nil where this node's log is not that far yet.
func (m *peerStores) Known(from ids.Node, x *state.Node, q members.StoreClaim) members.StoreMemory {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, ok := m.peers[from]
	if !ok || (x != nil && x.Admitted != p.Admitted) || (p.Key != "" && q.Key != p.Key) {
		return members.StoreMemory{}
	}
	return members.StoreMemory{Behind: !p.opened(q.Start, q.Session, q.Last), Start: p.Start, Last: p.Applied}
}

// Restored reports whether a peer went back in time.
func (m *peerStores) Restored(n ids.Node) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, is := m.behind[n]
	return is
}

// Applied is the furthest entry that any peer was heard to have applied: the log is committed up to there.
func (m *peerStores) Applied() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	var most uint64
	for _, p := range m.peers {
		most = max(most, p.Applied)
	}
	return most
}

// Save writes what was heard since the last save that succeeded.
func (m *peerStores) Save() {
	m.mu.Lock()
	was, peers := m.dirty, maps.Clone(m.peers)
	m.dirty = false
	m.mu.Unlock()
	if was && !m.files.Write(seenFile, "the Raft log positions of the peers", peers) {
		m.mu.Lock()
		m.dirty = true
		m.mu.Unlock()
	}
}

// Follow saves every few seconds until ctx ends.
func (m *peerStores) Follow(ctx context.Context) error {
	err := cluster.Every(ctx, 5*time.Second, m.Save)
	m.Save()
	return err
}

// ShutOut names the peers that this node does not listen to, since their state directories went back in time.
func (m *peerStores) ShutOut(self ids.Node) []plan.Condition {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []plan.Condition
	for _, n := range slices.Sorted(maps.Keys(m.behind)) {
		b, p := m.behind[n], m.peers[n]
		why := reason.New(reason.NodeShutOut, "node", string(n), "by", string(self), "start", fmt.Sprint(b.Start),
			"have_start", fmt.Sprint(p.Start), "last", fmt.Sprint(b.LastIndex), "have_last", fmt.Sprint(p.Applied))
		out = append(out, plan.Condition{Subject: string(n), Reason: why})
	}
	return out
}
