package postgresql

import (
	"cmp"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// walSender is the primary's status of one standby. If the standby is not connected, flushed is the position of
// its slot.
type walSender struct {
	connected, streaming bool
	flushed, replayed    int64
	pid                  int
}

// standbyTracker tracks the progress of one standby across calls of Tend.
type standbyTracker struct {
	// target is the primary's WAL position at the time since. The standby must reach it within ackTimeout.
	target int64
	since  time.Time
	// flushed and replayed are where it was when it was last connected.
	flushed, replayed int64
	// flushedAtSilence is what the standby had confirmed when its node became silent, or 0.
	flushedAtSilence int64
	// stuckSince is when the standby was first seen to lack WAL at its current position, or zero.
	stuckSince time.Time
	// notBefore is the end of the standby's probation.
	notBefore time.Time
	// barrier determines a WAL position after which all commits wait for the standby.
	barrier *task[int64]
}

// unavailableReason explains why a node cannot be expected to acknowledge WAL soon. It returns "" if it can.
func unavailableReason(p resources.Peer) string {
	switch {
	case p.Async:
		return "it is an asynchronous node"
	case !p.Up:
		return "the node is not sending heartbeats"
	case p.Copy.Is == state.CopyStopped:
		return "the replica is stopped"
	case p.Copy.Is == state.CopyFailed, p.Copy.Is == state.CopyLost, p.Copy.Cause == state.CauseResync:
		return p.Copy.Why
	}
	return ""
}

// worksWhileSilent reports whether a standby still counts as working although the heartbeats of its node have stopped, as they do if a
// firewall drops only those. needsWAL is set if that remains open because the standby has nothing to confirm. It must be called
// before evaluate.
func (w *standbyTracker) worksWhileSilent(p resources.Peer, s walSender, position int64, now time.Time) (works, needsWAL bool) {
	switch {
	case s.flushed >= position:
		w.stuckSince = time.Time{}
	case s.flushed != w.flushed || w.stuckSince.IsZero():
		w.stuckSince = now
	}
	if !p.Silent || !s.streaming {
		w.flushedAtSilence = 0
		return false, false
	}
	if w.flushedAtSilence = cmp.Or(w.flushedAtSilence, s.flushed); s.flushed > w.flushedAtSilence {
		return true, false // ackTimeout detects a later failure.
	}
	isIdle := w.stuckSince.IsZero()
	return p.Complete && (isIdle || now.Sub(w.stuckSince) <= silentAckTimeout), isIdle && !p.Async
}

// knownFlush returns how far the standby has received WAL, or 0. The slot of a disconnected standby is further ahead if it was lost and
// has been created again.
func (w *standbyTracker) knownFlush(s walSender) int64 {
	if s.connected || w.flushed == 0 {
		return s.flushed
	}
	return w.flushed
}

// evaluate updates the tracker with the primary's current WAL position. It returns the reason why the standby
// cannot be in the in-sync set, if there is one, and whether the standby has caught up far enough to begin
// joining the set.
func (w *standbyTracker) evaluate(p resources.Peer, s walSender, position, maxLoss int64, now time.Time) (why string, caughtUp bool) {
	if s.connected {
		w.flushed, w.replayed = s.flushed, s.replayed
	}
	lag := position - s.flushed
	if reached := s.connected && (s.flushed >= w.target || maxLoss > 0); reached || w.since.IsZero() {
		caughtUp = reached && (lag == 0 || !w.since.IsZero() && now.Sub(w.since) < ackTimeout/2)
		w.target, w.since = position, now
	}
	switch why = unavailableReason(p); {
	case why != "":
	case now.Sub(w.since) > ackTimeout && !s.connected:
		why = "the standby's replication connection is down"
	case now.Sub(w.since) > ackTimeout:
		why = "the standby has stalled, or is not keeping up with the primary"
	case maxLoss > 0 && s.flushed > 0 && lag > maxLoss:
		why = "the standby lags by more than max_loss"
	}
	if maxLoss > 0 {
		caughtUp = lag <= maxLoss/2
	}
	if p.Stalled && !(caughtUp && s.streaming) { // A new tracker has not seen the stall.
		why = cmp.Or(why, "the standby has not caught up after a stall")
	}
	return why, why == "" && caughtUp && s.streaming && p.Copy.Is == state.CopyReady && !now.Before(w.notBefore)
}
