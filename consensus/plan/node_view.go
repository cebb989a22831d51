package plan

import (
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// rebootTime is for how long a node that left in order is no news: a big server takes minutes to boot.
const rebootTime = 10 * time.Minute

// shutdownTime is for how long after its daemon a machine that reboots may go on answering.
const shutdownTime = time.Minute

// nodeView is the first stage's verdict on one node.
type nodeView struct {
	node *state.Node
	fact NodeFact
	self bool
	// boot is the boot of its newest heartbeat, or the leader's own. It is "" if unknown.
	boot ids.Boot
	// present: its newest announced incarnation is heard now.
	present bool
	// renewsLease: it owns something, and its lease is being renewed.
	renewsLease bool
	// storesLog: the log reaches it, and it stores what it gets.
	storesLog bool
	// fenceOpen: the fence of its newest announced boot waits for proof.
	fenceOpen bool
	// proof: by what that boot was proven dead, nil for nothing that is known.
	proof *state.Evidence
	// wasAlreadyOff: the machine was off before that fence sent anything, and stays off.
	leftOff bool
	// powerOnError says why it could not be switched on again after that fence.
	powerOnError string
	// lost: rule 20 holds for the boot it last announced; why says by which half.
	lost       bool
	lostReason reason.Reason
	// markedForFencing: its boot is condemned by this very plan.
	markedForFencing bool
	// goingDown: its newest boot is condemned, its machine was read off since, or a power command may be on its way there, by
	// this plan or before.
	goingDown bool
	// excluded says why it may own no group at all, eligible that it may: the same for every group.
	excluded, eligible reason.Reason
	// quarantine says that it was fenced too often to own anything that another node can.
	quarantine reason.Reason
	// groupCount counts what it owns and is about to be given; most is how many that may be, 0 for any number.
	groupCount, maxGroups int
	// logUnreachable: its daemon has been heard for a while, and the log does not reach it, so that it cannot announce itself.
	logUnreachable bool
	// hasWitnessVote: it has the third vote of two nodes, or could take it.
	hasWitnessVote bool
}

type nodeViews []nodeView

func (v nodeViews) get(n ids.Node) *nodeView {
	for i := range v {
		if v[i].node.Name == n {
			return &v[i]
		}
	}
	return nil
}

// assessNodes decides for every admitted node whether it is here, lost, or not to be judged yet.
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
			hasWitnessVote: f.Vote.Serves(n.Name),
		}
		if v.boot = fact.Boot; v.self {
			v.boot = f.Boot
		}
		v.goingDown = v.fenceOpen || s.HasPendingPowerOff(n.Name) || s.IsPoweredOff(n)
		for j := range s.Fences {
			if fe := &s.Fences[j]; fe.Evidence != nil && fe.Target.Node == n.Name && fe.Target.Boot == n.Up.Boot {
				v.proof, v.leftOff, v.powerOnError = fe.Evidence, wasAlreadyOff(fe), powerOnFailure(&s, fe)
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
		}
		// Rule 20: while its ticks are applied it is not lost, however silent its links. One that is missing
		// may have needed a new connection.
		v.renewsLease = len(s.OwnedGroups(n.Name, n.Up.Boot)) > 0 && !fact.Refused &&
			(fact.Answers || fact.TickAge >= 0 && fact.TickAge < t.Dead+t.Renew)
		out = append(out, v)
	}
	return out
}

// markForFencing marks the nodes that the plan's own intents condemn: nothing is given to them any more.
func (v nodeViews) markForFencing(ops []Op) {
	for _, op := range ops {
		if in, ok := op.Cmd.(state.FenceIntent); ok {
			x := v.get(in.Target.Node)
			x.markedForFencing = x.markedForFencing || in.Target.Boot == x.node.Up.Boot
		}
	}
}

// isConfirmedSilent reports whether a node is silent on every link, here and for another quorate member, and not
// only because this process has just started.
func (x *nodeView) isConfirmedSilent(f Facts, t state.Timing) bool {
	return x.fact.Silent && x.fact.isSilenceConfirmed(t) && (x.fact.Ever || f.Uptime >= t.InitialDead)
}

// isSilenceConfirmed reports whether the silence of a node is more than the leader's own deafness: another quorate member says so,
// or none of them could, and it has lasted for as long as an owner may go without a tick.
func (f NodeFact) isSilenceConfirmed(t state.Timing) bool {
	return f.Agreed || f.Alone && f.Age >= t.LostTimeout()
}

func timingOf(s state.State) state.Timing {
	if s.Revision == 0 {
		t, _ := state.Profile("default")
		return t
	}
	return s.Config.Timing
}

