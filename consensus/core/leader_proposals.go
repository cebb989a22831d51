package core

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// maxInFlight bounds the entries about groups that a leader has under way at once: a renewal waits behind them in
	// raft's queue, on the disks and in the state machine. It is half of what raft writes at a time.
	maxInFlight = 32
	// maxBacklog bounds the reports that wait for their turn; an owner repeats what is lost.
	maxBacklog = 4096
	// fewInFlight: with more entries than that on their way the next one soon tells the followers what is committed.
	fewInFlight = 4
)

// queuedReport is a report of a node that waits until there is room for its entry.
type queuedReport struct {
	key    string
	cmd    state.Command
	notify bool
}

// enqueueReport takes a report in, once.
func (q *proposalQueue) enqueueReport(key string, cmd state.Command, notify bool) {
	if r, ok := cmd.(state.Released); ok {
		q.released[r.Group] = r.Epoch
	}
	if _, busy := q.inflight[key]; !busy && !q.backlogKeys[key] && len(q.backlog) < maxBacklog {
		q.backlog = append(q.backlog, queuedReport{key, cmd, notify})
		q.backlogKeys[key] = true
	}
}

// proposeOps proposes what a plan wants, and keeps what there is no room for until the next plan: when there is room again is
// no time to decide about all groups. Apply verifies each of them. Stops come last, and by a new plan only: what is
// served can wait, and what was stopped should not wait for more of them.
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

// onApplied forgets what was wanted, unless the entry is one in the course of a move: whatever else happens, the next
// plan says what is wanted now.
func (q *proposalQueue) onApplied(cmd state.Command) {
	switch cmd.(type) {
	case state.Revoke, state.Released, state.Grant, state.Started:
	default:
		q.deferredOps = nil
	}
}

// hasReportedRelease reports whether the owner of a group has said that nothing of it runs any more.
func (q *proposalQueue) hasReportedRelease(g *state.Group) bool {
	return g.Epoch != 0 && q.released[g.Name] == g.Epoch
}

// flush proposes the reports that there is room for, in their order, and then what the newest plan still wants.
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
	if len(q.deferredOps) > 0 && q.groupEntries < maxInFlight {
		q.proposeOps(slices.Clone(q.deferredOps))
	}
}

// notifyCommit tells the followers what is committed, unless other entries are about to.
func (q *proposalQueue) notifyCommit(ok, notify bool) {
	q.notifyPending = q.notifyPending || (ok && notify)
	if q.notifyPending && len(q.servers) > 1 && len(q.byID) < fewInFlight {
		q.notifyPending = false
		q.emit(NotifyCommit{})
	}
}

type proposal struct {
	key              string
	notify, perGroup bool
}

// proposalQueue are the entries that a leader has under way, and the reports that wait for their turn.
type proposalQueue struct {
	*shared
	admit         func(state.Command) bool
	inflight      map[string]uint64   // key -> proposal
	byID          map[uint64]proposal // proposal -> what it was
	groupEntries  int                 // how many of them are about groups
	backlog       []queuedReport
	backlogKeys   map[string]bool         // keys of waiting
	notifyPending bool                    // the followers are to be told what is committed
	freeing       []state.Command         // in this step, of those that free something: see proposeFollowUps
	deferredOps   []plan.Op               // what the newest plan wants and found no room for
	released      map[ids.Group]ids.Epoch // groups whose owner has said that nothing of them runs any more
}

func newProposalQueue(s *shared, admit func(state.Command) bool) *proposalQueue {
	q := &proposalQueue{shared: s, admit: admit}
	q.resetTerm()
	return q
}

// resetTerm begins a term with nothing.
func (q *proposalQueue) resetTerm() {
	*q = proposalQueue{
		shared:      q.shared,
		admit:       q.admit,
		inflight:    map[string]uint64{},
		byID:        map[uint64]proposal{},
		backlogKeys: map[string]bool{},
		released:    map[ids.Group]ids.Epoch{},
	}
}

// propose asks for an entry unless one of the same key is on its way. push tells the followers at once
// that it is committed, instead of with raft's next entry or timeout.
func (q *proposalQueue) propose(key string, cmd state.Command, notify bool) {
	if _, busy := q.inflight[key]; busy || !q.canPropose(cmd) {
		return
	}
	id, p := q.nextID(), proposal{key, notify, state.IsPerGroup(cmd)}
	q.inflight[key], q.byID[id] = id, p
	if p.perGroup {
		q.groupEntries++
	}
	q.emit(Propose{id, cmd})
	if mayFreeGroups(cmd) {
		q.freeing = append(q.freeing, cmd)
	}
}

func (q *proposalQueue) takeFreeing() []state.Command {
	cmds := q.freeing
	q.freeing = nil
	return cmds
}

func (q *proposalQueue) handleProposed(e Proposed) {
	p, ok := q.byID[e.ID]
	if !ok {
		return
	}
	delete(q.byID, e.ID)
	delete(q.inflight, p.key)
	q.requestReplan()
	if p.perGroup {
		q.groupEntries--
	}
	q.notifyCommit(e.OK, p.notify)
}

// canPropose reports whether an entry may be proposed now. What the plan wants and finds no room is wanted again by the next
// plan.
func (q *proposalQueue) canPropose(cmd state.Command) bool {
	return (!state.IsPerGroup(cmd) || q.groupEntries < maxInFlight) && q.admit(cmd)
}

func (q *proposalQueue) isInFlight(key string) bool {
	_, busy := q.inflight[key]
	return busy
}

func (q *proposalQueue) isBusy() bool { return q.groupEntries >= fewInFlight }
