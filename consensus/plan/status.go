package plan

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// groupViews returns the status of every group. It uses the placements that produced the operations, so that
// the two always agree.
func groupViews(s state.State, f Facts, v nodeViews, placements []placement) []GroupView {
	out := make([]GroupView, 0, len(placements))
	for _, p := range placements {
		status, why := p.groupStatus(s, f, v)
		gv := GroupView{Name: p.group.Name, State: string(status), Reason: why, Nodes: slices.Clone(p.verdicts)}
		for i := range gv.Nodes {
			if p.group.Epoch != 0 && gv.Nodes[i].Node == p.group.Owner.Node {
				gv.Nodes[i].Is = VerdictOwner
				if gv.Nodes[i].Reason.IsZero() || !isExclusion(gv.Nodes[i].Reason) {
					gv.Nodes[i].Reason = p.ownershipReason(&s)
				}
			} else if p.group.Epoch != 0 && gv.Nodes[i].Is == VerdictChosen {
				gv.Nodes[i].Is = VerdictEligible
				if gv.Is(state.GroupHeld) {
					gv.Nodes[i].Reason = reason.New(reason.NextAfterFence, "node", string(gv.Nodes[i].Node), "owner", string(p.group.Owner.Node))
				}
			}
		}
		out = append(out, gv)
	}
	return out
}

// isExclusion reports whether r is not one of the reasons given for a chosen or eligible node.
func isExclusion(r reason.Reason) bool {
	return r.Code != reason.Eligible && r.Code != reason.PreferredNode && r.Code != reason.OnlyCandidate && r.Code != reason.Moved && r.Code != reason.ReachesMore &&
		r.Code != reason.BestCopy
}

// groupStatus returns the group's GroupView.State and its reason.
func (p *placement) groupStatus(s state.State, f Facts, v nodeViews) (state.GroupState, reason.Reason) {
	g := p.group
	if g.Epoch == 0 {
		return p.unownedStatus(&s, f, v)
	}
	owner := string(g.Owner.Node)
	if why := detachWaitReason(s, f, v, g); !why.IsZero() {
		return state.GroupHeld, why
	}
	if g.LapseAt != 0 {
		return state.GroupHeld, lapseWaitReason(f, g)
	}
	x := v.get(g.Owner.Node)
	if x == nil || g.Owner.Boot != x.node.Up.Boot || s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) {
		return state.GroupHeld, p.heldReason(s, f, v)
	}
	if x.lost || x.hasUnannouncedBoot() || (!x.present && x.fact.Ever && !x.renewsLease) {
		if why := f.divergenceReason(); !why.IsZero() {
			return state.GroupHeld, why
		}
		if isBootUnmanaged(s, g.Owner) {
			why := unmanagedOrMaintenanceReason(s, f, g)
			end := "run: " + resumeCommand(why)
			if p.conf != nil && !hasFailoverTarget(s, f, v, g) {
				end = "no other node is eligible to run the group; fix the cause that picket why " + string(g.Name) + " shows, then " + end
			}
			return state.GroupHeld, reason.New(reason.WaitsForHandsOff, "node", owner, "why", why.Text(), "end", end)
		}
		if x.isTCPBlockedSoleCandidate(s, f, v, g.Owner) {
			return state.GroupHeld, reason.New(reason.OwnerUnreached, "node", owner)
		}
		if x.hasUnannouncedBoot() {
			return state.GroupHeld, x.rejoinReason()
		}
		return state.GroupHeld, reason.New(reason.WaitsForFence, "node", owner)
	}
	if why := unmanagedOrMaintenanceReason(s, f, g); !why.IsZero() && g.Phase != state.PhaseRevoked && g.Phase != state.PhaseStopFailed {
		return state.GroupUnmanaged, why
	}
	activity := f.activity(g)
	switch g.Phase {
	case state.PhaseStarted:
		why := p.ownershipReason(&s)
		if activity != nil && !p.clients.unreachable {
			return activity.groupStatus(g)
		}
		if !p.releaseWait.IsZero() {
			return state.GroupRunning, p.releaseWait
		}
		if kept := s.DiskWaitReason(g); !kept.IsZero() {
			return state.GroupRunning, kept
		}
		if p.conf != nil && !p.conf.Failback && !p.best.IsZero() && p.best.Node != g.Owner.Node && p.releaseReason.IsZero() {
			why = reason.New(reason.Stays, "node", owner)
		}
		if r := p.readStatus(&s); !r.IsZero() {
			why = r
		}
		if r := p.failedTrialReason(); !r.IsZero() {
			why = r
		}
		if r := p.pendingMoveReason(x.node.Name); !r.IsZero() {
			why = r
		}
		if r := p.clientCheckStatus(&s, f); !r.IsZero() {
			why = r
		}
		return state.GroupRunning, why
	case state.PhaseGranted:
		if kept := s.DiskWaitReason(g); !kept.IsZero() {
			return state.GroupStarting, kept
		}
		return state.GroupStarting, reason.New(reason.Starting, "node", owner)
	case state.PhaseStopFailed:
		if r := stopBlockedReason(s, f, v, g); !r.IsZero() {
			return state.GroupHeld, r
		}
		return state.GroupHeld, g.Why
	}
	if r := stopBlockedReason(s, f, v, g); !r.IsZero() {
		return state.GroupHeld, r
	}
	if r := activity.reason(g); r.Code == reason.StopLasts {
		return state.GroupStopping, r
	}
	return state.GroupStopping, reason.New(reason.Releasing, "node", owner, "why", g.Why.Text())
}

