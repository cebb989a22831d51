package core

import (
	"reflect"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// maxInFlight limits the number of per-group entries that the leader has in flight, because a renewal waits
	// behind them in Raft's queue, on the disks and in the state machine. A log that has been observed to be fast
	// gets more (see hasRoomForGroupEntry).
	maxInFlight = 32
	// maxBacklog limits the number of reports that wait to be proposed. An owner resends a report that is
	// dropped.
	maxBacklog = 4096
	// fewInFlight is the number of entries in flight from which the queue counts as busy. The next entry then
	// soon carries the commit index to the followers.
	fewInFlight = 4
)

// queuedReport is a node's report that is waiting to be proposed.
type queuedReport struct {
	key    string
	cmd    state.Command
	notify bool
}

// enqueueReport adds a report to the backlog, unless the same report is already queued or in flight, or the
// backlog is full.
func (q *proposalQueue) enqueueReport(key string, cmd state.Command, notify bool) {
	if r, ok := cmd.(state.Released); ok {
		q.released[r.Group] = r.Epoch
	}
	if _, busy := q.inflight[key]; !busy && !q.backlogKeys[key] && len(q.backlog) < maxBacklog {
		q.backlog = append(q.backlog, queuedReport{key, cmd, notify})
		q.backlogKeys[key] = true
	}
}

// proposeOps proposes the operations of a plan. Those that do not fit are deferred, and flush proposes them as
// soon as there is capacity, because making a new plan for all groups at that point would be too expensive.
// state.Apply validates each of them.
//
// Revokes are proposed last and are never deferred, so only a new plan retries them. A group that is still
// serving can wait, whereas a group that is already stopped should not wait behind further stops.
func (q *proposalQueue) proposeOps(ops []plan.Op) {
	isRevoke := func(op plan.Op) bool { _, ok := op.Cmd.(state.Revoke); return ok }
	var revokes []plan.Op
	q.deferredOps = q.deferredOps[:0]
	for _, op := range ops {
		if isRevoke(op) {
			revokes = append(revokes, op)
		} else if q.propose(op.Key, op.Cmd, true); !q.isInFlight(op.Key) {
			q.deferredOps = append(q.deferredOps, op)
		}
	}
	for _, op := range revokes {
		q.propose(op.Key, op.Cmd, true)
	}
}

// onApplied discards the deferred operations, unless the entry is a normal step of moving a group. After any
// other entry, the next plan decides what is needed.
//
// A step of a move also stops counting toward the limit on entries in flight. The outcome of its proposal arrives only after
// the next plan, which would otherwise find no room for its operations. onApplied is not called for a refused entry.
func (q *proposalQueue) onApplied(cmd state.Command) {
	if state.MovedGroup(cmd) == "" {
		q.deferredOps = nil
	} else if id, ok := q.moves[moveStepOf(cmd)]; ok {
		q.freeSlot(id, true)
	}
}

// moveStep identifies one step in moving a group by the type of its command.
type moveStep struct {
	group   ids.Group
	command reflect.Type
}

func moveStepOf(cmd state.Command) moveStep {
	return moveStep{state.MovedGroup(cmd), reflect.TypeOf(cmd)}
}

// freeSlot stops counting a proposal toward the limit on per-group entries, unless that has happened already.
func (q *proposalQueue) freeSlot(id uint64, committed bool) {
	p := q.byID[id]
	if q.moves[p.step] == id {
		delete(q.moves, p.step)
	}
	if !p.holdsSlot {
		return
	}
	p.holdsSlot = false
	q.byID[id] = p
	q.groupEntries--
	q.recordCommitLatency(q.now - p.at)
	if committed {
		q.committed.add(p.at, q.now, q.timing.Renew, 1)
	}
}

// hasReportedRelease reports whether the group's current owner has reported it as released, whether or not that
// report has been committed.
func (q *proposalQueue) hasReportedRelease(g *state.Group) bool {
	return g.Epoch != 0 && q.released[g.Name] == g.Epoch
}

// flush proposes queued reports in order as far as capacity allows, and then the deferred operations of the
// newest plan.
func (q *proposalQueue) flush() {
	n := 0
	for ; n < len(q.backlog) && q.canPropose(q.backlog[n].cmd); n++ {
		w := q.backlog[n]
		delete(q.backlogKeys, w.key)
		if !q.st.IsRedundantReport(w.cmd) {
			q.propose(w.key, w.cmd, w.notify)
		}
	}
	q.backlog = q.backlog[n:]
	if len(q.deferredOps) > 0 && q.hasRoomForGroupEntry() && (q.overloadLimit == 0 || q.grantsLeft > 0) {
		q.proposeOps(slices.Clone(q.deferredOps))
	}
}

// notifyCommit asks Raft to send the commit index to the followers if a committed entry has requested that. It
// waits while enough other entries are in flight to carry the index.
func (q *proposalQueue) notifyCommit(ok, notify bool) {
	q.notifyPending = q.notifyPending || (ok && notify)
	if q.notifyPending && len(q.servers) > 1 && len(q.byID) < fewInFlight {
		q.notifyPending = false
		q.emit(NotifyCommit{})
	}
}

