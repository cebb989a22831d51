package core

import (
	"sort"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// reportQueue holds the commands that this node wants to have in the log. It resends each one to the leader
// until the state reflects it.
type reportQueue struct {
	*shared
	pending map[string]*pendingReport
}

// pendingReport is one command in a reportQueue.
type pendingReport struct {
	cmd     state.Command
	eventAt time.Duration // when the reported event began
	sentAt  time.Duration
	wasSent bool
}

func newReportQueue(s *shared) *reportQueue { return &reportQueue{s, map[string]*pendingReport{}} }

// enqueue adds a command to the queue. If a report with the same key is pending, that report is kept, because
// it has the same meaning and gets the newest incarnation when it is sent.
func (r *reportQueue) enqueue(key string, cmd state.Command) {
	if _, ok := r.pending[key]; !ok {
		r.pending[key] = &pendingReport{cmd: cmd, eventAt: r.now}
	}
}

// enqueueSince is like enqueue for an event that began at the earlier time at.
func (r *reportQueue) enqueueSince(key string, at time.Duration, cmd state.Command) {
	r.enqueue(key, cmd)
	r.pending[key].eventAt = at
}

// enqueueOrUpdate is like enqueue, but replaces the command of a pending report with the same key.
func (r *reportQueue) enqueueOrUpdate(key string, cmd state.Command) {
	r.enqueue(key, cmd)
	r.pending[key].cmd = cmd
}

// pendingCmd returns the command of the pending report with the given key, or nil.
func (r *reportQueue) pendingCmd(key string) state.Command {
	if rep := r.pending[key]; rep != nil {
		return rep.cmd
	}
	return nil
}

// pendingSince returns when the event of the pending report with the given key began.
func (r *reportQueue) pendingSince(key string) (time.Duration, bool) {
	if rep := r.pending[key]; rep != nil {
		return rep.eventAt, true
	}
	return 0, false
}

func (r *reportQueue) drop(key string) { delete(r.pending, key) }

// markAllDue makes every pending report due immediately, for a new leader.
func (r *reportQueue) markAllDue() {
	for _, rep := range r.pending {
		rep.wasSent = false
	}
}

// step removes the reports for which settled returns true, and sends the due ones to the leader in the order of
// their keys. It holds back the reports for which delayed returns true, because they must wait for another
// report. Before a command is sent, refresh updates it, given the time since the reported event.
func (r *reportQueue) step(delayed, settled func(state.Command) bool, refresh func(state.Command, time.Duration) state.Command) {
	var due []string
	for k, rep := range r.pending {
		if settled(rep.cmd) {
			delete(r.pending, k)
		} else if r.leader != "" && !delayed(rep.cmd) && (!rep.wasSent || r.elapsedOrWake(rep.sentAt, r.timing.Retry)) {
			due = append(due, k)
		}
	}
	sort.Strings(due)
	for _, k := range due {
		rep := r.pending[k]
		rep.sentAt, rep.wasSent = r.now, true
		r.sendOnce(refresh(rep.cmd, r.now-rep.eventAt))
	}
}

// sendOnce sends a report to the leader without queueing it.
func (r *reportQueue) sendOnce(cmd state.Command) {
	b, err := state.Encode(state.Entry{Cmd: cmd})
	if err == nil && r.leader != "" { // Encoding cannot fail, because reports are built from parts of bounded size.
		r.emit(Send{r.leader, Message{Report: &Report{b}}})
	}
}
