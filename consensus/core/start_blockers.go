package core

import (
	"slices"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// StartBlockers is an event that lists everything that the nodes were last found unable to start. Every node
// receives it, so that a node that becomes the leader after an owner has failed already has the list.
type StartBlockers []plan.StartBlocker

func (StartBlockers) event() {}

// Inspected delivers the result of checking the nodes to which groups may fail back. Only the leader needs it.
type Inspected plan.Inspection

func (Inspected) event() {}

// currentStartBlockers returns the start blockers that later log entries have not made obsolete.
func (d *leader) currentStartBlockers() []plan.StartBlocker {
	var out []plan.StartBlocker
	for _, c := range d.startBlockers {
		if c.StillApplies(&d.st) {
			out = append(out, c)
		}
	}
	return out
}

// setStartBlockers replaces the start blockers, and ends the backoff of each failed start whose blocker has disappeared.
func (c *shared) setStartBlockers(list StartBlockers) {
	isObsolete := func(entry uint64) bool {
		return !slices.ContainsFunc(c.st.Groups, func(g state.Group) bool {
			return slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.Index == entry })
		})
	}
	c.repaired = append(slices.DeleteFunc(c.repaired, isObsolete), plan.RepairedFailures(&c.st, c.startBlockers, list)...)
	slices.Sort(c.repaired)
	c.repaired, c.startBlockers = slices.Compact(c.repaired), list
	c.requestReplan()
}
