package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The checkers in this file compare what picket reports with what happened, and its reports with each other.

const (
	// statusLag is how far status may lag behind reality. It allows for the fact that status does not report a
	// requested start or stop that takes less than 10 s. duplicateLag is how long status may overlook a second
	// instance of a service.
	statusLag    = 13 * time.Second
	duplicateLag = 65 * time.Second
	// okLag is how long the state may remain ok after clients have lost a service.
	okLag = 7 * time.Second
	// downtimeTolerance is how much a reported downtime may differ from the one that the client measured.
	downtimeTolerance = 3 * time.Second
)

// windowBefore returns the span that starts length before a sample and ends with it. The sample must describe
// that span correctly. ok is false if the daemon did not respond, or if the span starts before the week.
func (f *weekFacts) windowBefore(sample statusSample, length time.Duration) (s span, ok bool) {
	s = span{f.sinceStart(sample.from) - length, f.sinceStart(sample.to)}
	return s, s.from >= 0 && sample.State != ""
}

// checkServiceStatus checks that status reports correctly whether each service is up, and where.
func (f *weekFacts) checkServiceStatus(report reportFunc) {
	for _, sample := range f.statusSamples {
		s, ok := f.windowBefore(sample, statusLag)
		if !ok {
			continue
		}
		recent, _ := f.windowBefore(sample, okLag)
		for _, g := range scriptGroups {
			switch claim := sample.worstState(g.name); {
			case claim == "down" && f.wasClearlyUp(g.name, s) && !f.wasBrieflyInterrupted(g.name, s):
				report(s.to, "%s answered all the time, and %s said: %s", g.name, sample.node, sample.summary())
			case (claim == "" && sample.isCurrent() || claim == "danger") && f.wasClearlyDown(g.name, s):
				report(s.to, "%s had not answered for %s, and %s said: %s", g.name, statusLag, sample.node, sample.summary())
			case sample.State == "ok" && f.wasClearlyDown(g.name, recent):
				report(s.to, "%s had not answered for %s, and %s said: %s", g.name, okLag, sample.node, sample.summary())
			case sample.isCurrent() && f.wasClearlyUp(g.name, s):
				f.checkReportedOwner(report, sample, g.name)
			}
		}
		if problem := f.obviousProblem(s); problem != "" && sample.State == "ok" {
			report(s.to, "%s, and %s said: %s", problem, sample.node, sample.summary())
		}
	}
}

// checkReportedOwner checks that status and why name the node that has been serving a group.
func (f *weekFacts) checkReportedOwner(report reportFunc, sample statusSample, group string) {
	at := f.sinceStart(sample.to)
	serving := f.lastServingNode(group, at)
	if owner := sample.group(group).Owner; owner != serving {
		report(at, "%s served %s, and status on %s named %q", serving, group, sample.node, owner)
	}
	for _, line := range sample.why.Lines {
		if sample.why.Subject == group && sample.why.Source == "leader" && line.Verdict == "owner" && line.Name != serving {
			report(at, "%s served %s, and why on %s named %s", serving, group, sample.node, line.Name)
		}
	}
}

// wasReachableThroughout reports whether node was running, had quorum and could be reached from the node named
// by from throughout s.
func (f *weekFacts) wasReachableThroughout(node, from string, s span) bool {
	return f.hadQuorum(node, s) && f.hadQuorum(from, s) && (node == from || f.wereConnected(node, from, s)) &&
		!f.hadImpact(nodeDaemonRestarts|nodePublicDown|nodePrivateDown|nodePartitioned, "", "", s)
}

// wasReloading reports whether an event or the administrator reloaded the daemon of a node at some time during s.
func (f *weekFacts) wasReloading(node string, s span) bool {
	return f.hadImpact(nodeReloads, node, "", s) || slices.ContainsFunc(f.adminReloads[node], func(r span) bool { return s.overlaps(r.from, r.to) })
}

// wasOffThroughout reports whether a machine had no power throughout s.
func (f *weekFacts) wasOffThroughout(node string, s span) bool {
	return slices.ContainsFunc(f.powerOutages, func(o powerOutage) bool { return o.node == node && o.from < s.from && o.to > s.to })
}

