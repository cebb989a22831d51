package state

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Revoke instructs the owner to stop a group within the duration For. The leader enforces that limit on its own
// clock, from when it applied the entry or from a later start of the stop that the owner reports, and allows
// another Timing.OwnerLostTimeout before it treats the stop as failed.
type Revoke struct {
	Group ids.Group     `json:"group"`
	Epoch ids.Epoch     `json:"epoch"`
	Why   reason.Reason `json:"why"`
	For   time.Duration `json:"for"`
}

func (cmd Revoke) apply(c applyContext) Result {
	if r := c.requireEpoch(cmd.Group, cmd.Epoch); !r.OK() {
		return r
	}
	g := c.s.Group(cmd.Group)
	switch {
	case g.Phase == PhaseRevoked || g.Phase == PhaseStopFailed:
		return refuse(reason.RefusedExists, "what", "a stop request for group", "name", string(cmd.Group))
	case cmd.For <= 0 || cmd.For > MaxTimeout:
		return refuse(reason.RefusedConfig, "why", "a stop request needs a deadline of at most "+MaxTimeout.String())
	}
	if r := c.requireManaged(g); !r.OK() && c.s.Config.Group(g.Name) != nil {
		return r
	}
	g = c.mutableGroup(cmd.Group)
	g.Phase = PhaseRevoked
	g.RevokeAt = c.index
	g.RevokeFor = cmd.For
	g.Why = clipReason(cmd.Why)
	g.Since = c.at
	c.recordClientFailure(g)
	return Result{}
}

func (cmd Revoke) describe() string { return "stop request for group " + string(cmd.Group) }

func (cmd Revoke) event(*State, uint64) Event {
	return groupEvent(cmd.Group, cmd.Why.With("stop_within", cmd.For.String()), "group %s will be stopped and released: %s", cmd.Group, cmd.Why.Text())
}

func (cmd Revoke) describePlanned() string {
	return fmt.Sprintf("revoke epoch %d within %v [%s]", cmd.Epoch, cmd.For, cmd.Why)
}

func (cmd Revoke) affectedGroup() ids.Group { return cmd.Group }
