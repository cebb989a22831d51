package plan

import (
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// rebootEvidenceProblem says why a later boot that talks does not prove the target of a fence dead, or "".
func rebootEvidenceProblem(s *state.State, x *nodeView, fe *state.Fence) string {
	if !x.present || x.node.Up.Boot == fe.Target.Boot {
		return ""
	}
	return state.WhyInadmissible(s, fe, state.Evidence{Kind: state.Rebooted, NewBoot: x.node.Up.Boot})
}

// shouldDeferPowerOff reports whether a fence begins no power command for now: the new boot is expected to speak, or has spoken
// and would be switched off for nothing.
func shouldDeferPowerOff(s state.State, f Facts, v nodeViews, x *nodeView, fe *state.Fence) bool {
	if s.FormatEnabled(7) && rebootEvidenceProblem(&s, x, fe) != "" {
		watchdogPending := fe.Bound > 0 && !watchdogBoundElapsed(fe, f.fence(fe.ID)) // its watchdog proves it without a reboot
		return x.self || watchdogPending || powerOffSkipReason(s, v, x, fe) != ""
	}
	// A boot that has just announced itself has to be heard first.
	return fe.NoPower && (!x.isConfirmedSilent(f, timingOf(s)) || f.fence(fe.ID).SinceIntent < timingOf(s).Dead)
}

// powerOffSkipReason says why the machine of a fence is not switched off although its new boot proves nothing, or "". Off is off
// for every boot of a machine, so a device of which an operator says that it is this machine's proves the old one dead,
// too. Without that word the machine would lose its power time and again, and nothing be proven.
func powerOffSkipReason(s state.State, v nodeViews, x *nodeView, fe *state.Fence) string {
	switch {
	case !hasTrustedLevel(fe):
		return "a fence device with 'identity: trusted' could confirm it by powering the node off and on"
	case s.NewBootOwnsGroups(fe):
		return "picket could confirm it by powering the node off once it has no groups; to move them away, run: picket node standby " + string(x.node.Name)
	case losesQuorumWithout(v, x.node.Name):
		return "picket does not power the node off to confirm it while that would cost the cluster its quorum"
	}
	return ""
}

// hasTrustedLevel reports whether the operator vouches for all fence devices of one level.
func hasTrustedLevel(fe *state.Fence) bool {
	levels := map[int]bool{}
	for _, d := range fe.Devices {
		before, seen := levels[d.Level]
		levels[d.Level] = (before || !seen) && d.Trusted()
	}
	for _, all := range levels {
		if all {
			return true
		}
	}
	return false
}

// survivedPowerOff reports whether a later boot, which was up when the machine was read off, is still heard: then it was not
// this machine that was switched off.
func survivedPowerOff(s state.State, x *nodeView, fe *state.Fence, attempt int) bool {
	if !s.FormatEnabled(7) || x.node.Up.Boot == fe.Target.Boot {
		return false
	}
	for _, a := range fe.Attempts {
		if a.N == attempt && x.node.Up.Gen > a.End {
			return false
		}
	}
	return x.isNewestBootHeard()
}

// isNewestBootHeard reports whether the newest boot that a node has announced is still heard.
func (x *nodeView) isNewestBootHeard() bool {
	if x.fact.Ever && x.fact.Boot != x.node.Up.Boot {
		return false // a boot that has not announced itself yet: somebody has switched it on
	}
	return x.self || !x.fact.Silent || x.fact.Others
}

// racedWithReboot reports whether a later boot, which is heard, has announced itself between the begin of an attempt and its
// report, which may come late where there was no majority. Nobody can say which was first: it is asked again.
func racedWithReboot(s state.State, x *nodeView, fe *state.Fence, a state.Attempt) bool {
	return s.FormatEnabled(7) && x != nil && x.node.Up.Boot != fe.Target.Boot && a.End != 0 &&
		a.Begin < x.node.Up.Gen && x.node.Up.Gen <= a.End && x.isNewestBootHeard()
}

// mustYieldForPowerOff reports whether the leader's own machine is to be switched off for what an earlier boot of it owned: another
// has to lead for that.
func mustYieldForPowerOff(s state.State, v nodeViews, x *nodeView) bool {
	for i := range s.Fences {
		if fe := &s.Fences[i]; fe.Open() && fe.Target.Node == x.node.Name && s.FormatEnabled(7) && !s.IsFenceSuspended(fe) &&
			rebootEvidenceProblem(&s, x, fe) != "" && powerOffSkipReason(s, v, x, fe) == "" {
			return true
		}
	}
	return false
}

// rebootWaitReason is the reason of a fence whose target's machine is back with a boot that proves nothing, or none.
func rebootWaitReason(s state.State, f Facts, v nodeViews, x *nodeView, fe *state.Fence, groups string) reason.Reason {
	why := ""
	if heard := f.fence(fe.ID).Heard; x != nil && heard != "" && heard != fe.Target.Boot && heard == x.node.Up.Boot {
		why = state.WhyInadmissible(&s, fe, state.Evidence{Kind: state.Rebooted, NewBoot: heard})
	}
	if why == "" {
		return reason.Reason{}
	}
	if s.FormatEnabled(7) {
		if excluded := powerOffSkipReason(s, v, x, fe); excluded != "" {
			why += "; " + excluded
		} else if p := powerOffWaitReason(s, f, v, fe, groups); p.Code == reason.FenceUnproven {
			why += "; its fence device has not confirmed it yet either: " + p.Get("why")
		} else {
			why += "; picket is powering the node off and on to confirm it"
		}
	}
	return reason.New(reason.RebootUnproven, "node", string(fe.Target.Node), "why", why, "groups", groups)
}
