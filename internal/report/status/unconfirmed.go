package status

import (
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

// warnIfLeaderUnconfirmed adds a warning to a status that no confirmed leader has produced. Such a status lacks the leader's
// observations, so the absence of troubles in it does not mean that the cluster is healthy.
func warnIfLeaderUnconfirmed(s *control.Status) {
	catchingUp := slices.ContainsFunc(s.Conditions, func(c control.Condition) bool { return c.Code == string(reason.CatchingUp) })
	if s.Source == control.SourceLeader || s.LacksLeaderOrQuorum() || catchingUp {
		return // In the last two cases, another condition already reports the problem.
	}
	warning := timedCondition{plan.Condition{Subject: s.Node, Reason: reason.New(reason.StatusUnconfirmed, "node", s.Node)}, s.AsOf}.render()
	insert := func(list []control.Condition) []control.Condition {
		at := slices.IndexFunc(list, func(c control.Condition) bool { return c.Severity == "info" })
		if at < 0 {
			at = len(list)
		}
		return slices.Insert(list, at, warning)
	}
	s.State, s.Conditions = control.StateDegraded, insert(s.Conditions)
	if s.Brief != nil {
		s.Brief.Conditions = insert(s.Brief.Conditions)
	}
}
