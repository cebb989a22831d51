package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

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