// proposal describes an entry that is in flight.
type proposal struct {
	key       string
	notify    bool
	holdsSlot bool // the entry is counted in proposalQueue.groupEntries
	step      moveStep
	at        time.Duration
}

// proposalQueue tracks the entries that the leader has in flight, and the reports and operations that are
// waiting to be proposed.
type proposalQueue struct {
	*shared
	admit        func(state.Command) bool
	inflight     map[string]uint64 // proposal ID by key
	byID         map[uint64]proposal
	moves        map[moveStep]uint64 // proposal ID of each step of a move that still holds a slot
	groupEntries int                 // number of per-group entries in flight
	committed    throughput          // per-group entries that were recently committed
	// overloadLimit is the result of leader.overloadLimit. Unless it is 0, only grantsLeft more grants may be proposed.
	overloadLimit, grantsLeft int
	backlog                   []queuedReport
	backlogKeys               map[string]bool         // keys of the reports in backlog
	notifyPending             bool                    // the followers have yet to be sent the commit index
	freeing                   []state.Command         // commands of this step that may free groups; see proposeFollowUps
	deferredOps               []plan.Op               // operations of the newest plan that did not fit
	released                  map[ids.Group]ids.Epoch // the epoch for which each group's owner has reported a release
}

func newProposalQueue(s *shared, admit func(state.Command) bool) *proposalQueue {
	q := &proposalQueue{shared: s, admit: admit}
	q.resetTerm()
	return q
}

// resetTerm empties the queue for a new term.
func (q *proposalQueue) resetTerm() {
	*q = proposalQueue{
		shared:      q.shared,
		admit:       q.admit,
		inflight:    map[string]uint64{},
		byID:        map[uint64]proposal{},
		moves:       map[moveStep]uint64{},
		backlogKeys: map[string]bool{},
		released:    map[ids.Group]ids.Epoch{},
	}
}

// propose proposes cmd, unless an entry with the same key is in flight or canPropose rejects it. If notify is
// true, the followers are notified as soon as the entry is committed, instead of with Raft's next entry or
// timeout.
func (q *proposalQueue) propose(key string, cmd state.Command, notify bool) {
	if _, busy := q.inflight[key]; busy || !q.canPropose(cmd) {
		return
	}
	id, p := q.nextID(), proposal{key, notify, state.IsPerGroup(cmd), moveStepOf(cmd), q.now}
	q.inflight[key], q.byID[id] = id, p
	if p.holdsSlot {
		q.groupEntries++
	}
	if p.step.group != "" {
		q.moves[p.step] = id
	}
	if _, ok := cmd.(state.Grant); ok {
		q.grantsLeft--
	}
	q.emit(Propose{id, cmd})
	if mayFreeGroups(cmd) {
		q.freeing = append(q.freeing, cmd)
	}
}

// takeGroupFreeingCommands returns and clears the list of proposed commands that may free groups.
func (q *proposalQueue) takeGroupFreeingCommands() []state.Command {
	cmds := q.freeing
	q.freeing = nil
	return cmds
}

// handleProposed removes a proposal, and reports whether it was in flight.
func (q *proposalQueue) handleProposed(e Proposed) bool {
	p, ok := q.byID[e.ID]
	if !ok {
		return false
	}
	q.freeSlot(e.ID, e.OK)
	delete(q.byID, e.ID)
	delete(q.inflight, p.key)
	q.notifyCommit(e.OK, p.notify)
	return true
}

// canPropose reports whether cmd may be proposed now. If an operation of a plan is rejected, the next plan
// contains it again.
func (q *proposalQueue) canPropose(cmd state.Command) bool {
	if _, ok := cmd.(state.Grant); ok && q.overloadLimit > 0 && q.grantsLeft <= 0 {
		return false
	}
	return (!state.IsPerGroup(cmd) || q.hasRoomForGroupEntry()) && q.admit(cmd)
}

// hasRoomForGroupEntry reports whether another per-group entry may be in flight. Beyond maxInFlight, the log must
// have shown that it commits all of them within the time between two renewals.
func (q *proposalQueue) hasRoomForGroupEntry() bool {
	if q.overloadLimit > 0 && q.groupEntries >= q.overloadLimit {
		return false
	}
	return q.groupEntries < maxInFlight || q.groupEntries < min(maxFastInFlight, q.committed.capacity(q.now, q.timing.Renew))
}

// isLogFast reports whether the log has recently shown that it can have the most entries in flight.
func (q *proposalQueue) isLogFast() bool {
	return q.committed.capacity(q.now, q.timing.Renew) >= maxFastInFlight
}

func (q *proposalQueue) isInFlight(key string) bool {
	_, busy := q.inflight[key]
	return busy
}

// isAtGroupEntryLimit reports whether at least fewInFlight per-group entries are in flight.
func (q *proposalQueue) isAtGroupEntryLimit() bool { return q.groupEntries >= fewInFlight }
