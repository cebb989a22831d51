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
)

const (
	// After the last trouble the administrator comes at once where all services are served. Else he comes late, or he
	// would hide that picket does not serve what it could.
	adminDelay = recoveryBound + 5*time.Second
	// adviceInterval is how often he reads status; recoveryTimeout is when he has had enough.
	adviceInterval  = 2 * time.Second
	recoveryTimeout = 100 * time.Second
	// upgradeDelay is when he goes on with an upgrade that is half done: a release does not see all that today's version does.
	upgradeDelay = 30 * time.Second
	// stableTime is how long all has to stay well.
	stableTime = 3 * time.Second
)

// weekRunner is a week that is being played.
type weekRunner struct {
	*labCluster
	start int64 // check.Now

	mu       sync.Mutex
	faults   []*fault
	inUse    map[string]bool
	remedies []timedNote
	refusals []timedNote
}

func (wr *weekRunner) elapsed() time.Duration { return time.Duration(check.Now() - wr.start) }

// runWeek plays a week, has it mended, and returns what was seen.
func (lc *labCluster) runWeek(ctx context.Context, events week) (*weekFacts, error) {
	wr := &weekRunner{labCluster: lc, start: check.Now(), inUse: map[string]bool{}}
	f := &weekFacts{wallStart: time.Now(), nodes: lc.Nodes, members: lc.members, witnessKind: lc.witnessKind, ranOldRelease: !lc.finalized.Load(), placement: map[string]string{}}
	for _, g := range lc.groups() {
		f.placement[g.name] = lc.observer.owner(g.name)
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
		sleep(ctx, e.at-wr.elapsed())
		node, lastEnd = wr.resolveTarget(e, node), max(lastEnd, e.at+e.duration)
		t := &eventTask{labCluster: lc, event: e, ctx: taskCtx, node: node, groupSpec: findGroup(e.group)}
		if flt := wr.tryBeginFault(t); flt != nil {
			wg.Go(func() { wr.injectFault(t, flt) })
		}
	}
	sleep(ctx, lastEnd-wr.elapsed())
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

// resolveTarget finds the node of an event.
func (wr *weekRunner) resolveTarget(e event, previous string) string {
	active := wr.observer.owner(e.group)
	switch {
	case slices.Contains(wr.Nodes, e.target):
		return e.target
	case slices.Contains(nodeNames, e.target): // two machines have no node3
		return wr.Nodes[e.variant%len(wr.Nodes)]
	case e.target == roleLeader:
		return wr.observer.leader()
	case e.target == roleSame && previous != "":
		return previous
	case e.target == roleSpare:
		others := slices.DeleteFunc(slices.Clone(findGroup(e.group).nodes), func(n string) bool { return n == active || !slices.Contains(wr.members, n) })
		return others[e.variant/8%len(others)] // mostly the one that would take over
	}
	return active
}

// claimedParts names what a turn changes.
func claimedParts(t *eventTask) (list []string) {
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

// tryBeginFault notes that a trouble begins, unless another has what it would change.
func (wr *weekRunner) tryBeginFault(t *eventTask) *fault {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	if slices.ContainsFunc(claimedParts(t), func(c string) bool { return wr.inUse[c] }) {
		return nil
	}
	for _, c := range claimedParts(t) {
		wr.inUse[c] = true
	}
	flt := &fault{event: t.event, node: t.node, impact: findKind(t.kind).impact, from: wr.elapsed(), to: never}
	wr.faults = append(wr.faults, flt)
	return flt
}

// injectFault plays a turn, and notes when it was over.
func (wr *weekRunner) injectFault(t *eventTask, flt *fault) {
	err := findKind(t.kind).inject(t)
	wr.mu.Lock()
	defer wr.mu.Unlock()
	if flt.done, flt.err = true, cmp.Or(t.undoErr, err); flt.impact&needsRemedy == 0 || isRefusal(err) {
		flt.to = wr.elapsed()
		for _, c := range claimedParts(t) {
			delete(wr.inUse, c)
		}
	}
}

// pendingFault names a trouble that is still being played, or undone.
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

// recoverCluster follows the remedies until all is well, or says what is not when the administrator gives up.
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
			sleep(ctx, stableTime)
			continue
		case wr.elapsed()-began > recoveryTimeout:
			return problem
		}
		healthySince = never
		if wr.awaitsRemedy() || wr.elapsed()-began > adminDelay || !slices.ContainsFunc(wr.groups(), func(g groupSpec) bool { return !wr.observer.isServed(g.name) }) {
			node := wr.Nodes[round%len(wr.Nodes)]
			steps := append(wr.recommendedSteps(ctx, node), wr.oldReleaseSteps(node)...)
			if wr.elapsed()-began > upgradeDelay && wr.installedPicket(node) != currentProgram && wr.installPicket(node, currentProgram) == nil {
				steps = append(steps, remedyStep{node, "picket reload"})
			}
			for _, s := range steps {
				if s.line == "" && wr.isKeptDown(s.node) {
					continue
				}
				at := wr.elapsed()
				description, err := wr.performStep(ctx, s)
				if description != "" {
					wr.remedies = append(wr.remedies, timedNote{at, description})
				}
				if isRefusal(err) && strings.HasPrefix(s.line, "picket ") {
					wr.retryRefused(ctx, node, s)
				}
			}
			if wr.db != nil && wr.elapsed()-began > adminDelay {
				wr.repairDatabase(ctx, node)
			}
		}
		sleep(ctx, adviceInterval)
	}
	return ctx.Err().Error()
}

// retryRefused notes a refusal if a node still recommends a command that was just refused, and it is refused again. The
// first refusal alone shows nothing, because the state may have changed since status was read.
func (wr *weekRunner) retryRefused(ctx context.Context, node string, s remedyStep) {
	if !slices.Contains(wr.recommendedSteps(ctx, node), s) {
		return
	}
	if description, err := wr.performStep(ctx, s); isRefusal(err) && slices.Contains(wr.recommendedSteps(ctx, node), s) {
		wr.refusals = append(wr.refusals, timedNote{wr.elapsed(), "status on " + node + " recommends a command that is refused " + description})
	} else {
		wr.remedies = append(wr.remedies, timedNote{wr.elapsed(), description})
	}
}

// isKeptDown reports whether a colleague has stopped the machine or the daemon of a node, and is not done with it.
func (wr *weekRunner) isKeptDown(node string) bool {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	return slices.ContainsFunc(wr.faults, func(flt *fault) bool {
		return !flt.done && flt.impact&(nodeLeaves|nodeUnreachable) != 0 && (flt.node == node || flt.impact&allNodes != 0)
	})
}

// awaitsRemedy reports whether there was a trouble that only a remedy ends.
func (wr *weekRunner) awaitsRemedy() bool {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	return slices.ContainsFunc(wr.faults, func(flt *fault) bool { return flt.to == never && flt.done })
}

// collectFacts completes the facts with what the observers have seen.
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
	f.loadServiceLog(entries)
	if f.db != nil {
		_, wr.db.acks = f.db.splitAcks() // A missing row is judged only once.
	}
	f.loadLabRecords(h.Window(wr.start, 0).Records)
	rep := check.Run(h, check.Options{Since: wr.start, MaxGap: 5 * time.Second, LockGrace: time.Second})
	if len(rep.NotObserved) > 0 {
		return fmt.Errorf("the observers have failed: %s", strings.Join(rep.NotObserved, "; "))
	}
	f.vipViolations = slices.DeleteFunc(rep.Violations, func(v check.Violation) bool { return v.At < wr.start })
	return nil
}
