package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// The names of the rules. DESIGN.md describes them.
const (
	ruleSplitBrain        = "never-two"
	ruleEarlyKill         = "killed-within-its-time"
	ruleNeedlessOutage    = "needless-outage"
	ruleNeedlessPowerLoss = "needless-power-loss"
	ruleNotServed         = "not-served"
	ruleServiceStatus     = "status-untrue"
	ruleNotRecovered      = "not-well-again"

	ruleNodeStatus  = "node-untrue"
	ruleConsistency = "status-inconsistent"
	ruleDowntime    = "downtime-untrue"
	ruleAdvice      = "advice-refused"
	rulePages       = "not-paged"

	ruleRowLost           = "acknowledged-row-lost"
	ruleTwoPrimaries      = "two-primaries"
	ruleDatabaseNotServed = "database-not-served"
	ruleReplicas          = "replica-not-in-sync"
)

// A violation records when and how a rule was broken.
type violation struct {
	rule string
	timedNote
}

func (v violation) String() string {
	return fmt.Sprintf("%s at %s: %s", v.rule, v.at.Round(timeResolution), v.text)
}

// A reportFunc records a violation of the calling checker's rule.
type reportFunc func(at time.Duration, format string, args ...any)

// checkers has one entry for each rule. A week in which an earlier release ran is checked only against the
// rules that hold for every version.
var checkers = []struct {
	rule        string
	allVersions bool
	check       func(*weekFacts, reportFunc)
}{
	{ruleSplitBrain, true, (*weekFacts).checkSplitBrain},
	{ruleEarlyKill, false, (*weekFacts).checkGraceBeforeKill},
	{ruleNeedlessOutage, false, (*weekFacts).checkOutagesHaveCause},
	{ruleNeedlessPowerLoss, false, (*weekFacts).checkFencingHasCause},
	{ruleNotServed, false, (*weekFacts).checkAvailability},
	{ruleServiceStatus, false, (*weekFacts).checkServiceStatus},
	{ruleNodeStatus, false, (*weekFacts).checkNodeStatus},
	{ruleConsistency, false, (*weekFacts).checkStatusConsistency},
	{ruleDowntime, false, (*weekFacts).checkReportedDowntime},
	{ruleAdvice, false, (*weekFacts).checkRemediesAccepted},
	{rulePages, false, (*weekFacts).checkPages},
	{ruleNotRecovered, true, (*weekFacts).checkHealthyAtEnd},
	{ruleRowLost, true, (*weekFacts).checkAcknowledgedRows},
	{ruleTwoPrimaries, true, (*weekFacts).checkSinglePrimary},
	{ruleDatabaseNotServed, true, (*weekFacts).checkDatabaseAvailability},
	{ruleReplicas, true, (*weekFacts).checkFinalReplicas},
}

// timedRules are the rules that a cluster can keep only while its machines get processor time and their disks respond.
var timedRules = []string{ruleEarlyKill, ruleNeedlessOutage, ruleNeedlessPowerLoss, ruleNotServed, ruleServiceStatus, ruleNodeStatus,
	ruleDowntime, ruleDatabaseNotServed}

// findViolations returns the first violation of each rule, in chronological order.
func (f *weekFacts) findViolations() []violation {
	var all []violation
	for _, checker := range checkers {
		if f.ranOldRelease && !checker.allVersions {
			continue
		}
		first := violation{checker.rule, timedNote{at: never}}
		checker.check(f, func(at time.Duration, format string, args ...any) {
			if at < first.at && !(slices.Contains(timedRules, checker.rule) && f.followsHostStall(at)) {
				first.timedNote = timedNote{at, fmt.Sprintf(format, args...)}
			}
		})
		if first.at != never {
			all = append(all, first)
		}
	}
	slices.SortStableFunc(all, func(a, b violation) int { return cmp.Compare(a.at, b.at) })
	return all
}

// checkSplitBrain checks that no virtual IP is on two nodes, and that picket never starts a service while
// another instance is running, unless that instance was started manually and picket has not tried to stop it.
// As docs/safety.md documents, picket trusts a BMC that falsely reports an unreachable machine as off, so that
// case is excused.
func (f *weekFacts) checkSplitBrain(report reportFunc) {
	bmcLied := func(node string, t time.Duration) bool {
		s := span{t - recoveryBound, t}
		return f.hadImpact(nodeFalselyOff, node, "", s) && slices.ContainsFunc(f.nodes, func(n string) bool { return f.mayHaveLostLease(n, s) })
	}
	for _, inst := range f.instances {
		for _, id := range inst.concurrent {
			other := f.findInstance(id)
			if other == nil || inst.manual || other.manual && other.stopRequested > inst.begin || bmcLied(other.node, inst.begin) ||
				other.node != inst.node && f.mayOutliveOwnership(other, inst.begin) {
				continue
			}
			report(inst.begin, "picket started %s on %s while it ran on %s", inst.group, inst.node, other.node)
		}
	}
	for _, v := range f.vipViolations {
		at, group := f.sinceStart(v.At), groupWithAddress(v.VIP)
		if (group == "" || !f.hadImpact(groupDuplicateVIP, "", group, span{at - gracePeriod, at + recordingDelay})) && !bmcLied("", at) {
			report(at, "%s", v.Text)
		}
	}
}

