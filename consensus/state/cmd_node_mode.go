package state

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeMode puts a node on standby or, if Standby is false, ends its standby, maintenance mode and drain. For
// limits the duration of standby, where 0 means no limit.
type NodeMode struct {
	Node     ids.Node      `json:"node"`
	Standby  bool          `json:"standby"`
	Operator string        `json:"operator"`
	For      time.Duration `json:"for,omitempty"`
}

func (cmd NodeMode) apply(c applyContext) Result {
	if r := checkOverrideDuration(cmd.For); !r.OK() {
		return r
	}
	n := c.mutableNode(cmd.Node)
	if n == nil {
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Node))
	}
	if n.Standby, n.StandbyTerm = cmd.Standby, c.overrideExpiry(cmd.For); !cmd.Standby {
		n.StandbyTerm, n.Maintenance, n.MaintenanceTerm = OverrideExpiry{}, false, OverrideExpiry{}
		c.releaseDrainOf(cmd.Node)
	}
	return Result{}
}

func (cmd NodeMode) describe() string { return "standby or online request for " + string(cmd.Node) }

func (cmd NodeMode) event(*State, uint64) Event {
	if !cmd.Standby {
		return nodeEvent(cmd.Node, "%s is online again (requested by %s)", cmd.Node, cmd.Operator)
	}
	event := nodeEvent(cmd.Node, "%s is on standby%s (requested by %s)", cmd.Node, durationSuffix(cmd.For), cmd.Operator)
	event.Line = fmt.Sprintf("%s wants to go standby, by %s", cmd.Node, cmd.Operator)
	return event
}

// NodeMaintenance puts a node into maintenance mode, for the duration For or until NodeMode ends it.
type NodeMaintenance struct {
	Node     ids.Node      `json:"node"`
	For      time.Duration `json:"for,omitempty"`
	Operator string        `json:"operator"`
}

// apply is refused while the node has an open fence, because fencing that has begun must finish first.
func (cmd NodeMaintenance) apply(c applyContext) Result {
	if r := checkOverrideDuration(cmd.For); !r.OK() {
		return r
	}
	for i := range c.s.Fences {
		if f := &c.s.Fences[i]; f.IsOpen() && f.Target.Node == cmd.Node {
			return refuse(reason.RefusedOpen, "what", "the fencing of "+string(cmd.Node),
				"why", "a node that is marked for fencing cannot enter maintenance mode")
		}
	}
	n := c.mutableNode(cmd.Node)
	if n == nil {
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Node))
	}
	n.Maintenance, n.MaintenanceTerm = true, c.overrideExpiry(cmd.For)
	return Result{}
}

func (cmd NodeMaintenance) describe() string { return "maintenance of " + string(cmd.Node) }

func (cmd NodeMaintenance) event(*State, uint64) Event {
	return nodeEvent(cmd.Node, "%s is in maintenance mode%s (requested by %s): picket does not start or stop its resources or fence it", cmd.Node,
		durationSuffix(cmd.For), cmd.Operator)
}

// NodeLeave announces a clean shutdown in two steps. With Done false, the node asks to give up its groups. With
// Done true, it reports that it runs no groups and is exiting.
type NodeLeave struct {
	Inc  ids.Incarnation `json:"inc"`
	Done bool            `json:"done,omitempty"`
}

func (cmd NodeLeave) apply(c applyContext) Result {
	if r := c.requireCurrent(cmd.Inc); !r.OK() {
		return r
	}
	if cmd.Done && len(c.s.OwnedGroups(cmd.Inc.Node, cmd.Inc.Boot)) > 0 {
		return refuse(reason.RefusedOpen, "what", "the current group assignments", "why", string(cmd.Inc.Node)+" still has groups")
	}
	n := c.mutableNode(cmd.Inc.Node)
	n.Leaving, n.Left = true, cmd.Done
	c.forgetFormerOwners(func(f FormerOwner) bool { return cmd.Done && f.Owner.Node == cmd.Inc.Node })
	return Result{}
}

func (cmd NodeLeave) describe() string { return "shutdown of " + string(cmd.Inc.Node) }

func (cmd NodeLeave) event(*State, uint64) Event {
	if !cmd.Done {
		return nodeEvent(cmd.Inc.Node, "%s is shutting down and releasing its groups", cmd.Inc.Node)
	}
	event := nodeEvent(cmd.Inc.Node, "%s left cleanly", cmd.Inc.Node)
	event.Line = "Status update for node " + string(cmd.Inc.Node) + ": status left"
	return event
}

var _ selfReport = NodeLeave{}

func (cmd NodeLeave) reporter(*State) ids.Node { return cmd.Inc.Node }

func (cmd NodeLeave) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

func (cmd NodeLeave) isReflected(s *State, inc ids.Incarnation) bool {
	n := s.Node(cmd.Inc.Node)
	return n == nil || n.Up != inc || (n.Leaving && (!cmd.Done || n.Left))
}
