package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// How long a watchdog that could not be armed is left alone, before it is declared and tried again.
const (
	minRearmDelay = 10 * time.Second
	maxRearmDelay = 10 * time.Minute
)

// dogPhase is what this process knows of the watchdog's mode. It begins as dogUnknown, or as dogArmed if the process
// has inherited the open device, and has these transitions:
//
//	dogUnknown, dogArmed              -> dogRelaxed   nothing runs here, and every grant has been given back
//	dogUnknown, dogRelaxed, dogFailed -> dogAsked     a group needs the watchdog (from dogFailed, only after a pause)
//	dogAsked                          -> dogArmed     the device has been armed
//	dogAsked, dogArmed                -> dogFailed    the device could not be armed, or has been lost
type dogPhase int

const (
	dogUnknown dogPhase = iota // nothing was asked of it yet
	dogRelaxed                 // nothing runs here: disarmed, or fed freely
	dogAsked                   // to be armed; no answer yet
	dogArmed                   // armed, and fed by grants only
	dogFailed                  // it could not be armed
)

// watchdog is the owner's side of the device: what it may be asked for, and when.
type watchdog struct {
	*shared
	groups guardedGroups
	phase  dogPhase
	// armedAt is the reading after which nothing but a grant feeds it (dogArmed).
	armedAt time.Duration
	// facts is the device package's newest word, told that there was one, err why there is no watchdog.
	facts    *state.Watchdog
	reported bool
	err      string
	// leftoverTimeout is the timeout of the timer that an earlier process of this boot left running over what it ran;
	// zero where none did, and once this process has armed it itself.
	leftoverTimeout time.Duration
	// lastFed is the sending of the newest renewal whose grant was handed on to the watchdog.
	lastFed time.Duration
	everFed bool
	// retryAt is when it may be tried again after pause, the patience after a failure.
	retryAt, retryDelay time.Duration
	// relaxSent: that nothing runs here was said, and nothing was asked for since.
	relaxSent bool
}

// guardedGroups is what the watchdog asks of the owner.
type guardedGroups interface {
	mayBeRunning() bool
	hasUnreleasedGroups() bool
	lastGrantedRenewal() (time.Duration, bool)
	requestRecord()
	stopRunning(why reason.Reason)
}

// newWatchdog judges what an earlier process of this boot may have left behind.
func newWatchdog(s *shared, groups guardedGroups) *watchdog {
	w := &watchdog{shared: s, groups: groups}
	for _, e := range s.opt.Record {
		w.leftoverTimeout = max(w.leftoverTimeout, e.Armed)
	}
	if s.opt.WatchdogOpen {
		w.phase, w.armedAt, w.leftoverTimeout = dogArmed, s.now, 0
	}
	return w
}

// allowsStart reports whether a group may be started, as far as the watchdog goes (rule 7). What already
// ran before a watchdog was wanted is taken over without: it is guarded from its next own grant on.
func (w *watchdog) allowsStart(leftover bool) bool {
	switch {
	case w.phase == dogArmed:
		// A longer timeout is in the log before anything relies on it (rule 12), and that no duplicate counts.
		declared := w.declaredWatchdog()
		return declared == nil || w.facts == nil || (w.facts.Longest <= declared.Longest && !declared.Held)
	case w.leftoverTimeout > 0:
		return false
	case leftover:
		return true
	}
	return !w.wantsWatchdog()
}

// earliestRenewal is the reading that the renewal behind a start's grant must be younger than.
func (w *watchdog) earliestRenewal(grantedAt time.Duration) time.Duration {
	if w.phase == dogArmed {
		return max(grantedAt, w.armedAt)
	}
	return grantedAt
}

// step asks for what the watchdog must be now. While anything may run it is fed by grants only, and
// opened, if at all, on a grant of this process's own: opening feeds (rule 13).
func (w *watchdog) step() {
	switch {
	case w.phase == dogAsked:
	case w.groups.mayBeRunning():
		w.guardRunning()
	case !w.groups.hasUnreleasedGroups():
		w.relax()
	case w.phase != dogArmed && w.wantsWatchdog() && w.canTryArm():
		w.arm(false)
	}
}

// relax says that nothing runs here. A process that has just started says it as well: the one before may have
// ended after everything was at rest and before it could say so.
func (w *watchdog) relax() {
	if w.relaxSent || (w.phase == dogUnknown && !w.wantsWatchdog() && w.st.Revision != 0) {
		return
	}
	w.relaxSent, w.leftoverTimeout = true, 0
	if w.phase != dogFailed {
		w.phase = dogRelaxed
	}
	w.emit(WatchdogRelax{})
}

