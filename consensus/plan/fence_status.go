package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// fenceWaitReason returns the reason why an open fence is not confirmed yet, with advice that fits the node's
// state. It does not recommend picket fence confirm while the node is sending heartbeats, because the command
// is refused then.
func fenceWaitReason(s state.State, f Facts, v nodeViews, fe *state.Fence) reason.Reason {
	r, x := fenceObstacle(s, f, v, fe), v.get(fe.Target.Node)
	node := string(fe.Target.Node)
	running := x != nil && x.node.Up.Boot == fe.Target.Boot && (x.isHeard() || x.fact.Others)
	confirm := "picket fence confirm " + node
	manually := reason.Run("only if you have verified that "+node+" has no power, run", confirm).Risky()
	if running {
		manually = reason.Do("or power " + node + " off yourself")
	}
	switch {
	case r.Code == reason.FenceNoDevice:
		return r.WithRemedy(append(r.Remedy(), manually)...)
	case r.Code == reason.FenceUnproven && f.suspendsFence(fe):
		return r.WithRemedy(reason.Do("resolve the divergence (docs/how-to/disaster-recovery.md)"), manually)
	case r.Code == reason.FenceUnproven && running:
		return r.WithRemedy(reason.Do(node + " is still sending heartbeats; fix its fence device, or power the node off yourself"))
	case r.Code == reason.WaitsForFence && !running:
		return r.WithRemedy(reason.Run("if you have cut the power of "+node+" yourself, run", confirm).Risky())
	case r.Code == reason.WaitsForWatchdog && running:
		return r.WithRemedy(reason.Do("wait until " + node + " has been fenced; it is still sending heartbeats"))
	}
	return r
}

// fenceObstacle returns what an open fence is waiting for.
func fenceObstacle(s state.State, f Facts, v nodeViews, fe *state.Fence) reason.Reason {
	x := v.get(fe.Target.Node)
	node, groups := string(fe.Target.Node), joinGroups(s.OwnedGroups(fe.Target.Node, fe.Target.Boot))
	if ev, ok := powerOffEvidence(s, f.fence(fe.ID), x, fe); ok {
		ff := f.fence(fe.ID)
		if x != nil && (!isTargetQuiet(s, x, fe) || survivedPowerOff(s, x, fe, ev.Attempt)) {
			// After a correct power-off, this node and then the others each need up to Dead to notice the silence.
			if ff.SinceProof < 2*timingOf(s).Dead {
				return reason.New(reason.WaitsForSilence, "node", node)
			}
			return reason.New(reason.FenceContradicted, "node", node)
		}
		return reason.New(reason.WaitsForDrain, "node", node, "left", formatDuration(max(0, fe.Drain-drainedFor(ff, x, fe))))
	}
	if x != nil && x.hasUnannouncedBoot() {
		return x.rejoinReason() // The announcement of the new boot will prove that the old one has ended.
	}
	if r := rebootWaitReason(s, f, v, x, fe, groups); !r.IsZero() {
		return r
	}
	if len(fe.Devices) == 0 && !fe.NoPower {
		if r := watchdogWaitReason(s, f, x, fe, "none is configured"); !r.IsZero() {
			return r
		} else if why := unusableWatchdogReason(s, fe); why != "" {
			return reason.New(reason.FenceUnproven, "node", node, "why", "the node has no fence device, and "+why, "groups", groups)
		}
		return reason.New(reason.FenceNoDevice, "node", node)
	}
	power := powerOffWaitReason(s, f, v, fe, groups)
	if f.suspendsFence(fe) {
		power = reason.New(reason.FenceUnproven, "node", node, "why", "automatic fencing is suspended because the cluster state has diverged", "groups", groups)
	}
	progress := "in progress"
	if power.Code == reason.FenceUnproven || power.Code == reason.FenceIdentity {
		progress = power.Get("why")
	} else if power.Code != reason.WaitsForFence {
		progress = power.Text()
	}
	if r := watchdogWaitReason(s, f, x, fe, progress); !r.IsZero() {
		return r
	}
	return power
}

// powerOffWaitReason describes the progress of an open fence's power-off attempts.
func powerOffWaitReason(s state.State, f Facts, v nodeViews, fe *state.Fence, groups string) reason.Reason {
	node := string(fe.Target.Node)
	if why := loginRefusalReason(f, v, fe); why != "" {
		return reason.New(reason.FenceUnproven, "node", node, "why", why, "groups", groups)
	}
	for i := len(fe.Attempts) - 1; i >= 0; i-- {
		a := fe.Attempts[i]
		if a.Report == nil || a.Former || !readOffWithoutCommand(a) && fe.ProvesOff(a) {
			continue // A successful attempt is waiting for the other devices of its level.
		}
		why := a.Report.Detail
		if readOffWithoutCommand(a) {
			why = string(a.Executor) + " runs an older version, which found the node off and sent no power-off command"
		} else if fe.DeviceOf(&a) != nil && a.Report.Outcome == "off" {
			return reason.New(reason.FenceIdentity, "node", node, "why", state.WhyInadmissible(&s, fe, state.Evidence{
				Kind:    state.PowerOff,
				Attempt: a.N,
			}))
		}
		if why == "" {
			why = string(a.Report.Outcome)
		}
		if watchdogProblem := unusableWatchdogReason(s, fe); watchdogProblem != "" {
			why += "; " + watchdogProblem
		}
		return reason.New(reason.FenceUnproven, "node", node, "why", why, "groups", groups)
	}
	if len(fe.Devices) == 0 {
		return reason.New(reason.WaitsForFence, "node", node)
	}
	usable := func(d state.FenceDevice) bool { return chooseExecutor(f, v, fe.Target.Node, d.ID, 0) != "" }
	if !slices.ContainsFunc(fe.Devices, usable) {
		return reason.New(reason.FenceNoExecutor, "node", node)
	}
	return reason.New(reason.WaitsForFence, "node", node)
}

// fenceCondition returns the reason why a fence is not confirmed yet, or why a power supply of a machine that
// has rejoined is still off. It returns the zero Reason if there is nothing to report.
func fenceCondition(s state.State, f Facts, v nodeViews, fe *state.Fence) reason.Reason {
	if fe.IsOpen() {
		return fenceWaitReason(s, f, v, fe)
	}
	why := powerOnFailure(&s, fe)
	if x := v.get(fe.Target.Node); why == "" || x == nil || !x.present {
		return reason.Reason{}
	}
	dev, _ := PendingPowerOn(&s, fe)
	return reason.New(reason.PowerSupplyOff, "node", string(fe.Target.Node), "device", dev, "why", why)
}