// checkGraceBeforeKill checks that a service is asked to exit and gets at least half of its group's stop timeout before
// it is killed, unless its node may have lost its lease.
func (f *weekFacts) checkGraceBeforeKill(report reportFunc) {
	for _, inst := range f.instances {
		s := span{inst.end - gracePeriod, inst.end + recordingDelay}
		injectedKill := func(flt fault) bool {
			return flt.kind == "crash" && flt.group == inst.group && s.overlaps(flt.from, flt.to)
		}
		if inst.exitType != entryKilled || slices.ContainsFunc(f.faults, injectedKill) || f.wasEverOffOrBooting(inst.node, span{inst.end - recordingDelay, inst.end + recordingDelay}) || f.mayHaveLostLease(inst.node, s) {
			continue
		}
		frozen := slices.ContainsFunc(f.faults, func(flt fault) bool { return flt.kind == "freeze" && flt.group == inst.group && flt.from < inst.end })
		// An instance that is started manually while picket is stopping the service gets only the remainder of
		// that stop's timeout.
		stopRequested := inst.stopRequested
		for _, e := range f.serviceLog {
			at := f.sinceStart(e.T)
			if inst.manual && e.Word == entryStopAction && !e.ByHand && e.Group == inst.group && e.Node == inst.node && inst.end-at < stopTimeout {
				stopRequested = min(stopRequested, at)
			}
		}
		switch {
		case inst.signalled == never && !frozen:
			report(inst.end, "%s was killed on %s, and had never been asked to end", inst.group, inst.node)
		case inst.end-stopRequested < stopTimeout/2 && !frozen:
			report(inst.end, "%s was killed on %s %s after it was asked to end; its stop_timeout is %s", inst.group, inst.node, (inst.end - stopRequested).Round(timeResolution), stopTimeout)
		}
	}
}

// maxResponseGap is the longest time without a response that does not count as an outage. It allows for lost
// packets.
const maxResponseGap = 3 * time.Second

// checkOutagesHaveCause checks that a group is interrupted only after a fault of the group itself, of its dependency or
// of its node.
func (f *weekFacts) checkOutagesHaveCause(report reportFunc) {
	checkLoss := func(at time.Duration, group, node, how string) {
		// The client can lose only a service that it was using.
		if at > 0 && len(f.responsesIn(group, span{at - maxResponseGap, at})) > 0 && f.lastServingNode(group, at) == node && !f.isOutageExcused(group, node, at) {
			report(at, "%s %s on %s, and nothing had happened to it or to that node", group, how, node)
		}
	}
	for _, inst := range f.instances {
		if at := min(inst.signalled, inst.end); at != never {
			checkLoss(at, inst.group, inst.node, "was stopped")
		}
	}
	for _, r := range f.vipReleases {
		checkLoss(r.at, r.group, r.node, "lost its address")
	}
	for _, g := range scriptGroups {
		for _, a := range f.responses[g.name] {
			if at := f.sinceStart(a.T); at+maxResponseGap < f.end && len(f.responsesIn(g.name, span{at + 1, at + maxResponseGap})) == 0 {
				checkLoss(at, g.name, a.Node, "stopped to answer")
			}
		}
	}
}

// checkFencingHasCause checks that a machine is fenced or resets itself only if it was unreachable, lacked quorum or
// could not stop a service.
func (f *weekFacts) checkFencingHasCause(report reportFunc) {
	for _, o := range f.powerOutages {
		// Fencing that was blocked for lack of a device or of quorum resumes later, so extend the window back
		// over such periods.
		s := span{o.from - gracePeriod, o.from}
		for s.from > 0 && (f.hadImpact(nodeUnfenceable|nodeInMaintenance, o.node, "", s) || f.hadImpact(nodeCannotFence, "", "", s)) && o.from-s.from < f.end {
			s.from -= gracePeriod
		}
		// Fencing that is waiting for a reliable BMC status continues when someone powers the machine on.
		waited := slices.ContainsFunc(f.powerOutages, func(earlier powerOutage) bool {
			return earlier.node == o.node && earlier.from < o.from && s.overlaps(earlier.to, earlier.to) &&
				!slices.ContainsFunc(f.members, func(n string) bool { return n != o.node && !f.distrustsBMC(n, o.node, earlier.to) })
		})
		if o.source != "lab" && !waited && !f.mayHaveLostLease(o.node, s) && !f.hadImpact(nodeStopFails, o.node, "", s) {
			how := map[string]string{"bmc": "was switched off", "self": "reset itself"}[o.source]
			report(o.from, "%s %s, and had been in the majority all the time", o.node, how)
		}
	}
}

