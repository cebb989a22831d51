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
func (cmd Expire) apply(c applyContext) Result {
	matches := func(t OverrideExpiry) bool { return !t.IsZero() && t.Entry == cmd.Entry }
	for i := range c.s.Nodes {
		name := c.s.Nodes[i].Name
		switch {
		case matches(c.s.Nodes[i].StandbyTerm):
			n := c.mutableNode(name)
			n.Standby, n.StandbyTerm = false, OverrideExpiry{}
			return Result{}
		case matches(c.s.Nodes[i].MaintenanceTerm):
			n := c.mutableNode(name)
			n.Maintenance, n.MaintenanceTerm = false, OverrideExpiry{}
			return Result{}
		}
	}
	for i := range c.s.Groups {
		g := &c.s.Groups[i]
		switch {
		case matches(g.MoveTerm):
			g = c.mutableGroup(g.Name)
			g.MoveTo, g.MoveTerm = "", OverrideExpiry{}
			return Result{}
		case matches(g.UnmanagedTerm):
			g = c.mutableGroup(g.Name)
			g.Unmanaged, g.UnmanagedTerm = false, OverrideExpiry{}
			return Result{}
		case slices.ContainsFunc(g.Bans, func(b Ban) bool { return matches(b.Term) }):
			g = c.mutableGroup(g.Name)
			g.Bans = nilIfEmpty(slices.DeleteFunc(slices.Clone(g.Bans), func(b Ban) bool { return matches(b.Term) }))
			return Result{}
		}
	}
	if c.expireFailure(cmd.Entry) || c.expireCrash(cmd.Entry) || c.clearEvictions(cmd.Entry) {
		return Result{}
	}
	return refuse(reason.RefusedUnknown, "what", "operator request", "name", itoa(cmd.Entry))
}

func (Expire) describe() string { return "expiry of a time limit" }

func (cmd Expire) event(*State, uint64) Event {
	switch {
	case cmd.Group != "":
		return groupEvent(cmd.Group, reason.Reason{}, "the restart period of group %s has ended since it failed on %s", cmd.Group, cmd.Node)
	case cmd.Node != "":
		return Event{}
	}
	return nodeEvent("", "the time limit of the operator request in entry %d has expired", cmd.Entry)
}

func (cmd Expire) describePlanned() string {
	if cmd.Node != "" {
		return fmt.Sprintf("expire the failure record of %s from entry %d", cmd.Node, cmd.Entry)
	}
	return fmt.Sprintf("expire the operator request of entry %d", cmd.Entry)
}
