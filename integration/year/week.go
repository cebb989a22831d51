package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/internal/bounded"
)

const (
	// adminDelay is how long after the last fault the administrator waits while a service is down. Acting
	// sooner would hide that picket fails to recover a service automatically. The administrator acts at once if
	// all services are up or a fault needs a remedy.
	adminDelay = recoveryBound + 5*time.Second
	// adviceInterval is how often the administrator reads status. recoveryTimeout is when the administrator
	// gives up.
	adviceInterval  = 2 * time.Second
	recoveryTimeout = 100 * time.Second
	// upgradeDelay is when the administrator completes a partial upgrade, because an earlier release does not
	// detect every problem that the current version does.
	upgradeDelay = 30 * time.Second
	// stableTime is how long the cluster must stay healthy before a week ends.
	stableTime = 3 * time.Second
)

// A weekRunner holds the state of a week in progress.
type weekRunner struct {
	*labCluster
	start int64 // a value of check.Now

	mu       sync.Mutex
	faults   []*fault
	inUse    map[string]bool
	remedies []timedNote
	refusals []timedNote
}

func (wr *weekRunner) elapsed() time.Duration { return time.Duration(check.Now() - wr.start) }

// runWeek injects the events of a week, lets the administrator repair the cluster, and returns the
// observations.
func (lc *labCluster) runWeek(ctx context.Context, events week) (*weekFacts, error) {
	wr := &weekRunner{labCluster: lc, start: check.Now(), inUse: map[string]bool{}}
	f := &weekFacts{wallStart: time.Now(), nodes: lc.Nodes, members: lc.members, witnessKind: lc.witnessKind, expiry: lc.expiry, ranOldRelease: !lc.finalized.Load(), placement: map[string]string{}}
	f.hasPager = lc.hasPager.Load()
	for _, g := range lc.groups() {
		f.placement[g.name] = lc.observer.lastServingNode(g.name)
	}
	taskCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	var lastEnd time.Duration
	node := ""
	for _, e := range events {
		if e.group == pgGroupName && lc.db == nil { // The upgrade has not been finalized.
			continue
		}
		bounded.Sleep(ctx, e.at-wr.elapsed())
		node, lastEnd = wr.resolveTarget(e, node), max(lastEnd, e.at+e.duration)
		t := &eventTask{labCluster: lc, event: e, ctx: taskCtx, node: node, groupSpec: findGroup(e.group)}
		if flt := wr.tryBeginFault(t); flt != nil {
			wg.Go(func() { wr.injectFault(t, flt) })
		}
	}
	bounded.Sleep(ctx, lastEnd-wr.elapsed())
	f.finalProblem = wr.recoverCluster(ctx)
	cancel()
	wg.Wait()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if lc.db != nil {
		f.db = wr.inspectDatabase(ctx)
	}
	return f, wr.collectFacts(ctx, f)
}

// resolveTarget returns the node that an event affects. previous is the node of the preceding event.
func (wr *weekRunner) resolveTarget(e event, previous string) string {
	active := wr.observer.lastServingNode(e.group)
	switch {
	case slices.Contains(wr.Nodes, e.target):
		return e.target
	case slices.Contains(nodeNames, e.target): // A two-node cluster has no node3.
		return wr.Nodes[e.variant%len(wr.Nodes)]
	case e.target == roleLeader:
		return wr.observer.leader()
	case e.target == roleSame && previous != "":
		return previous
	case e.target == roleSpare:
		others := slices.DeleteFunc(slices.Clone(findGroup(e.group).nodes), func(n string) bool { return n == active || !slices.Contains(wr.members, n) })
		return others[e.variant/8%len(others)] // Usually choose the node that the group would fail over to.
	}
	return active
}

// affectedNodeParts returns the parts of nodes that an event changes, each in the form "NODE PART".
func affectedNodeParts(t *eventTask) (list []string) {
	k := findKind(t.kind)
	for _, part := range strings.Fields(k.uses) {
		for _, n := range t.Nodes {
			if n == t.node || k.impact&allNodes != 0 {
				list = append(list, n+" "+part)
			}
		}
	}
	return list
}

// tryBeginFault records the start of a fault and claims the parts that it changes. It returns nil if another
// fault has claimed any of them.
func (wr *weekRunner) tryBeginFault(t *eventTask) *fault {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	if slices.ContainsFunc(affectedNodeParts(t), func(c string) bool { return wr.inUse[c] }) {
		return nil
	}
	for _, c := range affectedNodeParts(t) {
		wr.inUse[c] = true
	}
	flt := &fault{event: t.event, node: t.node, impact: findKind(t.kind).impact, from: wr.elapsed(), to: never}
	wr.faults = append(wr.faults, flt)
	return flt
}

// injectFault runs an event and records its result. A fault that needs a remedy keeps its claims and gets no
// end time, unless picket refused its command.
func (wr *weekRunner) injectFault(t *eventTask, flt *fault) {
	err := findKind(t.kind).inject(t)
	wr.mu.Lock()
	defer wr.mu.Unlock()
	if flt.done, flt.err = true, cmp.Or(t.undoErr, err); flt.impact&needsRemedy == 0 || isRefusal(err) {
		flt.to = wr.elapsed()
		for _, c := range affectedNodeParts(t) {
			delete(wr.inUse, c)
		}
	}
}

// pendingFault describes a fault that is still being injected or undone. It returns "" if there is none.
func (wr *weekRunner) pendingFault() string {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	for _, flt := range wr.faults {
		if !flt.done {
			return flt.kind + " is not undone"
		}
	}
	return ""
}

