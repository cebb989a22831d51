package main

import (
	"slices"
	"time"
)

// What the troubles of a week leave possible, and what they excuse. All of it errs on picket's side.

const (
	// bound is how long a service may be away that a majority can serve.
	bound = 20 * time.Second
	// linger is how long after its end a trouble may still cost something: the time to notice it, and to act.
	linger = 12 * time.Second
	// booting is how long a machine takes from its power to its vote.
	booting = 2 * time.Second
	// bmcProbation is how long a BMC must have answered before picket believes that a machine was already off.
	bmcProbation = 90 * time.Second
	// late is how much later than what came of it a cause may be written down.
	late = time.Second
)

// had reports whether a trouble with one of these harms was on a node and a group in a span; "" is any.
func (f *facts) had(h harm, node, group string, s span) bool {
	return slices.ContainsFunc(f.troubles, func(t trouble) bool {
		return t.harm&h != 0 && s.meets(t.from, t.to) && (group == "" || t.group == group) &&
			(node == "" || t.node == node || t.harm&everywhere != 0)
	})
}

// harmFor returns the harm of a trouble as it applies to a group. An unavailable replica or an unmanaged database excuses
// nothing for the other groups.
func (t trouble) harmFor(group string) harm {
	if t.group == pg && group != pg {
		return t.harm &^ (unfit | unmanaged)
	}
	return t.harm
}

func (f *facts) wasOut(node string, s span) bool {
	return slices.ContainsFunc(f.outs, func(o out) bool { return o.node == node && s.meets(o.from, o.to+booting) })
}

// present reports whether a node could vote all the time.
func (f *facts) present(node string, s span) bool {
	return !f.had(lost|leaves, node, "", s) && !f.wasOut(node, s)
}

// connected reports whether one link between two nodes worked all the time.
func (f *facts) connected(a, b string, s span) bool {
	if next(f.nodes, a) == b && f.had(apart, a, "", s) || next(f.nodes, b) == a && f.had(apart, b, "", s) {
		return false
	}
	works := func(link harm) bool { return !f.had(link, a, "", s) && !f.had(link, b, "", s) }
	return works(noPublic) || works(noPrivate)
}

// backed reports whether a node had a second vote all the time: that of one partner, or the third one of two nodes.
func (f *facts) backed(node string, s span) bool {
	return slices.ContainsFunc(f.nodes, func(n string) bool { return n != node && f.present(n, s) && f.connected(node, n, s) }) ||
		f.third != "" && f.alone(node, s)
}

func (f *facts) inMajority(node string, s span) bool { return f.present(node, s) && f.backed(node, s) }

// shaken reports whether a node may have lost its lease in a span: at some moment it was lost, or in no majority. A node
// that leaves in order needs its lease until it has stopped everything.
func (f *facts) shaken(node string, s span) bool {
	for t := s.from; t <= s.to; t += tick {
		now := span{t - settling, t + tick}
		lacking := slices.ContainsFunc(f.nodes, func(n string) bool { return !f.inMajority(n, now) })
		if !f.backed(node, now) || f.had(lost, node, "", now) || lacking && f.had(blinks, "", "", now) {
			return true
		}
	}
	return false
}

// tick is the step in which judges go through time; settling how long a majority needs to work after it has changed.
const (
	tick     = 250 * time.Millisecond
	settling = 2 * time.Second
)

// needs lists a group and what it needs.
func needs(group string) []string {
	if after := groupNamed(group).after; after != "" {
		return []string{group, after}
	}
	return []string{group}
}

// slowed is how much longer than usual a group may take in a span, since starts and stops take all their time.
func (f *facts) slowed(s span) time.Duration {
	var d time.Duration
	for _, g := range allGroups { // a node that leaves, and a group that others need, wait for those
		if f.had(delays, "", g.name, span{s.from - stopTimeout, s.to}) {
			d += 2 * stopTimeout
		}
	}
	return d
}

// recently is the span in which the cause of what happened at a time may lie.
func (f *facts) recently(t time.Duration) span {
	return span{t - linger - f.slowed(span{t - linger, t}), t + late}
}

// mayInterrupt reports whether anything justifies that a group loses its service on a node at a time.
func (f *facts) mayInterrupt(group, node string, t time.Duration) bool {
	s := f.recently(t)
	if f.had(interrupts, "", group, s) || f.had(leaves|closed|noPublic, node, "", s) || f.shaken(node, s) || f.wasOut(node, s) {
		return true
	}
	// What an order could not do while hands were off, or nobody could take over, is done when that ends.
	for _, tr := range f.troubles {
		ends := s.meets(tr.to, tr.to) || tr.to == never && slices.ContainsFunc(f.remedies, func(r remark) bool { return s.meets(r.at, r.at) })
		held := ends && tr.harmFor(group)&(unmanaged|handsOff|unfit|closed|leaves|lost|noPublic) != 0
		if before := (span{tr.from - linger, tr.to}); held && (f.had(interrupts, "", group, before) || f.had(closed|noPublic, node, "", before)) {
			return true
		}
	}
	g := groupNamed(group)
	// Failback takes it to the first of its nodes, or to where an operator has once moved it.
	goesBack := func(l *life) bool {
		return l.group == group && l.node != node && !l.byHand && l.begin > t && l.begin < t+bound+f.slowed(s)
	}
	if g.failback && (node != g.nodes[0] || slices.ContainsFunc(f.lives, goesBack)) {
		return true
	}
	if g.after == "" {
		return false
	}
	there := f.lastNode(g.after, t)
	return f.mayInterrupt(g.after, there, t) || f.mayInterrupt(g.after, f.lastNode(g.after, s.from), t)
}

// provable reports whether a fence device would prove a node off.
func (f *facts) provable(node string, s span) bool {
	return !f.had(unprovable, node, "", s) && slices.ContainsFunc(f.members, func(n string) bool {
		return n != node && f.inMajority(n, s) && !f.had(unarmed, n, "", s) && !f.distrusts(n, node, s.to)
	})
}

// distrusts reports whether a node cannot yet believe a BMC which says that target is off. A node that has booted since
// the target went off has never seen that BMC report "on", and must assume that it has just restarted.
func (f *facts) distrusts(node, target string, t time.Duration) bool {
	off := slices.IndexFunc(f.outs, func(o out) bool { return o.node == target && o.from <= t && t <= o.to })
	return off >= 0 && slices.ContainsFunc(f.outs, func(o out) bool {
		return o.node == node && o.to >= f.outs[off].from && o.from <= t && t < o.to+booting+bmcProbation
	})
}

// servable reports whether a majority can serve a group at a time.
func (f *facts) servable(group string, t time.Duration) bool {
	s := instant(t)
	for _, n := range f.members {
		silent := f.had(lost, n, "", s) || f.wasOut(n, s) || !f.had(leaves, n, "", s) && !f.inMajority(n, s)
		if silent && !f.provable(n, s) || f.had(handsOff, n, "", s) {
			return false // it may own the group
		}
	}
	for _, g := range needs(group) {
		able := func(n string) bool {
			return f.inMajority(n, s) && !f.had(closed|noPublic, n, "", s) && !f.had(unfit, n, g, s) && (g != pg || f.inSync(n, t))
		}
		if f.had(suspends|unmanaged, "", g, s) || !slices.ContainsFunc(f.members, able) {
			return false
		}
	}
	return true
}
