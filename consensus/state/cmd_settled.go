package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Settled says that the owner of a group has put a new configuration in place without giving the group up: what
// Group.Dropped lists is stopped, verified, and no longer reserved to it.
type Settled struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	// At is the log index of that configuration, Group.HeldAt.
	At uint64 `json:"at"`
}

// apply ends the reservation of what an owner has stopped for a new configuration.
func (cmd Settled) apply(c ctx) Result {
	if r := c.owns(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	g := c.group(cmd.Group)
	if g.HeldAt != cmd.At || len(g.Dropped) == 0 {
		return refuse(reason.RefusedStale, "node", string(cmd.Inc.Node))
	}
	g.Dropped = nil
	if len(g.Disks) > 0 {
		g.Disks = slices.DeleteFunc(slices.Clone(g.Disks), func(d Disk) bool { return !d.mounts(g.Held) })
	}
	c.takeOver()
	return Result{}
}

func (cmd Settled) what() string { return "change of group " + string(cmd.Group) }

func (cmd Settled) news(*State, uint64) News {
	return ofGroup(cmd.Group, reason.Reason{}, "group %s runs on %s with its new configuration, and the removed resources are stopped",
		cmd.Group, cmd.Inc.Node)
}

var _ ofOwner = Settled{}

func (cmd Settled) word() word                    { return word{cmd.Group, cmd.Inc, cmd.Epoch, cmd.At} }
func (cmd Settled) shown(_ *State, g *Group) bool { return g.HeldAt != cmd.At || len(g.Dropped) == 0 }

func (cmd Settled) by(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }
