package status

import (
	"slices"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// A denial is a condition with the trait reason.DeniesService. It reaches the leader in a node's report, which plan.Decide never
// sees, so it cannot cause a restart or a failover.

// denialRetention is how long the denials of a node outlive its last report. An overloaded node may miss a report, which must not
// end the outage.
const denialRetention = 6 * reportInterval

func onlyDenials(list []plan.Condition) []plan.Condition {
	return slices.DeleteFunc(slices.Clone(list), func(c plan.Condition) bool { return !c.Reason.Code.Has(reason.DeniesService) })
}

// dropOutdatedDenials removes from list the denials of groups that are no longer running on the node that reported them.
func dropOutdatedDenials(s *state.State, list []plan.Condition) []plan.Condition {
	return slices.DeleteFunc(list, func(c plan.Condition) bool {
		if !c.Reason.Code.Has(reason.DeniesService) {
			return false
		}
		g := s.Group(ids.Group(c.Subject))
		return g == nil || !s.IsRunning(g) || string(g.Owner.Node) != c.Reason.Get("node")
	})
}

// findTroubles returns the troubles in a leader's view, including those that result from denials.
func (r *Status) findTroubles(v core.View, survivals []plan.Survival) []plan.Trouble {
	v.Plan.Conditions = slices.Concat(v.Plan.Conditions, onlyDenials(r.reportedConditions(v.State, true)))
	return plan.Troubles(v.State, v.Facts, v.Plan, survivals)
}
