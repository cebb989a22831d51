package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// StartFailed is the owner's word that a start failed and everything was stopped again, verified: it
// releases the group.
type StartFailed struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	Why   string          `json:"why"`
	// Resource is the one that did not start; "" where several did not, or before format 7.
	Resource ids.Resource `json:"resource,omitempty"`
	// At is the Group.HeldAt of what was started.
	At uint64 `json:"at,omitempty"`
}

func (cmd StartFailed) apply(c applyContext) Result {
	// One that ran already could not be restarted in place: that passes with the window, as what it was restarted for.
	// What was started may be another content than the one in force by now: that counts against nobody.
	first, outdated := true, false
	if g := c.s.Group(cmd.Group); g != nil {
		first, outdated = g.Phase == PhaseGranted, c.formatEnabled(7) && cmd.At != g.HeldAt
	}
	r := c.applyRelease(cmd.Group, cmd.Inc, cmd.Epoch,
		reason.New(reason.StartFailedHere, "node", string(cmd.Inc.Node), "group", string(cmd.Group), "why", clip(cmd.Why)))
	if r.OK() && c.s.Group(cmd.Group) != nil && !outdated {
		f := c.recordFailure(cmd.Group, cmd.Inc.Node, cmd.Resource, cmd.Why)
		f.Start, f.Barred, f.Away = f.Start || first, true, true
		// An order to move is carried out once: a service that runs elsewhere is not stopped again and again to try.
		if g := c.mutableGroup(cmd.Group); c.formatEnabled(8) && first && g.MoveTo == cmd.Inc.Node {
			g.MoveTo, g.MoveTerm = "", OverrideExpiry{}
		}
	}
	return r
}

func (cmd StartFailed) describe() string { return "failed start of group " + string(cmd.Group) }

func (cmd StartFailed) event(*State, uint64) Event {
	why := reason.New(reason.StartFailedHere, "node", string(cmd.Inc.Node), "group", string(cmd.Group), "why", cmd.Why)
	return groupEvent(cmd.Group, why, "group %s failed to start on %s: %s", cmd.Group, cmd.Inc.Node, cmd.Why)
}

var _ ownerReport = StartFailed{}

func (cmd StartFailed) ownership() ownershipRef {
	return ownershipRef{cmd.Group, cmd.Inc, cmd.Epoch, cmd.At}
}
func (cmd StartFailed) isReflected(*State, *Group) bool { return false }

func (cmd StartFailed) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }
