package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Addition is the owner's word on a resource that was added to its running group (Group.Added): it runs, or Why it does
// not. The others run on.
type Addition struct {
	Group    ids.Group       `json:"group"`
	Inc      ids.Incarnation `json:"inc"`
	Epoch    ids.Epoch       `json:"epoch"`
	Resource ids.Resource    `json:"resource"`
	Why      string          `json:"why,omitempty"`
}

// apply takes the owner's word on an added resource: it runs, or why it does not.
func (cmd Addition) apply(c ctx) Result {
	if r := c.owns(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	if c.s.Group(cmd.Group).Tells(cmd) {
		return refuse(reason.RefusedStale, "node", string(cmd.Inc.Node))
	}
	g := c.group(cmd.Group)
	g.Added = slices.Clone(g.Added)
	if cmd.Why != "" {
		g.AddedAs(cmd.Resource).Why = clip(cmd.Why)
		return Result{}
	}
	g.Added = orNil(slices.DeleteFunc(g.Added, func(a Added) bool { return a.Resource == cmd.Resource }))
	return Result{}
}

func (cmd Addition) what() string { return "added resource of group " + string(cmd.Group) }

func (cmd Addition) news(*State, uint64) News {
	if cmd.Why != "" {
		return ofGroup(cmd.Group, reason.Reason{},
			"new resource %s of group %s failed to start on %s: %s; the group keeps running without it",
			cmd.Resource, cmd.Group, cmd.Inc.Node, cmd.Why)
	}
	return ofGroup(cmd.Group, reason.Reason{}, "new resource %s of group %s is running on %s", cmd.Resource,
		cmd.Group, cmd.Inc.Node)
}

var _ ofOwner = Addition{}

func (cmd Addition) word() word                    { return word{cmd.Group, cmd.Inc, cmd.Epoch, 0} }
func (cmd Addition) shown(_ *State, g *Group) bool { return g.Tells(cmd) }

func (cmd Addition) by(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

// Tells reports whether the group shows what an addition says.
func (g *Group) Tells(cmd Addition) bool {
	a := g.AddedAs(cmd.Resource)
	return a == nil || (cmd.Why != "" && a.Why == clip(cmd.Why))
}
