package plan

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// groupViews returns the status of every group. It uses the placements that produced the operations, so that
// the two always agree.
func groupViews(s state.State, f Facts, v nodeViews, placements []placement) []GroupView {
	out := make([]GroupView, 0, len(placements))
	for _, p := range placements {
		gv := GroupView{Name: p.group.Name, Nodes: slices.Clone(p.verdicts)}
		gv.State, gv.Reason = p.groupStatus(s, f, v)
		for i := range gv.Nodes {
			if p.group.Epoch != 0 && gv.Nodes[i].Node == p.group.Owner.Node {
				gv.Nodes[i].Is = "owner"
				if gv.Nodes[i].Reason.IsZero() || !isExclusion(gv.Nodes[i].Reason) {
					gv.Nodes[i].Reason = p.ownershipReason(&s)
				}
			} else if p.group.Epoch != 0 && gv.Nodes[i].Is == "chosen" {
				gv.Nodes[i].Is = "eligible"
				if gv.State == "held" {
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
func (p *placement) groupStatus(s state.State, f Facts, v nodeViews) (string, reason.Reason) {
	g := p.group
	if g.Epoch == 0 {
		return p.unownedStatus(&s, f, v)
	}
	owner := string(g.Owner.Node)
	if g.LapseAt != 0 {
		return "held", lapseWaitReason(f, g)
	}
	x := v.get(g.Owner.Node)
	if x == nil || g.Owner.Boot != x.node.Up.Boot || s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) {
		return "held", p.heldReason(s, f, v)
	}
	if x.lost || x.hasUnannouncedBoot() || (!x.present && x.fact.Ever && !x.renewsLease) {
		if why := f.divergenceReason(); !why.IsZero() {
			return "held", why
		}
		if isBootUnmanaged(s, g.Owner) {
			why := suspensionReason(s, f, g)
			end := "run: " + resumeCommand(why)
			if p.conf != nil && !hasFailoverTarget(s, f, v, g) {
				end = "no other node is eligible to run the group; fix the cause that picket why " + string(g.Name) + " shows, then " + end
			}
			return "held", reason.New(reason.WaitsForHandsOff, "node", owner, "why", why.Text(), "end", end)
		}
		if x.isIrreplaceableOwner(s, f, v, g.Owner) {
			return "held", reason.New(reason.OwnerUnreached, "node", owner)
		}
		if x.hasUnannouncedBoot() {
			return "held", x.rejoinReason()
		}
		return "held", reason.New(reason.WaitsForFence, "node", owner)
	}
	if why := suspensionReason(s, f, g); !why.IsZero() && g.Phase != state.PhaseRevoked && g.Phase != state.PhaseStopFailed {
		return "unmanaged", why
	}
	activity := f.activity(g)
	switch g.Phase {
	case state.PhaseStarted:
		why := p.ownershipReason(&s)
		if activity != nil {
			return activity.groupStatus(g)
		}
		if !p.releaseWait.IsZero() {
			return "running", p.releaseWait
		}
		if kept := s.DiskWaitReason(g); !kept.IsZero() {
			return "running", kept
		}
		if p.conf != nil && !p.conf.Failback && !p.best.IsZero() && p.best.Node != g.Owner.Node && p.releaseReason.IsZero() {
			why = reason.New(reason.Stays, "node", owner)
		}
		if r := p.pendingMoveReason(x.node.Name); !r.IsZero() {
			why = r
		}
		return "running", why
	case state.PhaseGranted:
		if kept := s.DiskWaitReason(g); !kept.IsZero() {
			return "starting", kept
		}
		return "starting", reason.New(reason.Starting, "node", owner)
	case state.PhaseStopFailed:
		if r := stopBlockedReason(s, f, v, g); !r.IsZero() {
			return "held", r
		}
		return "held", g.Why
	}
	if r := stopBlockedReason(s, f, v, g); !r.IsZero() {
		return "held", r
	}
	if r := activity.reason(g); r.Code == reason.StopLasts {
		return "stopping", r
	}
	return "stopping", reason.New(reason.Releasing, "node", owner, "why", g.Why.Text())
}

// ownershipReason returns the reason why the group was granted to its owner. It returns a neutral reason
// instead if the original one is outdated, because other nodes have become eligible or the owner's quarantine
// has ended.
func (p *placement) ownershipReason(s *state.State) reason.Reason {
	owner := p.group.Owner.Node
	other := func(x Verdict) bool { return x.Is != "excluded" && x.Node != owner }
	switch code := p.group.Why.Code; {
	case code == reason.OnlyCandidate && slices.ContainsFunc(p.verdicts, other),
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
func (p *placement) unownedStatus(s *state.State, f Facts, v nodeViews) (string, reason.Reason) {
	g := p.group
	switch {
	case g.Unmanaged && p.conf != nil:
		return "unmanaged", unmanagedReason(f, g)
	case g.Stopped:
		return "stopped", stoppedReason(&s.Config, g)
	case p.conf == nil:
		return "stopped", reason.New(reason.Removed)
	case g.Halted != "":
		return "failed", reason.New(reason.GroupHalted, "group", string(g.Name), "why", g.Halted)
	case p.waitReason.Code == reason.WaitsForLog, p.waitReason.Code == reason.WaitsForCleanup, p.waitReason.Code == reason.CopyUnheard:
		return "starting", p.waitReason
	case !p.waitReason.IsZero():
		return "held", p.waitReason
	case !p.best.IsZero():
		return "starting", reason.New(reason.Starting, "node", string(p.best.Node))
	}
	for _, n := range p.verdicts { // The group that this one must run with reports the root cause.
		if n.Reason.Code == reason.WithNowhere {
			return "held", n.Reason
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
		return "failed", reason.New(reason.GroupFailed, "group", string(g.Name), "why", describeExclusions(p.verdicts))
	}
	return "held", reason.New(reason.NoCandidate, "why", describeExclusions(p.verdicts))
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

// fenceWaitReason returns the reason why an open fence is not confirmed yet, with advice that fits the node's
// state. It does not recommend picket fence confirm while the node is sending heartbeats, because the command
// is refused then.
func fenceWaitReason(s state.State, f Facts, v nodeViews, fe *state.Fence) reason.Reason {
	r, x := fenceObstacle(s, f, v, fe), v.get(fe.Target.Node)
	node := string(fe.Target.Node)
	running := x != nil && x.node.Up.Boot == fe.Target.Boot && (x.isHeard() || x.fact.Others)
	switch {
	case r.Code == reason.FenceNoDevice && running:
		return r.With("do", r.Action()+"; or power "+node+" off yourself")
	case r.Code == reason.FenceNoDevice:
		return r.With("do", r.Action()+"; only if you have verified that "+node+" has no power, run: picket fence confirm "+node)
	case r.Code == reason.FenceUnproven && running:
		return r.With("do", node+" is still sending heartbeats; fix its fence device, or power the node off yourself")
	case r.Code == reason.WaitsForFence && !running:
		return r.With("do", "if you have cut the power of "+node+" yourself, run: picket fence confirm "+node)
	case r.Code == reason.WaitsForWatchdog && running:
		return r.With("do", "wait until "+node+" has been fenced; it is still sending heartbeats")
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
		return reason.New(reason.WaitsForDrain, "node", node, "left", formatDuration(max(0, fe.Drain-ff.SinceProof)))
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
	if fe.Open() {
		return fenceWaitReason(s, f, v, fe)
	}
	why := powerOnFailure(&s, fe)
	if x := v.get(fe.Target.Node); why == "" || x == nil || !x.present {
		return reason.Reason{}
	}
	dev, _ := PendingPowerOn(&s, fe)
	return reason.New(reason.PowerSupplyOff, "node", string(fe.Target.Node), "device", dev, "why", why)
}

// noteworthyGroupCodes lists the reasons that are reported as conditions even if the group is neither held nor
// failed.
var noteworthyGroupCodes = []reason.Code{reason.LastResort, reason.RestartLasts, reason.StopLasts, reason.MonitorUnsure,
	reason.FailedIgnored, reason.NobodyLeads}

// collectConditions returns the conditions of fences, groups, replicas, nodes and devices, most severe first.
func collectConditions(s state.State, f Facts, v nodeViews, groups []GroupView) []Condition {
	var out []Condition
	reported := map[string]bool{} // A group that is held for a fence does not repeat the fence's condition.
	add := func(subject string, r reason.Reason) {
		out = append(out, Condition{subject, r})
		reported[r.String()] = true
	}
	for i := range s.Fences {
		if r := fenceCondition(s, f, v, &s.Fences[i]); !r.IsZero() {
			add(string(s.Fences[i].Target.Node), r)
		}
	}
	for _, g := range groups {
		if (g.State == "held" || g.State == "failed" || slices.Contains(noteworthyGroupCodes, g.Reason.Code)) && !reported[g.Reason.String()] &&
			g.Reason.Code != reason.StateDiverged {
			add(string(g.Name), g.Reason)
		}
	}
	out = append(out, groupConditions(s, f)...)
	out = append(out, replicaConditions(&s, v)...)
	for _, gc := range s.Config.Groups {
		for _, n := range gc.Nodes {
			if s.Node(n) != nil || s.Config.SingleNode {
				continue
			}
			if r := reason.New(reason.NodeNotAdmitted, "node", string(n), "group", string(gc.Name)); !reported[r.String()] {
				add(string(n), r)
			}
		}
	}
	for _, x := range v {
		name := string(x.node.Name)
		if st := x.state(); st == "fencing" {
			continue // Its open fence has already been reported.
		} else if st != "online" && !x.reason(f).IsZero() {
			add(name, x.conditionReason(f))
		} else if x.node.Standby && !x.node.Maintenance {
			add(name, standbyReason(f, x.node))
		}
		if x.node.Maintenance {
			add(name, maintenanceReason(f, x.node))
		}
		if x.node.Quarantined != 0 {
			add(name, s.QuarantineReason(x.node))
		}
	}
	for _, c := range deviceConditions(s, f, v) {
		// An open fence reports the same problem, with advice that fits a lost node.
		same := func(x Condition) bool { return x.Subject == c.Subject && x.Reason.Code == c.Reason.Code }
		if c.Reason.Code != reason.FenceNoDevice || !slices.ContainsFunc(out, same) {
			out = append(out, c)
		}
	}
	out = append(out, watchdogConditions(s, v)...)
	out = append(out, reachConditions(s, f, v)...)
	out = append(out, logConditions(s, v)...)
	if s.Revision == 0 {
		add(string(f.Self), reason.New(reason.NoConfig))
	}
	slices.SortStableFunc(out, func(a, b Condition) int {
		return int(reason.Explain(b.Reason.Code).Severity) - int(reason.Explain(a.Reason.Code).Severity)
	})
	return slices.CompactFunc(out, func(a, b Condition) bool { return a.Subject == b.Subject && a.Reason.String() == b.Reason.String() })
}

// groupConditions reports operators' overrides on groups, and the groups' recorded failures.
func groupConditions(s state.State, f Facts) []Condition {
	var out []Condition
	add := func(subject string, r reason.Reason) { out = append(out, Condition{subject, r}) }
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Unmanaged {
			add(string(g.Name), unmanagedReason(f, g))
		}
		if d := f.activity(g); d.checksOldDefinition(&s, g) {
			add(string(g.Name), reason.New(reason.CheckOutdated, "group", string(g.Name), "node", string(g.Owner.Node),
				"resource", string(d.Resource)))
		}
		// A group that the configuration stops is not a condition.
		if g.Stopped && s.Config.Group(g.Name) != nil && s.Config.StartDisabledBy(g.Name) == "" {
			add(string(g.Name), stoppedReason(&s.Config, g))
		}
	}
	for _, g := range s.Groups {
		for _, fl := range g.Failures {
			if once := fl.RecentCount() < 2 && !fl.Away && !fl.ExcludesNode(); once && g.Phase == state.PhaseStarted {
				continue // A single successful restart appears only in the events.
			}
			add(string(g.Name), failureReason(&s, &g, fl))
		}
		for _, a := range g.Added {
			if a.Why != "" && g.Epoch != 0 {
				add(string(g.Name), reason.New(reason.AddedFailed, "group", string(g.Name), "resource", string(a.Resource), "node", string(g.Owner.Node), "why", a.Why))
			}
		}
	}
	return out
}

// IsExcusedCheckFailure reports whether failed check df should not be reported as a fault. That is the case if
// a witness node ran it and the device passed a check by a present member other than the target. A witness node
// often has one NIC and no route to the BMCs. An identity mismatch is never excused.
func IsExcusedCheckFailure(s state.State, all []DeviceFact, df DeviceFact, isPresent func(ids.Node) bool) bool {
	if df.OK || df.Identity == string(fencing.IdentityMismatch) || s.Node(df.Executor) == nil || s.Node(df.Executor).Role != state.Witness {
		return false
	}
	return slices.ContainsFunc(all, func(o DeviceFact) bool {
		x := s.Node(o.Executor)
		return o.Node == df.Node && o.Device == df.Device && o.OK && o.Executor != df.Node && x != nil && x.Role != state.Witness && isPresent(x.Name)
	})
}

// trustWarning is appended to an identity mismatch. OpenBMC, for example, reports its own identity where other
// BMCs report the machine's.
const trustWarning = "; some BMCs report their own identity instead of the machine's: for those, set 'identity: trusted' after you have cut the power through that BMC and seen the right machine turn off"

// deviceConditions reports fence devices that failed a check or are configured as trusted, and potential owners
// that have neither a fence device nor a usable watchdog.
func deviceConditions(s state.State, f Facts, v nodeViews) []Condition {
	var out []Condition
	owners := map[ids.Node]bool{}
	for _, g := range s.Config.Groups {
		if _, lapses := g.ExpiresAfter(); lapses {
			continue // The group can fail over without fencing.
		}
		for _, n := range g.Nodes {
			owners[n] = true
		}
	}
	isPresent := func(n ids.Node) bool { x := v.get(n); return x != nil && x.present }
	for _, nc := range s.Config.Nodes {
		if owners[nc.Name] && len(nc.Fence) == 0 && !hasWatchdogProof(s, nc.Name) {
			out = append(out, Condition{string(nc.Name), reason.New(reason.FenceNoDevice, "node", string(nc.Name))})
		}
		for _, d := range nc.Fence {
			if d.Trusted() {
				out = append(out, Condition{string(nc.Name), reason.New(reason.FenceTrusted, "device", d.ID, "node", string(nc.Name))})
			}
			for _, df := range f.Devices {
				if df.Node != nc.Name || df.Device != d.ID || df.Executor == nc.Name || !isPresent(df.Executor) || IsExcusedCheckFailure(s, f.Devices, df, isPresent) {
					continue // Skip irrelevant checks, such as the old results of a node that is not present.
				}
				if df.Identity == string(fencing.IdentityMismatch) {
					r := reason.New(reason.FenceIdentity, "node", string(nc.Name), "why", df.Detail+trustWarning)
					out = append(out, Condition{string(nc.Name), r})
				} else if !df.OK {
					r := reason.New(reason.FenceDeviceFailed, "device", d.ID, "node", string(nc.Name),
						"executor", string(df.Executor), "why", df.Why(), "result", df.failurePhrase())
					out = append(out, Condition{string(nc.Name), r})
				}
			}
		}
	}
	return out
}
