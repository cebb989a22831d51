package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// The delay before a watchdog that could not be armed is declared and retried starts at minRearmDelay, and
// doubles with each failure up to maxRearmDelay.
const (
	minRearmDelay = 10 * time.Second
	maxRearmDelay = 10 * time.Minute
)

// watchdogPhase is what this process knows of the watchdog's mode. It begins as watchdogUnknown, or as
// watchdogArmed if the process has inherited the open device. It has these transitions, where the prefix of the
// names is omitted:
//
//	Unknown, Armed           -> Relaxed   nothing runs here, and every grant has been given back
//	Armed                    -> Relaxed   the watchdog is withdrawn, and a group is to be kept without quorum
//	Unknown, Relaxed, Failed -> Arming    a group needs the watchdog (from Failed, only after a pause)
//	Arming                   -> Armed     the device has been armed
//	Arming, Armed            -> Failed    the device could not be armed, or has been lost
type watchdogPhase int

const (
	watchdogUnknown watchdogPhase = iota // no request has been made yet
	watchdogRelaxed                      // nothing is running; disarmed, or fed without lease grants
	watchdogArming                       // a WatchdogHold is waiting for its answer
	watchdogArmed                        // armed, and fed only on lease grants
	watchdogFailed                       // could not be armed, or was lost
)

// watchdog decides when the owner arms, feeds and relaxes the watchdog device.
type watchdog struct {
	*shared
	groups guardedGroups
	phase  watchdogPhase
	// armedAt is the time after which only lease grants have fed the watchdog. It is valid in watchdogArmed.
	armedAt time.Duration
	// facts is the newest description of the device, and reported is true once the caller has reported on the
	// device. err explains why there is no usable watchdog.
	facts    *state.Watchdog
	reported bool
	err      string
	// leftoverTimeout is the timeout of a timer that an earlier process of this boot left running to guard its
	// groups. It is zero if there is no such timer, or once this process has armed or relaxed the watchdog.
	leftoverTimeout time.Duration
	// lastFed is the send time of the newest renewal whose grant was passed on to the watchdog.
	lastFed time.Duration
	everFed bool
	// retryAt is when arming may be retried after a failure, and retryDelay is the current backoff.
	retryAt, retryDelay time.Duration
	// relaxSent is true if a WatchdogRelax has been emitted and no WatchdogHold has followed it.
	relaxSent bool
}

// guardedGroups is the part of the owner that the watchdog uses.
type guardedGroups interface {
	mayBeRunning() bool
	hasUnreleasedGroups() bool
	waitsToKeepGroup() bool
	lastGrantedRenewal() (time.Duration, bool)
	reserveRecordAction()
	stopRunningGroups(why reason.Reason)
}

// newWatchdog returns a watchdog whose state reflects what an earlier process of this boot may have left
// behind.
func newWatchdog(s *shared, groups guardedGroups) *watchdog {
	w := &watchdog{shared: s, groups: groups}
	for _, e := range s.opt.Record {
		w.leftoverTimeout = max(w.leftoverTimeout, e.Armed)
	}
	if s.opt.WatchdogOpen {
		w.phase, w.armedAt, w.leftoverTimeout = watchdogArmed, s.now, 0
	}
	return w
}

// allowsStart reports whether the watchdog's state allows a group to start (rule 7). leftover is true if the
// group is only being adopted. A group that was already running before a watchdog was configured is adopted
// without one, and is guarded from this process's next lease grant on.
func (w *watchdog) allowsStart(leftover bool) bool {
	switch {
	case w.phase == watchdogArmed:
		// A longer timeout must be in the log before anything relies on it (rule 12). The log must also not
		// claim that a duplicate descriptor prevents the feed on close.
		declared := w.declaredWatchdog()
		return declared == nil || w.facts == nil || (w.facts.Longest <= declared.Longest && !declared.Held)
	case w.leftoverTimeout > 0:
		return false
	case leftover:
		return true
	}
	return !w.wantsWatchdog()
}

// minRenewalTimeForStart returns the time after which a renewal must have been sent to allow the start of a group that
// was granted at grantedAt (rule 7).
func (w *watchdog) minRenewalTimeForStart(grantedAt time.Duration) time.Duration {
	if w.phase == watchdogArmed {
		return max(grantedAt, w.armedAt)
	}
	return grantedAt
}

// step arms or relaxes the watchdog as needed. While anything may be running, the watchdog is fed only on lease
// grants. It is also opened only on a lease grant to this process, because opening the device feeds it (rule
// 13).
func (w *watchdog) step() {
	switch {
	case w.phase == watchdogArming:
	case w.isArmed() && w.isWithdrawn() && w.groups.waitsToKeepGroup():
		w.relax()
		w.groups.reserveRecordAction()
		w.wakeNow()
	case w.groups.mayBeRunning():
		w.armForRunningGroups()
	case !w.groups.hasUnreleasedGroups():
		w.relax()
	case w.phase != watchdogArmed && w.wantsWatchdog() && w.canTryArm():
		w.arm(false)
	}
}

// isWithdrawn reports whether no fence of this boot can rely on the watchdog, because both the configuration and this node have
// removed it from the log.
func (w *watchdog) isWithdrawn() bool {
	return w.inc.Gen != 0 && !w.wantsWatchdog() && w.declaredWatchdog() == nil && !w.st.IsMarkedForFencing(w.opt.Self, w.opt.Boot)
}

// relax emits a WatchdogRelax, once, because nothing is running or the watchdog is withdrawn. A process that has just started does so too,
// because its predecessor may have ended after stopping everything but before relaxing the watchdog.
func (w *watchdog) relax() {
	if w.relaxSent || (w.phase == watchdogUnknown && !w.wantsWatchdog() && w.st.Revision != 0) {
		return
	}
	w.relaxSent, w.leftoverTimeout = true, 0
	if w.phase != watchdogFailed {
		w.phase = watchdogRelaxed
	}
	w.emit(WatchdogRelax{})
}

