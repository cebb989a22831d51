package state

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Expire ends the time-limited override or record that the entry with index Entry created; see [PendingExpiry].
// The leader proposes it when the time has elapsed on its own clock.
type Expire struct {
	Entry uint64 `json:"entry"`
	// Group and Node identify the subject of a record other than an override. They are for display only.
	Group ids.Group `json:"group,omitempty"`
	Node  ids.Node  `json:"node,omitempty"`
}

// apply is refused if nothing from cmd.Entry is still active. An override that an operator has renewed has a
// different index and is not affected.
func (cmd Expire) apply(c applyContext) Result {
	matches := func(t OverrideExpiry) bool { return !t.IsZero() && t.Entry == cmd.Entry }
	if matches(c.s.Drain.Pending) {
		c.s.Drain = Drain{}
		return Result{}
	}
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
	if c.expireFailure(cmd.Entry) || c.expireCrash(cmd.Entry) || c.clearEvictions(cmd.Entry) || c.expireClientFailures(cmd.Entry) {
		return Result{}
	}
	return refuse(reason.RefusedUnknown, "what", "operator request", "name", itoa(cmd.Entry))
}

func (Expire) describe() string { return "expiry of a time limit" }

func (cmd Expire) event(*State, uint64) Event {
	switch {
	case cmd.Group != "" && cmd.Node == "":
		return groupEvent(cmd.Group, reason.Reason{}, "group %s has been reachable long enough for its client check to move it again if necessary", cmd.Group)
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
	if cmd.Group != "" {
		return fmt.Sprintf("expire the client check failures of group %s from entry %d", cmd.Group, cmd.Entry)
	}
	return fmt.Sprintf("expire the operator request of entry %d", cmd.Entry)
}
