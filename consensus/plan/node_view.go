package plan

import (
	"cmp"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// rebootTime is how long a node that shut down cleanly may be absent before that becomes a warning. A large
// server takes minutes to boot.
const rebootTime = 10 * time.Minute

// shutdownTime is how long a rebooting machine may keep refusing connections after its daemon has stopped.
const shutdownTime = time.Minute

// nodeView is the planner's assessment of one node. assessNodes creates it, and later stages add to it.
type nodeView struct {
	node *state.Node
	fact NodeFact
	self bool
	// boot is the boot ID in the node's latest heartbeat, or the leader's own boot ID. It is "" if unknown.
	boot ids.Boot
	// present is true if the node's latest announced boot is sending heartbeats, or if the node is the leader,
	// and it has not left.
	present bool
	// renewsLease is true if the node owns a group and its lease is being renewed.
	renewsLease bool
	// storesLog is true if the node receives and stores the Raft log.
	storesLog bool
	// fenceOpen is true if the node's latest announced boot has an unconfirmed fence.
	fenceOpen bool
	// proof is the evidence that confirmed the fence of that boot, or nil if none is known.
	proof *state.Evidence
	// leftOff is true if the machine was already off before that fence sent a command, and therefore stays off.
	leftOff bool
	// powerOnError explains why the machine could not be powered on again after that fence.
	powerOnError string
	// lost is true if the latest announced boot is lost under rule 20. lostReason tells which part of the rule
	// applies. For a node that is not lost, it may tell what the planner is waiting for.
	lost       bool
	lostReason reason.Reason
	// markedForFencing is true if the current plan opens a fence for the node's latest boot, or hands over
	// leadership so that the next leader can open one.
	markedForFencing bool
	// goingDown is true if the node's latest boot is being fenced, its machine has been read as off, or a
	// power-off may be on its way to it, because of this plan or an earlier one.
	goingDown bool
	// excluded, if set, is why the node may not own any group. eligible is the reason to give when it may. Both
	// are computed once for all groups.
	excluded, eligible reason.Reason
	// quarantine is set if the node has been fenced so often that it receives only groups that no other node
	// can run.
	quarantine reason.Reason
	// groupCount counts the groups that the node owns or is about to receive. maxGroups is its limit, or 0 for
	// no limit.
	groupCount, maxGroups int
	// slotAwaited is true if a group that has been placed is down for lack of room on the node, and so would take the next free slot.
	slotAwaited bool
	// logUnreachable is true if the node has been sending heartbeats for a while but the Raft log does not
	// reach it, so that it cannot announce itself.
	logUnreachable bool
	// hasWitnessVote is true if the node holds the witness vote of a two-node cluster or could take it.
	hasWitnessVote bool
	// restrictions holds the modes of the node, such as standby.
	restrictions state.Restrictions
	// unfinishedStops indexes the node's former ownerships. It is built when it is first needed.
	unfinishedStops *state.UnfinishedStops
	// resetAdvice is set if the node has a suspended disk, which only a reset releases safely.
	resetAdvice reason.Remedy
}

type nodeViews []nodeView

// get returns the view of node n, or nil if n has not been admitted.
func (v nodeViews) get(n ids.Node) *nodeView {
	for i := range v {
		if v[i].node.Name == n {
			return &v[i]
		}
	}
	return nil
}

// assessNodes returns a view of every admitted node, which tells whether it is present, lost, or neither yet.
func assessNodes(s state.State, f Facts) nodeViews {
	var out nodeViews
	t := timingOf(s)
	for i := range s.Nodes {
		n := &s.Nodes[i]
		fact, _ := f.node(n.Name)
		v := nodeView{
			node:           n,
			fact:           fact,
			self:           n.Name == f.Self,
			storesLog:      n.Name == f.Self || fact.IsReplicating(t),
			fenceOpen:      s.OpenFence(n.Name, n.Up.Boot) != nil,
			hasWitnessVote: f.Vote.IsAvailableTo(n.Name),
			restrictions:   s.NodeRestrictions(n),
		}
		v.boot = fact.Boot
		if v.self {
			v.boot = f.Boot
		}
		v.goingDown = v.fenceOpen || s.HasPendingPowerOff(n.Name) || s.IsPoweredOff(n)
		for j := range s.Fences {
			if fe := &s.Fences[j]; fe.Evidence != nil && fe.Target.Node == n.Name && fe.Target.Boot == n.Up.Boot {
				v.proof, v.leftOff, v.powerOnError = fe.Evidence, wasAlreadyOff(fe) && !awaitsPowerOn(&s, n.Name), powerOnFailure(&s, fe)
			}
		}
		v.logUnreachable = fact.Ever && !fact.Silent && !fact.Leaving && fact.Mute > 0 && fact.Lag >= logWarningFactor*t.Dead
		v.present = n.Up.Gen != 0 && !n.Left && (v.self || (fact.Ever && !fact.Silent && fact.Boot == n.Up.Boot))
		if !v.self && !v.present {
			v.lost, v.lostReason = detectLoss(s, f, n, fact, t)
		} else if !v.self {
			v.lost, v.lostReason = detectLeaseLoss(s, f, n, fact, t)
		}
		if v.lost {
			v.lostReason = withLeaderlessTime(v.lostReason, f, fact, t)
			if v.lostReason.Code != reason.LostLease && fact.hasRenewedWithin(fact.Age-t.Dead) {
				// Its heartbeats were blocked before it failed, so their age is not that of the outage.
				v.lostReason = v.lostReason.With("renewed", formatDuration(fact.TickAge))
			}
			if fact.UnansweredCheck > 0 {
				v.lostReason = v.lostReason.With("check_unanswered", formatDuration(fact.Age+fact.UnansweredCheck))
			}
		}
		// Rule 20: a node that renews its lease is not lost, even if its heartbeats do not arrive. One missed
		// renewal is tolerated, because it may have needed a new connection.
		v.renewsLease = len(s.OwnedGroups(n.Name, n.Up.Boot)) > 0 && !fact.Refused &&
			(f.hasReallyAnswered(fact, t) || fact.hasRenewedWithin(t.Dead+t.Renew))
		out = append(out, v)
	}
	out.addResetAdvice(&s)
	return out
}

// hasReallyAnswered reports whether a node has just answered a Raft message. An answer that a new leader merely presumes
// delays fencing, but is no sign of life for the status.
func (f Facts) hasReallyAnswered(x NodeFact, t state.Timing) bool {
	return x.Answers && f.Settled >= t.Dead/2
}

// hasRenewedWithin reports whether the node has renewed its lease less than d ago.
func (f NodeFact) hasRenewedWithin(d time.Duration) bool {
	return !f.NeverRenewed && f.TickAge >= 0 && f.TickAge < d
}

// markForFencing marks the nodes whose latest boot is the target of a FenceIntent in ops, so that the same plan
// grants them nothing.
func (v nodeViews) markForFencing(ops []Op) {
	for _, op := range ops {
		if in, ok := op.Cmd.(state.FenceIntent); ok {
			x := v.get(in.Target.Node)
			x.markedForFencing = x.markedForFencing || in.Target.Boot == x.node.Up.Boot
		}
	}
}

// isConfirmedSilent reports whether the node is silent on every link, the silence is confirmed, and it is not
// merely because this process has just started.
func (x *nodeView) isConfirmedSilent(f Facts, t state.Timing) bool {
	return x.fact.Silent && x.fact.isSilenceConfirmed(t) && (x.fact.Ever || f.Uptime >= t.InitialDead)
}

// isSilenceConfirmed reports whether the node's silence is more than a fault of the leader's own network.
// Either another voter has confirmed it, or no voter could and the silence has lasted as long as an owner may
// go without renewing its lease.
func (f NodeFact) isSilenceConfirmed(t state.Timing) bool {
	return f.Agreed || f.Alone && f.Age >= t.OwnerLostTimeout()
}

// timingOf returns the configured timing, or the default profile if no configuration has been applied yet.
func timingOf(s state.State) state.Timing {
	if s.Revision == 0 {
		t, _ := state.Profile("default")
		return t
	}
	return s.Config.Timing
}

// detectLoss applies rule 20 to a node that is not present, and returns whether it is lost and why. A node is
// lost if it is silent on every link, has not renewed its lease, and another voter confirms the silence. An
// owner is also lost if its latest renewal is too old. An owner that answers Raft messages does not count as
// silent, because a firewall that drops heartbeats and one late renewal do not amount to a failure. For a node
// that is not lost, the reason may tell what the planner is waiting for.
func detectLoss(s state.State, f Facts, n *state.Node, fact NodeFact, t state.Timing) (bool, reason.Reason) {
	if ok, why := detectLeaseLoss(s, f, n, fact, t); ok {
		return true, why
	}
	if fact.Ever && !fact.Silent {
		return false, reason.Reason{} // It is sending heartbeats from a boot that it has not announced yet.
	}
	after := t.Dead
	if fact.Refused {
		after = max(t.Dead, t.RestartGrace)
	}
	age := fact.Age
	if !fact.Ever {
		after, age = t.InitialDead, f.Uptime
	}
	tick := fact.TickAge
	switch {
	case tick < 0 && f.Settled < t.Dead/2:
		tick = f.Settled // A new leader has granted no renewal yet, and a live node will answer it soon.
	case tick < 0:
		tick = f.Uptime // There has been no renewal since this process could first have granted one.
	case tick >= f.Settled && f.Settled >= t.Dead/2:
		tick = max(tick, t.Dead) // A new leader found this renewal in the log, and a live node would have answered since.
	}
	name := string(n.Name)
	switch {
	case !fact.Ever && age < after:
		return false, reason.New(reason.WaitsForInitial, "node", name, "left", formatDuration(after-age))
	case age < after || tick < t.Dead || fact.Answers && len(s.OwnedGroups(n.Name, n.Up.Boot)) > 0:
		return false, reason.Reason{}
	case !fact.isSilenceConfirmed(t):
		return false, reason.New(reason.WaitsForAgreement, "node", name)
	}
	return true, silenceReason(name, age, fact)
}

// withLeaderlessTime adds to the reason for a lost node how long ago the previous leader was lost, if that was well before the
// node stopped responding and it has not renewed its lease since. It may have stopped its groups then, without being able to
// report that. A leader that did not run counts as lost too.
func withLeaderlessTime(why reason.Reason, f Facts, fact NodeFact, t state.Timing) reason.Reason {
	// A renewal directly after the pause may be one that had been waiting in a socket.
	if f.Pause > 0 && (fact.TickAge < 0 || fact.TickAge > f.SincePause-t.Renew) {
		return why.With("leader_lost", formatDuration(f.Pause+max(f.SincePause, fact.Age)))
	}
	renewed := fact.TickAge >= 0 && fact.TickAge < f.Settled
	if ago := f.Settled + f.Leaderless; !renewed && f.Leaderless > 0 && ago > fact.Age+t.Lease/4 {
		return why.With("leader_lost", formatDuration(ago))
	}
	return why
}

// silenceReason returns the reason for a silent node. If its kernel refuses connections, the machine is up and
// only the daemon is down.
func silenceReason(name string, age time.Duration, fact NodeFact) reason.Reason {
	if fact.Refused {
		return reason.New(reason.LostDaemon, "node", name, "age", formatDuration(age))
	}
	return reason.New(reason.LostSilent, "node", name, "age", formatDuration(max(age-fact.HeardLater, 0)))
}

// detectLeaseLoss applies the second part of rule 20: an owner that has stopped renewing its lease is lost even
// if its heartbeats still arrive. Time before this leader settled does not count.
func detectLeaseLoss(s state.State, f Facts, n *state.Node, fact NodeFact, t state.Timing) (bool, reason.Reason) {
	owned := s.OwnedGroups(n.Name, n.Up.Boot)
	if len(owned) == 0 {
		return false, reason.Reason{}
	}
	// An ownership begins without a renewal, so the age is capped at the time since this leader settled. The
	// leader has already capped TickAge at the age of the grant.
	age := fact.TickAge
	if age < 0 || age > f.Settled {
		age = f.Settled
	}
	if age < t.OwnerLostTimeout() {
		return false, reason.Reason{}
	}
	return true, reason.New(reason.LostLease, "node", string(n.Name), "groups", joinGroups(owned), "age", formatDuration(age))
}

// export converts the views to the form that a Plan reports.
func (v nodeViews) export(f Facts) []NodeView {
	var out []NodeView
	for _, x := range v {
		out = append(out, NodeView{Name: x.node.Name, State: string(x.state()), Reason: x.reason(f)})
	}
	return out
}

// state returns the node's state.
func (x nodeView) state() state.NodeState {
	n := x.node
	switch {
	case x.isMarkedForFencing() && x.fenceOpen:
		return state.NodeFencing
	case x.isMarkedForFencing():
		return state.NodeFenced
	case n.Left:
		return state.NodeLeft
	case n.Up.Gen == 0, x.hasUnannouncedBoot():
		return state.NodeJoining
	case (x.present || x.renewsLease) && !x.lost:
		return state.NodeOnline
	case x.lost || (x.fact.Ever && x.fact.Silent):
		return state.NodeLost
	}
	return state.NodeJoining
}

// isMarkedForFencing reports whether the Raft log has marked the node's latest announced boot for fencing.
func (x nodeView) isMarkedForFencing() bool {
	for _, b := range x.node.MarkedBoots {
		if b == x.node.Up.Boot {
			return true
		}
	}
	return false
}

// fencedReason returns the reason for a node whose latest announced boot is confirmed down.
func (x nodeView) fencedReason() reason.Reason {
	if x.hasUnannouncedBoot() {
		return x.rejoinReason()
	}
	if x.leftOff {
		return reason.New(reason.NodeLeftOff, "node", string(x.node.Name))
	}
	if x.powerOnError != "" {
		return reason.New(reason.NodeStaysOff, "node", string(x.node.Name), "why", x.powerOnError)
	}
	if name := string(x.node.Name); x.proof == nil || x.proof.Operator == "" {
		return reason.New(reason.NodeFenced, "node", name, "how", x.proof.DescribeOutcome())
	}
	return reason.New(reason.NodeConfirmed, "node", string(x.node.Name), "operator", x.proof.Operator)
}

// reason returns the reason for the node's state, or the zero Reason for an online node without an override.
func (x nodeView) reason(f Facts) reason.Reason {
	name := string(x.node.Name)
	if r := x.rejoinReason(); !r.IsZero() {
		return r
	}
	switch x.state() {
	case state.NodeFencing:
		return reason.New(reason.NodeFencing, "node", name)
	case state.NodeFenced:
		return x.fencedReason()
	case state.NodeLeft:
		return reason.New(reason.NodeLeft, "node", name)
	case state.NodeLost:
		if !x.lostReason.IsZero() {
			return x.lostReason
		}
		return silenceReason(name, x.fact.Age, x.fact)
	case state.NodeJoining:
		if !x.lostReason.IsZero() {
			return x.lostReason
		}
		return reason.New(reason.NodeNotUp, "node", name)
	case state.NodeOnline:
	}
	return x.restrictionReason(&f, x.restrictions.Forbidding(state.ActLastResort).Dominant(), nil)
}

// conditionReason returns the node's reason for use in a condition. A node that is probably just rebooting gets
// an informational reason instead of a warning.
func (x nodeView) conditionReason(f Facts) reason.Reason {
	r := x.reason(f)
	daemonDown := x.fact.Refused && x.fact.Age > shutdownTime // The machine is up, but the daemon is not being started.
	rebooting := r.Code == reason.NodeLeft || r.Code == reason.NodeRejoining && x.state() == state.NodeLeft
	if rebooting && (x.fact.Ever || x.self) && x.fact.Age < rebootTime && !daemonDown {
		return reason.New(reason.NodeAway, "node", string(x.node.Name))
	}
	return r
}

// diskSpaceExclusion returns the reason why a lack of disk space keeps group g off the node, or the zero
// Reason. A node that is low on space receives no new groups. A node whose disk is full also gives up the
// groups that it owns, because further Raft log entries go into a reserve, and the daemon exits when that is
// used up. If no other node is eligible, the group stays, or is granted to the node anyway (see
// chooseLastResort).
func (x *nodeView) diskSpaceExclusion(g *state.Group) reason.Reason {
	if x.fact.DiskFull || x.fact.DiskShort && (g.Epoch == 0 || g.Owner.Node != x.node.Name) {
		return reason.New(reason.NoRoom, "node", string(x.node.Name))
	}
	return reason.Reason{}
}

// quarantineOps returns a NodeQuarantine for each node that has been fenced too often and is not quarantined
// yet.
func quarantineOps(s state.State) []Op {
	var ops []Op
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Quarantined == 0 {
			if _, _, exceeded := s.ExceedsFenceLimit(n.Name); exceeded {
				ops = append(ops, Op{"quarantine/" + string(n.Name), state.NodeQuarantine{Node: n.Name}})
			}
		}
	}
	return ops
}

