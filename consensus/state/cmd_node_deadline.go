package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeDeadline replaces a node's declaration of its address deadline (rule 29). The node's next NodeUp withdraws it.
type NodeDeadline struct {
	Inc      ids.Incarnation `json:"inc"`
	Deadline AddressDeadline `json:"deadline"`
}

func (cmd NodeDeadline) apply(c applyContext) Result {
	if r := c.requireCurrent(cmd.Inc); !r.OK() {
		return r
	}
	d := cmd.Deadline
	if d.Seq <= c.s.Node(cmd.Inc.Node).AddressDeadline.Seq {
		return refuse(reason.RefusedStale, "node", string(cmd.Inc.Node))
	}
	if d.After < 0 || d.After > MaxLifetime {
		return refuse(reason.RefusedConfig, "why", "the address deadline is out of range")
	}
	d.Problem = clip(d.Problem)
	c.mutableNode(cmd.Inc.Node).AddressDeadline = d
	return Result{}
}

func (cmd NodeDeadline) describe() string { return "address deadline of " + string(cmd.Inc.Node) }

func (cmd NodeDeadline) event(*State, uint64) Event {
	switch node, d := cmd.Inc.Node, cmd.Deadline; {
	case d.After > 0:
		return nodeEvent(node, "%s has armed an address deadline of %v", node, d.After)
	case d.Problem != "":
		return nodeEvent(node, "%s cannot arm an address deadline, so its virtual IPs fail over more slowly: %s", node, clip(d.Problem))
	default:
		return nodeEvent(node, "%s has disarmed its address deadline", node)
	}
}

var _ selfReport = NodeDeadline{}

func (cmd NodeDeadline) reporter(*State) ids.Node { return cmd.Inc.Node }

// withIncarnation leaves the report unchanged, because it is a promise of the process that made it.
func (cmd NodeDeadline) withIncarnation(ids.Incarnation) Command { return cmd }

func (cmd NodeDeadline) isReflected(s *State, _ ids.Incarnation) bool {
	n := s.Node(cmd.Inc.Node)
	return n == nil || n.Up != cmd.Inc || n.Left || n.AddressDeadline.Seq >= cmd.Deadline.Seq
}

func (cmd NodeDeadline) isRedundant(s *State) bool {
	return cmd.Inc.Gen <= s.Index && cmd.isReflected(s, cmd.Inc)
}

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
