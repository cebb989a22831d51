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

// peerProgressFile keeps, over a restart, how far every peer had come.
const peerProgressFile = "seen.json"

// peerProgress is the furthest that one peer was ever heard to be: what a store that has lost nothing still
// holds. Admitted is the log index of its admission and Key the hash of its certificate's key: a node that
// joined anew begins anew. Session is the process that had the start counter Start: two have never the same.
// Applied is the furthest entry that any process of the node was heard to have applied, Before the furthest
// that one before that process was: this is what its store must have held when it was opened.
type peerProgress struct {
	Admitted uint64 `json:"admitted"`
	Key      string `json:"key,omitempty"`
	Start    uint64 `json:"start"`
	Session  uint64 `json:"session,omitempty"`
	Applied  uint64 `json:"applied"`
	Before   uint64 `json:"before,omitempty"`
}

// isContinuedBy reports whether a process with that start counter and end of its log may follow what was seen.
func (p peerProgress) isContinuedBy(start, session, last uint64) bool {
	if start < p.Start || last < p.Applied {
		return false
	}
	return start > p.Start || p.Session == 0 || session == p.Session
}

// isContinuedByOpenedStore reports whether a process whose log ended there when it was opened may follow what was seen. While it
// asks, the leader already fills its log, and its heartbeats say so: what this very process was heard to
// have applied says nothing against the store that it was started with.
func (p peerProgress) isContinuedByOpenedStore(start, session, last uint64) bool {
	if p.Session != 0 && start == p.Start && session == p.Session {
		return last >= p.Before
	}
	return p.isContinuedBy(start, session, last)
}

// peerStoreTracker remembers how far the store of every peer has come, and notices a peer whose state directory went back in
// time: a restored backup has forgotten votes and entries that it once promised to keep, and must neither vote nor be
// believed (rule 18).
type peerStoreTracker struct {
	mu         sync.Mutex
	files      *stateFiles
	log        *slog.Logger
	peers      map[ids.Node]peerProgress
	suspicions map[ids.Node]suspicion
	rolledBack map[ids.Node]heartbeat.Beat // what shows that a peer went back
	newest     map[ids.Node]heartbeat.Beat // of each peer, by the time at which it was built
	dirty      bool
}

// suspicion is a run of heartbeats of one process that are all behind. A single one may have been under way
// for long; a process that says so for a second means it.
type suspicion struct{ session, firstSeq uint64 }

const suspicionPeriod = uint64(time.Second)

// newPeerStoreTracker reads what an earlier process remembered.
func newPeerStoreTracker(files *stateFiles) (*peerStoreTracker, error) {
	t := &peerStoreTracker{files: files, log: files.log, peers: map[ids.Node]peerProgress{}, suspicions: map[ids.Node]suspicion{},
		rolledBack: map[ids.Node]heartbeat.Beat{}, newest: map[ids.Node]heartbeat.Beat{}}
	return t, readStateFile(files.dir, peerProgressFile, &t.peers)
}

// ObserveHeartbeat compares a heartbeat that proves life with what was heard before. A node's log never ends before
// an entry that it has applied, and its start counter never falls.
func (t *peerStoreTracker) ObserveHeartbeat(admitted uint64, key string, b heartbeat.Beat) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[b.From]
	if p.Admitted != admitted {
		p = peerProgress{Admitted: admitted, Key: key}
		delete(t.rolledBack, b.From)
		delete(t.suspicions, b.From)
		delete(t.newest, b.From)
	}
	// One link's heartbeats may be read after newer ones of another: what was said before is no evidence.
	if old := t.newest[b.From]; old.Boot == b.Boot && b.Seq < old.Seq {
		return
	}
	t.newest[b.From] = b
	if p.isContinuedBy(b.Start, b.Session, b.LastIndex) {
		if d := t.suspicions[b.From]; d.session != b.Session || b.Seq > d.firstSeq {
			delete(t.suspicions, b.From)
		}
		before := p.Before
		if b.Start != p.Start || b.Session != p.Session {
			before = p.Applied
		}
		if n := (peerProgress{admitted, key, b.Start, b.Session, max(p.Applied, b.Applied), before}); n != p {
			t.peers[b.From], t.dirty = n, true
		}
		return
	}
	t.recordSuspectHeartbeat(p, b)
}