// detectLoss is rule 20 for a node that is not heard: every link silent, no tick, and another quorate member
// says so too; or, for an owner, its newest tick too old. An owner that answers raft is heard: a firewall that drops
// heartbeats and a renewal that is late are no death.
func detectLoss(s state.State, f Facts, n *state.Node, fact NodeFact, t state.Timing) (bool, reason.Reason) {
	if ok, why := detectLeaseLoss(s, f, n, fact, t); ok {
		return true, why
	}
	if fact.Ever && !fact.Silent {
		return false, reason.Reason{} // it talks, with a boot that it has not announced yet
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
	case tick < 0 && s.LeasesByRounds() && f.Settled < t.Dead/2:
		tick = f.Settled // a leader that is new has granted nothing; whoever lives answers it soon
	case tick < 0:
		tick = f.Uptime // none since this process could have granted one
	case tick >= f.Settled && f.Settled >= t.Dead/2:
		tick = max(tick, t.Dead) // found in the log by a leader that is new; whoever lives has answered it since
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
// report that.
func withLeaderlessTime(why reason.Reason, f Facts, fact NodeFact, t state.Timing) reason.Reason {
	renewed := fact.TickAge >= 0 && fact.TickAge < f.Settled
	if ago := f.Settled + f.Leaderless; !renewed && f.Leaderless > t.Lease/4 && ago > fact.Age+t.Lease/4 {
		return why.With("leader_lost", formatDuration(ago))
	}
	return why
}

// silenceReason says which silence it is: a machine whose kernel refuses connections runs, and picket on it
// does not.
func silenceReason(name string, age time.Duration, fact NodeFact) reason.Reason {
	if fact.Refused {
		return reason.New(reason.LostDaemon, "node", name, "age", formatDuration(age))
	}
	return reason.New(reason.LostSilent, "node", name, "age", formatDuration(age))
}

// detectLeaseLoss is the second half of rule 20: an owner whose ticks stopped is lost even while its links
// still speak. Nothing from before this leader settled is held against it.
func detectLeaseLoss(s state.State, f Facts, n *state.Node, fact NodeFact, t state.Timing) (bool, reason.Reason) {
	owned := s.OwnedGroups(n.Name, n.Up.Boot)
	if len(owned) == 0 {
		return false, reason.Reason{}
	}
	// A grant begins an ownership without a tick: its own age bounds how old the tick may seem.
	age := fact.TickAge
	if age < 0 || age > f.Settled {
		age = f.Settled
	}
	if age < t.LostTimeout() {
		return false, reason.Reason{}
	}
	return true, reason.New(reason.LostLease, "node", string(n.Name), "groups", joinGroups(owned), "age", formatDuration(age))
}

// export renders the stage for status.
func (v nodeViews) export(f Facts) []NodeView {
	var out []NodeView
	for _, x := range v {
		out = append(out, NodeView{Name: x.node.Name, State: x.state(), Reason: x.reason(f)})
	}
	return out
}

func (x nodeView) state() string {
	n := x.node
	switch {
	case x.isCondemned() && x.fenceOpen:
		return "fencing"
	case x.isCondemned():
		return "fenced"
	case n.Left:
		return "left"
	case n.Up.Gen == 0, x.hasUnannouncedBoot():
		return "joining"
	case (x.present || x.renewsLease) && !x.lost:
		return "online"
	case x.lost || (x.fact.Ever && x.fact.Silent):
		return "lost"
	}
	return "joining"
}

// isCondemned reports whether the node's newest announced boot has an intent.
func (x nodeView) isCondemned() bool {
	for _, b := range x.node.Condemned {
		if b == x.node.Up.Boot {
			return true
		}
	}
	return false
}

// fencedReason is the reason of a node whose newest boot was proven dead.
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

func (x nodeView) reason(f Facts) reason.Reason {
	name := string(x.node.Name)
	if r := x.rejoinReason(); !r.IsZero() {
		return r
	}
	switch x.state() {
	case "fencing":
		return reason.New(reason.NodeFencing, "node", name)
	case "fenced":
		return x.fencedReason()
	case "left":
		return reason.New(reason.NodeLeft, "node", name)
	case "lost":
		if !x.lostReason.IsZero() {
			return x.lostReason
		}
		return silenceReason(name, x.fact.Age, x.fact)
	case "joining":
		if !x.lostReason.IsZero() {
			return x.lostReason
		}
		return reason.New(reason.NodeNotUp, "node", name)
	}
	switch {
	case x.node.Maintenance:
		return maintenanceReason(f, x.node)
	case x.node.Standby:
		return standbyReason(f, x.node)
	}
	return reason.Reason{}
}

// conditionReason is the reason of a node as a condition: of one that reboots, a quiet line.
func (x nodeView) conditionReason(f Facts) reason.Reason {
	r := x.reason(f)
	daemonDown := x.fact.Refused && x.fact.Age > shutdownTime // its machine is up, and nobody starts the daemon
	away := r.Code == reason.NodeLeft || r.Code == reason.NodeRejoining && x.state() == "left"
	if away && (x.fact.Ever || x.self) && x.fact.Age < rebootTime && !daemonDown {
		return reason.New(reason.NodeAway, "node", string(x.node.Name))
	}
	return r
}

func joinGroups(g []ids.Group) string {
	s := make([]string, len(g))
	for i := range g {
		s[i] = string(g[i])
	}
	return strings.Join(s, ",")
}

// formatDuration rounds a duration for people: milliseconds below ten seconds, seconds above.
func formatDuration(d time.Duration) string {
	if d < 10*time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}
