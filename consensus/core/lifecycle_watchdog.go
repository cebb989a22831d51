package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// watchdogFactsTimeout bounds how long an announcement waits for the first word on the watchdog.
const watchdogFactsTimeout = 500 * time.Millisecond

// reportWatchdog brings what the log says of the watchdog up to date.
func (n *lifecycle) reportWatchdog() {
	want, node := n.owner.watchdog.declaration(), n.st.Node(n.opt.Self)
	if node == nil || node.Up != n.inc || node.HasDeclaredWatchdog(want) || (n.refusedWatchdog != nil && want.SameSettings(n.refusedWatchdog.Watchdog)) {
		n.reports.drop("watchdog")
		return
	}
	if old, ok := n.reports.pendingCmd("watchdog").(state.NodeWatchdog); ok && !old.Watchdog.SameSettings(want) {
		n.reports.drop("watchdog") // what was sent is not so any more
	}
	n.reports.enqueueOrUpdate("watchdog", state.NodeWatchdog{Inc: n.inc, Watchdog: want})
}

// checkWatchdogRefused notes that the log does not take a declaration; it is not offered again by this process.
func (n *lifecycle) checkWatchdogRefused(e Applied) {
	cmd, ok := e.Entry.Cmd.(state.NodeWatchdog)
	if !ok || e.Result.OK() || cmd.Inc != n.inc || cmd.Watchdog == nil {
		return
	}
	n.refusedWatchdog = &cmd
	n.journalSelf(e.Index, n.selfReason(reason.WatchdogFailed, "why", e.Result.Refused.Text()))
}

// isAwaitingWatchdogFacts reports whether an announcement waits for the first word on the watchdog: the log would else hear
// of it in a second entry, and refuse what is granted in between.
func (n *lifecycle) isAwaitingWatchdogFacts() bool {
	if !n.wantsWatchdog() || n.owner.watchdog.hasReported() {
		return false
	}
	if n.announceReadyAt == 0 {
		n.announceReadyAt = n.now
	}
	return !n.hasElapsed(n.announceReadyAt, watchdogFactsTimeout)
}

// suspendDetector tells a sleep of the machine from two Steps.
type suspendDetector struct {
	// prevNow and prevRaw are the clock readings of the previous Step, and readings says which of them are valid.
	prevNow, prevRaw time.Duration
	readings         clockReadings
}

// clockReadings says which clock readings the previous Step has left. It begins as readingsNone. Every Step then sets it
// to readingsWithRaw if the caller has supplied the raw clock, and to readingsWithoutRaw otherwise.
type clockReadings int

const (
	// readingsNone means that there has been no Step yet.
	readingsNone clockReadings = iota

	// readingsWithoutRaw means that the time between two Steps is known, but not whether the machine was suspended.
	readingsWithoutRaw

	// readingsWithRaw means that the raw clock was read too. It stops during a suspend, which reveals one.
	readingsWithRaw
)

// minDetectedSuspend is the shortest suspend that is told from two readings that were not taken at one instant.
const minDetectedSuspend = 100 * time.Millisecond

// resetIfLeaseEndedInSuspend resets a node without a watchdog that wakes from a sleep, or from hibernation, and finds that something
// may run here whose lease ended meanwhile. Another node may have it by now: an ordered stop would write what this
// kernel still has of a disk to that disk. One with a watchdog goes by a stricter rule (asleep).
func (n *lifecycle) resetIfLeaseEndedInSuspend() bool {
	if !n.hasRaw || n.readings != readingsWithRaw || n.declaredWatchdog() != nil {
		return false
	}
	gap := n.now - n.prevNow
	slept := gap - (n.raw - n.prevRaw)
	if slept < max(minDetectedSuspend, gap/4) { // a clock that is slewed is not asleep
		return false
	}
	g := n.owner.firstUnleasedGroup()
	if g == "" {
		return false
	}
	n.resetMachine(n.selfReason(reason.NodeSlept, "group", string(g),
		"slept", slept.Round(time.Second).String()))
	return true
}

// resetIfWatchdogMissed resets a node that guards something and finds that it did not run for as long as its watchdog waits, or
// that the machine was suspended: the hardware should have struck, and what the others wait for may be over.
func (n *lifecycle) resetIfWatchdogMissed(now time.Duration) bool {
	gap, slept := now-n.prevNow, time.Duration(0)
	if n.hasRaw && n.readings == readingsWithRaw {
		slept = gap - (n.raw - n.prevRaw)
	}
	first := n.readings == readingsNone
	n.prevNow = now
	n.prevRaw = n.raw
	n.readings = readingsWithoutRaw
	if n.hasRaw {
		n.readings = readingsWithRaw
	}
	w := n.declaredWatchdog()
	if first || w == nil || !n.owner.mayBeRunning() {
		return false
	}
	// A clock that is slewed runs up to a fifth faster than the raw one, and is not asleep.
	if gap < w.Timeout && (slept < minDetectedSuspend || slept < gap/4) {
		return false
	}
	n.resetMachine(n.selfReason(reason.WokeLate, "gap", formatMillis(gap), "slept", formatMillis(max(0, slept)), "timeout", formatMillis(w.Timeout)))
	return true
}
