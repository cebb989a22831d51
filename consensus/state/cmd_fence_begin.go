package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// FenceBegin starts a power attempt and records its executor, device and deadline. It must be committed before
// any power command is sent.
type FenceBegin struct {
	Fence    uint64        `json:"fence"`
	N        int           `json:"n"`
	Executor ids.Node      `json:"executor"`
	Device   string        `json:"device"`
	Op       fencing.Op    `json:"op"`
	Deadline time.Duration `json:"deadline"`
}

// MaxDeadline is the longest deadline of a power attempt.
const MaxDeadline = 5 * time.Minute

// apply records the attempt. A power-off is allowed while the fence is open. A power-on is allowed after the
// confirmation and until a new boot has announced itself, or later for a device that is or may still be off.
func (cmd FenceBegin) apply(c applyContext) Result {
	f := c.s.Fence(cmd.Fence)
	if f == nil {
		return refuse(reason.RefusedUnknown, "what", "fence", "name", itoa(cmd.Fence))
	}
	exec := c.s.Node(cmd.Executor)
	late := c.s.LatePowerOff(f)
	dev := (&NodeConfig{Fence: f.Devices}).Device(cmd.Device)
	switch {
	case cmd.Op == fencing.OpOff && c.s.IsFenceSuspended(f):
		return refuse(reason.RefusedMaintenance, "node", string(f.Target.Node))
	case cmd.Op == fencing.OpOff && c.s.NewBootOwnsGroups(f):
		return refuse(reason.RefusedOwned, "group", "of the new boot", "owner", string(f.Target.Node))
	case cmd.Op == fencing.OpOff && !f.IsOpen():
		return refuse(reason.RefusedOpen, "what", "the fence's state", "why", "fencing is already confirmed")
	case cmd.Op == fencing.OpOn && f.IsOpen():
		return refuse(reason.RefusedOpen, "what", "the fence's state", "why", "power is restored only after fencing is confirmed")
	case cmd.Op == fencing.OpOn && c.s.HasBootedSincePowerOff(f) && !(c.has(rulePowerOnEachDevice) && slices.Contains(f.PoweredOffDevices(), cmd.Device)) &&
		(late == nil || cmd.Device != late.Device):
		return refuse(reason.RefusedStale, "node", string(f.Target.Node))
	case cmd.Op != fencing.OpOff && cmd.Op != fencing.OpOn:
		return refuse(reason.RefusedUnknown, "what", "power command", "name", clip(string(cmd.Op)))
	case exec == nil || dev == nil:
		return refuse(reason.RefusedUnknown, "what", "executor or fence device",
			"name", clip(string(cmd.Executor)+"/"+cmd.Device))
	case cmd.Executor == f.Target.Node:
		return refuse(reason.RefusedSelf, "node", string(cmd.Executor))
	case cmd.N != f.Begun+1:
		return refuse(reason.RefusedStale, "node", string(cmd.Executor))
	case countInFlight(f) >= MaxAttemptsInFlight:
		return refuse(reason.RefusedOpen, "what", "the latest power attempt", "why", "too many attempts are in progress")
	case countPendingPowerOffs(f) >= MaxAttempts:
		return refuse(reason.RefusedOpen, "what", "a pending power command",
			"why", "too many commands may still take effect on "+string(f.Target.Node))
	case cmd.Deadline <= 0 || cmd.Deadline > MaxDeadline:
		return refuse(reason.RefusedConfig, "why", "a power attempt needs a deadline of at most 5m")
	}
	if why := c.s.DescribePowerConflict(f.Target.Node, cmd.Op); why != "" {
		return refuse(reason.RefusedOpen, "what", "a pending power command", "why", why)
	}
	f = c.mutableFence(cmd.Fence)
	f.Begun = cmd.N
	f.Attempts = append(slices.Clone(f.Attempts), Attempt{
		N:        cmd.N,
		Begin:    c.index,
		Executor: cmd.Executor,
		Device:   cmd.Device,
		Op:       cmd.Op,
		Deadline: cmd.Deadline,
		At:       c.at,
	})
	c.s.trimAttempts(f)
	return Result{}
}

func (FenceBegin) describe() string { return "power attempt" }

func (cmd FenceBegin) event(s *State, _ uint64) Event {
	event := s.fenceEvent(cmd.Fence, reason.Reason{}, "attempt %d: %s powers it %s with %s", cmd.N, cmd.Executor, cmd.Op,
		cmd.Device)
	if cmd.Op == fencing.OpOff {
		event.Step = StepPowerOff
	}
	return event
}

func (cmd FenceBegin) describePlanned() string {
	return fmt.Sprintf("%s powers it %s with %s within %v", cmd.Executor, cmd.Op, cmd.Device, cmd.Deadline)
}

// NewBootOwnsGroups reports whether a later boot of the target's machine owns a group. A power command for the
// old boot would then hit an owner that is not marked for fencing (rules 15 and 16).
func (s *State) NewBootOwnsGroups(f *Fence) bool {
	n := s.Node(f.Target.Node)
	return n != nil && n.Up.Boot != f.Target.Boot && len(s.OwnedGroups(n.Name, n.Up.Boot)) > 0
}

// IsFenceSuspended reports whether the open fence f must currently not power off its target, because the node
// is in maintenance mode and no operator requested the fence. A new boot of the node can still confirm the
// fence.
func (s *State) IsFenceSuspended(f *Fence) bool {
	n := s.Node(f.Target.Node)
	return f.IsOpen() && f.Operator == "" && n != nil && s.NodeRestrictions(n).Forbids(ActFence)
}

// trimAttempts removes the oldest attempts in excess of MaxAttempts. It keeps unsettled attempts, the attempt that the
// evidence names, and the first attempt that proves each device off. It also keeps all power-off attempts of a confirmed
// fence, because they show that the power must be restored, however many power-on attempts follow.
func (s *State) trimAttempts(f *Fence) {
	proved := map[string]bool{}
	keep := func(a Attempt) bool {
		d := f.DeviceOf(&a)
		if s.IsAttemptUnsettled(a) || (f.Evidence != nil && f.Evidence.Attempt == a.N) {
			return true
		}
		if d == nil || proved[d.ID] || whyAttemptUnproven(f, *d, a) != "" {
			return false
		}
		proved[d.ID] = true
		return true
	}
	drop := len(f.Attempts) - MaxAttempts
	f.Attempts = slices.DeleteFunc(f.Attempts, func(a Attempt) bool {
		if keep(a) || drop <= 0 || s.Has(rulePowerCommandOrder) && !f.IsOpen() && a.Op == fencing.OpOff {
			return false
		}
		drop--
		return true
	})
}
