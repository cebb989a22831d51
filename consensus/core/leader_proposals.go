package core

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// maxUnderWay bounds the entries about groups that a leader has under way at once: a renewal waits behind them in
	// raft's queue, on the disks and in the state machine. It is half of what raft writes at a time.
	maxUnderWay = 32
	// maxWaiting bounds the reports that wait for their turn; an owner repeats what is lost.
	maxWaiting = 4096
	// fewUnderWay: with more entries than that on their way the next one soon tells the followers what is committed.
	fewUnderWay = 4
)

// waiting is a report of a node that waits until there is room for its entry.
type waiting struct {
	key  string
	cmd  state.Command
	push bool
}

// wait takes a report in, once.
func (q *proposals) wait(key string, cmd state.Command, push bool) {
	if r, ok := cmd.(state.Released); ok {
		q.released[r.Group] = r.Epoch
	}
	if _, busy := q.inflight[key]; !busy && !q.queued[key] && len(q.waiting) < maxWaiting {
		q.waiting = append(q.waiting, waiting{key, cmd, push})
		q.queued[key] = true
	}
}

// want proposes what a plan wants, and keeps what there is no room for until the next plan: when there is room again is
// no time to decide about all groups. Apply verifies each of them. Stops come last, and by a new plan only: what is
// served can wait, and what was stopped should not wait for more of them.
func (q *proposals) want(ops []plan.Op) {
	stops := func(op plan.Op) bool { _, is := op.Cmd.(state.Revoke); return is }
	var late []plan.Op
	q.wanted = q.wanted[:0]
	for _, op := range ops {
		if stops(op) {
			late = append(late, op)
		} else if q.propose(op.Key, op.Cmd, true); !q.busy(op.Key) {
			q.wanted = append(q.wanted, op)
		}
	}
	for _, op := range late {
		q.propose(op.Key, op.Cmd, true)
	}
}

// applied forgets what was wanted, unless the entry is one in the course of a move: whatever else happens, the next
// plan says what is wanted now.
func (q *proposals) applied(cmd state.Command) {
	switch cmd.(type) {
	case state.Revoke, state.Released, state.Grant, state.Started:
	default:
		q.wanted = nil
	}
}

// gaveUp reports whether the owner of a group has said that nothing of it runs any more.
func (q *proposals) gaveUp(g *state.Group) bool { return g.Epoch != 0 && q.released[g.Name] == g.Epoch }

// flush proposes the reports that there is room for, in their order, and then what the newest plan still wants.
func (q *proposals) flush() {
	n := 0
	for ; n < len(q.waiting) && q.room(q.waiting[n].cmd); n++ {
		w := q.waiting[n]
		delete(q.queued, w.key)
		if !q.st.IsRedundantReport(w.cmd) {
			q.propose(w.key, w.cmd, w.push)
		}
	}
	q.waiting = q.waiting[n:]
	if len(q.wanted) > 0 && q.bulk < maxUnderWay {
		q.want(slices.Clone(q.wanted))
	}
}

// pushed tells the followers what is committed, unless other entries are about to.
func (q *proposals) pushed(ok, push bool) {
	q.owed = q.owed || (ok && push)
	if q.owed && len(q.servers) > 1 && len(q.byID) < fewUnderWay {
		q.owed = false
		q.do(Push{})
	}
}

type proposal struct {
	key        string
	push, bulk bool
}

// proposals are the entries that a leader has under way, and the reports that wait for their turn.
type proposals struct {
	*shared
	may      func(state.Command) bool
	inflight map[string]uint64   // key -> proposal
	byID     map[uint64]proposal // proposal -> what it was
	bulk     int                 // how many of them are about groups
	waiting  []waiting
	queued   map[string]bool         // keys of waiting
	owed     bool                    // the followers are to be told what is committed
	sent     []state.Command         // in this step, of those that free something: see followUp
	wanted   []plan.Op               // what the newest plan wants and found no room for
	released map[ids.Group]ids.Epoch // groups whose owner has said that nothing of them runs any more
}

func newProposals(s *shared, may func(state.Command) bool) *proposals {
	q := &proposals{shared: s, may: may}
	q.forget()
	return q
}

// forget begins a term with nothing.
func (q *proposals) forget() {
	*q = proposals{
		shared:   q.shared,
		may:      q.may,
		inflight: map[string]uint64{},
		byID:     map[uint64]proposal{},
		queued:   map[string]bool{},
		released: map[ids.Group]ids.Epoch{},
	}
}

// propose asks for an entry unless one of the same key is on its way. push tells the followers at once
// that it is committed, instead of with raft's next entry or timeout.
func (q *proposals) propose(key string, cmd state.Command, push bool) {
	if _, busy := q.inflight[key]; busy || !q.room(cmd) {
		return
	}
	id, p := q.id(), proposal{key, push, state.IsPerGroup(cmd)}
	q.inflight[key], q.byID[id] = id, p
	if p.bulk {
		q.bulk++
	}
	q.do(Propose{id, cmd})
	if frees(cmd) {
		q.sent = append(q.sent, cmd)
	}
}

func (q *proposals) takeSent() []state.Command {
	sent := q.sent
	q.sent = nil
	return sent
}

func (q *proposals) proposed(e Proposed) {
	p, ok := q.byID[e.ID]
	if !ok {
		return
	}
	delete(q.byID, e.ID)
	delete(q.inflight, p.key)
	q.changed()
	if p.bulk {
		q.bulk--
	}
	q.pushed(e.OK, p.push)
}

// room reports whether an entry may be proposed now. What the plan wants and finds no room is wanted again by the next
// plan.
func (q *proposals) room(cmd state.Command) bool {
	return (!state.IsPerGroup(cmd) || q.bulk < maxUnderWay) && q.may(cmd)
}

func (q *proposals) busy(key string) bool {
	_, busy := q.inflight[key]
	return busy
}

func (q *proposals) many() bool { return q.bulk >= fewUnderWay }
