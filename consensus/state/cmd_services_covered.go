package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// ServicesCovered is an owner's report of whether the deadline applies to the group's services (rule 33).
type ServicesCovered struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	// Applied is the log index that the owner had applied when it made the report.
	Applied uint64 `json:"applied"`
	// Gap names what escapes the deadline. It is empty if every service is covered.
	Gap string `json:"gap,omitempty"`
	// Exposed is set if Gap includes a service that needs coverage (format 11).
	Exposed bool `json:"exposed,omitempty"`
}

func (cmd ServicesCovered) apply(c applyContext) Result {
	if cmd.Exposed && !c.has(RuleUncoveredNeedsFencing) {
		return Result{Refused: c.s.MissingRuleReason("a report of an exposed service", RuleUncoveredNeedsFencing)}
	}
	if r := c.requireOwner(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	if cmd.isReflected(c.s, c.s.Group(cmd.Group)) {
		return refuse(reason.RefusedStale, "node", string(cmd.Inc.Node))
	}
	c.mutableGroup(cmd.Group).Coverage = ServiceCoverage{At: c.index, Covered: cmd.Gap == "", Gap: clip(cmd.Gap), Exposed: cmd.Exposed}
	return Result{}
}

// Changes reports whether the report differs from what the log records about g.
func (cmd ServicesCovered) Changes(g *Group) bool {
	now := g.VerifiedCoverage()
	return now.Covered != (cmd.Gap == "") || now.Gap != clip(cmd.Gap) || now.Exposed != cmd.Exposed
}

func (cmd ServicesCovered) describe() string { return "service deadline of group " + string(cmd.Group) }

func (cmd ServicesCovered) event(*State, uint64) Event {
	if cmd.Gap != "" {
		return groupEvent(cmd.Group, reason.Reason{}, "the deadline does not cover all services of group %s on %s: %s", cmd.Group, cmd.Inc.Node, clip(cmd.Gap))
	}
	return groupEvent(cmd.Group, reason.Reason{}, "the deadline covers the services of group %s on %s", cmd.Group, cmd.Inc.Node)
}

var _ ownerReport = ServicesCovered{}

func (cmd ServicesCovered) ownership() ownershipRef {
	return ownershipRef{cmd.Group, cmd.Inc, cmd.Epoch, cmd.Applied}
}

func (cmd ServicesCovered) isReflected(_ *State, g *Group) bool {
	return !g.AcceptsCoverage() || cmd.Applied < max(g.Coverage.At, g.HeldAt, g.Owner.Gen)
}

// withIncarnation leaves the report unchanged, because it is a promise of the process that made it.
func (cmd ServicesCovered) withIncarnation(ids.Incarnation) Command { return cmd }
