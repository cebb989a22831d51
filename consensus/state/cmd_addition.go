package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Addition is an owner's report on a resource that was added to its running group (see Group.Added). If Why is
// empty, the resource is running. Otherwise Why explains why it failed to start, and the other resources keep
// running.
type Addition struct {
	Group    ids.Group       `json:"group"`
	Inc      ids.Incarnation `json:"inc"`
	Epoch    ids.Epoch       `json:"epoch"`
	Resource ids.Resource    `json:"resource"`
	Why      string          `json:"why,omitempty"`
}

// apply removes the resource from Group.Added, or records why it failed to start.
func (cmd Addition) apply(c applyContext) Result {
	if r := c.requireOwner(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	if cmd.isReflected(c.s, c.s.Group(cmd.Group)) {
		return refuse(reason.RefusedStale, "node", string(cmd.Inc.Node))
	}
	g := c.mutableGroup(cmd.Group)
	g.Added = slices.Clone(g.Added)
	if cmd.Why != "" {
		a := g.FindAdded(cmd.Resource)
		if a.Why = clip(cmd.Why); cmd.addsFailedNode(c.s, a) {
			a.FailedOn = append(slices.Clone(a.FailedOn), cmd.Inc.Node)
			if g.MoveTo == cmd.Inc.Node { // As after a failed start, a move is attempted only once.
				g.MoveTo, g.MoveTerm = "", OverrideExpiry{}
			}
		}
		return Result{}
	}
	g.Added = nilIfEmpty(slices.DeleteFunc(g.Added, func(a AddedResource) bool { return a.Resource == cmd.Resource }))
	return Result{}
}

func (cmd Addition) describe() string { return "added resource of group " + string(cmd.Group) }

func (cmd Addition) event(*State, uint64) Event {
	if cmd.Why != "" {
		return groupEvent(cmd.Group, reason.Reason{},
			"new resource %s of group %s failed to start on %s: %s; the group keeps running without it",
			cmd.Resource, cmd.Group, cmd.Inc.Node, cmd.Why)
	}
	return groupEvent(cmd.Group, reason.Reason{}, "new resource %s of group %s is running on %s", cmd.Resource,
		cmd.Group, cmd.Inc.Node)
}

var _ ownerReport = Addition{}

func (cmd Addition) ownership() ownershipRef { return ownershipRef{cmd.Group, cmd.Inc, cmd.Epoch, 0} }

func (cmd Addition) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

// isReflected reports whether applying cmd would change nothing in g, because g already records the outcome or no longer lists the
// resource as added.
func (cmd Addition) isReflected(s *State, g *Group) bool {
	a := g.FindAdded(cmd.Resource)
	return a == nil || cmd.Why != "" && a.Why == clip(cmd.Why) && !cmd.addsFailedNode(s, a)
}

func (cmd Addition) addsFailedNode(s *State, a *AddedResource) bool {
	return s.Has(RuleReplacementTriesNodes) && a.ReplacedAt != 0 && !slices.Contains(a.FailedOn, cmd.Inc.Node)
}
