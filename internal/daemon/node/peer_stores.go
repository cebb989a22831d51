package node

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// peerProgressFile is the state file that preserves the progress of every peer across restarts.
const peerProgressFile = "seen.json"

// peerProgress is the furthest progress that a peer has reported in its heartbeats. The peer's Raft store must
// still reflect it, unless the store has lost data.
//
// Admitted is the log index of the peer's admission, and Key is the hash of its certificate's key. They
// identify the membership, so a node that has rejoined starts with a new record. Start is the peer's start
// counter, and Session identifies the process that had it. Two processes never have the same start counter.
//
// Applied is the highest index that any of the peer's processes has reported as applied. Before is the highest
// index that a process earlier than Session has reported, which the store must have contained when Session
// opened it.
type peerProgress struct {
	Admitted uint64 `json:"admitted"`
	Key      string `json:"key,omitempty"`
	Start    uint64 `json:"start"`
	Session  uint64 `json:"session,omitempty"`
	Applied  uint64 `json:"applied"`
	Before   uint64 `json:"before,omitempty"`
}

// isConsistentWith reports whether a process with the given start counter, session and last log index is
// consistent with the recorded progress.
func (p peerProgress) isConsistentWith(start, session, last uint64) bool {
	if start < p.Start || last < p.Applied {
		return false
	}
	return start > p.Start || p.Session == 0 || session == p.Session
}

// lacksOnlyStartCounter reports whether a heartbeat has no start counter and shows no loss of entries. Versions before 0.4.0 send
// such heartbeats until their event loop has run, which can take seconds on a busy machine.
func (p peerProgress) lacksOnlyStartCounter(b heartbeat.Beat) bool {
	return b.Start == 0 && b.LastIndex >= p.Applied
}

// isConsistentWithOpenedStore is like isConsistentWith, but last is the index at which the process's log ended when
// it was opened. While a starting node waits for this answer, the leader is already replicating entries to it,
// and its heartbeats report them. Entries that this same process has applied are therefore no evidence against
// the store with which it started.
func (p peerProgress) isConsistentWithOpenedStore(start, session, last uint64) bool {
	if p.Session != 0 && start == p.Start && session == p.Session {
		return last >= p.Before
	}
	return p.isConsistentWith(start, session, last)
}

// peerStoreTracker records the progress of every peer's Raft store and detects a peer whose state directory was
// rolled back. A node that was restored from a backup has forgotten votes and entries that it promised to keep,
// so it must not vote or be trusted (rule 18).
type peerStoreTracker struct {
	mu         sync.Mutex
	files      *stateFiles
	log        *slog.Logger
	peers      map[ids.Node]peerProgress
	suspicions map[ids.Node]suspicion
	rolledBack map[ids.Node]heartbeat.Beat // heartbeat that proved each rollback
	newest     map[ids.Node]heartbeat.Beat // each peer's newest heartbeat, by the time at which it was built
	dirty      bool
}

// suspicion is a run of heartbeats from one process that are all behind the recorded progress. A single such
// heartbeat may merely have been delayed, so a rollback is confirmed only when the run has lasted for
// suspicionPeriod.
type suspicion struct{ session, firstSeq uint64 }

// suspicionPeriod is in the unit of heartbeat sequence numbers, which count nanoseconds.
const suspicionPeriod = uint64(time.Second)

// newPeerStoreTracker returns a tracker with the progress that an earlier process has saved.
func newPeerStoreTracker(files *stateFiles, saved map[ids.Node]peerProgress) *peerStoreTracker {
	t := &peerStoreTracker{files: files, log: files.log, peers: map[ids.Node]peerProgress{}, suspicions: map[ids.Node]suspicion{},
		rolledBack: map[ids.Node]heartbeat.Beat{}, newest: map[ids.Node]heartbeat.Beat{}}
	maps.Copy(t.peers, saved)
	return t
}

// ObserveHeartbeat compares an accepted heartbeat with the sender's recorded progress, and either advances the
// record or suspects a rollback. It relies on two invariants: a node's log never ends before an entry that the
// node has applied, and its start counter never decreases.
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
	// Heartbeats from one link may be read after newer ones from another. An older heartbeat is no evidence of
	// a rollback.
	if old := t.newest[b.From]; old.Boot == b.Boot && b.Seq < old.Seq {
		return
	}
	t.newest[b.From] = b
	if p.lacksOnlyStartCounter(b) {
		return
	}
	if p.isConsistentWith(b.Start, b.Session, b.LastIndex) {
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

// ObserveRolledBackHeartbeat checks a heartbeat from a machine that was restored from a snapshot together with
// its memory. The sender is the known process or an earlier one, and by its clock none of its heartbeats are
// new. Such a machine resets itself as soon as it detects the rollback. If it keeps running and has lost
// entries, it is treated like any node whose store was rolled back.
func (t *peerStoreTracker) ObserveRolledBackHeartbeat(admitted uint64, b heartbeat.Beat) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[b.From]; p.Admitted == admitted && !p.lacksOnlyStartCounter(b) && !p.isConsistentWith(b.Start, b.Session, b.LastIndex) {
		t.recordSuspectHeartbeat(p, b)
	}
}

// recordSuspectHeartbeat handles a heartbeat that is behind the recorded progress p. It starts a suspicion, or
// confirms one that has lasted long enough. The caller must hold t.mu.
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

// CheckStoreClaim compares a starting node's description of its store with the recorded progress. member is the
// node's record in the Raft log, or nil if this node's log has not reached the admission yet. The result is
// zero if no progress is recorded for that membership.
func (t *peerStoreTracker) CheckStoreClaim(from ids.Node, member *state.Node, claim members.StoreClaim) members.StoreMemory {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, ok := t.peers[from]
	if !ok || (member != nil && member.Admitted != p.Admitted) || (p.Key != "" && claim.Key != p.Key) {
		return members.StoreMemory{}
	}
	return members.StoreMemory{Behind: !p.isConsistentWithOpenedStore(claim.Start, claim.Session, claim.Last), Start: p.Start, Last: p.Applied}
}

// IsRolledBack reports whether a peer's store is known to have been rolled back.
func (t *peerStoreTracker) IsRolledBack(n ids.Node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, ok := t.rolledBack[n]
	return ok
}

// MaxApplied returns the highest index that any peer has reported as applied. The log is committed at least up
// to that index.
func (t *peerStoreTracker) MaxApplied() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	var highest uint64
	for _, p := range t.peers {
		highest = max(highest, p.Applied)
	}
	return highest
}

// Save writes the recorded progress to disk if it has changed since the last successful save.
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

// Run saves the recorded progress every few seconds, and once more when ctx is done.
func (t *peerStoreTracker) Run(ctx context.Context) error {
	err := cluster.Every(ctx, 5*time.Second, t.Save)
	t.Save()
	return err
}

// Conditions returns a condition for each peer that this node ignores because the peer's state directory was
// rolled back.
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
