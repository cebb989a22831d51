package postgresql

import (
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

// A primary of version 0.3 or earlier recognizes these sentences in a standby's report, so they cannot be reworded. Only this
// file interprets them, for reports from before log format 10, which have no cause.
const (
	whyAhead       = "it has writes that the primary has not got"
	whyDiverged    = "it is on a timeline that the primary does not come from"
	whyReinit      = "an operator has requested its reinitialization"
	warnLacksSlots = "the standby has not synchronized all failover slots yet"
)

// reportsResync reports whether a standby is waiting to leave the in-sync set, so that it can be resynchronized.
func reportsResync(c state.Copy) bool {
	return c.Cause == state.CauseResync || c.Why == whyAhead || c.Why == whyDiverged || c.Why == whyReinit
}

// reportsMissingSlots reports whether a standby lacks a usable copy of a failover slot.
func reportsMissingSlots(c state.Copy) bool {
	return c.Cause == state.CauseMissingSlots || strings.Contains(c.Why, warnLacksSlots)
}