// checkAvailability checks that a group that the nodes with quorum could run is served within recoveryBound.
func (f *weekFacts) checkAvailability(report reportFunc) {
	for group, s := range f.serviceWaits {
		if s.to-s.from > recoveryBound+f.slowScriptAllowance(s) {
			report(s.to, "%s has not been served for %s in which a majority could", group, s.to-s.from)
		}
	}
}

// serviceWaits yields a span for each time step at which a group is not served although it could be. The span
// covers the wait so far. Each new fault that may affect the group restarts the wait.
func (f *weekFacts) serviceWaits(yield func(group string, s span) bool) {
	for _, g := range scriptGroups {
		if !f.groupWaits(g.name, 0, func(s span) bool { return yield(g.name, s) }) {
			return
		}
	}
}

// groupWaits is like serviceWaits for one group. A fault with any of the extra impacts also restarts the wait.
// It returns false if yield did.
func (f *weekFacts) groupWaits(group string, extra impact, yield func(span) bool) bool {
	var since time.Duration
	for t := timeStep; t < f.end; t += timeStep {
		step := span{t - timeStep, t}
		restartsWait := func(flt fault) bool {
			own := flt.impact&(groupInterrupted|groupCannotStart) != 0 && slices.Contains(withDependencies(group), flt.group)
			return step.overlaps(flt.from, flt.from) && (own || flt.impact&(nodeUnreachable|nodeLeaves|nodeEvacuated|nodePublicDown|extra) != 0)
		}
		if len(f.responsesIn(group, step)) > 0 || !f.canServe(group, t) || slices.ContainsFunc(f.faults, restartsWait) {
			since = t
		} else if !yield(span{since, t}) {
			return false
		}
	}
	return true
}

// longestWait returns the longest span from serviceWaits during which no script was slow. It returns 0 if an
// earlier release ran.
func (f *weekFacts) longestWait() (longest time.Duration) {
	for _, s := range f.serviceWaits {
		if f.slowScriptAllowance(s) == 0 && !f.ranOldRelease {
			longest = max(longest, s.to-s.from)
		}
	}
	return longest
}

// checkHealthyAtEnd checks that the cluster is healthy after the last fault, either automatically or through the
// remedies that status recommended.
func (f *weekFacts) checkHealthyAtEnd(report reportFunc) {
	if f.finalProblem != "" {
		report(f.end, "%s", f.finalProblem)
	}
}

// pageBound is how long a group may be down without a page. It is the manual's limit for a cluster without a leader.
const pageBound = 100 * time.Second

// pagerScript is the cluster's alert program. It records each critical report of an outage in the service log.
const pagerScript = `#!/bin/sh
[ "$PICKET_alert_kind $PICKET_alert_severity" = "down critical" ] || exit 0
exec ` + nodeBin + `/note "$CRM_alert_rsc" ` + entryPaged + "\n"

// checkPages checks that each lasting outage has caused a page of its own, provided that some daemon was running.
func (f *weekFacts) checkPages(report reportFunc) {
	if !f.hasPager {
		return
	}
	for _, g := range scriptGroups {
		outages := f.outages(g.name)
		if all := f.responses[g.name]; len(all) > 0 {
			outages = append(outages, span{f.sinceStart(all[len(all)-1].T), f.end})
		}
		for _, outage := range outages {
			due := f.pageDeadline(g.name, outage)
			isPage := func(e logEntry) bool {
				return e.Word == entryPaged && e.Group == g.name && instant(f.sinceStart(e.T)).overlaps(outage.from, due)
			}
			if due != never && !slices.ContainsFunc(f.serviceLog, isPage) {
				report(due, "%s had not answered for %s, and no critical alert had named it", g.name, (due - outage.from).Round(timeResolution))
			}
		}
	}
}

// pageDeadline returns when a daemon had first been running for pageBound during an outage, or never.
func (f *weekFacts) pageDeadline(group string, outage span) time.Duration {
	for t := outage.from + timeStep; t+pageBound < outage.to; t += timeStep {
		s, owner := span{t, t + pageBound}, f.lastServingNode(group, t)
		wasRunning := func(node string) bool { return f.couldVote(node, s) && !f.hadImpact(nodeDaemonRestarts, node, "", s) }
		// The administrator may have stopped the service, for which the manual allows more time than a week has.
		wasInMaintenance := f.hadImpact(groupUnmanaged|nodeInMaintenance, "", "", s) && !f.wasOffThroughout(owner, s)
		if !wasInMaintenance && f.wasClearlyDown(group, s) && slices.ContainsFunc(f.nodes, wasRunning) {
			return s.to
		}
	}
	return never
}
