package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// DrillSurvived is the report of the target of an identity drill that it is still running, and will now reset itself (rule 11).
type DrillSurvived struct {
	Fence uint64 `json:"fence"`
}

func (cmd DrillSurvived) apply(c applyContext) Result {
	if cmd.isRedundant(c.s) {
		return refuse(reason.RefusedUnknown, "what", "drill", "name", itoa(cmd.Fence))
	}
	f := c.mutableFence(cmd.Fence)
	f.Survived = true
	if n := c.s.Node(f.Target.Node); n != nil { // The confirmation may have taken a network failure for a power cut.
		c.mutableNode(n.Name).PowerCuts = slices.DeleteFunc(slices.Clone(n.PowerCuts), func(cut PowerCut) bool { return cut.Fence == f.ID })
	}
	return Result{}
}

func (DrillSurvived) describe() string { return "result of a drill" }

func (cmd DrillSurvived) event(s *State, _ uint64) Event {
	return s.fenceEvent(cmd.Fence, reason.Reason{}, "%s is still running, so the drill has not proved the identity of its fence device", cmd.reporter(s))
}

var _ selfReport = DrillSurvived{}

func (cmd DrillSurvived) reporter(s *State) ids.Node {
	if f := s.Fence(cmd.Fence); f != nil {
		return f.Target.Node
	}
	return ""
}

func (cmd DrillSurvived) withIncarnation(ids.Incarnation) Command { return cmd }

func (cmd DrillSurvived) isReflected(s *State, _ ids.Incarnation) bool { return cmd.isRedundant(s) }

func (cmd DrillSurvived) isRedundant(s *State) bool {
	f := s.Fence(cmd.Fence)
	return f == nil || !f.Identifies || f.Survived
}