// lastResortReason returns the reason for granting a group to quarantined node n because there is no other
// node.
func (v nodeViews) lastResortReason(n ids.Node) reason.Reason {
	q := v.get(n).quarantine
	return reason.New(reason.LastResort, "node", string(n), "count", q.Get("count"), "window", q.Get("window"), "why", q.Get("why"))
}

// BlockedCleanup is a resource that a starting node has been unable to stop for at least
// SlowOperationThreshold. The node cannot announce itself until the stop succeeds.
type BlockedCleanup struct {
	Group    ids.Group    `json:"group"`
	Resource ids.Resource `json:"resource"`
	// Why is the error of the last attempt, or "" while the first attempt is in progress.
	Why string `json:"why,omitempty"`
}

// isHeard reports whether the leader receives heartbeats from the node, or is that node.
func (x *nodeView) isHeard() bool { return x.self || x.fact.Ever && !x.fact.Silent }

// hasUnannouncedBoot reports whether the node sends heartbeats from a boot that it has not announced.
func (x *nodeView) hasUnannouncedBoot() bool {
	return x.isHeard() && x.boot != "" && x.boot != x.node.Up.Boot
}

// rejoinReason returns the reason why a node whose daemon is running has not announced itself. It returns the
// zero Reason if the node has announced itself or is not sending heartbeats.
func (x *nodeView) rejoinReason() reason.Reason {
	restarted := x.isHeard() && (x.node.Up.Gen == 0 || x.node.Left && !x.fact.Leaving)
	if !restarted && !x.hasUnannouncedBoot() {
		return reason.Reason{}
	}
	name := string(x.node.Name)
	if x.logUnreachable {
		return reason.New(reason.LogUnreached, "node", name)
	}
	if c := x.fact.Cleanup; c != nil {
		return x.withResetAdvice(reason.New(reason.CleanupBlocksRejoin, "node", name, "group", string(c.Group), "resource", string(c.Resource),
			"why", cmp.Or(c.Why, "the stop has not finished")))
	}
	return reason.New(reason.NodeRejoining, "node", name)
}

// isRejoining reports whether r is a reason that rejoinReason returns.
func isRejoining(r reason.Reason) bool {
	return r.Code == reason.NodeRejoining || r.Code == reason.CleanupBlocksRejoin || r.Code == reason.LogUnreached
}
