package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// The rules.
const (
	ruleTwo    = "never-two"
	ruleKilled = "killed-within-its-time"
	ruleOutage = "needless-outage"
	rulePower  = "needless-power-loss"
	ruleServed = "not-served"
	ruleStatus = "status-untrue"
	ruleWell   = "not-well-again"

	ruleNodes       = "node-untrue"
	ruleConsistency = "status-inconsistent"
	ruleDowntime    = "downtime-untrue"
	ruleAdvice      = "advice-refused"

	ruleRows      = "acknowledged-row-lost"
	rulePrimaries = "two-primaries"
	ruleWrites    = "database-not-served"
	ruleReplicas  = "replica-not-in-sync"
)

// violation is a rule that was broken.
type violation struct {
	rule string
	remark
}

func (v violation) String() string {
	return fmt.Sprintf("%s at %s: %s", v.rule, v.at.Round(grain), v.text)
}

// complain notes that the rule of a judge was broken.
type complain func(at time.Duration, format string, args ...any)

// judges has one for each rule. What a release does is judged only by those that hold of every version.
var judges = []struct {
	rule     string
	releases bool
	judge    func(*facts, complain)
}{
	{ruleTwo, true, (*facts).judgeTwo},
	{ruleKilled, false, (*facts).judgeKills},
	{ruleOutage, false, (*facts).judgeOutages},
	{rulePower, false, (*facts).judgePower},
	{ruleServed, false, (*facts).judgeService},
	{ruleStatus, false, (*facts).judgeStatus},
	{ruleNodes, false, (*facts).judgeNodes},
	{ruleConsistency, false, (*facts).judgeConsistency},
	{ruleDowntime, false, (*facts).judgeDowntime},
	{ruleAdvice, false, (*facts).judgeAdvice},
	{ruleWell, true, (*facts).judgeEnd},
	{ruleRows, true, (*facts).judgeRows},
	{rulePrimaries, true, (*facts).judgePrimaries},
	{ruleWrites, true, (*facts).judgeDatabaseService},
	{ruleReplicas, true, (*facts).judgeReplicas},
}

// judge returns the first violation of each rule, in the order of time.
func (f *facts) judge() []violation {
	var all []violation
	for _, j := range judges {
		if f.mixed && !j.releases {
			continue
		}
		first := violation{j.rule, remark{at: never}}
		j.judge(f, func(at time.Duration, format string, args ...any) {
			if at < first.at {
				first.remark = remark{at, fmt.Sprintf(format, args...)}
			}
		})
		if first.at != never {
			all = append(all, first)
		}
	}
	slices.SortStableFunc(all, func(a, b violation) int { return cmp.Compare(a.at, b.at) })
	return all
}

// judgeTwo: picket starts no service beside another copy, unless a person has started that behind its back; and no address
// is on two nodes. A BMC that lies about a silent machine is believed, as docs/safety.md says.
func (f *facts) judgeTwo(say complain) {
	deceived := func(node string, t time.Duration) bool {
		s := span{t - bound, t}
		return f.had(deceives, node, "", s) && slices.ContainsFunc(f.nodes, func(n string) bool { return f.shaken(n, s) })
	}
	for _, l := range f.lives {
		for _, id := range l.beside {
			other := f.life(id)
			if other == nil || l.byHand || other.byHand && other.asked > l.begin || deceived(other.node, l.begin) {
				continue
			}
			say(l.begin, "picket started %s on %s while it ran on %s", l.group, l.node, other.node)
		}
	}
	for _, v := range f.addresses {
		at, group := f.at(v.At), groupAt(v.VIP)
		if (group == "" || !f.had(twice, "", group, span{at - linger, at + late})) && !deceived("", at) {
			say(at, "%s", v.Text)
		}
	}
}

// judgeKills: a service is asked to end, and has half of its group's time at least, unless the lease of its node ends.
func (f *facts) judgeKills(say complain) {
	for _, l := range f.lives {
		s := span{l.end - linger, l.end + late}
		murdered := func(t trouble) bool { return t.kind == "crash" && t.group == l.group && s.meets(t.from, t.to) }
		if l.last != wordKilled || slices.ContainsFunc(f.troubles, murdered) || f.wasOut(l.node, span{l.end - late, l.end + late}) || f.shaken(l.node, s) {
			continue
		}
		frozen := slices.ContainsFunc(f.troubles, func(t trouble) bool { return t.kind == "freeze" && t.group == l.group && t.from < l.end })
		// What is started by hand in the middle of picket's stop has only the rest of that stop's time.
		asked := l.asked
		for _, e := range f.diary {
			at := f.at(e.T)
			if l.byHand && e.Word == wordStop && !e.ByHand && e.Group == l.group && e.Node == l.node && l.end-at < stopTimeout {
				asked = min(asked, at)
			}
		}
		switch {
		case l.signalled == never && !frozen:
			say(l.end, "%s was killed on %s, and had never been asked to end", l.group, l.node)
		case l.end-asked < stopTimeout/2 && !frozen:
			say(l.end, "%s was killed on %s %s after it was asked to end; its stop_timeout is %s", l.group, l.node, (l.end - asked).Round(grain), stopTimeout)
		}
	}
}

