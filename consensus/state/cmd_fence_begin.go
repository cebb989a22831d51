package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// FenceBegin precedes every power command: who, with which device, until when.
type FenceBegin struct {
	Fence    uint64        `json:"fence"`
	N        int           `json:"n"`
	Executor ids.Node      `json:"executor"`
	Device   string        `json:"device"`
	Op       fencing.Op    `json:"op"`
	Deadline time.Duration `json:"deadline"`
}

// MaxDeadline bounds one power attempt.
const MaxDeadline = 5 * time.Minute

// apply records a power attempt before its command: off while the fence is open, on after it was
// confirmed and before a new boot has announced itself.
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
	case cmd.Op == fencing.OpOff && !f.Open():
		return refuse(reason.RefusedOpen, "what", "the fence's state", "why", "fencing is already confirmed")
	case cmd.Op == fencing.OpOn && f.Open():
		return refuse(reason.RefusedOpen, "what", "the fence's state", "why", "power is restored only after fencing is confirmed")
	case cmd.Op == fencing.OpOn && c.s.HasBootedSincePowerOff(f) && !(c.formatEnabled(7) && slices.Contains(f.PoweredOffDevices(), cmd.Device)) &&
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
	if why := c.s.PowerConflict(f.Target.Node, cmd.Op); why != "" {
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

// NewBootOwnsGroups reports whether a later boot of the target's machine owns something: a power command
// for the old boot would hit an owner that nobody condemned (rule 15).
func (s *State) NewBootOwnsGroups(f *Fence) bool {
	n := s.Node(f.Target.Node)
	return n != nil && n.Up.Boot != f.Target.Boot && len(s.OwnedGroups(n.Name, n.Up.Boot)) > 0
}

// IsFenceSuspended reports whether a fence sends no power command for now: nobody asked for it, and the machine is in
// maintenance. Its new boot may still prove the old one dead.
func (s *State) IsFenceSuspended(f *Fence) bool {
	n := s.Node(f.Target.Node)
	return f.Open() && f.Operator == "" && n != nil && n.Maintenance
}

// trimAttempts forgets the oldest attempts beyond MaxAttempts. One that is under way stays, and so
// does, for each fence device, the first that proves its part of the death. What has switched a machine off says that it is
// to be switched on again, however often that is tried.
func (s *State) trimAttempts(f *Fence) {
	proved := map[string]bool{}
	keep := func(a Attempt) bool {
		d := f.DeviceOf(&a)
		if s.Unsettled(a) || (f.Evidence != nil && f.Evidence.Attempt == a.N) {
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
		if keep(a) || drop <= 0 || s.FormatEnabled(8) && !f.Open() && a.Op == fencing.OpOff {
			return false
		}
		drop--
		return true
	})
}
