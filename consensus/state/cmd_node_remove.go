package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeRemove takes a node out of the cluster. Refused for an owner or with an intent open (rule 7).
type NodeRemove struct {
	Name     ids.Node `json:"name"`
	Operator string   `json:"operator"`
}

func (cmd NodeRemove) apply(c ctx) Result {
	n := c.s.Node(cmd.Name)
	if n == nil {
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Name))
	}
	if len(c.s.Nodes) == 1 {
		return refuse(reason.RefusedOpen, "what", "the cluster", "why", string(cmd.Name)+" is its last node")
	}
	if len(c.s.OwnedBoots(cmd.Name)) > 0 {
		return refuse(reason.RefusedOpen, "what", "ownership", "why", string(cmd.Name)+" owns groups: move them away first")
	}
	for i := range c.s.Fences {
		if f := &c.s.Fences[i]; f.Open() && f.Target.Node == cmd.Name {
			return refuse(reason.RefusedOpen, "what", "a fence", "why", string(cmd.Name)+" is not proven off yet")
		}
	}
	if c.s.PendingPower(cmd.Name) {
		return refuse(reason.RefusedOpen, "what", "a power command",
			"why", "one may still be on its way to "+string(cmd.Name)+"; that ends by itself: try again in two minutes")
	}
	c.s.Nodes = slices.DeleteFunc(slices.Clone(c.s.Nodes), func(x Node) bool { return x.Name == cmd.Name })
	c.dropCopies(cmd.Name)
	if c.s.Votes.Overruled == cmd.Name {
		c.s.Votes.Overruled = ""
	}
	c.s.Keys = c.ring()
	c.s.Keys.Due = true
	return Result{}
}

func (cmd NodeRemove) what() string { return "removal of " + string(cmd.Name) }

func (cmd NodeRemove) news(*State, uint64) News {
	return ofNode(cmd.Name, "%s was removed by %s", cmd.Name, cmd.Operator)
}
