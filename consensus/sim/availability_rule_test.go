package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// This file states the availability rule: if a quorum exists and some node could safely run a group, clients are served within
// availabilityBound. It judges by the machines and the committed log, and does not consult the planner.

const (
	// availabilityBound is how long a group may be down without an excuse after the latest fault or command.
	availabilityBound = 30 * time.Second
	// availabilityInterval is the time between two checks of the rule.
	availabilityInterval = 250 * time.Millisecond
	// fenceReactionTime is how long picket may take to open a fence and read the power state, once it is allowed to.
	fenceReactionTime = time.Second
)

// availabilityJudge applies the availability rule to a world with three voters.
type availabilityJudge struct {
	*World
	// unexcused is how long each group has been down without an excuse since the latest disturbance. It is a sum, so that a
	// group that runs briefly between failures does not escape the rule.
	unexcused map[ids.Group]time.Duration
	// lastUnexcusedAt is when a group was last found in that situation, and longest is the largest sum so far.
	lastUnexcusedAt, longest time.Duration
	keptEpochs               map[ids.Epoch]bool   // see noteIfKept
	beforeRestore            map[*machine]history // see restoreSnapshots
}

// noteDisturbance gives the cluster a new allowance of time.
func (j *availabilityJudge) noteDisturbance() {
	j.unexcused, j.lastUnexcusedAt = map[ids.Group]time.Duration{}, j.now
}

// check applies the rule now, and again after each availabilityInterval.
func (j *availabilityJudge) check() {
	for i := range j.ledger.head.Config.Groups {
		gc := &j.ledger.head.Config.Groups[i]
		j.noteIfKept(gc)
		if j.isServed(gc) || !j.mustBeServed(gc) {
			continue
		}
		j.unexcused[gc.Name] += availabilityInterval
		j.lastUnexcusedAt, j.longest = j.now, max(j.longest, j.unexcused[gc.Name])
		if j.unexcused[gc.Name] > availabilityBound {
			j.violationf("NOT SERVED: group %s could run safely, and has been down for %v (%s)", gc.Name, availabilityBound, j.describePlan(gc.Name))
			j.ended = true
		}
	}
	j.after(availabilityInterval, j.check)
}

// isServed reports whether all resources of a group work on one machine that clients can reach.
func (j *availabilityJudge) isServed(gc *state.GroupConfig) bool {
	return slices.ContainsFunc(j.machines, func(m *machine) bool {
		isDown := func(r state.ResourceConfig) bool {
			run := m.running[r.ID]
			return run == nil || run.hung || m.isBlocked(r.ID) || m.isSilenced(r.ID) || r.ID == dataResource && !j.isDatabaseServed()
		}
		return m.isReachable() && !slices.ContainsFunc(gc.Resources, isDown)
	})
}

func (m *machine) isReachable() bool { return m.isOn() && !m.frozen && m.nics[0] == nic{} }

// takesPart reports whether the machine's daemon runs and can talk to the others.
func (m *machine) takesPart() bool {
	return m.isReachable() && m.proc != nil && !m.proc.paused && !m.proc.terminating && m.udp == udpFilter{}
}

func (j *availabilityJudge) countParticipants() (n int) {
	for _, m := range j.machines {
		if m.takesPart() && m.role != state.ReplicaOnly {
			n++
		}
	}
	return n
}

// mustBeServed reports whether nothing excuses an outage of the group.
func (j *availabilityJudge) mustBeServed(gc *state.GroupConfig) bool {
	st := &j.ledger.head
	g := st.Group(gc.Name)
	switch {
	case g.Stopped, j.lacksStandbys(gc):
		return false
	case j.countParticipants() < 2:
		return j.isKept(g, gc)
	case j.isLeftToOperator(g):
		return j.wasLeftRunning(g, gc)
	case j.awaitsHungStart(g):
		return false
	}
	for i := range st.Groups {
		if owned := &st.Groups[i]; (owned == g || holdsAnyOf(owned, gc)) && owned.Epoch != 0 && !j.canEndOwnership(owned) {
			return false
		}
		if other := &st.Groups[i]; holdsDiskOf(other, gc) && (j.isLeftToOperator(other) || j.awaitsHungStart(other) || !j.canEndOwnership(other)) {
			return false
		}
	}
	return slices.ContainsFunc(j.machines, func(m *machine) bool { return j.couldRun(m, gc) })
}

