package state

// This file holds the algorithms that only formats before the newest use, and the migrations from them. They cannot be
// deleted, because released logs contain such entries, and a cluster keeps the old rules until its upgrade is finalized.

import (
	"slices"
	"time"
)

// migrateFences applies the rules of format 7 to the fences of format 1.
func (c applyContext) migrateFences() {
	// Evaluate past fences under that format and no later one, because they were recorded with wall-clock times.
	c.s.Format = rulePowerCutRecords.Format()
	c.refreshFenceDevices()
	for i := range c.s.Fences {
		c.recordPowerCuts(c.s.Fences[i].ID)
	}
}

// migrateWallClockWindows converts the failures and quarantines that were based on wall-clock times when format 8 is
// enabled. The log indexes of individual failures are unknown, so all failures in a record expire with the
// latest one.
func (c applyContext) migrateWallClockWindows() {
	for i := range c.s.Groups {
		if len(c.s.Groups[i].Failures) == 0 {
			continue
		}
		g := c.mutableGroup(c.s.Groups[i].Name)
		g.Failures = slices.Clone(g.Failures)
		for j := range g.Failures {
			f := &g.Failures[j]
			f.Recent, f.Times = slices.Repeat([]uint64{f.Index}, max(1, len(f.Times))), nil
		}
	}
	for i := range c.s.Nodes {
		n := &c.s.Nodes[i]
		if n.Quarantined == 0 {
			continue
		}
		var crashes []Crash
		for _, id := range slices.Backward(c.s.countedFences(n)) {
			crashes = append(crashes, Crash{Entry: id, CountsForQuarantine: true})
		}
		c.mutableNode(n.Name).Crashes = crashes
	}
}

// isOlderThan reports whether t precedes the current entry by more than window, according to the leaders' wall
// clocks.
func (c applyContext) isOlderThan(t int64, window time.Duration) bool {
	return c.at-t > window.Milliseconds()
}

// recordFailureTime returns the wall-clock times of the failures within window, including that of the current entry.
func (c applyContext) recordFailureTime(times []int64, window time.Duration) []int64 {
	times = slices.DeleteFunc(slices.Clone(times), func(t int64) bool { return c.isOlderThan(t, window) })
	return keepLast(append(times, c.at), MaxRestarts+1)
}

// countedFencesByWallClock implements countedFences without ruleTimedByEntries. The time between two fences is the
// difference between the wall-clock times of their intents.
func (s *State) countedFencesByWallClock(node *Node) []uint64 {
	var out []uint64
	newest, window := int64(0), s.Config.quarantineLimit().Window
	for i := len(s.Fences) - 1; i >= 0; i-- {
		f := &s.Fences[i]
		if f.Target.Node != node.Name || f.IsOpen() || f.Operator != "" || f.ID <= node.QuarantineClearedAt {
			continue
		}
		if len(out) == 0 {
			newest = f.At
		}
		// If the wall clock was turned back between two fences, d is negative and the fence still counts.
		if d := time.Duration(newest-f.At) * time.Millisecond; d > window {
			break
		}
		out = append(out, f.ID)
	}
	return out
}

// withinGapByWallClock reports whether the attempts ended within defaultReadingGap of each other by the
// wall-clock times of their entries. It also returns the device of the oldest attempt.
func withinGapByWallClock(parts []Attempt) (oldest string, ok bool) {
	first, last := int64(0), int64(0)
	for _, a := range parts {
		if oldest == "" || a.DoneAt < first {
			first, oldest = a.DoneAt, a.Device
		}
		last = max(last, a.DoneAt)
	}
	return oldest, last-first <= defaultReadingGap.Milliseconds()
}

// revocationNote returns the text of the note that revokes a token before format 8.
func revocationNote(hash string) string { return "join token " + TokenID(hash) + " was ended" }

// checkFirstFormat checks that a state in format 1 contains no fields of format 7.
func checkFirstFormat(s *State, violate func(rule, f string, a ...any)) {
	for i := range s.Nodes {
		if s.Nodes[i].PowerCuts != nil {
			violate("format", "node %s has fields that require format 7", s.Nodes[i].Name)
		}
	}
	for i := range s.Fences {
		f := &s.Fences[i]
		if f.Drill != "" || f.Corrected != 0 || slices.ContainsFunc(f.Attempts, func(a Attempt) bool { return a.Former }) {
			violate("format", "fence %d has fields that require format 7", f.ID)
		}
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.StopFence != nil || g.Added != nil || g.HaltedBy != "" ||
			slices.ContainsFunc(g.Failures, func(f Failure) bool { return f.Resource != "" }) {
			violate("format", "group %s has fields that require format 7", g.Name)
		}
	}
}
