package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// watchdogFactsTimeout limits how long an announcement waits for the first WatchdogFacts.
const watchdogFactsTimeout = 500 * time.Millisecond

// reportWatchdog reports the watchdog declaration if it differs from the one in the log.
func (n *lifecycle) reportWatchdog() {
	want, node := n.owner.watchdog.declaration(), n.st.Node(n.opt.Self)
	if node == nil || node.Up != n.inc || node.HasDeclaredWatchdog(want) || (n.refusedWatchdog != nil && want.SameSettings(n.refusedWatchdog.Watchdog)) {
		n.reports.drop("watchdog")
		return
	}
	if old, ok := n.reports.pendingCmd("watchdog").(state.NodeWatchdog); ok && !old.Watchdog.SameSettings(want) {
		n.reports.drop("watchdog") // The pending report is outdated.
	}
	n.reports.enqueueOrUpdate("watchdog", state.NodeWatchdog{Inc: n.inc, Watchdog: want})
}

// checkWatchdogRefused records and logs that this node's watchdog declaration was refused. This process does
// not report the same declaration again.
func (n *lifecycle) checkWatchdogRefused(e Applied) {
	cmd, ok := e.Entry.Cmd.(state.NodeWatchdog)
	if !ok || e.Result.OK() || cmd.Inc != n.inc || cmd.Watchdog == nil {
		return
	}
	n.refusedWatchdog = &cmd
	n.journalSelf(e.Index, n.selfReason(reason.WatchdogFailed, "why", e.Result.Refused.Text()))
}

// isAwaitingWatchdogFacts reports whether the announcement should wait for the first WatchdogFacts. Otherwise
// the watchdog would be declared in a second entry, and any grant between the two entries would be refused.
func (n *lifecycle) isAwaitingWatchdogFacts() bool {
	if !n.wantsWatchdog() || n.owner.watchdog.hasReported() {
		return false
	}
	if n.announceReadyAt == 0 {
		n.announceReadyAt = n.now
	}
	return !n.hasElapsed(n.announceReadyAt, watchdogFactsTimeout)
}

// suspendDetector detects a suspend of the machine by comparing the clock readings of consecutive steps.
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

// minDetectedSuspend is the shortest suspend that can be distinguished from the error of two clock readings
// that are not taken at the same instant.
const minDetectedSuspend = 100 * time.Millisecond

// resetIfLeaseEndedInSuspend resets a node without a watchdog that resumes from suspend or hibernation while a
// group whose lease has ended may still be running. It reports whether it did so.
//
// Another node may own the group by now, and a graceful stop would write this kernel's cached data to the
// group's disk. A node with a watchdog follows the stricter rule in resetIfWatchdogMissed.
func (n *lifecycle) resetIfLeaseEndedInSuspend() bool {
	if !n.hasRaw || n.readings != readingsWithRaw || n.declaredWatchdog() != nil {
		return false
	}
	gap := n.now - n.prevNow
	slept := gap - (n.raw - n.prevRaw)
	if slept < max(minDetectedSuspend, gap/4) { // A small difference can come from clock slewing.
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

// resetIfWatchdogMissed resets a node that has declared a watchdog and may be running a group, if the process
// did not run for the watchdog's timeout or the machine was suspended. The watchdog should have fired, and the
// other nodes may already have finished waiting for it. The method reports whether it reset the node, and
// stores the clock readings for the next step.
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
	// A slewed clock runs up to a fifth faster than the raw clock, which must not be mistaken for a suspend.
	if gap < w.Timeout && (slept < minDetectedSuspend || slept < gap/4) {
		return false
	}
	n.resetMachine(n.selfReason(reason.WokeLate, "gap", formatMillis(gap), "slept", formatMillis(max(0, slept)), "timeout", formatMillis(w.Timeout)))
	return true
}
