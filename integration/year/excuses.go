package main

import (
	"slices"
	"time"
)

// What the troubles of a week leave possible, and what they excuse. All of it errs on picket's side.

const (
	// recoveryBound is how long a service may be away that a majority can serve.
	recoveryBound = 20 * time.Second
	// gracePeriod is how long after its end a trouble may still cost something: the time to notice it, and to act.
	gracePeriod = 12 * time.Second
	// bootTime is how long a machine takes from its power to its vote.
	bootTime = 2 * time.Second
	// bmcProbation is how long a BMC must have answered before picket believes that a machine was already off.
	bmcProbation = 90 * time.Second
	// recordingDelay is how much later than what came of it a cause may be written down.
	recordingDelay = time.Second
)

// hadImpact reports whether a trouble with one of these harms was on a node and a group in a span; "" is any.
func (f *weekFacts) hadImpact(mask impact, node, group string, s span) bool {
	return slices.ContainsFunc(f.faults, func(flt fault) bool {
		return flt.impact&mask != 0 && s.overlaps(flt.from, flt.to) && (group == "" || flt.group == group) &&
			(node == "" || flt.node == node || flt.impact&allNodes != 0)
	})
}

// impactOn returns the harm of a trouble as it applies to a group. An unavailable replica or an unmanaged database excuses
// nothing for the other groups.
func (flt fault) impactOn(group string) impact {
	if flt.group == pgGroupName && group != pgGroupName {
		return flt.impact &^ (groupCannotStart | groupUnmanaged)
	}
	return flt.impact
}

func (f *weekFacts) wasPoweredOff(node string, s span) bool {
	return slices.ContainsFunc(f.powerOutages, func(o powerOutage) bool { return o.node == node && s.overlaps(o.from, o.to+bootTime) })
}

// couldVote reports whether a node could vote all the time.
func (f *weekFacts) couldVote(node string, s span) bool {
	return !f.hadImpact(nodeUnreachable|nodeLeaves, node, "", s) && !f.wasPoweredOff(node, s)
}

// wereConnected reports whether one link between two nodes worked all the time.
func (f *weekFacts) wereConnected(a, b string, s span) bool {
	if nextNode(f.nodes, a) == b && f.hadImpact(nodePartitioned, a, "", s) || nextNode(f.nodes, b) == a && f.hadImpact(nodePartitioned, b, "", s) {
		return false
	}
	works := func(link impact) bool { return !f.hadImpact(link, a, "", s) && !f.hadImpact(link, b, "", s) }
	return works(nodePublicDown) || works(nodePrivateDown)
}

// hadSecondVote reports whether a node had a second vote all the time: that of one partner, or the third one of two nodes.
func (f *weekFacts) hadSecondVote(node string, s span) bool {
	return slices.ContainsFunc(f.nodes, func(n string) bool { return n != node && f.couldVote(n, s) && f.wereConnected(node, n, s) }) ||
		f.witnessKind != "" && f.hadWitnessVote(node, s)
}

func (f *weekFacts) hadQuorum(node string, s span) bool {
	return f.couldVote(node, s) && f.hadSecondVote(node, s)
}

// mayHaveLostLease reports whether a node may have lost its lease in a span: at some moment it was lost, or in no majority. A node
// that leaves in order needs its lease until it has stopped everything.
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

// tick is the step in which judges go through time; settling how long a majority needs to work after it has changed.
const (
	timeStep         = 250 * time.Millisecond
	quorumSettleTime = 2 * time.Second
)

// withDependencies lists a group and what it needs.
func withDependencies(group string) []string {
	if after := findGroup(group).after; after != "" {
		return []string{group, after}
	}
	return []string{group}
}

// extraDelay is how much longer than usual a group may take in a span, since starts and stops take all their time.
func (f *weekFacts) extraDelay(s span) time.Duration {
	var d time.Duration
	for _, g := range allGroups { // a node that leaves, and a group that others need, wait for those
		if f.hadImpact(groupSlow, "", g.name, span{s.from - stopTimeout, s.to}) {
			d += 2 * stopTimeout
		}
	}
	return d
}

