package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The judges in this file compare what picket says with what happened, and its statements with each other.

const (
	// lag is how far status may be behind the truth: it keeps quiet about a start or a stop of less than 10 s that was
	// ordered. copyLag is how long it may miss a second copy.
	lag     = 13 * time.Second
	copyLag = 65 * time.Second
	// okLag is how long the state may remain ok after clients have lost a service.
	okLag = 7 * time.Second
	// downtimeError is how far a reported downtime may be from the one that the client measured.
	downtimeError = 3 * time.Second
)

// window returns the span of time before a look that it must describe correctly. ok is false if the look has no answer, or
// the span begins before the week.
func (f *facts) window(l look, length time.Duration) (s span, ok bool) {
	s = span{f.at(l.from) - length, f.at(l.to)}
	return s, s.from >= 0 && l.State != ""
}

// judgeStatus checks what status says about services.
func (f *facts) judgeStatus(say complain) {
	for _, l := range f.looks {
		s, ok := f.window(l, lag)
		if !ok {
			continue
		}
		recent, _ := f.window(l, okLag)
		for _, g := range groups {
			switch claim := l.claim(g.name); {
			case claim == "down" && f.undisturbed(g.name, s):
				say(s.to, "%s answered all the time, and %s said: %s", g.name, l.node, l.gist())
			case (claim == "" && l.current() || claim == "danger") && f.plainlyDown(g.name, s):
				say(s.to, "%s had not answered for %s, and %s said: %s", g.name, lag, l.node, l.gist())
			case l.State == "ok" && f.plainlyDown(g.name, recent):
				say(s.to, "%s had not answered for %s, and %s said: %s", g.name, okLag, l.node, l.gist())
			case l.current() && f.undisturbed(g.name, s):
				f.judgeOwner(say, l, g.name)
			}
		}
		if what := f.plainlyWrong(s); what != "" && l.State == "ok" {
			say(s.to, "%s, and %s said: %s", what, l.node, l.gist())
		}
	}
}

// judgeOwner checks that status and why name the node that has been serving a group.
func (f *facts) judgeOwner(say complain, l look, group string) {
	at := f.at(l.to)
	truth := f.lastNode(group, at)
	if owner := l.group(group).Owner; owner != truth {
		say(at, "%s served %s, and status on %s named %q", truth, group, l.node, owner)
	}
	for _, line := range l.why.Lines {
		if l.why.Subject == group && l.why.Source == "leader" && line.Verdict == "owner" && line.Name != truth {
			say(at, "%s served %s, and why on %s named %s", truth, group, l.node, line.Name)
		}
	}
}

// heardAllAlong reports whether a node was running, had quorum and could be reached from another one throughout a span.
func (f *facts) heardAllAlong(node, from string, s span) bool {
	return f.inMajority(node, s) && f.inMajority(from, s) && (node == from || f.connected(node, from, s)) &&
		!f.had(blinks|noPublic|noPrivate|apart, "", "", s)
}

// offAllAlong reports whether a machine had no power throughout a span.
func (f *facts) offAllAlong(node string, s span) bool {
	return slices.ContainsFunc(f.outs, func(o out) bool { return o.node == node && o.from < s.from && o.to > s.to })
}

// judgeNodes checks what status and why say about nodes.
func (f *facts) judgeNodes(say complain) {
	for _, l := range f.looks {
		s, ok := f.window(l, lag)
		if !ok {
			continue
		}
		for _, n := range l.Nodes {
			switch {
			case n.State == "lost" && f.heardAllAlong(n.Name, l.node, s):
				say(s.to, "%s had been running and reachable for %s, and %s called it lost: %s", n.Name, lag, l.node, l.gist())
			case n.State == "online" && l.current() && f.offAllAlong(n.Name, s):
				say(s.to, "%s had been off for %s, and %s called it online", n.Name, lag, l.node)
			}
		}
		for _, line := range l.why.Lines {
			if strings.HasPrefix(line.Name, "link") && line.Verdict == "up" && f.offAllAlong(l.why.Subject, s) {
				say(s.to, "%s had been off for %s, and why on %s said: %s: %s", l.why.Subject, lag, l.node, line.Name, line.Text)
			}
		}
	}
}

