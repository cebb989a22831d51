package core

import (
	"sort"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// reportQueue are the commands that this node wants in the log, each repeated until its effect shows in the state.
type reportQueue struct {
	*shared
	pending map[string]*pendingReport
}

type pendingReport struct {
	cmd     state.Command
	eventAt time.Duration // when what it tells of began
	sentAt  time.Duration
	wasSent bool
}

func newReportQueue(s *shared) *reportQueue { return &reportQueue{s, map[string]*pendingReport{}} }

// enqueue wants a command in the log. A report of the same key that is not settled yet stands: it says the
// same thing, and the newest incarnation is put in when it is sent.
func (r *reportQueue) enqueue(key string, cmd state.Command) {
	if _, ok := r.pending[key]; !ok {
		r.pending[key] = &pendingReport{cmd: cmd, eventAt: r.now}
	}
}

// enqueueSince is say for what began at some moment before.
func (r *reportQueue) enqueueSince(key string, at time.Duration, cmd state.Command) {
	r.enqueue(key, cmd)
	r.pending[key].eventAt = at
}

// enqueueOrUpdate is say for what may have changed since it was first said.
func (r *reportQueue) enqueueOrUpdate(key string, cmd state.Command) {
	r.enqueue(key, cmd)
	r.pending[key].cmd = cmd
}

// pendingCmd is the command of a report that is not settled yet, nil for none.
func (r *reportQueue) pendingCmd(key string) state.Command {
	if rep := r.pending[key]; rep != nil {
		return rep.cmd
	}
	return nil
}

func (r *reportQueue) drop(key string) { delete(r.pending, key) }

// resendAll has everything said at once to a new leader.
func (r *reportQueue) resendAll() {
	for _, rep := range r.pending {
		rep.wasSent = false
	}
}

// step sends every report that is due to the leader, in order of their keys, and forgets those whose effect is there.
// A report that is delayed waits for another one. asNow puts into a command what is so by now, that long after what it tells of.
func (r *reportQueue) step(delayed, settled func(state.Command) bool, refresh func(state.Command, time.Duration) state.Command) {
	var keys []string
	for k := range r.pending {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	for _, k := range keys {
		rep := r.pending[k]
		if settled(rep.cmd) {
			delete(r.pending, k)
			continue
		}
		if r.leader == "" || delayed(rep.cmd) || (rep.wasSent && !r.hasElapsed(rep.sentAt, r.timing.Retry)) {
			continue
		}
		b, err := state.Encode(state.Entry{Cmd: refresh(rep.cmd, r.now-rep.eventAt)})
		if err != nil {
			delete(r.pending, k) // cannot happen: reports are built here from bounded parts
			continue
		}
		rep.sentAt, rep.wasSent = r.now, true
		if state.Author(rep.cmd) != "" && !r.st.FormatEnabled(9) && !r.isLeader() {
			r.emit(ReportByCall{r.leader, b})
			continue
		}
		r.emit(Send{r.leader, Message{Report: &Report{b}}})
	}
}
