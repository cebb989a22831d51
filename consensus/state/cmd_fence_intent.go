package state

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// FenceIntent opens a fence and marks the target's boot for fencing. From then on, that boot is granted neither
// a lease nor a group, and its NodeUp is refused (rule 10).
type FenceIntent struct {
	Target   ids.Incarnation `json:"target"`
	Reason   reason.Reason   `json:"reason"`
	Operator string          `json:"operator,omitempty"`
	// Drill is the fence device that an operator wants to test. Only the devices of its level are used.
	Drill string `json:"drill,omitempty"`
	// Identify makes the drill prove the identity of devices that report no UUID (format 11).
	Identify bool `json:"identify,omitempty"`
}

// apply opens the fence. Unless an operator requested it, only a boot that owns a group may be fenced (rule
// 19).
func (cmd FenceIntent) apply(c applyContext) Result {
	n := c.s.Node(cmd.Target.Node)
	switch {
	case n == nil:
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Target.Node))
	case cmd.Target.Boot == "" || (n.Up.Boot != cmd.Target.Boot && len(c.s.OwnedGroups(cmd.Target.Node, cmd.Target.Boot)) == 0):
		return refuse(reason.RefusedUnknown, "what", "boot of node", "name", string(cmd.Target.Node))
	case c.s.OpenFence(cmd.Target.Node, cmd.Target.Boot) != nil:
		return refuse(reason.RefusedExists, "what", "an open fence of", "name", string(cmd.Target.Node))
	case c.s.IsMarkedForFencing(cmd.Target.Node, cmd.Target.Boot):
		return refuse(reason.RefusedFenced, "node", string(cmd.Target.Node))
	case cmd.Operator == "" && len(c.s.OwnedGroups(cmd.Target.Node, cmd.Target.Boot)) == 0:
		return refuse(reason.RefusedIdle, "node", string(cmd.Target.Node))
	}
	if r := c.s.NodeRestrictions(n).Forbidding(ActFence).First(); cmd.Operator == "" && r != Unrestricted {
		return Result{Refused: r.refusal("", n.Name)}
	}
	if r := c.checkDrill(n, cmd); !r.OK() {
		return r
	}
	if r := c.checkIdentityDrill(n, cmd); !r.OK() {
		return r
	}
	uuid := ""
	if n.Up.Boot == cmd.Target.Boot {
		uuid = n.UUID
	}
	c.openFence(cmd.Target, uuid, cmd.Reason, clip(cmd.Operator), false)
	if cmd.Operator == "" {
		c.recordCrash(cmd.Target.Node, true)
	}
	if cmd.Drill != "" {
		f := c.mutableFence(c.index)
		f.Drill = cmd.Drill
		f.Devices = f.selectDevices(f.Devices)
		if cmd.Identify {
			f.Identifies, f.Drilled = true, DrilledLevels{f.Devices}
		}
	}
	return Result{}
}

func (cmd FenceIntent) describe() string { return "fencing of " + string(cmd.Target.Node) }

func (cmd FenceIntent) event(s *State, index uint64) Event {
	return s.fenceEvent(index, cmd.Reason, "%s is marked for fencing: %s", cmd.Target.Node, cmd.Reason.Text())
}

func (cmd FenceIntent) describePlanned() string {
	return fmt.Sprintf("fence %s [%s]", cmd.Target, cmd.Reason)
}

// openFence appends a new fence and marks the target's boot for fencing.
func (c applyContext) openFence(target ids.Incarnation, uuid string, why reason.Reason, operator string, noPower bool) {
	f := Fence{
		ID:       c.index,
		Target:   target,
		UUID:     uuid,
		Revision: c.s.Revision,
		Reason:   clipReason(why),
		Operator: operator,
		NoPower:  noPower,
		At:       c.at,
	}
	if nc := c.s.Config.Node(target.Node); nc != nil {
		f.Devices = slices.Clone(nc.Fence)
	}
	f.Drilled = c.s.Node(target.Node).Drilled
	f.Groups = c.s.OwnedGroups(target.Node, target.Boot)
	f.Drain = c.drainTime(f.Groups)
	c.pinWatchdogBound(&f, c.s.Node(target.Node))
	c.s.trimFences(append(slices.Clone(c.s.Fences), f))
	n := c.mutableNode(target.Node)
	n.MarkedBoots = c.s.trimMarkedBoots(target.Node, append(slices.Clone(n.MarkedBoots), target.Boot))
}

// trimMarkedBoots removes the oldest boots in excess of MaxRememberedBoots, but never one whose fence is still
// open.
func (s *State) trimMarkedBoots(node ids.Node, boots []ids.Boot) []ids.Boot {
	for i := 0; len(boots) > MaxRememberedBoots && i < len(boots); {
		if s.OpenFence(node, boots[i]) != nil {
			i++
			continue
		}
		boots = slices.Delete(boots, i, i+1)
	}
	return boots
}

// trimFences sets s.Fences to f, without the oldest confirmed fences in excess of MaxFences. It keeps a fence
// that has an unsettled attempt, and it modifies f in place.
func (s *State) trimFences(f []Fence) {
	for i := 0; len(f) > MaxFences && i < len(f); {
		if f[i].IsOpen() || slices.ContainsFunc(f[i].Attempts, s.IsAttemptUnsettled) {
			i++
			continue
		}
		f = slices.Delete(f, i, i+1)
	}
	s.Fences = f
}
