package state

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Expire ends what the entry with that index began for a while (Ending). The leader proposes it when that time is over by
// its own clock.
type Expire struct {
	Entry uint64 `json:"entry"`
	// Group and Node are what it is about, where it is no order; for display only.
	Group ids.Group `json:"group,omitempty"`
	Node  ids.Node  `json:"node,omitempty"`
}

// apply ends the order of one entry, if it is still in force: one that an operator has undone or renewed since is
// another.
func (cmd Expire) apply(c ctx) Result {
	mine := func(t Term) bool { return !t.IsZero() && t.Entry == cmd.Entry }
	for i := range c.s.Nodes {
		name := c.s.Nodes[i].Name
		switch {
		case mine(c.s.Nodes[i].StandbyTerm):
			n := c.node(name)
			n.Standby, n.StandbyTerm = false, Term{}
			return Result{}
		case mine(c.s.Nodes[i].MaintenanceTerm):
			n := c.node(name)
			n.Maintenance, n.MaintenanceTerm = false, Term{}
			return Result{}
		}
	}
	for i := range c.s.Groups {
		g := &c.s.Groups[i]
		switch {
		case mine(g.MoveTerm):
			g = c.group(g.Name)
			g.MoveTo, g.MoveTerm = "", Term{}
			return Result{}
		case mine(g.UnmanagedTerm):
			g = c.group(g.Name)
			g.Unmanaged, g.UnmanagedTerm = false, Term{}
			return Result{}
		case slices.ContainsFunc(g.Bans, func(b Ban) bool { return mine(b.Term) }):
			g = c.group(g.Name)
			g.Bans = orNil(slices.DeleteFunc(slices.Clone(g.Bans), func(b Ban) bool { return mine(b.Term) }))
			return Result{}
		}
	}
	if c.outlives(cmd.Entry) || c.risen(cmd.Entry) || c.forgives(cmd.Entry) {
		return Result{}
	}
	return refuse(reason.RefusedUnknown, "what", "operator request", "name", itoa(cmd.Entry))
}

func (Expire) what() string { return "expiry of a time limit" }

func (cmd Expire) news(*State, uint64) News {
	switch {
	case cmd.Group != "":
		return ofGroup(cmd.Group, reason.Reason{}, "the restart period of group %s has ended since it failed on %s", cmd.Group, cmd.Node)
	case cmd.Node != "":
		return News{}
	}
	return ofNode("", "the time limit of the operator request in entry %d has expired", cmd.Entry)
}

func (cmd Expire) planned() string {
	if cmd.Node != "" {
		return fmt.Sprintf("expire the failure record of %s from entry %d", cmd.Node, cmd.Entry)
	}
	return fmt.Sprintf("expire the operator request of entry %d", cmd.Entry)
}