// guardRunning arms the watchdog over what may be running already, on a grant of this process's own.
func (w *watchdog) guardRunning() {
	if w.phase == dogArmed || (w.leftoverTimeout == 0 && !w.wantsWatchdog()) || w.facts == nil && w.leftoverTimeout == 0 || !w.canTryArm() {
		return
	}
	if at, ok := w.groups.lastGrantedRenewal(); ok && (!w.everFed || at > w.lastFed) {
		w.lastFed, w.everFed = at, true
		w.arm(w.leftoverTimeout > 0)
	}
}

func (w *watchdog) isArmed() bool { return w.phase == dogArmed }

// mayFire reports whether a timer may be running over what runs here.
func (w *watchdog) mayFire() bool { return w.isArmed() || w.leftoverTimeout > 0 }

// isKnownMissing reports whether the watchdog that is wanted here could not be armed, and the log knows that there is none:
// before, what is given back would be granted to this node again.
func (w *watchdog) isKnownMissing() bool {
	n := w.st.Node(w.opt.Self)
	return w.phase == dogFailed && n != nil && n.Watchdog == nil && w.wantsWatchdog()
}

func (w *watchdog) failureReason() reason.Reason {
	return w.selfReason(reason.WatchdogFailed, "why", w.err)
}

func (w *watchdog) canTryArm() bool {
	return w.phase != dogFailed || w.hasReached(w.retryAt)
}

func (w *watchdog) arm(adopt bool) {
	w.phase, w.relaxSent = dogAsked, false
	w.emit(WatchdogHold{Adopt: adopt})
}

// feed hands a new grant on to the watchdog.
func (w *watchdog) feed() {
	at, ok := w.groups.lastGrantedRenewal()
	if w.phase != dogArmed || !ok || (w.everFed && at <= w.lastFed) {
		return
	}
	w.lastFed, w.everFed = at, true
	w.emit(WatchdogFeed{Sent: at})
}

// handleFacts takes in what the device's package knows. A watchdog that is lost while it guards something cannot be
// fed any more: what it guards is stopped in order before it strikes.
func (w *watchdog) handleFacts(e WatchdogFacts) {
	w.reported, w.facts = true, e.Facts
	if e.Err != "" || w.phase != dogFailed {
		w.err = e.Err // A device that is present but could not be armed keeps the reason for that.
	}
	if e.Facts == nil && e.Err != "" && w.phase == dogArmed {
		w.markFailed(e.Err)
	}
}

// handleReady takes in the answer to that.
func (w *watchdog) handleReady(e WatchdogReady) {
	if w.phase != dogAsked {
		return
	}
	w.reported, w.err = true, e.Err
	if e.OK {
		w.phase = dogArmed
		w.armedAt = min(e.At, w.now)
		w.facts = e.Facts
		w.leftoverTimeout = 0
		w.retryDelay = 0
		if w.groups.mayBeRunning() {
			w.groups.requestRecord() // whoever comes after this process finds a timer running
		}
		return
	}
	w.markFailed(e.Err)
}

// markFailed is a watchdog that could not be armed, or that is gone: it guards nothing from now on, and the node
// starts nothing until it can be armed. What it guarded, or what an earlier process left under its timer, is
// stopped in order; what never had one runs on.
func (w *watchdog) markFailed(err string) {
	guarding := w.phase == dogArmed || w.leftoverTimeout > 0
	w.phase, w.facts, w.err = dogFailed, nil, err
	w.retryDelay = min(max(minRearmDelay, 2*w.retryDelay), maxRearmDelay)
	w.retryAt = w.now + w.retryDelay
	why := w.failureReason()
	w.journalSelf(0, why)
	if guarding {
		w.groups.stopRunning(why)
	}
}

// declaration is what the log should say of this node's watchdog: that from then on nothing runs on this boot
// unless that watchdog is armed. So it is nil while that is not so. A process that may find something running
// under the timer of the one before it only goes on with what was declared then (state.Guard).
func (w *watchdog) declaration() *state.Watchdog {
	if w.facts == nil || !w.wantsWatchdog() || (w.phase == dogFailed && !w.hasReached(w.retryAt)) {
		return nil
	}
	facts := *w.facts
	facts.Armed = w.phase == dogArmed
	// A duplicate that process 1 keeps spares no feed: when that becomes systemd-shutdown it closes it, and what cannot
	// be unmounted runs on for a while.
	facts.Held = false
	if w.groups.mayBeRunning() && !facts.Armed && w.leftoverTimeout == 0 {
		return nil
	}
	return &facts
}

// armedTimeout is the timeout of the timer that runs over what this node runs, zero for none.
func (w *watchdog) armedTimeout() time.Duration {
	if w.isArmed() && w.facts != nil {
		return w.facts.Timeout
	}
	return w.leftoverTimeout
}

// hasReported reports whether there was a word on the device since this process began.
func (w *watchdog) hasReported() bool { return w.reported }