// checkNodeStatus checks that status and why report the state of nodes and their links correctly.
func (f *weekFacts) checkNodeStatus(report reportFunc) {
	for _, sample := range f.statusSamples {
		s, ok := f.windowBefore(sample, statusLag)
		if !ok {
			continue
		}
		during := span{f.sinceStart(sample.from), s.to}
		for _, n := range sample.Nodes {
			switch {
			case n.State == "lost" && !f.wasReloading(n.Name, during) && f.wasReachableThroughout(n.Name, sample.node, s):
				report(s.to, "%s had been running and reachable for %s, and %s called it lost: %s", n.Name, statusLag, sample.node, sample.summary())
			case n.State == "online" && sample.isCurrent() && f.wasOffThroughout(n.Name, s):
				report(s.to, "%s had been off for %s, and %s called it online", n.Name, statusLag, sample.node)
			}
		}
		for _, line := range sample.why.Lines {
			if strings.HasPrefix(line.Name, "link") && line.Verdict == "up" && f.wasOffThroughout(sample.why.Subject, s) {
				report(s.to, "%s had been off for %s, and why on %s said: %s: %s", sample.why.Subject, statusLag, sample.node, line.Name, line.Text)
			}
		}
	}
}

// placementClaim matches a statement in a headline that a group is running on a node.
var placementClaim = regexp.MustCompile(`\b([a-z]+) (?:failed and )?(?:runs|is (?:now )?running) (?:again )?on (node\d)`)

// checkStatusConsistency checks that the parts of one status agree.
func (f *weekFacts) checkStatusConsistency(report reportFunc) {
	for _, sample := range f.statusSamples {
		at := f.sinceStart(sample.to)
		if sample.State == "no-quorum" && sample.Quorum.OK {
			report(at, "%s reported both quorum and the lack of it", sample.node)
		}
		for _, h := range sample.Headlines {
			for _, m := range placementClaim.FindAllStringSubmatch(h.Text+"; "+h.Detail, -1) {
				if g := sample.group(m[1]); g.State == "running" && g.Owner != m[2] && sample.State == "ok" {
					report(at, "%s listed %s on %s under the headline: %s", sample.node, g.Name, g.Owner, sample.summary())
				}
			}
		}
	}
}

// outages returns the spans in which the client had no response from a group and which are long enough to
// compare with the reported downtime.
func (f *weekFacts) outages(group string) (list []span) {
	all := f.responses[group]
	for i := 1; i < len(all); i++ {
		if s := (span{f.sinceStart(all[i-1].T), f.sinceStart(all[i].T)}); s.from > 0 && s.to-s.from > downtimeTolerance {
			list = append(list, s)
		}
	}
	return list
}

// checkReportedDowntime checks that an outage is not reported as shorter than the client measured it.
func (f *weekFacts) checkReportedDowntime(report reportFunc) {
	for _, g := range scriptGroups {
		for _, s := range f.outages(g.name) {
			s.from = f.endOfUnseenService(g.name, s)
			whole := span{s.from - statusLag, s.to + statusLag}
			if !f.wasClearlyDown(g.name, span{s.from + requestInterval, s.to - 2*requestInterval}) || f.hadImpact(nodePublicDown|nodeClockWrong, "", "", whole) {
				continue
			}
			for _, sample := range f.statusSamples {
				if at := f.sinceStart(sample.to); at > s.to && at < whole.to {
					f.checkIncident(report, sample, g.name, s)
				}
			}
		}
	}
}

// endOfUnseenService returns when the last part of an outage began. A group can start and lose its node's power between two
// requests. The client then sees one outage, whereas picket correctly reports two.
func (f *weekFacts) endOfUnseenService(group string, outage span) time.Duration {
	for _, inst := range f.instances {
		for _, off := range f.powerOutages {
			cutAtOnce := off.node == inst.node && off.from > inst.begin && off.from < inst.begin+2*requestInterval
			if cutAtOnce && inst.group == group && !inst.manual && inst.begin > outage.from && off.from < outage.to {
				outage.from = off.from
			}
		}
	}
	return outage.from
}

// checkIncident compares an outage with the matching incident in one status sample, if there is one.
func (f *weekFacts) checkIncident(report reportFunc, sample statusSample, group string, outage span) {
	for _, x := range sample.Lately {
		if x.Last != nil {
			x.DownMS, x.MostMS = x.Last.DownMS, x.Last.MostMS
		}
		ended := f.sinceStart(sample.to) - sample.AsOf.Sub(x.Time)
		measured := x.MostMS > 0 || x.MostMS == 0 && x.DownMS > 0 // Other incidents, such as a killed process, state no downtime.
		if x.Group != group || (ended-outage.to).Abs() > downtimeTolerance/2 || !measured || f.endsAnotherOutage(group, outage, ended) {
			continue
		}
		if upperBound := time.Duration(max(x.DownMS, x.MostMS)) * time.Millisecond; upperBound < outage.to-outage.from-downtimeTolerance {
			report(f.sinceStart(sample.to), "%s was down for %s, and %s reported at most %s", group, (outage.to - outage.from).Round(timeResolution), sample.node, upperBound)
		}
	}
}

