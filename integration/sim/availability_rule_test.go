package sim

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// This file states the availability rule: if a quorum exists and some node could safely run a group, clients are served within
// availabilityBound. It takes the operator's orders and the owners from the log. A decision of picket excuses an outage only as far as the
// history of the machines bears it out.

const (
	// availabilityBound is how long a group may be down without an excuse after the latest fault or command.
	availabilityBound = 30 * time.Second
	// availabilityInterval is the time between two checks of the rule.
	availabilityInterval = 250 * time.Millisecond
	// bootingPeerWait is InitialDead of the default profile, which a simulated process uses until it has replayed its log.
	bootingPeerWait = 30 * time.Second
	// fenceReactionTime is how long picket may take to open a fence and read the power state, once it is allowed to.
	fenceReactionTime = time.Second
	// powerOffLifetime is how long after an attempt has begun its command may take effect.
	powerOffLifetime = 2*bmcSessionLifetime + 5*time.Second
)

// An excuse is a reason why the rule does not require a group to be served.
type excuse string

const (
	noExcuse        excuse = "no excuse"
	excuseQuorum    excuse = "no quorum"
	excuseUnmanaged excuse = "left to the operator"
	excuseProof     excuse = "no proof that the owner has stopped"
	excuseHungStart excuse = "a start hangs within its timeout"
	excuseStandbys  excuse = "too few standbys"
	excuseNoNode    excuse = "no node can run it"
)

// availabilityJudge applies the availability rule to a world.
type availabilityJudge struct {
	*World
	machineHistory
	// unexcused is how long each group has been down without an excuse since the latest disturbance. It is a sum, so that a
	// group that runs briefly between failures does not escape the rule.
	unexcused map[ids.Group]time.Duration
	// lastUnexcusedAt is when a group was last found in that situation, and longest is the largest sum so far.
	disturbedAt, lastUnexcusedAt, longest time.Duration
	disturbances                          []time.Duration
	downtime                              map[excuse]time.Duration // of all wanted groups
	beforeRestore                         map[*machine]history     // see restoreSnapshots
}

func newAvailabilityJudge(w *World) *availabilityJudge {
	j := &availabilityJudge{World: w, machineHistory: newMachineHistory(), downtime: map[excuse]time.Duration{}}
	j.noteDisturbance()
	return j
}

// noteDisturbance gives the cluster a new allowance of time.
func (j *availabilityJudge) noteDisturbance() {
	j.unexcused, j.disturbedAt, j.lastUnexcusedAt = map[ids.Group]time.Duration{}, j.now, j.now
	j.disturbances = append(j.disturbances, j.now)
}

