package sim

import (
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// With Options.Operator, an operator reads status every few seconds and runs the commands that it prints. The operator
// never lies: a machine that is declared to be off is off.

// These patterns match the commands that the operator recognizes in advice.
var (
	acceptLossAdvice = regexp.MustCompile(`picket group accept-loss \S+ --node (\S+) --loss (\d+)`)
	overruleAdvice   = regexp.MustCompile(`picket witness overrule (\w+)`)
	confirmAdvice    = regexp.MustCompile(`picket fence confirm (\w+)`)
)

// statusConditions returns the conditions that picket status prints on a node.
func (p *process) statusConditions() []plan.Condition {
	v := p.core.View()
	if v.Leading {
		if v.Facts.Self == "" {
			return nil
		}
		return plan.Decide(v.State, v.Facts).Conditions
	}
	pair := core.VotingPair(v.Servers)
	i := slices.Index(pair, p.m.name)
	if v.Leader != "" || i < 0 {
		return nil
	}
	other := pair[1-i]
	return plan.VoteConditions(v.Vote, p.m.name, other, !slices.Contains(p.currentHeartbeat().Silent, other))
}

// runOperatorVisit simulates one visit of the operator and schedules the next. The operator follows the advice of
// status, reinstalls nodes whose log has forked, and switches overruled machines back on.
func (w *World) runOperatorVisit() {
	if w.unattended {
		return
	}
	w.after(w.randomDuration(time.Second, 5*time.Second), w.runOperatorVisit)
	for _, m := range w.machines {
		if p := m.proc; p != nil && !p.paused && !m.frozen && !p.stall.active {
			w.followAdvice(p)
		}
	}
	for _, m := range w.machines {
		switch {
		case m.forked:
			w.reinstall(m)
		case m.mustRejoin && w.healed && w.randomOtherMachine(m).proc != nil && w.isWitnessVoteReady() && w.isDatabaseServed():
			w.tracef("operator: stops picket on %s, which must join again", m.name)
			m.mustRejoin, m.forked = false, true
			m.killDaemon()
		case m.overruled && m.keptUnplugged && (w.healed || w.chance(20)) && w.mayPowerOnOverruled(m):
			w.tracef("operator: switches the overruled %s on", m.name)
			m.keptUnplugged, m.keptOff, m.pluggedIn = false, false, true
			m.powerOn(0)
		}
	}
}

// followAdvice runs some of the commands that status prints on a node, and all of them once the faults have ended.
func (w *World) followAdvice(p *process) {
	for _, c := range p.statusConditions() {
		advice, eager := c.Reason.Advice(), w.healed || w.chance(50)
		if f := acceptLossAdvice.FindStringSubmatch(advice); f != nil && p == w.leader() {
			w.checkAcceptLossAdvice(p, c.Reason, w.machine(ids.Node(f[1])))
			if loss, _ := strconv.ParseUint(f[2], 10, 64); eager && w.shouldAcceptLoss(c.Reason) {
				w.submitOperatorCommand(state.ReplicaAccept{Group: dataGroup, Node: ids.Node(f[1]), Loss: loss, Operator: "root"})
			}
		}
		if f := overruleAdvice.FindStringSubmatch(advice); f != nil && eager {
			w.overruleNode(p, w.machine(ids.Node(f[1])))
		}
		if f := confirmAdvice.FindStringSubmatch(advice); f != nil && eager {
			w.confirmFenceIfOff(w.machine(ids.Node(f[1])))
		}
	}
}

// shouldAcceptLoss reports whether the operator stops waiting for the nodes that have every write. Once the
// faults have ended, that happens only if their data is gone, so that a cluster that waits needlessly is
// detected.
func (w *World) shouldAcceptLoss(why reason.Reason) bool {
	x := w.ledger.head.Replica(dataResource)
	return why.Code == reason.DataUnknown || !w.healed && w.chance(30) ||
		!slices.ContainsFunc(x.Complete, func(n ids.Node) bool { return w.machine(n).db.damage == "" })
}

// confirmFenceIfOff simulates "picket fence confirm" for m, provided that m is really off.
func (w *World) confirmFenceIfOff(m *machine) {
	for _, f := range w.ledger.head.Fences {
		if f.IsOpen() && f.Target.Node == m.name && m.isOff() {
			w.submitOperatorCommand(state.FenceConfirm{Fence: f.ID, Evidence: state.Evidence{Kind: state.Human, Operator: "root", Why: "it is dark"}})
		}
	}
}

// overruleNode simulates "picket witness overrule" on p, provided that the other machine is off. The operator
// unplugs that machine first.
func (w *World) overruleNode(p *process, other *machine) {
	if !other.isOff() {
		return
	}
	w.tracef("operator: on %s, overrules %s", p.m.name, other.name)
	w.stats.Overruled++
	other.overruled, other.keptUnplugged = true, true
	w.overruleWarned = true // The command itself warns of the hazard.
	p.step(core.Overrule{Operator: "root", Why: "it is dark"})
}

// mayPowerOnOverruled reports whether the manual and status allow an overruled machine to be switched on.
func (w *World) mayPowerOnOverruled(m *machine) bool {
	o := w.randomOtherMachine(m)
	for i := range m.nics {
		if m.nics[i] != (nic{}) || o.nics[i] != (nic{}) || w.blocked[link{m.name, o.name, i}] || w.blocked[link{o.name, m.name, i}] {
			return false
		}
	}
	// If both are overruled in turn, the one that was overruled first is needed before the other can be.
	return !w.overruleWarned || w.leader() != nil || o.isOff() && o.overruled && !o.keptUnplugged || w.lastElected != o && o.keptUnplugged
}

// runUnpromptedCommand runs a random command that status has not recommended, but that the manual permits at
// any time. It may instead break a machine for a while.
func (w *World) runUnpromptedCommand() {
	m := w.randomMember()
	switch w.rng.IntN(7) {
	case 0:
		w.switchOverByHand(m)
	case 1:
		w.reinstall(m)
	case 2:
		w.acceptAnyLoss(m)
	case 3:
		w.submitOperatorCommand(state.GroupRestart{Group: dataGroup, Operator: "root"})
	case 4:
		if to := w.ledger.head.AvailableFormatUpgrade(); to != 0 {
			w.submitOperatorCommand(state.Raise{To: to})
		}
	case 5:
		w.tracef("fault: %s breaks down, until somebody repairs it", m.name)
		m.keptOff, m.pluggedIn = true, false
		m.recordCrash()
		m.powerOff("it is broken")
		w.after(w.randomFaultDuration(), func() { m.keptOff, m.pluggedIn = false, true; m.powerOn(time.Second) })
	case 6:
		w.changeWitness()
	}
}

// changeWitness simulates "picket witness use" with a random address. It does nothing in a three-node world.
func (w *World) changeWitness() {
	if w.opt.Pair != "" {
		w.submitOperatorCommand(state.WitnessSet{Address: []string{defaultStore, alternateStore, w.opt.Pair}[w.rng.IntN(3)], Operator: "root"})
	}
}

// acceptAnyLoss simulates "picket group accept-loss" for a node that the operator has chosen, with the loss
// number that the command asks for.
func (w *World) acceptAnyLoss(m *machine) {
	p := w.leader()
	if p == nil {
		return
	}
	v := p.core.View()
	gc := v.State.Config.Group(dataGroup)
	if gc == nil { // A leader that has just restarted may not have applied its log yet.
		return
	}
	_, lacks := v.State.OutOfSyncResource(gc, m.name)
	number, _ := v.State.DataLoss(dataResource, m.name)
	if lacks != nil && v.Leading && !slices.ContainsFunc(v.Plan.Nodes, func(n plan.NodeView) bool {
		return n.Is(state.NodeOnline) && plan.HasUsableReplicas(&v.State, gc, n.Name)
	}) {
		w.submitOperatorCommand(state.ReplicaAccept{Group: dataGroup, Node: m.name, Loss: number, Operator: "root"})
	}
}

// switchOverByHand simulates "picket group unmanage", a switchover with the database's own tools, and "picket
// group manage --accept-data-loss".
func (w *World) switchOverByHand(to *machine) {
	w.submitOperatorCommand(state.GroupManage{Group: dataGroup, Unmanaged: true, Operator: "root"})
	w.after(w.randomDuration(time.Second, 3*time.Second), func() {
		if p := to.proc; p != nil && p.keeper.plan().View.Passive && to.db.damage == "" && to.db.running && to.db.primary == nil {
			w.tracef("operator: promotes %s by hand", to.name)
			w.stats.ByHand++
			for _, m := range w.machines {
				m.stopBeingPrimary()
			}
			to.becomePrimary(0, true)
		}
		w.after(w.randomDuration(2*time.Second, 6*time.Second), func() { w.submitOperatorCommand(state.GroupManage{Group: dataGroup, Operator: "root"}) })
	})
}

// reinstall replaces the system disk of a machine, keeps its data disk, and joins it again under its name.
func (w *World) reinstall(m *machine) {
	if m.reinstalling || !w.ledger.head.FormatEnabled(state.Format) || w.leader() == nil || w.leader().m == m && len(w.machines) == 2 ||
		slices.ContainsFunc(w.machines, func(o *machine) bool { return o.reinstalling || o != m && o.overruled }) {
		return
	}
	if !m.forked && len(voters(w.leader().raft.conf)) < len(w.machines) {
		return // The manual says that the cluster tolerates no further failure until the last replaced node is a voter again.
	}
	w.tracef("operator: reinstalls %s", m.name)
	m.reinstalling, m.forked = true, false
	m.recordCrash()
	m.powerOff("it is being reinstalled")
	index := w.ledger.head.Index
	// A join is refused if the node has recently sent heartbeats.
	w.after(w.randomDuration(5*time.Second, 10*time.Second), func() { w.rejoin(m, index) })
}

// rejoin simulates "picket join" under the node's old name, and repeats it until it succeeds. The old node was
// admitted at or before the given log index.
func (w *World) rejoin(m *machine, index uint64) {
	st, p := w.ledger.head, w.leader()
	switch n := st.Node(m.name); {
	case n != nil && n.Admitted > index:
		w.stats.Rejoined++
		m.disk, m.startCounter, m.reinstalling = raftStorage{}, 0, false
		m.overruled, m.keptUnplugged, m.db.unlabelled = false, false, true
		m.powerOn(0)
		return
	case p == nil || !p.core.View().Leading:
	case n != nil && (len(st.OwningBoots(m.name)) > 0 || st.HasPendingPowerOff(m.name) || st.OpenFence(m.name, n.Up.Boot) != nil):
		w.confirmFenceIfOff(m)
	case slices.ContainsFunc(p.raft.conf, func(s core.Server) bool { return s.Name == m.name }):
		p.raft.changeMembership(core.Membership{Name: m.name, Remove: true})
		w.after(50*time.Millisecond, func() { w.rejoin(m, index) })
		return
	case n != nil:
		w.submitOperatorCommand(state.NodeRemove{Name: m.name, Operator: "root"})
	default:
		m.rejoinAttempts++
		mint, admit := m.joinCommands()
		w.submitOperatorCommand(mint)
		w.submitOperatorCommand(admit)
	}
	w.after(time.Second, func() { w.rejoin(m, index) })
}