// endsAnotherOutage reports whether the client saw a new instance of the service at a time that is closer to the end of an
// incident than the end of the given outage is. The incident then describes the switch to that instance.
func (f *weekFacts) endsAnotherOutage(group string, outage span, ended time.Duration) bool {
	all := f.responses[group]
	for i := 1; i < len(all); i++ {
		if all[i].Life != all[i-1].Life && (f.sinceStart(all[i].T)-ended).Abs() < (outage.to-ended).Abs() {
			return true
		}
	}
	return false
}

var confirmAdvice = regexp.MustCompile(`picket fence confirm (node\d)`)

// checkRemediesAccepted checks that picket accepts the commands that it recommends. The administrator never runs fence confirm, which
// is refused for a node that is sending heartbeats.
func (f *weekFacts) checkRemediesAccepted(report reportFunc) {
	for _, r := range f.refusals {
		report(r.at, "%s", r.text)
	}
	for _, sample := range f.statusSamples {
		s, ok := f.windowBefore(sample, statusLag)
		for _, x := range slices.Concat(sample.Headlines, sample.Troubles, sample.Conditions) {
			if m := confirmAdvice.FindStringSubmatch(x.Action + " " + x.Risky); ok && m != nil && f.wasReachableThroughout(m[1], sample.node, s) {
				report(s.to, "%s had been running and reachable for %s, and %s recommended: %s", m[1], statusLag, sample.node, m[0])
			}
		}
	}
}

// wasClearlyUp reports whether a single instance served a group throughout s, on a node where picket could
// monitor it.
func (f *weekFacts) wasClearlyUp(group string, s span) bool {
	list := f.responsesIn(group, s)
	if len(list) < int((s.to-s.from)/requestInterval)*9/10 || list[0].Life != list[len(list)-1].Life {
		return false
	}
	inst, before := f.findInstance(list[0].Life), span{-never, s.to}
	return inst != nil && min(inst.stopRequested, inst.end) > s.to && !f.mayHaveLostLease(inst.node, span{0, s.to}) && !f.hadImpact(groupUnmonitored|groupDuplicateVIP, "", group, before)
}

// wasBrieflyInterrupted reports whether a fault in s kept the client from a group. Status can report an outage that is too short or too
// recent for wasClearlyUp, which allows for lost packets.
func (f *weekFacts) wasBrieflyInterrupted(group string, s span) bool {
	if !f.hadImpact(nodePublicDown, f.lastServingNode(group, s.to), "", s) && !f.hadImpact(groupInterrupted, "", group, s) {
		return false
	}
	return slices.ContainsFunc(f.responsesIn(group, s), func(e logEntry) bool {
		at := f.sinceStart(e.T)
		return len(f.responsesIn(group, span{at + 1, at + 2*requestInterval})) == 0
	})
}

// wasClearlyDown reports whether a group did not respond at all during s, for a reason that its nodes could
// detect.
func (f *weekFacts) wasClearlyDown(group string, s span) bool {
	before := span{s.from - statusLag, s.to}
	hidden := slices.ContainsFunc(withDependencies(group), func(g string) bool { return f.hadImpact(groupSuspended|groupUnmonitored, "", g, before) })
	// The service may have started on a node where the client has not reached it yet.
	cutOff := f.hadImpact(nodePublicDown, f.lastServingNode(group, s.to), "", before) || slices.ContainsFunc(f.instances, func(inst *instance) bool {
		return inst.group == group && !inst.manual && inst.begin < s.to && inst.end > s.to && f.hadImpact(nodePublicDown, inst.node, "", span{s.to, s.to})
	})
	// Status may know of a start before the client has sent its next request.
	return len(f.responsesIn(group, span{s.from, s.to + requestInterval})) == 0 && !hidden && !cutOff
}

// obviousProblem describes a problem that lasted throughout s and rules out the state ok. It returns "" if
// there was none.
func (f *weekFacts) obviousProblem(s span) string {
	for _, o := range f.powerOutages {
		if o.from < s.from && o.to > s.to && !f.hadImpact(nodeLeaves, o.node, "", span{o.from - recordingDelay, o.from}) {
			return fmt.Sprintf("%s had been off for %s", o.node, statusLag)
		}
	}
	for _, a := range f.instances {
		for _, b := range f.instances {
			both := span{s.to - duplicateLag, s.to}
			hides := func(flt fault) bool {
				return flt.impactOn(a.group)&(nodeUnreachable|nodeLeaves|groupUnmonitored|nodeInMaintenance|groupUnmanaged|groupCannotStart) != 0 && both.overlaps(flt.from, flt.to)
			}
			if a.group == b.group && a.node < b.node && max(a.begin, b.begin) < both.from && min(a.end, b.end) > both.to &&
				slices.Contains(f.members, b.node) && !slices.ContainsFunc(f.faults, hides) {
				return fmt.Sprintf("%s had run on %s and %s for %s", a.group, a.node, b.node, duplicateLag)
			}
		}
	}
	return ""
}
