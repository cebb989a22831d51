package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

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
