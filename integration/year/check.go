package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// The rules.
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

	ruleRowLost           = "acknowledged-row-lost"
	ruleTwoPrimaries      = "two-primaries"
	ruleDatabaseNotServed = "database-not-served"
	ruleReplicas          = "replica-not-in-sync"
)

// violation is a rule that was broken.
type violation struct {
	rule string
	timedNote
}

func (v violation) String() string {
	return fmt.Sprintf("%s at %s: %s", v.rule, v.at.Round(timeResolution), v.text)
}

// reportFunc notes that the rule of a judge was broken.
type reportFunc func(at time.Duration, format string, args ...any)

// checkers has one for each rule. What a release does is judged only by those that hold of every version.
var checkers = []struct {
	rule     string
	releases bool
	judge    func(*weekFacts, reportFunc)
}{
	{ruleSplitBrain, true, (*weekFacts).checkSplitBrain},
	{ruleEarlyKill, false, (*weekFacts).checkKills},
	{ruleNeedlessOutage, false, (*weekFacts).checkOutages},
	{ruleNeedlessPowerLoss, false, (*weekFacts).checkPowerLoss},
	{ruleNotServed, false, (*weekFacts).checkAvailability},
	{ruleServiceStatus, false, (*weekFacts).checkServiceStatus},
	{ruleNodeStatus, false, (*weekFacts).checkNodeStatus},
	{ruleConsistency, false, (*weekFacts).checkStatusConsistency},
	{ruleDowntime, false, (*weekFacts).checkDowntime},
	{ruleAdvice, false, (*weekFacts).checkAdvice},
	{ruleNotRecovered, true, (*weekFacts).checkRecovery},
	{ruleRowLost, true, (*weekFacts).checkAcknowledgedRows},
	{ruleTwoPrimaries, true, (*weekFacts).checkSinglePrimary},
	{ruleDatabaseNotServed, true, (*weekFacts).checkDatabaseAvailability},
	{ruleReplicas, true, (*weekFacts).checkReplicas},
}

// findViolations returns the first violation of each rule, in the order of time.
func (f *weekFacts) findViolations() []violation {
	var all []violation
	for _, checker := range checkers {
		if f.ranOldRelease && !checker.releases {
			continue
		}
		first := violation{checker.rule, timedNote{at: never}}
		checker.judge(f, func(at time.Duration, format string, args ...any) {
			if at < first.at {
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

// checkSplitBrain: picket starts no service beside another copy, unless a person has started that behind its back; and no address
// is on two nodes. A BMC that lies about a silent machine is believed, as docs/safety.md says.
func (f *weekFacts) checkSplitBrain(report reportFunc) {
	bmcLied := func(node string, t time.Duration) bool {
		s := span{t - recoveryBound, t}
		return f.hadImpact(nodeFalselyOff, node, "", s) && slices.ContainsFunc(f.nodes, func(n string) bool { return f.mayHaveLostLease(n, s) })
	}
	for _, inst := range f.instances {
		for _, id := range inst.concurrent {
			other := f.findInstance(id)
			if other == nil || inst.manual || other.manual && other.stopRequested > inst.begin || bmcLied(other.node, inst.begin) {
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

// checkKills: a service is asked to end, and has half of its group's time at least, unless the lease of its node ends.
func (f *weekFacts) checkKills(report reportFunc) {
	for _, inst := range f.instances {
		s := span{inst.end - gracePeriod, inst.end + recordingDelay}
		injectedKill := func(flt fault) bool {
			return flt.kind == "crash" && flt.group == inst.group && s.overlaps(flt.from, flt.to)
		}
		if inst.exitType != entryKilled || slices.ContainsFunc(f.faults, injectedKill) || f.wasPoweredOff(inst.node, span{inst.end - recordingDelay, inst.end + recordingDelay}) || f.mayHaveLostLease(inst.node, s) {
			continue
		}
		frozen := slices.ContainsFunc(f.faults, func(flt fault) bool { return flt.kind == "freeze" && flt.group == inst.group && flt.from < inst.end })
		// What is started by hand in the middle of picket's stop has only the rest of that stop's time.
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

// maxResponseGap is the longest silence of a service that is no outage: packets get lost.
const maxResponseGap = 3 * time.Second

// checkOutages: a group loses its service only for a trouble of its own, of what it needs, or of its node.
func (f *weekFacts) checkOutages(report reportFunc) {
	checkLoss := func(at time.Duration, group, node, how string) {
		// Only what served the client can be lost to it.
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

// checkPowerLoss: a machine is switched off, or resets itself, only where it was silent, had no majority or could not stop a service.
func (f *weekFacts) checkPowerLoss(report reportFunc) {
	for _, o := range f.powerOutages {
		// A fence that had no device then goes on when it has one, and so does one that had no majority.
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

// checkAvailability: what a majority can serve is served within the bound.
func (f *weekFacts) checkAvailability(report reportFunc) {
	for group, s := range f.serviceWaits {
		if s.to-s.from > recoveryBound+f.extraDelay(s) {
			report(s.to, "%s has not been served for %s in which a majority could", group, s.to-s.from)
		}
	}
}

// serviceWaits yields, for each moment at which a group is not served and could be, since when that has been so. Each new
// trouble that may hit the group begins it anew.
func (f *weekFacts) serviceWaits(yield func(group string, s span) bool) {
	for _, g := range scriptGroups {
		if !f.groupWaits(g.name, 0, func(s span) bool { return yield(g.name, s) }) {
			return
		}
	}
}

// groupWaits is waits for one group. A trouble with any of the extra harms also restarts the wait. It returns false if yield
// did.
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

// longestWait is the longest of those while no script was slow.
func (f *weekFacts) longestWait() (longest time.Duration) {
	for _, s := range f.serviceWaits {
		if f.extraDelay(s) == 0 && !f.ranOldRelease {
			longest = max(longest, s.to-s.from)
		}
	}
	return longest
}

// checkRecovery: after the last trouble all is well, by itself or by the remedies that were printed.
func (f *weekFacts) checkRecovery(report reportFunc) {
	if f.finalProblem != "" {
		report(f.end, "%s", f.finalProblem)
	}
}
