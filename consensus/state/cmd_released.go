package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Released is an owner's report that none of the group's resources is running, and that none will run again in
// this epoch.
type Released struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	Why   reason.Reason   `json:"why"`
	// Down is how long ago the first resource of the group was stopped, or 0 if unknown. It is used only in events.
	Down time.Duration `json:"down,omitempty"`
}

func (cmd Released) apply(c applyContext) Result {
	return c.applyRelease(cmd.Group, cmd.Inc, cmd.Epoch, cmd.Why)
}

func (cmd Released) describe() string { return "release of group " + string(cmd.Group) }

func (cmd Released) event(*State, uint64) Event {
	return groupEvent(cmd.Group, withDowntime(cmd.Why, cmd.Down), "group %s released by %s: %s", cmd.Group, cmd.Inc.Node, cmd.Why.Text()).withStep(StepRelease)
}

var _ ownerReport = Released{}

func (cmd Released) ownership() ownershipRef         { return ownershipRef{cmd.Group, cmd.Inc, cmd.Epoch, 0} }
func (cmd Released) isReflected(*State, *Group) bool { return false }

func (cmd Released) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

// applyRelease ends an ownership at the owner's own request. It also accepts an owner that is marked for
// fencing, because a clean stop that was already in progress is still valid, and it unblocks the group sooner.
func (c applyContext) applyRelease(name ids.Group, inc ids.Incarnation, e ids.Epoch, why reason.Reason) Result {
	if r := c.requireOwner(name, inc, e); !r.OK() {
		return r
	}
	g := c.mutableGroup(name)
	if g.Phase == PhaseRevoked || g.Phase == PhaseStarted {
		g.StopFence = nil // The stop succeeded.
	}
	c.endOwnership(g, clipReason(why))
	c.dropIfUnconfigured(name)
	c.reconcileHeldResources()
	return Result{}
}

// endOwnership removes the owner of g and its reservations, and records an eviction if the reason calls for
// one.
func (c applyContext) endOwnership(g *Group, why reason.Reason) {
	c.recordEviction(g, why)
	g.Owner = ids.Incarnation{}
	g.Epoch = 0
	g.Phase = ""
	g.Held = nil
	g.HeldStart = 0
	g.HeldStop = 0
	g.RevokeAt = 0
	g.RevokeFor = 0
	g.HeldParallel = false
	g.HeldAt = 0
	g.Dropped = nil
	g.Disks = nil
	g.LapseAt = 0
	g.LapseFor = 0
	g.LapseDeadline = 0
	g.StartedAt = 0
	g.MayBeKept = false
	g.Promised = nil
	g.Coverage = ServiceCoverage{}
	g.Why, g.Since = why, c.at
	g.MonitorSeen, g.Restart, g.RestartAt = 0, "", 0
}

// dropIfUnconfigured removes a group from the state if it has no owner and is no longer in the configuration.
func (c applyContext) dropIfUnconfigured(name ids.Group) {
	if g := c.s.Group(name); g != nil && g.Epoch == 0 && c.s.Config.Group(name) == nil {
		c.s.Groups = slices.DeleteFunc(slices.Clone(c.s.Groups), func(x Group) bool { return x.Name == name })
	}
}