// placementClaim matches a statement in a headline that a group is running on a node.
var placementClaim = regexp.MustCompile(`\b([a-z]+) (?:failed and )?(?:runs|is (?:now )?running) (?:again )?on (node\d)`)

// judgeConsistency checks that the parts of one status agree.
func (f *facts) judgeConsistency(say complain) {
	for _, l := range f.looks {
		at := f.at(l.to)
		if l.State == "no-quorum" && l.Quorum.OK {
			say(at, "%s reported both quorum and the lack of it", l.node)
		}
		for _, h := range l.Headlines {
			for _, m := range placementClaim.FindAllStringSubmatch(h.Text+"; "+h.Detail, -1) {
				if g := l.group(m[1]); g.State == "running" && g.Owner != m[2] && l.State == "ok" {
					say(at, "%s listed %s on %s under the headline: %s", l.node, g.Name, g.Owner, l.gist())
				}
			}
		}
	}
}

// outages returns the spans in which the client had no answer from a group for long enough to judge their reports.
func (f *facts) outages(group string) (list []span) {
	all := f.answers[group]
	for i := 1; i < len(all); i++ {
		if s := (span{f.at(all[i-1].T), f.at(all[i].T)}); s.from > 0 && s.to-s.from > downtimeError {
			list = append(list, s)
		}
	}
	return list
}

// judgeDowntime checks that an outage is not reported as shorter than the client found it.
func (f *facts) judgeDowntime(say complain) {
	for _, g := range groups {
		for _, s := range f.outages(g.name) {
			whole := span{s.from - lag, s.to + lag}
			if !f.plainlyDown(g.name, span{s.from + askEvery, s.to - 2*askEvery}) || f.had(noPublic|wrongClock, "", "", whole) {
				continue
			}
			for _, l := range f.looks {
				if at := f.at(l.to); at > s.to && at < whole.to {
					f.judgeIncident(say, l, g.name, s)
				}
			}
		}
	}
}

// judgeIncident compares an outage with the entry for it in one look, if there is one.
func (f *facts) judgeIncident(say complain, l look, group string, outage span) {
	for _, x := range l.Lately {
		if x.Last != nil {
			x.DownMS, x.MostMS = x.Last.DownMS, x.Last.MostMS
		}
		ended := f.at(l.to) - l.AsOf.Sub(x.Time)
		measured := x.MostMS > 0 || x.MostMS == 0 && x.DownMS > 0 // Other incidents, such as a killed process, state no downtime.
		if x.Group != group || (ended-outage.to).Abs() > downtimeError/2 || !measured {
			continue
		}
		if most := time.Duration(max(x.DownMS, x.MostMS)) * time.Millisecond; most < outage.to-outage.from-downtimeError {
			say(f.at(l.to), "%s was down for %s, and %s reported at most %s", group, (outage.to - outage.from).Round(grain), l.node, most)
		}
	}
}

var confirmAdvice = regexp.MustCompile(`picket fence confirm (node\d)`)

// judgeAdvice checks that picket accepts the commands that it recommends. The administrator never runs fence confirm, which
// is refused for a node that is sending heartbeats.
func (f *facts) judgeAdvice(say complain) {
	for _, r := range f.refusals {
		say(r.at, "%s", r.text)
	}
	for _, l := range f.looks {
		s, ok := f.window(l, lag)
		for _, x := range slices.Concat(l.Headlines, l.Troubles, l.Conditions) {
			if m := confirmAdvice.FindStringSubmatch(x.Action + " " + x.Risky); ok && m != nil && f.heardAllAlong(m[1], l.node, s) {
				say(s.to, "%s had been running and reachable for %s, and %s recommended: %s", m[1], lag, l.node, m[0])
			}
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
