package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// How long a watchdog that could not be armed is left alone, before it is declared and tried again.
const (
	rearmAfter = 10 * time.Second
	rearmLimit = 10 * time.Minute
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
	over  guarded
	phase dogPhase
	// at is the reading after which nothing but a grant feeds it (dogArmed).
	at time.Duration
	// facts is the device package's newest word, told that there was one, err why there is no watchdog.
	facts *state.Watchdog
	told  bool
	err   string
	// left is the timeout of the timer that an earlier process of this boot left running over what it ran;
	// zero where none did, and once this process has armed it itself.
	left time.Duration
	// fed is the sending of the newest renewal whose grant was handed on to the watchdog.
	fed    time.Duration
	anyFed bool
	// retry is when it may be tried again after pause, the patience after a failure.
	retry, pause time.Duration
	// rested: that nothing runs here was said, and nothing was asked for since.
	rested bool
}

// guarded is what the watchdog asks of the owner.
type guarded interface {
	mayRun() bool
	owes() bool
	granted() (time.Duration, bool)
	record()
	stopRunning(why reason.Reason)
}

// newWatchdog judges what an earlier process of this boot may have left behind.
func newWatchdog(s *shared, over guarded) *watchdog {
	w := &watchdog{shared: s, over: over}
	for _, e := range s.opt.Record {
		w.left = max(w.left, e.Armed)
	}
	if s.opt.WatchdogOpen {
		w.phase, w.at, w.left = dogArmed, s.now, 0
	}
	return w
}

// ready reports whether a group may be started, as far as the watchdog goes (rule 7). What already
// ran before a watchdog was wanted is taken over without: it is guarded from its next own grant on.
func (w *watchdog) ready(taken bool) bool {
	switch {
	case w.phase == dogArmed:
		// A longer timeout is in the log before anything relies on it (rule 12), and that no duplicate counts.
		said := w.logged()
		return said == nil || w.facts == nil || (w.facts.Longest <= said.Longest && !said.Held)
	case w.left > 0:
		return false
	case taken:
		return true
	}
	return !w.wantsWatchdog()
}

// since is the reading that the renewal behind a start's grant must be younger than.
func (w *watchdog) since(since time.Duration) time.Duration {
	if w.phase == dogArmed {
		return max(since, w.at)
	}
	return since
}

// step asks for what the watchdog must be now. While anything may run it is fed by grants only, and
// opened, if at all, on a grant of this process's own: opening feeds (rule 13).
func (w *watchdog) step() {
	switch {
	case w.phase == dogAsked:
	case w.over.mayRun():
		w.guardRunning()
	case !w.over.owes():
		w.relax()
	case w.phase != dogArmed && w.wantsWatchdog() && w.mayTry():
		w.arm(false)
	}
}

// relax says that nothing runs here. A process that has just started says it as well: the one before may have
// ended after everything was at rest and before it could say so.
func (w *watchdog) relax() {
	if w.rested || (w.phase == dogUnknown && !w.wantsWatchdog() && w.st.Revision != 0) {
		return
	}
	w.rested, w.left = true, 0
	if w.phase != dogFailed {
		w.phase = dogRelaxed
	}
	w.do(WatchdogRelax{})
}

// guardRunning arms the watchdog over what may be running already, on a grant of this process's own.
func (w *watchdog) guardRunning() {
	if w.phase == dogArmed || (w.left == 0 && !w.wantsWatchdog()) || w.facts == nil && w.left == 0 || !w.mayTry() {
		return
	}
	if at, ok := w.over.granted(); ok && (!w.anyFed || at > w.fed) {
		w.fed, w.anyFed = at, true
		w.arm(w.left > 0)
	}
}

func (w *watchdog) isArmed() bool { return w.phase == dogArmed }

// strikes reports whether a timer may be running over what runs here.
func (w *watchdog) strikes() bool { return w.isArmed() || w.left > 0 }

// missing reports whether the watchdog that is wanted here could not be armed, and the log knows that there is none:
// before, what is given back would be granted to this node again.
func (w *watchdog) missing() bool {
	n := w.st.Node(w.opt.Self)
	return w.phase == dogFailed && n != nil && n.Watchdog == nil && w.wantsWatchdog()
}

func (w *watchdog) trouble() reason.Reason {
	return w.about(reason.WatchdogFailed, "why", w.err)
}

func (w *watchdog) mayTry() bool {
	return w.phase != dogFailed || w.reached(w.retry)
}

func (w *watchdog) arm(adopt bool) {
	w.phase, w.rested = dogAsked, false
	w.do(WatchdogHold{Adopt: adopt})
}

// feed hands a new grant on to the watchdog.
func (w *watchdog) feed() {
	at, ok := w.over.granted()
	if w.phase != dogArmed || !ok || (w.anyFed && at <= w.fed) {
		return
	}
	w.fed, w.anyFed = at, true
	w.do(WatchdogFeed{Sent: at})
}

// learn takes in what the device's package knows. A watchdog that is lost while it guards something cannot be
// fed any more: what it guards is stopped in order before it strikes.
func (w *watchdog) learn(e WatchdogFacts) {
	w.told, w.facts = true, e.Facts
	if e.Err != "" || w.phase != dogFailed {
		w.err = e.Err // A device that is present but could not be armed keeps the reason for that.
	}
	if e.Facts == nil && e.Err != "" && w.phase == dogArmed {
		w.lost(e.Err)
	}
}

// answer takes in the answer to that.
func (w *watchdog) answer(e WatchdogReady) {
	if w.phase != dogAsked {
		return
	}
	w.told, w.err = true, e.Err
	if e.OK {
		w.phase = dogArmed
		w.at = min(e.At, w.now)
		w.facts = e.Facts
		w.left = 0
		w.pause = 0
		if w.over.mayRun() {
			w.over.record() // whoever comes after this process finds a timer running
		}
		return
	}
	w.lost(e.Err)
}

// lost is a watchdog that could not be armed, or that is gone: it guards nothing from now on, and the node
// starts nothing until it can be armed. What it guarded, or what an earlier process left under its timer, is
// stopped in order; what never had one runs on.
func (w *watchdog) lost(err string) {
	guarding := w.phase == dogArmed || w.left > 0
	w.phase, w.facts, w.err = dogFailed, nil, err
	w.pause = min(max(rearmAfter, 2*w.pause), rearmLimit)
	w.retry = w.now + w.pause
	why := w.trouble()
	w.tellOfSelf(0, why)
	if guarding {
		w.over.stopRunning(why)
	}
}

// declaration is what the log should say of this node's watchdog: that from then on nothing runs on this boot
// unless that watchdog is armed. So it is nil while that is not so. A process that may find something running
// under the timer of the one before it only goes on with what was declared then (state.Guard).
func (w *watchdog) declaration() *state.Watchdog {
	if w.facts == nil || !w.wantsWatchdog() || (w.phase == dogFailed && !w.reached(w.retry)) {
		return nil
	}
	facts := *w.facts
	facts.Armed = w.phase == dogArmed
	// A duplicate that process 1 keeps spares no feed: when that becomes systemd-shutdown it closes it, and what cannot
	// be unmounted runs on for a while.
	facts.Held = false
	if w.over.mayRun() && !facts.Armed && w.left == 0 {
		return nil
	}
	return &facts
}

// armed is the timeout of the timer that runs over what this node runs, zero for none.
func (w *watchdog) armed() time.Duration {
	if w.isArmed() && w.facts != nil {
		return w.facts.Timeout
	}
	return w.left
}

// knows reports whether there was a word on the device since this process began.
func (w *watchdog) knows() bool { return w.told }