// recoverCluster plays the administrator, who applies the recommended remedies until the cluster is healthy. It
// returns "" on success, or the remaining problem after recoveryTimeout.
func (wr *weekRunner) recoverCluster(ctx context.Context) string {
	began, healthySince := wr.elapsed(), never
	for round := 0; ctx.Err() == nil; round++ {
		problem := wr.pendingFault()
		if problem == "" {
			problem = wr.healthProblem(ctx)
		}
		switch {
		case problem == "" && wr.elapsed()-healthySince >= stableTime:
			return ""
		case problem == "":
			healthySince = min(healthySince, wr.elapsed())
			bounded.Sleep(ctx, stableTime)
			continue
		case wr.elapsed()-began > recoveryTimeout:
			return problem
		}
		healthySince = never
		if wr.hadFaultNeedingRemedy() || wr.elapsed()-began > adminDelay || !slices.ContainsFunc(wr.groups(), func(g groupSpec) bool { return !wr.observer.isServed(g.name) }) {
			node := wr.Nodes[round%len(wr.Nodes)]
			steps := append(wr.recommendedRemedies(ctx, node), wr.oldReleaseRemedies(node)...)
			if wr.elapsed()-began > upgradeDelay && wr.installedPicket(node) != currentProgram && wr.installPicket(node, currentProgram) == nil {
				steps = append(steps, remedyStep{node, "picket reload"})
			}
			for _, s := range steps {
				if s.line == "" && wr.isKeptDown(s.node) || s.line == "picket reload" && wr.isDaemonInUse(s.node) {
					continue
				}
				at := wr.elapsed()
				description, err := wr.performStep(ctx, s)
				if description != "" {
					wr.remedies = append(wr.remedies, timedNote{at, description})
				}
				if isRefusal(err) && strings.HasPrefix(s.line, "picket ") {
					wr.recordIfRefusedAgain(ctx, node, s)
				}
			}
			if wr.db != nil && wr.elapsed()-began > adminDelay {
				wr.runDataDiscardingRemedies(ctx, node)
			}
		}
		bounded.Sleep(ctx, adviceInterval)
	}
	return ctx.Err().Error()
}

// recordIfRefusedAgain records a refusal if a node still recommends a command that was just refused, and it is refused
// again. The first refusal alone proves nothing, because the state may have changed since status was read.
func (wr *weekRunner) recordIfRefusedAgain(ctx context.Context, node string, s remedyStep) {
	if !slices.Contains(wr.recommendedRemedies(ctx, node), s) {
		return
	}
	if description, err := wr.performStep(ctx, s); isRefusal(err) && slices.Contains(wr.recommendedRemedies(ctx, node), s) {
		wr.refusals = append(wr.refusals, timedNote{wr.elapsed(), "status on " + node + " recommends a command that is refused " + description})
	} else {
		wr.remedies = append(wr.remedies, timedNote{wr.elapsed(), description})
	}
}

// isKeptDown reports whether an unfinished event has taken down the machine or the daemon of a node, in which
// case the administrator must not bring it back.
func (wr *weekRunner) isKeptDown(node string) bool {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	return slices.ContainsFunc(wr.faults, func(flt *fault) bool {
		return !flt.done && flt.impact&(nodeLeaves|nodeUnreachable) != 0 && (flt.node == node || flt.impact&allNodes != 0)
	})
}

// isDaemonInUse reports whether an unfinished event acts on the daemon of a node. The administrator then postpones a reload,
// because picket refuses a second one while the event's own is in progress.
func (wr *weekRunner) isDaemonInUse(node string) bool {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	return slices.ContainsFunc(wr.faults, func(flt *fault) bool {
		usesDaemon := slices.Contains(strings.Fields(findKind(flt.kind).uses), "daemon")
		return !flt.done && usesDaemon && (flt.node == node || flt.impact&allNodes != 0)
	})
}

// hadFaultNeedingRemedy reports whether the week had a fault that only a remedy ends.
func (wr *weekRunner) hadFaultNeedingRemedy() bool {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	return slices.ContainsFunc(wr.faults, func(flt *fault) bool { return flt.to == never && flt.done })
}

// collectFacts completes f with the week's faults, remedies and observations.
func (wr *weekRunner) collectFacts(ctx context.Context, f *weekFacts) error {
	h, err := wr.Lab.History(ctx)
	if err != nil {
		return err
	}
	entries, samples, err := wr.observer.drain()
	if err != nil {
		return err
	}
	f.start, f.end, f.remedies, f.refusals, f.statusSamples = wr.start, wr.elapsed(), wr.remedies, wr.refusals, samples
	for _, flt := range wr.faults {
		f.faults = append(f.faults, *flt)
	}
	f.adminReloads = map[string][]span{}
	wr.reloadsMu.Lock()
	for _, r := range wr.adminReloads {
		f.adminReloads[r.node] = append(f.adminReloads[r.node], span{f.sinceStart(r.from), f.sinceStart(r.to)})
	}
	wr.reloadsMu.Unlock()
	f.loadServiceLog(entries)
	if f.db != nil {
		_, wr.db.acks = f.db.partitionAcksByLoss() // Report a missing row only once.
	}
	f.loadLabRecords(h.Window(wr.start, 0).Records)
	rep := check.Run(h, check.Options{Since: wr.start, MaxGap: 5 * time.Second, LockGrace: time.Second})
	if len(rep.NotObserved) > 0 {
		return fmt.Errorf("the observers have failed: %s", strings.Join(rep.NotObserved, "; "))
	}
	f.vipViolations = slices.DeleteFunc(rep.Violations, func(v check.Violation) bool { return v.At < wr.start })
	return nil
}