// armForRunningGroups arms the watchdog while groups may already be running. It waits for a lease grant to this
// process, and the open replaces the feed for that grant.
func (w *watchdog) armForRunningGroups() {
	if w.phase == watchdogArmed || (w.leftoverTimeout == 0 && !w.wantsWatchdog()) || w.facts == nil && w.leftoverTimeout == 0 || !w.canTryArm() {
		return
	}
	if at, ok := w.groups.lastGrantedRenewal(); ok && (!w.everFed || at > w.lastFed) {
		w.lastFed, w.everFed = at, true
		w.arm(w.leftoverTimeout > 0)
	}
}

func (w *watchdog) isArmed() bool { return w.phase == watchdogArmed }

// mayFire reports whether a watchdog timer may be running, whether this process or an earlier one armed it.
func (w *watchdog) mayFire() bool { return w.isArmed() || w.leftoverTimeout > 0 }

// isKnownMissing reports whether the configured watchdog could not be armed and the log shows that this node
// has none. If a group were given back before the log showed that, it would be granted to this node again.
func (w *watchdog) isKnownMissing() bool {
	n := w.st.Node(w.opt.Self)
	return w.phase == watchdogFailed && n != nil && n.Watchdog == nil && w.wantsWatchdog()
}

func (w *watchdog) failureReason() reason.Reason {
	return w.selfReason(reason.WatchdogFailed, "why", w.err)
}

// canTryArm reports whether the watchdog may be armed now, which is not the case during the backoff after a
// failure.
func (w *watchdog) canTryArm() bool {
	return w.phase != watchdogFailed || w.reachedOrWakeAt(w.retryAt)
}

func (w *watchdog) arm(adopt bool) {
	w.phase, w.relaxSent = watchdogArming, false
	w.emit(WatchdogHold{Adopt: adopt})
}

// feed emits a WatchdogFeed if the watchdog is armed and a newer renewal has been granted.
func (w *watchdog) feed() {
	at, ok := w.groups.lastGrantedRenewal()
	if w.phase != watchdogArmed || !ok || (w.everFed && at <= w.lastFed) {
		return
	}
	w.lastFed, w.everFed = at, true
	w.emit(WatchdogFeed{Sent: at})
}

// handleFacts stores a new description of the device. A watchdog that is lost while it is armed can no longer
// be fed, so the groups that it guards are stopped gracefully before it fires.
func (w *watchdog) handleFacts(e WatchdogFacts) {
	w.reported, w.facts = true, e.Facts
	if e.Err != "" || w.phase != watchdogFailed {
		w.err = e.Err // A device that is present but could not be armed keeps the reason for that failure.
	}
	if e.Facts == nil && e.Err != "" && w.phase == watchdogArmed {
		w.markFailed(e.Err)
	}
}

// handleReady processes the answer to a WatchdogHold.
func (w *watchdog) handleReady(e WatchdogReady) {
	if w.phase != watchdogArming {
		return
	}
	w.reported, w.err = true, e.Err
	if e.OK {
		w.phase = watchdogArmed
		w.armedAt = min(e.At, w.now)
		w.facts = e.Facts
		w.leftoverTimeout = 0
		w.retryDelay = 0
		if w.groups.mayBeRunning() {
			w.groups.reserveRecordAction() // The next process must know that a timer is running.
		}
		return
	}
	w.markFailed(e.Err)
}

// markFailed handles a watchdog that could not be armed or has been lost. The node starts nothing until the
// watchdog can be armed again. If the running groups were guarded by this watchdog, or by the timer of an
// earlier process, they are stopped gracefully. Groups that never had a watchdog keep running.
func (w *watchdog) markFailed(err string) {
	guarding := w.phase == watchdogArmed || w.leftoverTimeout > 0
	w.phase, w.facts, w.err = watchdogFailed, nil, err
	w.retryDelay = min(max(minRearmDelay, 2*w.retryDelay), maxRearmDelay)
	w.retryAt = w.now + w.retryDelay
	why := w.failureReason()
	w.journalSelf(0, why)
	if guarding {
		w.groups.stopRunningGroups(why)
	}
}

// declaration returns the watchdog that this node should declare in the log. A declaration promises that
// nothing runs on this boot from then on unless that watchdog is armed, so the result is nil while the promise
// would not hold. If groups may be running under the timer of the previous process, the declaration only
// continues what that process declared (see state.Guard).
func (w *watchdog) declaration() *state.Watchdog {
	if w.facts == nil || !w.wantsWatchdog() || (w.phase == watchdogFailed && !w.reachedOrWakeAt(w.retryAt)) {
		return nil
	}
	facts := *w.facts
	facts.Armed = w.phase == watchdogArmed
	// A duplicate descriptor in PID 1 does not prevent the feed on close. PID 1 closes it when it becomes
	// systemd-shutdown, and file systems that cannot be unmounted remain in use for a while after that.
	facts.Held = false
	if w.groups.mayBeRunning() && !facts.Armed && w.leftoverTimeout == 0 {
		return nil
	}
	return &facts
}

// armedTimeout returns the timeout of the timer that guards this node's groups, or zero if there is none.
func (w *watchdog) armedTimeout() time.Duration {
	if w.isArmed() && w.facts != nil {
		return w.facts.Timeout
	}
	return w.leftoverTimeout
}

// hasReported reports whether the caller has reported on the device since this process started.
func (w *watchdog) hasReported() bool { return w.reported }
