package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeRemove removes a node from the cluster. It is refused if the node owns a group, has an open fence or a
// pending power-off, or is the last node (rule 4).
type NodeRemove struct {
	Name     ids.Node `json:"name"`
	Operator string   `json:"operator"`
}

func (cmd NodeRemove) apply(c applyContext) Result {
	n := c.s.Node(cmd.Name)
	if n == nil {
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Name))
	}
	if c.s.CountPossibleVoters() == 1 && n.Role != ReplicaOnly {
		return refuse(reason.RefusedOpen, "what", "the cluster's membership", "why", string(cmd.Name)+" is the last node")
	}
	if len(c.s.OwningBoots(cmd.Name)) > 0 {
		return refuse(reason.RefusedOpen, "what", "the current group assignments", "why", string(cmd.Name)+" still has groups; move them to other nodes first")
	}
	for i := range c.s.Fences {
		if f := &c.s.Fences[i]; f.IsOpen() && f.Target.Node == cmd.Name {
			return refuse(reason.RefusedOpen, "what", "an open fence", "why", string(cmd.Name)+" is not confirmed down yet")
		}
	}
	if c.s.HasPendingPowerOff(cmd.Name) {
		return refuse(reason.RefusedOpen, "what", "a pending power command",
			"why", "it may still take effect on "+string(cmd.Name)+"; try again in two minutes, when it has expired")
	}
	c.s.Nodes = slices.DeleteFunc(slices.Clone(c.s.Nodes), func(x Node) bool { return x.Name == cmd.Name })
	if c.has(ruleRemovedNodes) {
		others := slices.DeleteFunc(slices.Clone(c.s.Removed), func(n ids.Node) bool { return n == cmd.Name })
		c.s.Removed = keepLast(append(others, cmd.Name), maxRemovedNodes)
	}
	c.dropNodeReplicas(cmd.Name)
	c.forgetFormerOwners(func(f FormerOwner) bool { return f.Owner.Node == cmd.Name })
	c.releaseDrainOf(cmd.Name)
	if c.s.Votes.Overruled == cmd.Name {
		c.s.Votes.Overruled = ""
	}
	c.s.Keys = c.cloneKeyRing()
	c.s.Keys.IsRotationDue = true
	return Result{}
}

// maxRemovedNodes is the number of names that State.Removed keeps.
const maxRemovedNodes = 64

// WasRemoved reports whether n is not a node, but is known to have been one. Of a node that was removed before
// format 9, the state knows that only while it still has the node's join token.
func (s *State) WasRemoved(n ids.Node) bool {
	return s.Node(n) == nil && (slices.Contains(s.Removed, n) ||
		slices.ContainsFunc(s.Tokens, func(t Token) bool { return t.Used != 0 && t.UsedBy == n }))
}

func (cmd NodeRemove) describe() string { return "removal of " + string(cmd.Name) }

func (cmd NodeRemove) event(*State, uint64) Event {
	return nodeEvent(cmd.Name, "%s was removed by %s", cmd.Name, cmd.Operator)
}