// ObserveRolledBackHeartbeat compares a heartbeat of a machine that was set back in time with its memory: its process is the one that was
// heard, or an earlier one, and by its clock nothing that it says is new. Such a machine resets itself as soon as it hears
// of that. One that lives on and has lost entries is one whose store went back.
func (t *peerStoreTracker) ObserveRolledBackHeartbeat(admitted uint64, b heartbeat.Beat) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[b.From]; p.Admitted == admitted && !p.isContinuedBy(b.Start, b.Session, b.LastIndex) {
		t.recordSuspectHeartbeat(p, b)
	}
}

// recordSuspectHeartbeat takes in a heartbeat that is behind what was seen.
func (t *peerStoreTracker) recordSuspectHeartbeat(p peerProgress, b heartbeat.Beat) {
	d := t.suspicions[b.From]
	if d.session != b.Session || d.firstSeq > b.Seq {
		t.suspicions[b.From] = suspicion{b.Session, b.Seq}
		return
	}
	if _, confirmed := t.rolledBack[b.From]; b.Seq-d.firstSeq >= suspicionPeriod && !confirmed {
		t.rolledBack[b.From] = b
		t.log.Error("ignoring a node whose state directory was restored from a backup; join it again with a new state directory",
			"code", reason.StoreSetBack, "node", b.From, "start", b.Start, "start_seen", p.Start,
			"last_index", b.LastIndex, "applied_seen", p.Applied)
	}
}

// CheckClaim compares a starting node's store with what is remembered of it. x is what the log says of the node,
// nil where this node's log is not that far yet.
func (t *peerStoreTracker) CheckClaim(from ids.Node, member *state.Node, claim members.StoreClaim) members.StoreMemory {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, ok := t.peers[from]
	if !ok || (member != nil && member.Admitted != p.Admitted) || (p.Key != "" && claim.Key != p.Key) {
		return members.StoreMemory{}
	}
	return members.StoreMemory{Behind: !p.isContinuedByOpenedStore(claim.Start, claim.Session, claim.Last), Start: p.Start, Last: p.Applied}
}

// IsRolledBack reports whether a peer went back in time.
func (t *peerStoreTracker) IsRolledBack(n ids.Node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, ok := t.rolledBack[n]
	return ok
}

// MaxApplied is the furthest entry that any peer was heard to have applied: the log is committed up to there.
func (t *peerStoreTracker) MaxApplied() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	var highest uint64
	for _, p := range t.peers {
		highest = max(highest, p.Applied)
	}
	return highest
}

// Save writes what was heard since the last save that succeeded.
func (t *peerStoreTracker) Save() {
	t.mu.Lock()
	dirty, peers := t.dirty, maps.Clone(t.peers)
	t.dirty = false
	t.mu.Unlock()
	if dirty && !t.files.Write(peerProgressFile, "the Raft log positions of the peers", peers) {
		t.mu.Lock()
		t.dirty = true
		t.mu.Unlock()
	}
}

// Run saves every few seconds until ctx ends.
func (t *peerStoreTracker) Run(ctx context.Context) error {
	err := cluster.Every(ctx, 5*time.Second, t.Save)
	t.Save()
	return err
}

// Conditions names the peers that this node does not listen to, since their state directories went back in time.
func (t *peerStoreTracker) Conditions(self ids.Node) []plan.Condition {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []plan.Condition
	for _, n := range slices.Sorted(maps.Keys(t.rolledBack)) {
		b, p := t.rolledBack[n], t.peers[n]
		why := reason.New(reason.NodeShutOut, "node", string(n), "by", string(self), "start", fmt.Sprint(b.Start),
			"have_start", fmt.Sprint(p.Start), "last", fmt.Sprint(b.LastIndex), "have_last", fmt.Sprint(p.Applied))
		out = append(out, plan.Condition{Subject: string(n), Reason: why})
	}
	return out
}
