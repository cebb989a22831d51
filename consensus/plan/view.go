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
	// here: its newest announced incarnation is heard now.
	here bool
	// ticks: it owns something, and its lease is being renewed.
	ticks bool
	// stores: the log reaches it, and it stores what it gets.
	stores bool
	// open: the fence of its newest announced boot waits for proof.
	open bool
	// proof: by what that boot was proven dead, nil for nothing that is known.
	proof *state.Evidence
	// leftOff: the machine was off before that fence sent anything, and stays off.
	leftOff bool
	// dark says why it could not be switched on again after that fence.
	dark string
	// lost: rule 20 holds for the boot it last announced; why says by which half.
	lost bool
	why  reason.Reason
	// doomed: its boot is condemned by this very plan.
	doomed bool
	// falls: its newest boot is condemned, its machine was read off since, or a power command may be on its way there, by
	// this plan or before.
	falls bool
	// excluded says why it may own no group at all, eligible that it may: the same for every group.
	excluded, eligible reason.Reason
	// quarantine says that it was fenced too often to own anything that another node can.
	quarantine reason.Reason
	// owns counts what it owns and is about to be given; most is how many that may be, 0 for any number.
	owns, most int
	// shutOut: its daemon has been heard for a while, and the log does not reach it, so that it cannot announce itself.
	shutOut bool
	// twice: it has the third vote of two nodes, or could take it.
	twice bool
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

// view decides for every admitted node whether it is here, lost, or not to be judged yet.
func view(s state.State, f Facts) nodeViews {
	var out nodeViews
	t := timing(s)
	for i := range s.Nodes {
		n := &s.Nodes[i]
		fact, _ := f.node(n.Name)
		v := nodeView{
			node:   n,
			fact:   fact,
			self:   n.Name == f.Self,
			stores: n.Name == f.Self || fact.IsReplicating(t),
			open:   s.OpenFence(n.Name, n.Up.Boot) != nil,
			twice:  f.Vote.Serves(n.Name),
		}
		if v.boot = fact.Boot; v.self {
			v.boot = f.Boot
		}
		v.falls = v.open || s.HasPendingPowerOff(n.Name) || s.IsPoweredOff(n)
		for j := range s.Fences {
			if fe := &s.Fences[j]; fe.Evidence != nil && fe.Target.Node == n.Name && fe.Target.Boot == n.Up.Boot {
				v.proof, v.leftOff, v.dark = fe.Evidence, leftOff(fe), staysOff(&s, fe)
			}
		}
		v.shutOut = fact.Ever && !fact.Silent && !fact.Leaving && fact.Mute > 0 && fact.Lag >= toldAfter*t.Dead
		v.here = n.Up.Gen != 0 && !n.Left && (v.self || (fact.Ever && !fact.Silent && fact.Boot == n.Up.Boot))
		if !v.self && !v.here {
			v.lost, v.why = lost(s, f, n, fact, t)
		} else if !v.self {
			v.lost, v.why = lostLease(s, f, n, fact, t)
		}
		if v.lost {
			v.why = withLeaderlessTime(v.why, f, fact, t)
		}
		// Rule 20: while its ticks are applied it is not lost, however silent its links. One that is missing
		// may have needed a new connection.
		v.ticks = len(s.OwnedGroups(n.Name, n.Up.Boot)) > 0 && !fact.Refused &&
			(fact.Answers || fact.TickAge >= 0 && fact.TickAge < t.Dead+t.Renew)
		out = append(out, v)
	}
	return out
}

// doom marks the nodes that the plan's own intents condemn: nothing is given to them any more.
func (v nodeViews) doom(ops []Op) {
	for _, op := range ops {
		if in, ok := op.Cmd.(state.FenceIntent); ok {
			x := v.get(in.Target.Node)
			x.doomed = x.doomed || in.Target.Boot == x.node.Up.Boot
		}
	}
}

// gone reports whether a node is silent on every link, here and for another quorate member, and not
// only because this process has just started.
func (x *nodeView) gone(f Facts, t state.Timing) bool {
	return x.fact.Silent && x.fact.agreed(t) && (x.fact.Ever || f.Uptime >= t.InitialDead)
}

// agreed reports whether the silence of a node is more than the leader's own deafness: another quorate member says so,
// or none of them could, and it has lasted for as long as an owner may go without a tick.
func (f NodeFact) agreed(t state.Timing) bool { return f.Agreed || f.Alone && f.Age >= t.LostTimeout() }

func timing(s state.State) state.Timing {
	if s.Revision == 0 {
		t, _ := state.Profile("default")
		return t
	}
	return s.Config.Timing
}

