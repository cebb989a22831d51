package core

import "github.com/picket-ha/picket/consensus/plan"

// StartBlockers is all that nodes were last found to be unable to start. Every node is told, so that the one which leads
// after the owner's death knows it, too.
type StartBlockers []plan.StartBlocker

func (StartBlockers) event() {}

// Inspected is the result of a check of the nodes to which groups may fail back. Only the leader needs it.
type Inspected plan.Inspection

func (Inspected) event() {}

// currentStartBlockers lists the findings that the log has not overtaken.
func (d *leader) currentStartBlockers() []plan.StartBlocker {
	var out []plan.StartBlocker
	for _, c := range d.startBlockers {
		if c.StillApplies(&d.st) {
			out = append(out, c)
		}
	}
	return out
}