// check applies the rule now, and again after each availabilityInterval.
func (j *availabilityJudge) check() {
	j.recordHistory()
	for _, gc := range j.unservedGroups() {
		why := j.findExcuse(gc)
		if j.downtime[why] += availabilityInterval; why != noExcuse {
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

// unservedGroups returns the groups that should be running, and serve no client.
func (w *World) unservedGroups() (list []*state.GroupConfig) {
	st := &w.ledger.head
	for i := range st.Config.Groups {
		if gc := &st.Config.Groups[i]; !st.Group(gc.Name).Stopped && !w.isServed(gc) {
			list = append(list, gc)
		}
	}
	return list
}

func excuseUnless(isRequired bool, why excuse) excuse {
	if isRequired {
		return noExcuse
	}
	return why
}

// findExcuse returns what excuses an outage of the group.
func (j *availabilityJudge) findExcuse(gc *state.GroupConfig) excuse {
	st := &j.ledger.head
	g := st.Group(gc.Name)
	switch {
	case !j.hasQuorum():
		return excuseUnless(j.isKept(g, gc), excuseQuorum)
	case j.lacksStandbys(gc):
		return excuseStandbys
	case j.isLeftToOperator(g):
		return excuseUnless(j.wasLeftRunning(g, gc), excuseUnmanaged)
	case j.awaitsHungStart(g):
		return excuseHungStart
	}
	for i := range st.Groups {
		if owned := &st.Groups[i]; (owned == g || holdsAnyOf(owned, gc)) && owned.Epoch != 0 && !j.canEndOwnership(owned) {
			return excuseProof
		}
		if other := &st.Groups[i]; holdsDiskOf(other, gc) && (j.isLeftToOperator(other) || j.awaitsHungStart(other) || !j.canEndOwnership(other)) {
			return excuseProof
		}
	}
	return excuseUnless(slices.ContainsFunc(j.machines, func(m *machine) bool { return j.couldRun(m, gc) }), excuseNoNode)
}

// isKept reports whether a group with 'on_quorum_loss: keep' has an owner that knows of the setting and could serve it.
func (j *availabilityJudge) isKept(g *state.Group, gc *state.GroupConfig) bool {
	m, h := j.machine(g.Owner.Node), j.ownerships[g.Epoch]
	return g.Phase == state.PhaseStarted && m.runsDaemon() && m.boot == g.Owner.Boot && h.served == describeResources(gc) && !h.mayBeGivenUp &&
		!m.failsToStart(gc) && !m.cannotStopAnyOf(gc.Resources)
}

// awaitsHungStart reports whether the owner of g is waiting for a start that hangs. That is indistinguishable from a long recovery, and
// ends with the start timeout.
func (j *availabilityJudge) awaitsHungStart(g *state.Group) bool {
	m := j.machine(g.Owner.Node)
	return m.runsDaemon() && slices.ContainsFunc(slices.Collect(maps.Values(m.proc.ops)), func(op *operation) bool {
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
	m, all := j.machine(g.Owner.Node), slices.Concat(g.Held, g.Dropped)
	// A primary cannot give up its group before it has stored the entries of its demotion.
	needsLog := slices.ContainsFunc(all, func(r state.ResourceConfig) bool { return r.ID == dataResource })
	isStuck := m.boot == g.Owner.Boot && (m.cannotStopAnyOf(all) || needsLog && m.isSick())
	canBeFenced := j.opt.Watchdog || !j.opt.NoFence && m.pluggedIn && !m.bmc.dead && (m.isOn() || j.canBelieveOff(&m.bmc))
	switch proof := g.Proof(); {
	case m.takesPart() && !isStuck:
		return true
	case j.isLeftToOperator(g):
		return false
	case m.canReport() && m.boot == g.Owner.Boot && !isStuck, proof.NeedsOnlyTime():
		return true
	case proof.Kind == state.ProofReplication && slices.ContainsFunc(j.machines, func(o *machine) bool { return o != m && j.canDetach(o, g) }):
		return true
	case m.takesPart(): // It resets itself if there is no fence device.
		return j.mayFenceForFailedStop(m, g)
	case m.mayReport() && m.boot == g.Owner.Boot && isStuck:
		return canBeFenced && j.mayFenceForFailedStop(m, g)
	}
	return canBeFenced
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
		if isSameService(run.group, g.Name) && run.epoch != g.Epoch && m.opFaults["stop "+string(id)] != "" {
			return true
		}
	}
	return false
}

// isSameService reports whether two names belong to one group, which a world may have renamed.
func isSameService(a, b ids.Group) bool {
	return strings.TrimSuffix(string(a), "-new") == strings.TrimSuffix(string(b), "-new")
}

// mayFenceForFailedStop reports whether rule 22 allows the owner m of g to be fenced because it cannot stop that group.
func (j *availabilityJudge) mayFenceForFailedStop(m *machine, g *state.Group) bool {
	st := &j.ledger.head
	keepsQuorum := slices.ContainsFunc(j.machines, func(o *machine) bool { return o.takesPartWithout(m) }) &&
		!slices.ContainsFunc(j.machines, func(o *machine) bool { return o != m && j.mayBePoweredOff(o) })
	if !keepsQuorum || j.hasCausedFence(g) || g.Stopped {
		return false
	}
	return !slices.ContainsFunc(st.OwnedGroups(m.name, m.boot), func(name ids.Group) bool {
		gc := st.Config.Group(name)
		return gc != nil && !slices.ContainsFunc(j.machines, func(o *machine) bool {
			// A group that works is not staked on a node where its last start has failed, or on one that may go down at any time.
			hasFailed := slices.ContainsFunc(st.Group(name).Failures, func(f state.Failure) bool { return f.Node == o.name && j.isRealFailure(name, f) })
			return o.takesPartWithout(m) && j.couldRun(o, gc) && (name == g.Name || !hasFailed && st.Drain.Node != o.name)
		})
	})
}

// hasCausedFence reports whether a node has been fenced for the group, on which a stop had really failed or which was sick.
func (j *availabilityJudge) hasCausedFence(g *state.Group) bool {
	if g.StopFence == nil {
		return false
	}
	m := j.machine(g.StopFence.Node)
	return m.failedOps[failedOp{resources.OpStop, string(g.Name)}] > 0 || j.wasSick[m]
}

// mayBePoweredOff reports whether a power-off command that picket has not accounted for could still be on its way to the machine.
func (j *availabilityJudge) mayBePoweredOff(m *machine) bool {
	st := &j.ledger.head
	isRecent := func(a state.Attempt) bool {
		return j.now < max(j.ledger.committedAt[a.Begin-1], j.disturbedAt)+powerOffLifetime
	}
	return st.HasPendingPowerOff(m.name) &&
		slices.ContainsFunc(st.Fences, func(f state.Fence) bool { return f.Target.Node == m.name && slices.ContainsFunc(f.Attempts, isRecent) })
}

func (j *availabilityJudge) canDetach(m *machine, g *state.Group) bool {
	return !m.lacksConfirmation(g.Epoch) && m.takesPart() && j.isInSync(m) && !j.ledger.head.Node(m.name).Maintenance
}

// isInSync reports whether picket has no reason to doubt the data on m. A removal from the in-sync set alone is no such reason.
func (j *availabilityJudge) isInSync(m *machine) bool {
	r := j.ledger.head.Replica(dataResource)
	isAbsent := func(o *machine) bool { return o.role == state.Member && !o.takesPart() }
	return r.Version == 0 && !slices.ContainsFunc(j.machines, isAbsent) || slices.Contains(r.Complete, m.name) ||
		j.isCurrent[m] && len(j.missingWrites(m)) == 0
}

// couldRun reports whether the operator allows the group on m, it would work there, and no delayed power-off threatens it.
func (j *availabilityJudge) couldRun(m *machine, gc *state.GroupConfig) bool {
	st := &j.ledger.head
	n, g := st.Node(m.name), st.Group(gc.Name)
	isAllowed := slices.Contains(gc.Nodes, m.name) && !n.Standby && !n.Maintenance && g.BanFrom(m.name) == nil && j.constraintsAllow(m, gc)
	return isAllowed && m.takesPart() && !m.failsToStart(gc) && !m.cannotStopAnyOf(gc.Resources) && !j.isBackingOff(m, g) &&
		!m.cannotStopFormerRun(g) && !j.mayBePoweredOff(m) && (gc.Resource(dataResource) == nil || j.isInSync(m) && !j.isStillRestored(m))
}

// isRealFailure reports whether a failure in the log excludes its node, and the group has really failed there that often.
func (j *availabilityJudge) isRealFailure(g ids.Group, f state.Failure) bool {
	failed := j.machine(f.Node).failedOps
	return f.ExcludesNode() && f.Count <= failed[failedOp{resources.OpStart, string(g)}]+failed[failedOp{resources.OpMonitor, string(g)}]
}

// isBackingOff reports whether the documented delay after a failure of the group on m is still running. Only another attempt
// can show that one of the simulator's faults has ended. After too many restarts, failures on other nodes count too. A resource that
// was added to the running group is retried only on its owner once it has failed on m, and does not suspend a drain.
func (j *availabilityJudge) isBackingOff(m *machine, g *state.Group) bool {
	delay := func(count int) time.Duration { return min(5*time.Second<<min(count-1, 6), 5*time.Minute) }
	isRecent := func(f state.Failure) bool {
		return j.isRealFailure(g.Name, f) && j.now < j.ledger.committedAt[f.Index-1]+delay(f.Count)
	}
	return slices.ContainsFunc(g.Failures, func(f state.Failure) bool {
		return f.Node == m.name && (isRecent(f) || f.Barred && !f.Start && slices.ContainsFunc(g.Failures, isRecent))
	}) || slices.ContainsFunc(g.Added, func(a state.AddedResource) bool {
		count := m.failedOps[failedOp{resources.OpStart, string(a.Resource)}]
		if g.Owner.Node != m.name {
			return count > 0 || j.ledger.head.Drain.Node == m.name || m.diskFaults.space.Short
		}
		return count > 0 && j.now < j.disturbedAt+delay(count)
	})
}
