package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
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

// judgePower: a machine is switched off, or resets itself, only where it was silent or had no majority.
func (f *facts) judgePower(say complain) {
	for _, o := range f.outs {
		// A fence that had no device then goes on when it has one, and so does one that had no majority.
		s := span{o.from - linger, o.from}
		for s.from > 0 && (f.had(unprovable|handsOff, o.node, "", s) || f.had(unarmed, "", "", s)) && o.from-s.from < f.end {
			s.from -= linger
		}
		if o.source != "lab" && !f.shaken(o.node, s) {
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

const (
	// lag is how far status may be behind the truth: it keeps quiet about a start or a stop of less than 10 s that was
	// ordered. copyLag is how long it may miss a second copy.
	lag     = 13 * time.Second
	copyLag = 65 * time.Second
)

var reClaim = regexp.MustCompile(`(?:^|^[^:]*?(?:: it may have newer writes)?; )([a-z0-9, ]+?) (?:is|are) (DOWN|NOT ANSWERING|BEING STOPPED|in danger|not served by)`)

// judgeStatus: the first line of status is true, or was a moment ago.
func (f *facts) judgeStatus(say complain) {
	for _, l := range f.looks {
		s := span{f.at(l.from) - lag, f.at(l.to)}
		if s.from < 0 || l.state() == "" {
			continue
		}
		var named []string
		how := ""
		if m := reClaim.FindStringSubmatch(l.headline()); m != nil {
			named, how = strings.Fields(strings.ReplaceAll(m[1], ",", " ")), m[2]
		}
		for _, g := range groups {
			switch {
			case how == "DOWN" && slices.Contains(named, g.name) && f.undisturbed(g.name, s):
				say(s.to, "%s answered all the time, and %s said: %s", g.name, l.node, l.gist())
			case (how == "" && l.current() || how == "in danger") && f.plainlyDown(g.name, s):
				say(s.to, "%s had not answered for %s, and %s said: %s", g.name, lag, l.node, l.gist())
			}
		}
		if what := f.plainlyWrong(s); what != "" && l.state() == "OK" {
			say(s.to, "%s, and %s said: %s", what, l.node, l.gist())
		}
	}
}

// undisturbed reports whether one life served a group all the time, on a node that picket could ask.
func (f *facts) undisturbed(group string, s span) bool {
	list := f.answered(group, s)
	if len(list) < int((s.to-s.from)/askEvery)*9/10 || list[0].Life != list[len(list)-1].Life {
		return false
	}
	l, before := f.life(list[0].Life), span{-never, s.to}
	return l != nil && min(l.asked, l.end) > s.to && !f.shaken(l.node, span{0, s.to}) && !f.had(unseen|twice, "", group, before)
}

// plainlyDown reports whether nothing of a group has answered all the time, for a cause that its nodes can see.
func (f *facts) plainlyDown(group string, s span) bool {
	before := span{s.from - lag, s.to}
	hidden := slices.ContainsFunc(needs(group), func(g string) bool { return f.had(suspends|unseen, "", g, before) })
	// It may have begun on a node where no client has reached it yet.
	cutOff := f.had(noPublic, f.lastNode(group, s.to), "", before) || slices.ContainsFunc(f.lives, func(l *life) bool {
		return l.group == group && !l.byHand && l.begin < s.to && l.end > s.to && f.had(noPublic, l.node, "", span{s.to, s.to})
	})
	// Status may know of a start before the client has asked again.
	return len(f.answered(group, span{s.from, s.to + askEvery})) == 0 && !hidden && !cutOff
}

// plainlyWrong names something that was wrong all the time, and that nobody would call OK.
func (f *facts) plainlyWrong(s span) string {
	for _, o := range f.outs {
		if o.from < s.from && o.to > s.to && !f.had(leaves, o.node, "", span{o.from - late, o.from}) {
			return fmt.Sprintf("%s had been off for %s", o.node, lag)
		}
	}
	for _, a := range f.lives {
		for _, b := range f.lives {
			both := span{s.to - copyLag, s.to}
			hides := func(t trouble) bool {
				return t.harmFor(a.group)&(lost|leaves|unseen|handsOff|unmanaged|unfit) != 0 && both.meets(t.from, t.to)
			}
			if a.group == b.group && a.node < b.node && max(a.begin, b.begin) < both.from && min(a.end, b.end) > both.to &&
				slices.Contains(f.members, b.node) && !slices.ContainsFunc(f.troubles, hides) {
				return fmt.Sprintf("%s had run on %s and %s for %s", a.group, a.node, b.node, copyLag)
			}
		}
	}
	return ""
}

// judgeEnd: after the last trouble all is well, by itself or by the remedies that were printed.
func (f *facts) judgeEnd(say complain) {
	if f.unwell != "" {
		say(f.end, "%s", f.unwell)
	}
}
