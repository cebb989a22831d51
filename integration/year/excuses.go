package main

import (
	"slices"
	"time"
)

// This file derives from the faults of a week what the cluster could still do, and which outages are excused.
// Every doubtful case is decided in picket's favor.

const (
	// recoveryBound is how long a service may be down while the nodes with quorum could run it.
	recoveryBound = 20 * time.Second
	// gracePeriod is how long after its end a fault still excuses an outage, because picket needs time to
	// notice it and react.
	gracePeriod = 12 * time.Second
	// bootTime is how long a machine takes from power-on until it can vote.
	bootTime = 2 * time.Second
	// bmcProbation is how long a BMC must have been responding before picket trusts its report that a machine
	// was already off.
	bmcProbation = 90 * time.Second
	// powerOffLifetime is how long a BMC may still execute a power-off that it has accepted.
	powerOffLifetime = 78 * time.Second
	// recordingDelay is how much later than its effect a cause may be recorded.
	recordingDelay = time.Second
	// minHostStall is the shortest stall of the host that can make a node miss one of the timeouts in relaxedTiming.
	minHostStall = 500 * time.Millisecond
	// hostStallEffect is how long the cluster may take to notice such a stall and to recover from it.
	hostStallEffect = gracePeriod + recoveryBound
)

// followsHostStall reports whether a stall of the host may have caused what happened at t. Such a stall is a fault of every node.
func (f *weekFacts) followsHostStall(t time.Duration) bool {
	return slices.ContainsFunc(f.hostStalls, func(s span) bool { return s.overlaps(t-hostStallEffect, t) })
}

// hadImpact reports whether a fault with any of the impacts in mask affected the node and the group at some
// time during s. An empty node or group matches any.
func (f *weekFacts) hadImpact(mask impact, node, group string, s span) bool {
	return slices.ContainsFunc(f.faults, func(flt fault) bool {
		return flt.impact&mask != 0 && s.overlaps(flt.from, flt.to) && (group == "" || flt.group == group) &&
			(node == "" || flt.node == node || flt.impact&allNodes != 0)
	})
}

// impactOn returns the impact of the fault as it applies to a group. An unavailable replica or an unmanaged
// database excuses nothing for the other groups.
func (flt fault) impactOn(group string) impact {
	if flt.group == pgGroupName && group != pgGroupName {
		return flt.impact &^ (groupCannotStart | groupUnmanaged)
	}
	return flt.impact
}

// wasEverOffOrBooting reports whether a node was off or still booting at some time during s.
func (f *weekFacts) wasEverOffOrBooting(node string, s span) bool {
	return slices.ContainsFunc(f.powerOutages, func(o powerOutage) bool { return o.node == node && s.overlaps(o.from, o.to+bootTime) })
}

// couldVote reports whether a node was able to vote throughout s.
func (f *weekFacts) couldVote(node string, s span) bool {
	return !f.hadImpact(nodeUnreachable|nodeLeaves, node, "", s) && !f.wasEverOffOrBooting(node, s)
}

// wereConnected reports whether at least one link between a and b worked throughout s.
func (f *weekFacts) wereConnected(a, b string, s span) bool {
	if nextNode(f.nodes, a) == b && f.hadImpact(nodePartitioned, a, "", s) || nextNode(f.nodes, b) == a && f.hadImpact(nodePartitioned, b, "", s) {
		return false
	}
	works := func(link impact) bool { return !f.hadImpact(link, a, "", s) && !f.hadImpact(link, b, "", s) }
	return works(nodePublicDown) || works(nodePrivateDown)
}

// hadSecondVote reports whether a node had a second vote throughout s, either from one peer or from the witness
// of a two-node cluster.
func (f *weekFacts) hadSecondVote(node string, s span) bool {
	return slices.ContainsFunc(f.nodes, func(n string) bool { return n != node && f.couldVote(n, s) && f.wereConnected(node, n, s) }) ||
		f.witnessKind != "" && f.hadWitnessVote(node, s)
}

// hadQuorum reports whether a node was part of a quorum throughout s.
func (f *weekFacts) hadQuorum(node string, s span) bool {
	return f.couldVote(node, s) && f.hadSecondVote(node, s)
}

// mayHaveLostLease reports whether a node may have lost its lease during s, because at some point it was
// unreachable or lacked a second vote. A node that shuts down gracefully does not count as such, because it
// needs its lease until it has stopped everything.
func (f *weekFacts) mayHaveLostLease(node string, s span) bool {
	for t := s.from; t <= s.to; t += timeStep {
		now := span{t - quorumSettleTime, t + timeStep}
		nodeMissing := slices.ContainsFunc(f.nodes, func(n string) bool { return !f.hadQuorum(n, now) })
		if !f.hadSecondVote(node, now) || f.hadImpact(nodeUnreachable, node, "", now) || nodeMissing && f.hadImpact(nodeDaemonRestarts, "", "", now) {
			return true
		}
	}
	return false
}

// timeStep is the interval at which the checkers scan a week. quorumSettleTime is how long a quorum needs to
// become operational after its members have changed.
const (
	timeStep         = 250 * time.Millisecond
	quorumSettleTime = 2 * time.Second
)

// withDependencies returns the name of a group and of the group that it depends on, if any.
func withDependencies(group string) []string {
	if after := findGroup(group).after; after != "" {
		return []string{group, after}
	}
	return []string{group}
}

// slowScriptAllowance returns how much longer than usual a group may take to recover during s, because slow scripts use
// up their timeouts.
func (f *weekFacts) slowScriptAllowance(s span) time.Duration {
	var d time.Duration
	// Any group counts: a node that shuts down waits for all of its groups, and a group waits for those that it
	// is ordered with.
	for _, g := range allGroups {
		if f.hadImpact(groupSlow, "", g.name, span{s.from - stopTimeout, s.to}) {
			d += 2 * stopTimeout
		}
	}
	return d
}

