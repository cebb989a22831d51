package core

import "github.com/picket-ha/picket/consensus/plan"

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
