package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// This file records what has happened to the machines, so that the availability rule need not believe the log's account of it.

// machineHistory is what the availability judge remembers about the machines.
type machineHistory struct {
	// troubledAt is when each machine was last outside the quorum or had a fault in a stop.
	troubledAt map[*machine]time.Duration
	wasSick    map[*machine]bool
	lastFence  uint64 // the newest fence that has been judged
	grants     int    // the number of grants at the time countedAt
	countedAt  time.Duration
	// streamingSince is since when each standby has been following a primary without any fault. isCurrent is set once that has lasted
	// for rejoinTime, and stays set until a primary runs without the standby.
	streamingSince map[*machine]time.Duration
	isCurrent      map[*machine]bool
	primary        *primary // the latest one, which the standbys must follow anew
	ownerships     map[ids.Epoch]*ownershipHistory
}

// ownershipHistory is what decides whether an owner must keep its group without quorum.
type ownershipHistory struct {
	// served lists the resources that the owner last served when it had applied the whole log, and is empty unless it was told to keep them.
	served string
	// mayBeGivenUp is set after a shutdown or a failed stop, after a failed start that a leader could have heard of, and once the owner
	// could have heard that it is being fenced.
	mayBeGivenUp  bool
	starts, stops int // the owner's failed operations at the previous check
}

const (
	// rejoinTime is how long picket may take to count on a standby that has caught up.
	rejoinTime = 10 * time.Second
	// fenceMemory is how long after a fault has ended its machine may still be fenced for it.
	fenceMemory = 15 * time.Second
	// maxGrantsInFiveSeconds lets three groups try every node after each of three disturbances.
	maxGrantsInFiveSeconds = 27
)

func newMachineHistory() machineHistory {
	return machineHistory{troubledAt: map[*machine]time.Duration{}, streamingSince: map[*machine]time.Duration{},
		isCurrent: map[*machine]bool{}, wasSick: map[*machine]bool{}, ownerships: map[ids.Epoch]*ownershipHistory{}}
}

func (j *availabilityJudge) recordHistory() {
	for _, m := range j.machines {
		if !m.takesPart() || len(m.opFaults) > 0 || m.isMountSuspended() {
			j.troubledAt[m] = j.now
		}
		j.wasSick[m] = j.wasSick[m] || m.isSick()
		j.recordStandby(m)
	}
	for i := range j.ledger.head.Config.Groups {
		j.recordOwnership(&j.ledger.head.Config.Groups[i])
	}
	j.checkFencesAreNeeded()
	if j.now-j.countedAt > 5*time.Second {
		if grants := j.stats.Grants - j.grants; grants > maxGrantsInFiveSeconds {
			j.violationf("ENDLESS MOVES: %d grants within 5s", grants)
		}
		j.countedAt, j.grants = j.now, j.stats.Grants
	}
}

// checkFencesAreNeeded checks that no faultless machine is fenced. A fence could otherwise excuse the outage that it causes.
func (j *availabilityJudge) checkFencesAreNeeded() {
	for _, f := range j.ledger.head.Fences {
		if f.ID <= j.lastFence {
			continue
		}
		j.lastFence = f.ID
		if m := j.machine(f.Target.Node); m.boot == f.Target.Boot && j.now-j.troubledAt[m] > fenceMemory {
			j.violationf("NEEDLESS FENCE of %s: %s", m.name, f.Reason)
		}
	}
}

func (j *availabilityJudge) recordStandby(m *machine) {
	st := &j.ledger.head
	gc := st.Config.Group(st.GroupOf(dataResource))
	if gc == nil {
		return
	}
	hasPrimary, isFollowing := false, slices.Contains(gc.Nodes, m.name) && m.takesPart()
	for _, o := range j.machines {
		if p := o.db.primary; p != nil {
			if p != j.primary {
				j.primary = p
				clear(j.streamingSince)
				clear(j.isCurrent)
			}
			// Only synchronous PostgreSQL can show that a standby follows although its node seems to be silent.
			isHeard := !j.opt.Async && !j.opt.DRBD || o.udp == udpFilter{} && m.udp == udpFilter{}
			hasPrimary, isFollowing = true, isFollowing && o != m && p.isStreamingTo(m) && isHeard
		}
	}
	isManaged := !st.Node(m.name).Maintenance && !j.isLeftToOperator(st.Group(gc.Name))
	switch since, ok := j.streamingSince[m]; {
	case !slices.Contains(gc.Nodes, m.name), hasPrimary && !isFollowing, m.db.damage != "":
		j.forgetStandby(m)
	case !hasPrimary || !isManaged || !m.db.upstream.m.takesPart():
		delete(j.streamingSince, m)
	case !ok:
		j.streamingSince[m] = j.now
	case j.now-since > rejoinTime:
		j.isCurrent[m] = true
	}
}

func (j *availabilityJudge) forgetStandby(m *machine) {
	delete(j.streamingSince, m)
	j.isCurrent[m] = false
}

func (j *availabilityJudge) recordOwnership(gc *state.GroupConfig) {
	st := &j.ledger.head
	g := st.Group(gc.Name)
	m := j.machine(g.Owner.Node)
	if m == nil {
		return
	}
	starts, stops := m.failedOps[failedOp{resources.OpStart, string(g.Name)}], m.failedOps[failedOp{resources.OpStop, string(g.Name)}]
	h := j.ownerships[g.Epoch]
	if h == nil {
		h = &ownershipHistory{starts: starts, stops: stops}
		j.ownerships[g.Epoch] = h
	}
	mayBeHeard := slices.ContainsFunc(j.machines, func(o *machine) bool { return o != m && o.proc != nil && j.canConnect(m, o) }) ||
		m.proc != nil && m.proc.raft.holdsWitnessVote()
	h.mayBeGivenUp = h.mayBeGivenUp || stops > h.stops || starts > h.starts && (mayBeHeard || j.now-j.disturbedAt < 2*availabilityInterval) ||
		m.proc != nil && m.proc.terminating || st.IsMarkedForFencing(m.name, g.Owner.Boot) && slices.ContainsFunc(j.machines, m.hears)
	h.starts, h.stops = starts, stops
	// A reset would otherwise excuse the outage that it causes.
	if m.selfResetBoot == g.Owner.Boot && h.served != "" && !h.mayBeGivenUp && g.Phase == state.PhaseStarted && !st.IsMarkedForFencing(m.name, g.Owner.Boot) {
		j.violationf("NEEDLESS RESET of %s, which keeps group %s", m.name, g.Name)
		h.mayBeGivenUp = true
	}
	switch {
	case !gc.KeepWithoutQuorum || j.isLeftToOperator(g):
		h.served = ""
	case m.takesPart() && m.proc.raft.st.Index == st.Index && j.isServed(gc):
		h.served = describeResources(gc)
	}
}

func (m *machine) hears(o *machine) bool { return o != m && o.proc != nil && m.w.canConnect(o, m) }

func describeResources(gc *state.GroupConfig) (text string) {
	for _, r := range gc.Resources {
		text += fmt.Sprint(r.ID, r.RenewalLifetime(), r.MayRunTwice)
	}
	return text
}