// noteIfKept records whether the owner of a group runs it and has applied the committed log, which lets it keep the group. An owner
// that is shutting down, or on which starts or stops fail, may give the group up, which it cannot report without quorum.
func (j *availabilityJudge) noteIfKept(gc *state.GroupConfig) {
	st := &j.ledger.head
	g := st.Group(gc.Name)
	switch m := j.machine(g.Owner.Node); {
	case m == nil:
	case len(m.opFaults) > 0 || m.proc != nil && m.proc.terminating:
		j.keptEpochs[g.Epoch] = false
	case m.takesPart() && j.countParticipants() >= 2:
		j.keptEpochs[g.Epoch] = gc.KeepWithoutQuorum && m.proc.raft.st.Index == st.Index && j.isServed(gc) && !j.isLeftToOperator(g)
	}
}

// isKept reports whether a group with 'on_quorum_loss: keep' has an owner that knows of the setting and could serve it.
func (j *availabilityJudge) isKept(g *state.Group, gc *state.GroupConfig) bool {
	m := j.machine(g.Owner.Node)
	isUndisturbed := g.Phase == state.PhaseStarted && m.takesPart() && m.boot == g.Owner.Boot
	return gc.KeepWithoutQuorum && isUndisturbed && j.keptEpochs[g.Epoch] && !j.isLeftToOperator(g)
}

// awaitsHungStart reports whether the owner of g is waiting for a start that hangs. That is indistinguishable from a long recovery, and
// ends with the start timeout.
func (j *availabilityJudge) awaitsHungStart(g *state.Group) bool {
	m := j.machine(g.Owner.Node)
	if m == nil || !m.takesPart() {
		return false
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(m.proc.ops)), func(op *operation) bool {
		return op.mode == "hang" && op.run.Request.Op == resources.OpStart && op.run.Request.Group == g.Name
	})
}

func holdsAnyOf(g *state.Group, gc *state.GroupConfig) bool {
	return slices.ContainsFunc(slices.Concat(g.Held, g.Dropped), func(r state.ResourceConfig) bool { return gc.Resource(r.ID) != nil })
}

// holdsDiskOf reports whether g reserves a disk that gc lists, under any name.
func holdsDiskOf(g *state.Group, gc *state.GroupConfig) bool {
	return slices.ContainsFunc(g.Held, func(held state.ResourceConfig) bool {
		return held.IsDisk() && slices.ContainsFunc(gc.Resources, func(r state.ResourceConfig) bool { return diskNumber(r) == diskNumber(held) })
	})
}

// isLeftToOperator reports whether an operator has forbidden picket to start or stop the group.
func (j *availabilityJudge) isLeftToOperator(g *state.Group) bool {
	return g.Unmanaged || g.Epoch != 0 && j.ledger.head.Node(g.Owner.Node).Maintenance
}

// wasLeftRunning reports whether the owner of a group works, and nothing has stopped or broken any of the group's resources.
// An address that has expired does not count as stopped, because only picket can have let that happen.
func (j *availabilityJudge) wasLeftRunning(g *state.Group, gc *state.GroupConfig) bool {
	m := j.machine(g.Owner.Node)
	if g.Phase != state.PhaseStarted || !m.takesPart() || m.boot != g.Owner.Boot || m.failsToStart(gc) {
		return false
	}
	return !slices.ContainsFunc(gc.Resources, func(r state.ResourceConfig) bool {
		run := m.running[r.ID]
		return run == nil && m.addrs.expired[r.ID] == nil || run != nil && run.hung || r.ID == dataResource && !j.isDatabaseServed()
	})
}

// canEndOwnership reports whether the owner of g can release the group, or the cluster can obtain the proof that the group needs.
func (j *availabilityJudge) canEndOwnership(g *state.Group) bool {
	m := j.machine(g.Owner.Node)
	isStuck := m.boot == g.Owner.Boot && m.cannotStopAnyOf(slices.Concat(g.Held, g.Dropped))
	switch proof := g.Proof(); {
	case m.takesPart() && !isStuck:
		return true
	case j.isLeftToOperator(g):
		return false
	case proof.NeedsOnlyTime():
		return true
	case proof.Kind == state.ProofReplication && slices.ContainsFunc(j.machines, func(o *machine) bool { return o != m && j.canDetach(o, g) }):
		return true
	case m.takesPart():
		return j.mayFenceForFailedStop(m, g)
	}
	return j.opt.Watchdog || !j.opt.NoFence && m.pluggedIn && !m.bmc.dead && (m.isOn() || j.canBelieveOff(&m.bmc))
}