// causeWindow is the span in which the cause of what happened at a time may lie.
func (f *weekFacts) causeWindow(t time.Duration) span {
	return span{t - gracePeriod - f.extraDelay(span{t - gracePeriod, t}), t + recordingDelay}
}

// isOutageExcused reports whether anything justifies that a group loses its service on a node at a time.
func (f *weekFacts) isOutageExcused(group, node string, t time.Duration) bool {
	s := f.causeWindow(t)
	if f.hadImpact(groupInterrupted, "", group, s) || f.hadImpact(nodeLeaves|nodeEvacuated|nodePublicDown, node, "", s) || f.mayHaveLostLease(node, s) || f.wasPoweredOff(node, s) {
		return true
	}
	// What an order could not do while hands were off, or nobody could take over, is done when that ends.
	for _, flt := range f.faults {
		ends := s.overlaps(flt.to, flt.to) || flt.to == never && slices.ContainsFunc(f.remedies, func(r timedNote) bool { return s.overlaps(r.at, r.at) })
		blocked := ends && flt.impactOn(group)&(groupUnmanaged|nodeInMaintenance|groupCannotStart|nodeEvacuated|nodeLeaves|nodeUnreachable|nodePublicDown) != 0
		if before := (span{flt.from - gracePeriod, flt.to}); blocked && (f.hadImpact(groupInterrupted, "", group, before) || f.hadImpact(nodeEvacuated|nodePublicDown, node, "", before)) {
			return true
		}
	}
	g := findGroup(group)
	// Failback takes it to the first of its nodes, or to where an operator has once moved it.
	startsElsewhere := func(inst *instance) bool {
		return inst.group == group && inst.node != node && !inst.manual && inst.begin > t && inst.begin < t+recoveryBound+f.extraDelay(s)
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

// canConfirmFence reports whether a fence device would prove a node off.
func (f *weekFacts) canConfirmFence(node string, s span) bool {
	return !f.hadImpact(nodeUnfenceable, node, "", s) && slices.ContainsFunc(f.members, func(n string) bool {
		return n != node && f.hadQuorum(n, s) && !f.hadImpact(nodeCannotFence, n, "", s) && !f.distrustsBMC(n, node, s.to)
	})
}

// distrustsBMC reports whether a node cannot yet believe a BMC which says that target is off. A node that has booted since
// the target went off has never seen that BMC report "on", and must assume that it has just restarted.
func (f *weekFacts) distrustsBMC(node, target string, t time.Duration) bool {
	off := slices.IndexFunc(f.powerOutages, func(o powerOutage) bool { return o.node == target && o.from <= t && t <= o.to })
	return off >= 0 && slices.ContainsFunc(f.powerOutages, func(o powerOutage) bool {
		return o.node == node && o.to >= f.powerOutages[off].from && o.from <= t && t < o.to+bootTime+bmcProbation
	})
}

// canServe reports whether a majority can serve a group at a time.
func (f *weekFacts) canServe(group string, t time.Duration) bool {
	s := instant(t)
	for _, n := range f.members {
		unreachable := f.hadImpact(nodeUnreachable, n, "", s) || f.wasPoweredOff(n, s) || !f.hadImpact(nodeLeaves, n, "", s) && !f.hadQuorum(n, s)
		if unreachable && !f.canConfirmFence(n, s) || f.hadImpact(nodeInMaintenance, n, "", s) {
			return false // it may own the group
		}
	}
	for _, g := range withDependencies(group) {
		canRun := func(n string) bool {
			return f.hadQuorum(n, s) && !f.hadImpact(nodeEvacuated|nodePublicDown, n, "", s) && !f.hadImpact(groupCannotStart, n, g, s) && (g != pgGroupName || f.isInSync(n, t))
		}
		if f.hadImpact(groupSuspended|groupUnmanaged, "", g, s) || !slices.ContainsFunc(f.members, canRun) {
			return false
		}
	}
	return true
}
