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
	c := &situation{s: s, f: f, v: v}
	for i := range placements {
		p := &placements[i]
		c.placement = p
		status, why := c.groupStatus()
		gv := GroupView{Name: p.group.Name, State: string(status), Reason: why, Nodes: slices.Clone(p.verdicts)}
		if d := f.activity(p.group); d != nil && gv.Is(state.GroupStarting, state.GroupStopping) {
			gv.TimeoutIn = d.Left
		}
		for i := range gv.Nodes {
			if p.group.Epoch != 0 && gv.Nodes[i].Node == p.group.Owner.Node {
				gv.Nodes[i].Is = VerdictOwner
				if gv.Nodes[i].Reason.IsZero() || gv.Nodes[i].Reason.Code.Has(reason.AdmitsNode) {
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

// A statusRule gives the state of a group and its reason, or an empty state if it does not apply.
type statusRule func(*situation) (state.GroupState, reason.Reason)

// ownedStatusRules describe a group that has an owner. The first rule that applies wins, and the last one always applies.
var ownedStatusRules = []statusRule{
	(*situation).heldForDetach,
	(*situation).heldForExpiry,
	(*situation).heldForFence,
	(*situation).heldForAbsentOwner,
	(*situation).leftToOperator,
	(*situation).statusOfStarted,
	(*situation).statusOfGranted,
	(*situation).statusOfRevoked,
}

// runningReasons explain why a running group is where it is. The first rule that applies wins, and the last one always applies.
var runningReasons = []func(*situation) reason.Reason{
	(*situation).awaitsDependents,
	(*situation).awaitsDisk,
	(*situation).failsClientCheck,
	(*situation).lacksResource,
	(*situation).awaitsConsent,
	(*situation).awaitsMove,
	(*situation).lacksHealthCheck,
	(*situation).followsReplica,
	(*situation).sharesNode,
	(*situation).staysForCompanion,
	(*situation).staysWithoutFailback,
	(*situation).staysAsGranted,
}

// groupStatus returns the group's state and its reason.
func (c *situation) groupStatus() (status state.GroupState, why reason.Reason) {
	if c.group.Epoch == 0 {
		return c.unownedStatus(&c.s, c.f, c.v)
	}
	for _, rule := range ownedStatusRules {
		status, why = rule(c)
		if status != "" {
			break
		}
	}
	return status, why
}

// heldIf returns the result of a rule that holds the group for the given reason, and does not apply if that is zero.
func heldIf(why reason.Reason) (state.GroupState, reason.Reason) {
	if why.IsZero() {
		return "", why
	}
	return state.GroupHeld, why
}

func (c *situation) heldForDetach() (state.GroupState, reason.Reason) {
	return heldIf(detachWaitReason(c.s, c.f, c.v, c.group))
}

func (c *situation) heldForExpiry() (state.GroupState, reason.Reason) {
	if c.group.LapseAt == 0 {
		return "", reason.Reason{}
	}
	return state.GroupHeld, lapseWaitReason(c.f, c.group)
}

func (c *situation) heldForFence() (state.GroupState, reason.Reason) {
	owner := c.group.Owner
	if x := c.v.get(owner.Node); x != nil && owner.Boot == x.node.Up.Boot && !c.s.IsMarkedForFencing(owner.Node, owner.Boot) {
		return "", reason.Reason{}
	}
	return state.GroupHeld, c.heldReason(c.s, c.f, c.v)
}

func (c *situation) heldForAbsentOwner() (state.GroupState, reason.Reason) {
	g, x := c.group, c.v.get(c.group.Owner.Node)
	owner := string(g.Owner.Node)
	hasFallenSilent := !x.present && x.fact.Ever && !x.renewsLease
	if !x.lost && !x.hasUnannouncedBoot() && !hasFallenSilent {
		return "", reason.Reason{}
	}
	switch diverged := c.f.divergenceReason(); {
	case !diverged.IsZero():
		return state.GroupHeld, diverged
	case isBootUnmanaged(c.s, g.Owner):
		why := unmanagedOrMaintenanceReason(c.s, c.f, g)
		end := "run: " + resumeCommand(why)
		if c.conf != nil && !hasFailoverTarget(c.s, c.f, c.v, g) {
			end = "no other node is eligible to run the group; fix the cause that picket why " + string(g.Name) + " shows, then " + end
		}
		return state.GroupHeld, reason.New(reason.WaitsForHandsOff, "node", owner, "why", why.Text(), "end", end)
	case x.isTCPBlockedSoleCandidate(c.s, c.f, c.v, g.Owner):
		return state.GroupHeld, reason.New(reason.OwnerUnreached, "node", owner)
	case x.hasUnannouncedBoot():
		return state.GroupHeld, x.rejoinReason()
	}
	return state.GroupHeld, reason.New(reason.WaitsForFence, "node", owner)
}

func (c *situation) leftToOperator() (state.GroupState, reason.Reason) {
	g := c.group
	if !c.s.IsUnmanaged(g) || g.Phase == state.PhaseRevoked || g.Phase == state.PhaseStopFailed {
		return "", reason.Reason{}
	}
	return state.GroupUnmanaged, unmanagedOrMaintenanceReason(c.s, c.f, g)
}

func (c *situation) statusOfStarted() (status state.GroupState, why reason.Reason) {
	if c.group.Phase != state.PhaseStarted {
		return "", why
	}
	if activity := c.f.activity(c.group); activity != nil && activity.Op == OpExtend {
		return state.GroupRunning, silencedReason(&c.s, &c.f, c.group, activity)
	} else if activity != nil && !c.clients.unreachable {
		return activity.groupStatus(c.group)
	}
	for _, rule := range runningReasons {
		why = rule(c)
		if !why.IsZero() {
			break
		}
	}
	return state.GroupRunning, why
}

func (c *situation) statusOfGranted() (state.GroupState, reason.Reason) {
	if c.group.Phase != state.PhaseGranted {
		return "", reason.Reason{}
	}
	if why := c.awaitsDisk(); !why.IsZero() {
		return state.GroupStarting, why
	}
	return state.GroupStarting, reason.New(reason.Starting, "node", string(c.group.Owner.Node))
}

// statusOfRevoked describes a group that is stopping, or whose stop has failed.
func (c *situation) statusOfRevoked() (state.GroupState, reason.Reason) {
	g := c.group
	if why := stopBlockedReason(c.s, c.f, c.v, g); !why.IsZero() {
		return state.GroupHeld, why
	}
	if g.Phase == state.PhaseStopFailed {
		return state.GroupHeld, g.Why
	}
	if why := c.f.activity(g).reason(g); why.Code == reason.StopLasts {
		return state.GroupStopping, why
	}
	return state.GroupStopping, reason.New(reason.Releasing, "node", string(g.Owner.Node), "why", g.Why.Text())
}

func (c *situation) awaitsDependents() reason.Reason { return c.releaseWait }
func (c *situation) awaitsDisk() reason.Reason       { return c.s.DiskWaitReason(c.group) }
func (c *situation) failsClientCheck() reason.Reason { return c.clientCheckStatus(&c.s, c.f) }
func (c *situation) lacksResource() reason.Reason    { return c.missingResource }
func (c *situation) awaitsConsent() reason.Reason    { return c.lossWait }
func (c *situation) awaitsMove() reason.Reason       { return c.pendingMoveReason(c.group.Owner.Node) }
func (c *situation) lacksHealthCheck() reason.Reason { return c.failedTrialReason() }
func (c *situation) followsReplica() reason.Reason   { return c.readStatus(&c.s) }
func (c *situation) staysAsGranted() reason.Reason   { return c.ownershipReason(&c.s) }

func (c *situation) staysWithoutFailback() reason.Reason {
	owner := c.group.Owner.Node
	prefersOther := !c.best.IsZero() && c.best.Node != owner
	if c.conf == nil || c.conf.Failback || !prefersOther || !c.releaseReason.IsZero() {
		return reason.Reason{}
	}
	return reason.New(reason.Stays, "node", string(owner))
}

// ownershipReason returns the reason why the group was granted to its owner. It returns a neutral reason
// instead if the original one is outdated, because other nodes have become eligible or the owner's quarantine
// or pending power-off has ended.
func (p *placement) ownershipReason(s *state.State) reason.Reason {
	owner := p.group.Owner.Node
	other := func(x Verdict) bool { return x.Is != VerdictExcluded && x.Node != owner }
	isStillWorse := func(x Verdict) bool {
		return string(x.Node) == p.group.Why.Get("instead") && !x.Reason.Code.Has(reason.AdmitsNode)
	}
	switch code := p.group.Why.Code; {
	case code == reason.OnlyCandidate && slices.ContainsFunc(p.verdicts, other),
		code == reason.ReachesMore && !slices.ContainsFunc(p.verdicts, isStillWorse),
		code == reason.PowerOffRisked && !s.HasPendingPowerOff(owner),
		code == reason.LastResort && s.Node(owner).Quarantined == 0:
		return reason.New(reason.Eligible, "node", string(owner))
	}
	return p.group.Why
}

// stoppedReason returns the reason for a stopped group: an operator's command, or 'start: false' on the group
// or on one that it depends on.
func stoppedReason(s *state.State, g *state.Group) reason.Reason {
	switch origin := s.Config.StartDisabledBy(g.Name); origin {
	case "":
		why := reason.New(reason.GroupStopped, "group", string(g.Name), "by", cmp.Or(g.StoppedBy, "an operator"))
		const first = "before the group can be started again, run"
		if g.Unmanaged {
			return why.WithRemedy(reason.Run(first, "picket group manage "+string(g.Name)))
		} else if s.IsUnmanaged(g) {
			return why.WithRemedy(reason.Run(first, "picket node online "+string(g.Owner.Node)))
		}
		return why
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
		return state.GroupStopped, stoppedReason(s, g)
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