// lost is rule 20 for a node that is not heard: every link silent, no tick, and another quorate member
// says so too; or, for an owner, its newest tick too old. An owner that answers raft is heard: a firewall that drops
// heartbeats and a renewal that is late are no death.
func lost(s state.State, f Facts, n *state.Node, fact NodeFact, t state.Timing) (bool, reason.Reason) {
	if ok, why := lostLease(s, f, n, fact, t); ok {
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
		return false, reason.New(reason.WaitsForInitial, "node", name, "left", dur(after-age))
	case age < after || tick < t.Dead || fact.Answers && len(s.OwnedGroups(n.Name, n.Up.Boot)) > 0:
		return false, reason.Reason{}
	case !fact.agreed(t):
		return false, reason.New(reason.WaitsForAgreement, "node", name)
	}
	return true, silentWhy(name, age, fact)
}

// withLeaderlessTime adds to the reason for a lost node how long ago the previous leader was lost, if that was well before the
// node stopped responding and it has not renewed its lease since. It may have stopped its groups then, without being able to
// report that.
func withLeaderlessTime(why reason.Reason, f Facts, fact NodeFact, t state.Timing) reason.Reason {
	renewed := fact.TickAge >= 0 && fact.TickAge < f.Settled
	if ago := f.Settled + f.Leaderless; !renewed && f.Leaderless > t.Lease/4 && ago > fact.Age+t.Lease/4 {
		return why.With("leader_lost", dur(ago))
	}
	return why
}

// silentWhy says which silence it is: a machine whose kernel refuses connections runs, and picket on it
// does not.
func silentWhy(name string, age time.Duration, fact NodeFact) reason.Reason {
	if fact.Refused {
		return reason.New(reason.LostDaemon, "node", name, "age", dur(age))
	}
	return reason.New(reason.LostSilent, "node", name, "age", dur(age))
}

// lostLease is the second half of rule 20: an owner whose ticks stopped is lost even while its links
// still speak. Nothing from before this leader settled is held against it.
func lostLease(s state.State, f Facts, n *state.Node, fact NodeFact, t state.Timing) (bool, reason.Reason) {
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
	return true, reason.New(reason.LostLease, "node", string(n.Name), "groups", joinGroups(owned), "age", dur(age))
}

// views renders the stage for status.
func (v nodeViews) views(f Facts) []NodeView {
	var out []NodeView
	for _, x := range v {
		out = append(out, NodeView{Name: x.node.Name, State: x.state(), Reason: x.reason(f)})
	}
	return out
}

func (x nodeView) state() string {
	n := x.node
	switch {
	case x.condemned() && x.open:
		return "fencing"
	case x.condemned():
		return "fenced"
	case n.Left:
		return "left"
	case n.Up.Gen == 0, x.rebooted():
		return "joining"
	case (x.here || x.ticks) && !x.lost:
		return "online"
	case x.lost || (x.fact.Ever && x.fact.Silent):
		return "lost"
	}
	return "joining"
}

// condemned reports whether the node's newest announced boot has an intent.
func (x nodeView) condemned() bool {
	for _, b := range x.node.Condemned {
		if b == x.node.Up.Boot {
			return true
		}
	}
	return false
}

// fenced is the reason of a node whose newest boot was proven dead.
func (x nodeView) fenced() reason.Reason {
	if x.rebooted() {
		return x.rejoining()
	}
	if x.leftOff {
		return reason.New(reason.NodeLeftOff, "node", string(x.node.Name))
	}
	if x.dark != "" {
		return reason.New(reason.NodeStaysOff, "node", string(x.node.Name), "why", x.dark)
	}
	if name := string(x.node.Name); x.proof == nil || x.proof.Operator == "" {
		return reason.New(reason.NodeFenced, "node", name, "how", x.proof.DescribeOutcome())
	}
	return reason.New(reason.NodeConfirmed, "node", string(x.node.Name), "operator", x.proof.Operator)
}

func (x nodeView) reason(f Facts) reason.Reason {
	name := string(x.node.Name)
	if r := x.rejoining(); !r.IsZero() {
		return r
	}
	switch x.state() {
	case "fencing":
		return reason.New(reason.NodeFencing, "node", name)
	case "fenced":
		return x.fenced()
	case "left":
		return reason.New(reason.NodeLeft, "node", name)
	case "lost":
		if !x.why.IsZero() {
			return x.why
		}
		return silentWhy(name, x.fact.Age, x.fact)
	case "joining":
		if !x.why.IsZero() {
			return x.why
		}
		return reason.New(reason.NodeNotUp, "node", name)
	}
	switch {
	case x.node.Maintenance:
		return maintenance(f, x.node)
	case x.node.Standby:
		return standby(f, x.node)
	}
	return reason.Reason{}
}

// news is the reason of a node as a condition: of one that reboots, a quiet line.
func (x nodeView) news(f Facts) reason.Reason {
	r := x.reason(f)
	stays := x.fact.Refused && x.fact.Age > shutdownTime // its machine is up, and nobody starts the daemon
	away := r.Code == reason.NodeLeft || r.Code == reason.NodeRejoining && x.state() == "left"
	if away && (x.fact.Ever || x.self) && x.fact.Age < rebootTime && !stays {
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

// dur rounds a duration for people: milliseconds below ten seconds, seconds above.
func dur(d time.Duration) string {
	if d < 10*time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}
