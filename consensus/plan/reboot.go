package plan

import (
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// rebootEvidenceProblem explains why the node's later boot does not prove that the fenced boot has ended. It
// returns "" if it does prove that, or if no later boot is present.
func rebootEvidenceProblem(s *state.State, x *nodeView, fe *state.Fence) string {
	if !x.present || x.node.Up.Boot == fe.Target.Boot {
		return ""
	}
	return state.WhyInadmissible(s, fe, state.Evidence{Kind: state.Rebooted, NewBoot: x.node.Up.Boot})
}

// shouldDeferPowerOff reports whether a fence should not begin a power-off now. That is the case if a heartbeat
// of the new boot is expected to confirm the fence, or if the new boot is present and powering it off is
// unnecessary or impossible.
func shouldDeferPowerOff(s state.State, f Facts, v nodeViews, x *nodeView, fe *state.Fence) bool {
	if rebootEvidenceProblem(&s, x, fe) != "" {
		// The watchdog bound will confirm the fence without another reboot.
		watchdogPending := fe.Bound > 0 && !watchdogBoundElapsed(fe, f.fence(fe.ID))
		return x.self || watchdogPending || powerOffSkipReason(s, v, x, fe) != ""
	}
	// Give a boot that has just announced itself time to send a heartbeat.
	return fe.NoPower && (!x.isConfirmedSilent(f, timingOf(s)) || f.fence(fe.ID).SinceIntent < timingOf(s).Dead)
}

// powerOffSkipReason explains why a machine is not powered off although its new boot does not confirm the
// fence, or returns "" if it may be powered off. A power-off ends every boot of a machine, so a device that the
// operator has marked as trusted also confirms the fence of the old boot. Without a trusted device, the machine
// would be powered off repeatedly and the fence would never be confirmed.
func powerOffSkipReason(s state.State, v nodeViews, x *nodeView, fe *state.Fence) string {
	switch {
	case !hasTrustedLevel(fe):
		return "no fence device has passed a drill, so none can confirm it by powering the node off and on"
	case s.NewBootOwnsGroups(fe):
		return "picket could confirm it by powering the node off once it has no groups; to move them away, run: picket node standby " + string(x.node.Name)
	case losesQuorumWithout(v, x.node.Name):
		return "picket does not power the node off to confirm it while that would cost the cluster its quorum"
	}
	return ""
}

// hasTrustedLevel reports whether all fence devices of some level have 'identity: trusted' or have passed a drill.
func hasTrustedLevel(fe *state.Fence) bool {
	levels := map[int]bool{}
	for _, d := range fe.Devices {
		before, seen := levels[d.Level]
		levels[d.Level] = (before || !seen) && fe.NeedsNoUUID(d)
	}
	for _, all := range levels {
		if all {
			return true
		}
	}
	return false
}

// survivedPowerOff reports whether a later boot that was already up when the attempt read "off" is still
// sending heartbeats. If so, the device powered off a different machine.
func survivedPowerOff(s state.State, x *nodeView, fe *state.Fence, attempt int) bool {
	if x.node.Up.Boot == fe.Target.Boot {
		return false
	}
	for _, a := range fe.Attempts {
		if a.N == attempt && x.node.Up.Gen > a.End {
			return false
		}
	}
	return x.isNewestBootHeard()
}

// isNewestBootHeard reports whether the node's latest announced boot is still sending heartbeats to the leader
// or to another voter.
func (x *nodeView) isNewestBootHeard() bool {
	if x.fact.Ever && x.fact.Boot != x.node.Up.Boot {
		return false // The heartbeats come from an unannounced boot, so the machine has been powered on again.
	}
	return x.self || !x.fact.Silent || x.fact.Others
}

// racedWithReboot reports whether a later boot, which is still sending heartbeats, announced itself between the
// beginning of attempt a and its report. The report can be delayed by a loss of quorum. It is then unknown
// whether the power-off or the boot came first, so the attempt must be repeated.
func racedWithReboot(s state.State, x *nodeView, fe *state.Fence, a state.Attempt) bool {
	return x != nil && x.node.Up.Boot != fe.Target.Boot && a.End != 0 &&
		a.Begin < x.node.Up.Gen && x.node.Up.Gen <= a.End && x.isNewestBootHeard()
}

// mustYieldLeadershipForPowerOff reports whether the leader's own machine must be powered off to confirm the fence of an
// earlier boot. Another node must become leader to do that.
func mustYieldLeadershipForPowerOff(s state.State, v nodeViews, x *nodeView) bool {
	for i := range s.Fences {
		if fe := &s.Fences[i]; fe.IsOpen() && fe.Target.Node == x.node.Name && !s.IsFenceSuspended(fe) &&
			rebootEvidenceProblem(&s, x, fe) != "" && powerOffSkipReason(s, v, x, fe) == "" {
			return true
		}
	}
	return false
}

// rebootWaitReason returns the reason for a fence whose machine is back with a new boot that does not confirm
// the fence. It returns the zero Reason in any other case.
func rebootWaitReason(s state.State, f Facts, v nodeViews, x *nodeView, fe *state.Fence, groups string) reason.Reason {
	why := ""
	if heard := f.fence(fe.ID).Heard; x != nil && heard != "" && heard != fe.Target.Boot && heard == x.node.Up.Boot {
		why = state.WhyInadmissible(&s, fe, state.Evidence{Kind: state.Rebooted, NewBoot: heard})
	}
	if why == "" {
		return reason.Reason{}
	}
	if skip := powerOffSkipReason(s, v, x, fe); skip != "" {
		why += "; " + skip
	} else if p := powerOffWaitReason(s, f, v, fe, groups); p.Code == reason.FenceUnproven {
		why += "; its fence device has not confirmed it yet either: " + p.Get("why")
	} else {
		why += "; picket is powering the node off and on to confirm it"
	}
	return reason.New(reason.RebootUnproven, "node", string(fe.Target.Node), "why", why, "groups", groups)
}