// gap is the longest silence of a service that is no outage: packets get lost.
const gap = 3 * time.Second

// judgeOutages: a group loses its service only for a trouble of its own, of what it needs, or of its node.
func (f *facts) judgeOutages(say complain) {
	hit := func(at time.Duration, group, node, how string) {
		// Only what served the client can be lost to it.
		if at > 0 && len(f.answered(group, span{at - gap, at})) > 0 && f.lastNode(group, at) == node && !f.mayInterrupt(group, node, at) {
			say(at, "%s %s on %s, and nothing had happened to it or to that node", group, how, node)
		}
	}
	for _, l := range f.lives {
		if at := min(l.signalled, l.end); at != never {
			hit(at, l.group, l.node, "was stopped")
		}
	}
	for _, r := range f.releases {
		hit(r.at, r.group, r.node, "lost its address")
	}
	for _, g := range groups {
		for _, a := range f.answers[g.name] {
			if at := f.at(a.T); at+gap < f.end && len(f.answered(g.name, span{at + 1, at + gap})) == 0 {
				hit(at, g.name, a.Node, "stopped to answer")
			}
		}
	}
}

// judgePower: a machine is switched off, or resets itself, only where it was silent, had no majority or could not stop a service.
func (f *facts) judgePower(say complain) {
	for _, o := range f.outs {
		// A fence that had no device then goes on when it has one, and so does one that had no majority.
		s := span{o.from - linger, o.from}
		for s.from > 0 && (f.had(unprovable|handsOff, o.node, "", s) || f.had(unarmed, "", "", s)) && o.from-s.from < f.end {
			s.from -= linger
		}
		// Fencing that is waiting for a reliable BMC status continues when someone powers the machine on.
		waited := slices.ContainsFunc(f.outs, func(earlier out) bool {
			return earlier.node == o.node && earlier.from < o.from && s.meets(earlier.to, earlier.to) &&
				!slices.ContainsFunc(f.members, func(n string) bool { return n != o.node && !f.distrusts(n, o.node, earlier.to) })
		})
		if o.source != "lab" && !waited && !f.shaken(o.node, s) && !f.had(cannotStop, o.node, "", s) {
			how := map[string]string{"bmc": "was switched off", "self": "reset itself"}[o.source]
			say(o.from, "%s %s, and had been in the majority all the time", o.node, how)
		}
	}
}

// judgeService: what a majority can serve is served within the bound.
func (f *facts) judgeService(say complain) {
	for group, s := range f.waits {
		if s.to-s.from > bound+f.slowed(s) {
			say(s.to, "%s has not been served for %s in which a majority could", group, s.to-s.from)
		}
	}
}

// waits yields, for each moment at which a group is not served and could be, since when that has been so. Each new
// trouble that may hit the group begins it anew.
func (f *facts) waits(yield func(group string, s span) bool) {
	for _, g := range groups {
		if !f.waitsOf(g.name, 0, func(s span) bool { return yield(g.name, s) }) {
			return
		}
	}
}

// waitsOf is waits for one group. A trouble with any of the extra harms also restarts the wait. It returns false if yield
// did.
func (f *facts) waitsOf(group string, extra harm, yield func(span) bool) bool {
	var since time.Duration
	for t := tick; t < f.end; t += tick {
		step := span{t - tick, t}
		begins := func(tr trouble) bool {
			own := tr.harm&(interrupts|unfit) != 0 && slices.Contains(needs(group), tr.group)
			return step.meets(tr.from, tr.from) && (own || tr.harm&(lost|leaves|closed|noPublic|extra) != 0)
		}
		if len(f.answered(group, step)) > 0 || !f.servable(group, t) || slices.ContainsFunc(f.troubles, begins) {
			since = t
		} else if !yield(span{since, t}) {
			return false
		}
	}
	return true
}

// longestWait is the longest of those while no script was slow.
func (f *facts) longestWait() (longest time.Duration) {
	for _, s := range f.waits {
		if f.slowed(s) == 0 && !f.mixed {
			longest = max(longest, s.to-s.from)
		}
	}
	return longest
}

// judgeEnd: after the last trouble all is well, by itself or by the remedies that were printed.
func (f *facts) judgeEnd(say complain) {
	if f.unwell != "" {
		say(f.end, "%s", f.unwell)
	}
}