// ownershipReason returns the reason why the group was granted to its owner. It returns a neutral reason
// instead if the original one is outdated, because other nodes have become eligible or the owner's quarantine
// or pending power-off has ended.
func (p *placement) ownershipReason(s *state.State) reason.Reason {
	owner := p.group.Owner.Node
	other := func(x Verdict) bool { return x.Is != VerdictExcluded && x.Node != owner }
	switch code := p.group.Why.Code; {
	case code == reason.OnlyCandidate && slices.ContainsFunc(p.verdicts, other),
		code == reason.PowerOffRisked && !s.HasPendingPowerOff(owner),
		code == reason.LastResort && s.Node(owner).Quarantined == 0:
		return reason.New(reason.Eligible, "node", string(owner))
	}
	return p.group.Why
}

// stoppedReason returns the reason for a stopped group: an operator's command, or 'start: false' on the group
// or on one that it depends on.
func stoppedReason(c *state.Config, g *state.Group) reason.Reason {
	switch origin := c.StartDisabledBy(g.Name); origin {
	case "":
		return reason.New(reason.GroupStopped, "group", string(g.Name), "by", cmp.Or(g.StoppedBy, "an operator"))
	case g.Name:
		return reason.New(reason.GroupStartFalse, "group", string(origin))
	default:
		return reason.New(reason.NeedsStartFalse, "group", string(origin))
	}
}

// unownedStatus implements groupStatus for a group without an owner.
func (p *placement) unownedStatus(s *state.State, f Facts, v nodeViews) (state.GroupState, reason.Reason) {
	g := p.group
	switch {
	case g.Unmanaged && p.conf != nil:
		return state.GroupUnmanaged, unmanagedReason(f, g)
	case g.Stopped:
		return state.GroupStopped, stoppedReason(&s.Config, g)
	case p.conf == nil:
		return state.GroupStopped, reason.New(reason.Removed)
	case g.Halted != "":
		return state.GroupFailed, reason.New(reason.GroupHalted, "group", string(g.Name), "why", g.Halted)
	case p.waitReason.Code == reason.WaitsForLog, p.waitReason.Code == reason.WaitsForCleanup, p.waitReason.Code == reason.CopyUnheard:
		return state.GroupStarting, p.waitReason
	case !p.waitReason.IsZero():
		return state.GroupHeld, p.waitReason
	case !p.best.IsZero():
		return state.GroupStarting, reason.New(reason.Starting, "node", string(p.best.Node))
	}
	for _, n := range p.verdicts { // The group that this one must run with reports the root cause.
		if n.Reason.Code == reason.WithNowhere {
			return state.GroupHeld, n.Reason
		}
	}
	if status, why := p.replicaWaitStatus(s, v); status != "" {
		return status, why
	}
	failed := len(p.verdicts) > 0
	for _, n := range p.verdicts {
		failed = failed && (n.Reason.Code == reason.StartFailedHere || n.Reason.Code == reason.FailedOften)
	}
	if failed {
		return state.GroupFailed, reason.New(reason.GroupFailed, "group", string(g.Name), "why", describeExclusions(p.verdicts))
	}
	return state.GroupHeld, reason.New(reason.NoCandidate, "why", describeExclusions(p.verdicts))
}

// heldReason returns what a group is waiting for while its owner is marked for fencing or has been replaced by
// a later boot.
func (p *placement) heldReason(s state.State, f Facts, v nodeViews) reason.Reason {
	g := p.group
	fe := s.OpenFence(g.Owner.Node, g.Owner.Boot)
	if fe == nil {
		return reason.New(reason.WaitsForFence, "node", string(g.Owner.Node))
	}
	return fenceWaitReason(s, f, v, fe)
}

// failedTrialReason describes the first new or changed health check that the group runs without, or returns the zero Reason.
func (p *placement) failedTrialReason() reason.Reason {
	for _, a := range p.group.Added {
		if a.Why != "" && slices.ContainsFunc(p.group.Held, func(r state.ResourceConfig) bool { return r.ID == a.Resource && r.IsCheck() }) {
			return addedFailureReason(p.group, a)
		}
	}
	return reason.Reason{}
}

func addedFailureReason(g *state.Group, a state.AddedResource) reason.Reason {
	return reason.New(reason.AddedFailed, "group", string(g.Name), "resource", string(a.Resource), "node", string(g.Owner.Node), "why", a.Why)
}