// causeWindow returns the span in which the cause of something that happened at t may lie.
func (f *weekFacts) causeWindow(t time.Duration) span {
	return span{t - gracePeriod - f.slowScriptAllowance(span{t - gracePeriod, t}), t + recordingDelay}
}

// isOutageExcused reports whether anything justifies an interruption of a group on a node at time t.
func (f *weekFacts) isOutageExcused(group, node string, t time.Duration) bool {
	s := f.causeWindow(t)
	if f.hadImpact(groupInterrupted, "", group, s) || f.hadImpact(nodeLeaves|nodeEvacuated|nodePublicDown, node, "", s) || f.mayHaveLostLease(node, s) || f.wasEverOffOrBooting(node, s) {
		return true
	}
	// A command that could not take effect, because of maintenance or because no other node could run the
	// group, takes effect when that obstacle ends.
	for _, flt := range f.faults {
		ends := s.overlaps(flt.to, flt.to) || flt.to == never && slices.ContainsFunc(f.remedies, func(r timedNote) bool { return s.overlaps(r.at, r.at) })
		blocked := ends && flt.impactOn(group)&(groupUnmanaged|nodeInMaintenance|groupCannotStart|nodeEvacuated|nodeLeaves|nodeUnreachable|nodePublicDown) != 0
		if before := (span{flt.from - gracePeriod, flt.to}); blocked && (f.hadImpact(groupInterrupted, "", group, before) || f.hadImpact(nodeEvacuated|nodePublicDown, node, "", before)) {
			return true
		}
	}
	g := findGroup(group)
	// Failback returns the group to its most preferred node, or to the node to which an operator once moved it.
	startsElsewhere := func(inst *instance) bool {
		return inst.group == group && inst.node != node && !inst.manual && inst.begin > t && inst.begin < t+recoveryBound+f.slowScriptAllowance(s)
	}
	if g.failback && (node != g.nodes[0] || slices.ContainsFunc(f.instances, startsElsewhere)) {
		return true
	}
	if g.after == "" {
		return false
	}
	dependencyNode := f.lastServingNode(g.after, t)
	return f.isOutageExcused(g.after, dependencyNode, t) || f.isOutageExcused(g.after, f.lastServingNode(g.after, s.from), t)
}

// canConfirmFence reports whether some other member could use a fence device during s to confirm that the node
// is off.
func (f *weekFacts) canConfirmFence(node string, s span) bool {
	return !f.hadImpact(nodeUnfenceable, node, "", s) && slices.ContainsFunc(f.members, func(n string) bool {
		return n != node && f.hadQuorum(n, s) && !f.hadImpact(nodeCannotFence, n, "", s) && !f.distrustsBMC(n, node, s.to)
	})
}

// distrustsBMC reports whether a node cannot yet trust a BMC that reports target as off. A node that has booted
// since the target went off has never seen that BMC report "on", and must assume that the BMC has just
// restarted.
func (f *weekFacts) distrustsBMC(node, target string, t time.Duration) bool {
	off := slices.IndexFunc(f.powerOutages, func(o powerOutage) bool { return o.node == target && o.from <= t && t <= o.to })
	return off >= 0 && slices.ContainsFunc(f.powerOutages, func(o powerOutage) bool {
		return o.node == node && o.to >= f.powerOutages[off].from && o.from <= t && t < o.to+bootTime+bmcProbation
	})
}

// awaitsPowerOff reports whether a power-off may still hit a node, which must then get no database (rule 16). That is so if it reset
// itself while its BMC reported "off" without executing the command.
func (f *weekFacts) awaitsPowerOff(node string, t time.Duration) bool {
	return slices.ContainsFunc(f.powerOutages, func(o powerOutage) bool {
		return o.node == node && o.source == "self" && o.from <= t && t < o.to+powerOffLifetime && f.hadImpact(nodeFalselyOff, node, "", instant(o.from))
	})
}

func (f *weekFacts) failsOverByExpiry(group string) bool { return f.expiry && group == expiryGroupName }

// mayOutliveOwnership reports whether an instance may still run when another one starts at time t, because its group fails over by
// expiry and its node could not stop it.
func (f *weekFacts) mayOutliveOwnership(inst *instance, t time.Duration) bool {
	s := span{max(0, inst.begin), t}
	return f.failsOverByExpiry(inst.group) && (f.mayHaveLostLease(inst.node, s) || f.hadImpact(nodeStopFails|groupSlow, inst.node, "", s))
}

// canServe reports whether the nodes with quorum could run a group at time t.
func (f *weekFacts) canServe(group string, t time.Duration) bool {
	s := instant(t)
	for _, n := range f.members {
		unreachable := f.hadImpact(nodeUnreachable, n, "", s) || f.wasEverOffOrBooting(n, s) || !f.hadImpact(nodeLeaves, n, "", s) && !f.hadQuorum(n, s)
		if unreachable && !f.failsOverByExpiry(group) && !f.canConfirmFence(n, s) || f.hadImpact(nodeInMaintenance, n, "", s) {
			return false // The node may be the group's active node.
		}
	}
	for _, g := range withDependencies(group) {
		canRun := func(n string) bool {
			return f.hadQuorum(n, s) && !f.hadImpact(nodeEvacuated|nodePublicDown, n, "", s) && !f.hadImpact(groupCannotStart, n, g, s) && (g != pgGroupName || f.isInSync(n, t) && !f.awaitsPowerOff(n, t))
		}
		if f.hadImpact(groupSuspended|groupUnmanaged, "", g, s) || !slices.ContainsFunc(f.members, canRun) {
			return false
		}
	}
	return true
}