// canBelieveOff reports whether a node has known the BMC long enough to rule out that it reports "off" only because it has restarted.
func (j *availabilityJudge) canBelieveOff(b *bmc) bool {
	return slices.ContainsFunc(j.machines, func(m *machine) bool {
		if !m.takesPart() {
			return false
		}
		seenOn, hasSeenOn := m.proc.lastSeenOn[b]
		// A reading expires, but picket has no excuse if it could have used it when the time that the rule allows began.
		hasSeenOn = hasSeenOn && m.clock()-seenOn <= seenOnValidity-fenceReactionTime+availabilityBound
		since, answers := m.proc.answeringSince[b]
		return hasSeenOn || answers && m.clock()-since >= minAnsweringTime
	})
}

func (m *machine) failsToStart(gc *state.GroupConfig) bool {
	return slices.ContainsFunc(gc.Resources, func(r state.ResourceConfig) bool { return m.opFaults["start "+string(r.ID)] != "" })
}

func (m *machine) cannotStopAnyOf(list []state.ResourceConfig) bool {
	return slices.ContainsFunc(list, func(r state.ResourceConfig) bool {
		return m.running[r.ID] != nil && m.opFaults["stop "+string(r.ID)] != "" || r.ID == drbdMount && m.isMountSuspended()
	})
}

// cannotStopFormerRun reports whether the stop of an earlier ownership of g is stuck on m, even on a resource that the group has
// since lost. Rule 31 then keeps the group away, because a restarted daemon repeats that stop for all of its resources.
func (m *machine) cannotStopFormerRun(g *state.Group) bool {
	for id, run := range m.running {
		if run.group == g.Name && run.epoch != g.Epoch && m.opFaults["stop "+string(id)] != "" {
			return true
		}
	}
	return false
}

// mayFenceForFailedStop reports whether rule 22 allows the owner m of g to be fenced because it cannot stop that group.
func (j *availabilityJudge) mayFenceForFailedStop(m *machine, g *state.Group) bool {
	st := &j.ledger.head
	isQuorumAtRisk := slices.ContainsFunc(j.machines, func(o *machine) bool { return o != m && st.HasPendingPowerOff(o.name) })
	if j.countParticipants() < 3 || isQuorumAtRisk || g.Fenced != nil || g.Stopped {
		return false
	}
	return !slices.ContainsFunc(st.OwnedGroups(m.name, m.boot), func(name ids.Group) bool {
		gc := st.Config.Group(name)
		return gc != nil && !slices.ContainsFunc(j.machines, func(o *machine) bool {
			// A group that works is not staked on a node where its last start has failed, or on one that may go down at any time.
			hasFailed := slices.ContainsFunc(st.Group(name).Failures, func(f state.Failure) bool { return f.Node == o.name && f.ExcludesNode() })
			return o != m && j.couldRun(o, gc) && (name == g.Name || !hasFailed && st.Drain.Node != o.name)
		})
	})
}

func (j *availabilityJudge) canDetach(m *machine, g *state.Group) bool {
	return !m.lacksConfirmation(g.Epoch) && m.takesPart() && j.isInSync(m) && !j.ledger.head.Node(m.name).Maintenance
}

func (j *availabilityJudge) isInSync(m *machine) bool {
	r := j.ledger.head.Replica(dataResource)
	return r.Version == 0 && j.countParticipants() == 3 || slices.Contains(r.Complete, m.name)
}

// couldRun reports whether the operator allows the group on m, it would work there, and no delayed power-off threatens it.
func (j *availabilityJudge) couldRun(m *machine, gc *state.GroupConfig) bool {
	st := &j.ledger.head
	n, g := st.Node(m.name), st.Group(gc.Name)
	isAllowed := slices.Contains(gc.Nodes, m.name) && !n.Standby && !n.Maintenance && g.BanFrom(m.name) == nil && j.constraintsAllow(m, gc)
	return m.takesPart() && isAllowed && !m.failsToStart(gc) && !m.cannotStopAnyOf(gc.Resources) && !j.isBackingOff(m, g) &&
		!m.cannotStopFormerRun(g) && !st.HasPendingPowerOff(m.name) && (gc.Resource(dataResource) == nil || j.isInSync(m) && !j.isStillRestored(m))
}

// isBackingOff reports whether the documented delay after a failure of the group on m is still running. Only another attempt
// can show that one of the simulator's faults has ended. After too many restarts, failures on other nodes count too.
func (j *availabilityJudge) isBackingOff(m *machine, g *state.Group) bool {
	isRecent := func(f state.Failure) bool {
		delay := min(5*time.Second<<min(f.Count-1, 6), 5*time.Minute)
		return f.ExcludesNode() && j.now < j.ledger.committedAt[f.Index-1]+delay
	}
	return slices.ContainsFunc(g.Failures, func(f state.Failure) bool {
		return f.Node == m.name && (isRecent(f) || f.Barred && !f.Start && slices.ContainsFunc(g.Failures, isRecent))
	})
}
