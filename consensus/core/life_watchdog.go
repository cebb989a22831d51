package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// factsPatience bounds how long an announcement waits for the first word on the watchdog.
const factsPatience = 500 * time.Millisecond

// sayWatchdog brings what the log says of the watchdog up to date.
func (n *life) sayWatchdog() {
	want, node := n.owner.dog.declaration(), n.st.Node(n.opt.Self)
	if node == nil || node.Up != n.inc || node.HasDeclaredWatchdog(want) || (n.badDog != nil && want.SameSettings(n.badDog.Watchdog)) {
		n.reports.drop("watchdog")
		return
	}
	if old, ok := n.reports.open("watchdog").(state.NodeWatchdog); ok && !old.Watchdog.SameSettings(want) {
		n.reports.drop("watchdog") // what was sent is not so any more
	}
	n.reports.correct("watchdog", state.NodeWatchdog{Inc: n.inc, Watchdog: want})
}

// watchdogRefused notes that the log does not take a declaration; it is not offered again by this process.
func (n *life) watchdogRefused(e Applied) {
	cmd, ok := e.Entry.Cmd.(state.NodeWatchdog)
	if !ok || e.Result.OK() || cmd.Inc != n.inc || cmd.Watchdog == nil {
		return
	}
	n.badDog = &cmd
	n.tellOfSelf(e.Index, n.about(reason.WatchdogFailed, "why", e.Result.Refused.Text()))
}

// waitsForFacts reports whether an announcement waits for the first word on the watchdog: the log would else hear
// of it in a second entry, and refuse what is granted in between.
func (n *life) waitsForFacts() bool {
	if !n.wantsWatchdog() || n.owner.dog.knows() {
		return false
	}
	if n.readyAt == 0 {
		n.readyAt = n.now
	}
	return !n.passed(n.readyAt, factsPatience)
}

// awake tells a sleep of the machine from two Steps.
type awake struct {
	// woke and wokeRaw are the clock readings of the previous Step, and readings says which of them are valid.
	woke, wokeRaw time.Duration
	readings      clockReadings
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

// sleepNoticed is the shortest suspend that is told from two readings that were not taken at one instant.
const sleepNoticed = 100 * time.Millisecond

// sleptOver resets a node without a watchdog that wakes from a sleep, or from hibernation, and finds that something
// may run here whose lease ended meanwhile. Another node may have it by now: an ordered stop would write what this
// kernel still has of a disk to that disk. One with a watchdog goes by a stricter rule (asleep).
func (n *life) sleptOver() bool {
	if !n.rawSet || n.readings != readingsWithRaw || n.logged() != nil {
		return false
	}
	gap := n.now - n.woke
	slept := gap - (n.raw - n.wokeRaw)
	if slept < max(sleepNoticed, gap/4) { // a clock that is slewed is not asleep
		return false
	}
	g := n.owner.unleased()
	if g == "" {
		return false
	}
	n.resetNow(n.about(reason.NodeSlept, "group", string(g),
		"slept", slept.Round(time.Second).String()))
	return true
}

// asleep resets a node that guards something and finds that it did not run for as long as its watchdog waits, or
// that the machine was suspended: the hardware should have struck, and what the others wait for may be over.
func (n *life) asleep(now time.Duration) bool {
	gap, slept := now-n.woke, time.Duration(0)
	if n.rawSet && n.readings == readingsWithRaw {
		slept = gap - (n.raw - n.wokeRaw)
	}
	first := n.readings == readingsNone
	n.woke = now
	n.wokeRaw = n.raw
	n.readings = readingsWithoutRaw
	if n.rawSet {
		n.readings = readingsWithRaw
	}
	w := n.logged()
	if first || w == nil || !n.owner.mayRun() {
		return false
	}
	// A clock that is slewed runs up to a fifth faster than the raw one, and is not asleep.
	if gap < w.Timeout && (slept < sleepNoticed || slept < gap/4) {
		return false
	}
	n.resetNow(n.about(reason.WokeLate, "gap", ms(gap), "slept", ms(max(0, slept)), "timeout", ms(w.Timeout)))
	return true
}
