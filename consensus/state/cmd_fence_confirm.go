package state

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
)

// FenceConfirm confirms that the target of a fence is down, which ends its ownership of all groups.
type FenceConfirm struct {
	Fence    uint64   `json:"fence"`
	Evidence Evidence `json:"evidence"`
}

// apply accepts the confirmation only with admissible evidence (rule 9).
func (cmd FenceConfirm) apply(c applyContext) Result {
	f := c.s.Fence(cmd.Fence)
	if f == nil {
		return refuse(reason.RefusedUnknown, "what", "fence", "name", itoa(cmd.Fence))
	}
	if !f.IsOpen() {
		return refuse(reason.RefusedExists, "what", "a confirmation of fence", "name", itoa(cmd.Fence))
	}
	if why := WhyInadmissible(c.s, f, cmd.Evidence); why != "" {
		return refuse(reason.RefusedEvidence, "node", string(f.Target.Node), "why", why)
	}
	f = c.mutableFence(cmd.Fence)
	ev := sanitizeEvidence(cmd.Evidence)
	f.Confirmed, f.Evidence, f.DoneAt = c.index, &ev, c.at
	c.s.Groups = slices.Clone(c.s.Groups) // mutableGroup would copy the list once for each group.
	for _, name := range c.s.OwnedGroups(f.Target.Node, f.Target.Boot) {
		g := c.s.Group(name)
		c.markFencedByOwnFailure(f, g)
		c.cancelInterruptedMove(g)
		c.endOwnership(g, evidenceReason(f, ev))
		c.dropIfUnconfigured(name)
	}
	c.forgetFormerOwners(func(x FormerOwner) bool { return x.Owner.SameBoot(f.Target) })
	c.reconcileHeldResources()
	c.recordPowerCuts(f.ID)
	c.s.trimFences(c.s.Fences)
	return Result{}
}

func (FenceConfirm) describe() string { return "fencing confirmation" }

func (cmd FenceConfirm) event(s *State, _ uint64) Event {
	f, ev := s.Fence(cmd.Fence), cmd.Evidence
	if f == nil {
		return Event{}
	}
	if ev.Kind == ByWatchdog {
		return s.fenceEvent(f.ID, ConfirmationReason(f), "") // This reason includes the calculation of the bound.
	}
	dev := ""
	if a := f.findAttempt(ev.Attempt); a != nil {
		dev = a.Device
	}
	code := map[EvidenceKind]reason.Code{
		PowerOff: reason.ProvenOff,
		Rebooted: reason.ProvenRebooted,
		Human:    reason.ProvenHuman,
	}[ev.Kind]
	return s.fenceEvent(f.ID,
		reason.New(code, "node", string(f.Target.Node), "device", dev, "operator", ev.Operator, "why", ev.Why), "")
}

func (cmd FenceConfirm) describePlanned() string {
	ev := cmd.Evidence
	if ev.Kind == ByWatchdog {
		return fmt.Sprintf("proof %s tick %d waited %v", ev.Kind, ev.Tick, ev.Waited)
	}
	return fmt.Sprintf("proof %s attempt %d boot %q", ev.Kind, ev.Attempt, ev.NewBoot)
}

// sanitizeEvidence keeps only the fields that belong to the kind of ev, and limits the length of its strings.
func sanitizeEvidence(ev Evidence) Evidence {
	switch ev.Kind {
	case PowerOff:
		return Evidence{Kind: ev.Kind, Attempt: ev.Attempt, Apart: ev.Apart, Waited: ev.Waited}
	case Rebooted:
		return Evidence{Kind: ev.Kind, NewBoot: ev.NewBoot}
	case ByWatchdog:
		return Evidence{Kind: ev.Kind, Tick: ev.Tick, Waited: ev.Waited}
	}
	return Evidence{Kind: ev.Kind, Operator: clip(ev.Operator), Why: clip(ev.Why)}
}
