package resources

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/picket-ha/picket/integration/property"

	"github.com/picket-ha/picket/consensus/ids"
)

// executorModel plays the executor of a Runner. It sees every request and result, and uses its own records to
// decide which resources may be running.
type executorModel struct {
	t         *rapid.T
	r         *Runner
	now       time.Duration
	order     int // counter that orders requests and results
	pending   []*sentRequest
	histories map[ids.Resource]*resourceHistory
	lists     [][]ids.Resource // every list of resources given to the runner, newest last
	revs      map[ids.Resource]uint64
}

// sentRequest is a request whose result has not been delivered yet.
type sentRequest struct {
	Request
	at        time.Duration
	order     int
	cancelled bool // a later request named it in Ends
}

// resourceHistory is the model's record of one resource.
type resourceHistory struct {
	everStarted     bool // it has been started or marked unknown
	startedOrder    int  // order of the last start's result, or of the last MarkUnknown
	pendingStarts   int  // starts without a result
	stoppedOrder    int  // order of the request for the last successful stop
	up              bool // the last start succeeded, and no stop has been requested since
	pendingMonitors int  // health checks without a result
	rev             uint64
}

func (w *executorModel) nextOrder() int { w.order++; return w.order }

func (w *executorModel) history(id ids.Resource) *resourceHistory {
	if w.histories[id] == nil {
		w.histories[id] = &resourceHistory{}
	}
	return w.histories[id]
}

func (s *resourceHistory) mayRun() bool {
	return s.everStarted && (s.pendingStarts > 0 || s.stoppedOrder < s.startedOrder)
}

// recordRequests checks that each request is allowed, and adds it to the pending requests.
func (w *executorModel) recordRequests(reqs []Request) {
	for _, q := range reqs {
		s := w.history(q.Resource)
		if q.Timeout <= 0 {
			w.t.Fatalf("request without a timeout: %+v", q)
		}
		for _, o := range w.pending {
			if q.Ends == o.Seq {
				o.cancelled = true
				if q.Op != OpStop || o.Resource != q.Resource {
					w.t.Fatalf("%s of %s cancels %s of %s, but only a stop of the same resource may cancel an operation", q.Op, q.Resource, o.Op, o.Resource)
				}
			}
			if o.Resource == q.Resource && w.now < o.at+o.Timeout && !o.cancelled {
				w.t.Fatalf("%s of %s requested at %v while its %s #%d is in progress", q.Op, q.Resource, w.now, o.Op, o.Seq)
			}
		}
		switch q.Op {
		case OpStart:
			w.checkStart(q)
			s.everStarted, s.rev = true, q.Rev
			s.pendingStarts++
		case OpStop:
			w.checkStop(q)
			s.up = false
		case OpMonitor:
			if s.pendingMonitors > 0 {
				w.t.Fatalf("second monitor of %s while one is pending", q.Resource)
			}
			if !s.up {
				w.t.Fatalf("monitor of %s, which was not started", q.Resource)
			}
			s.pendingMonitors++
		}
		w.pending = append(w.pending, &sentRequest{Request: q, at: w.now, order: w.nextOrder()})
	}
	w.checkInvariants()
}

func (w *executorModel) checkStart(q Request) {
	if s := w.history(q.Resource); s.mayRun() || s.up {
		w.t.Fatalf("start of %s, which may already be running: %+v", q.Resource, s)
	}
	for _, id := range w.lists[len(w.lists)-1] {
		if id == q.Resource {
			if q.Rev != w.revs[id] {
				w.t.Fatalf("start of %s with revision %d, want %d", id, q.Rev, w.revs[id])
			}
			return
		}
		if !w.history(id).up && !w.r.parallel && !w.runsWithout(id) {
			w.t.Fatalf("start of %s before its predecessor %s is running", q.Resource, id)
		}
	}
	w.t.Fatalf("start of %s, which is not in the list", q.Resource)
}

func (w *executorModel) checkStop(q Request) {
	current := w.lists[len(w.lists)-1]
	if w.r.Phase() == PhaseRunning { // Only a resource on trial is stopped in this phase.
		if w.history(q.Resource).up {
			w.t.Fatalf("stop of %s, which is running in a running resource group", q.Resource)
		}
		return
	}
	if w.r.Phase() == PhaseStarting {
		if slices.Contains(current, q.Resource) && w.history(q.Resource).up && !w.isRestarting(q) {
			w.t.Fatalf("stop of %s, which is unchanged", q.Resource)
		}
		return
	}
	at := slices.Index(current, q.Resource)
	if q.Rev != w.revs[q.Resource] {
		at = -1 // A dropped revision is stopped according to its old position.
	}
	for i, id := range current {
		// A dropped revision is stopped according to its old position.
		if s := w.history(id); at >= 0 && i > at && s.mayRun() && s.rev == w.revs[id] && !w.r.parallel {
			w.t.Fatalf("stop of %s while its successor %s may still be running", q.Resource, id)
		}
	}
}

// groupRunsWithout reports whether the group runs without a resource. That includes a resource whose old revision
// was on trial and is still being stopped.
func (w *executorModel) runsWithout(id ids.Resource) bool {
	return slices.ContainsFunc(w.r.entries, func(e *entry) bool {
		return e.spec.ID == id && (e.dropped && e.isOnTrial() || !e.dropped && w.r.groupRunsWithout(e))
	})
}

// isRestarting reports whether the resource that q stops is being restarted or replaced by another revision.
func (w *executorModel) isRestarting(q Request) bool {
	return slices.ContainsFunc(w.r.entries, func(e *entry) bool { return e.spec.ID == q.Resource && (e.restart || e.dropped) })
}

// deliverResult passes the result of the i-th pending request to the runner. If duplicate is set, the model's
// records do not change.
func (w *executorModel) deliverResult(i int, ok bool, duplicate bool) {
	o := w.pending[i]
	res := Result{Seq: o.Seq, Group: o.Group, Resource: o.Resource, Op: o.Op}
	if !ok {
		res.Err, res.Advancing, res.Unsure = "no luck", o.Op == OpStop && o.Seq%2 == 0, o.Seq%3 == 0
	} else if o.Op == OpStart {
		res.Patience, res.Settles = time.Duration(o.Seq%3)*time.Second, time.Duration(o.Seq%4)*time.Second
	}
	if !duplicate {
		w.pending = slices.Delete(w.pending, i, i+1)
		s := w.history(o.Resource)
		switch o.Op {
		case OpStart:
			s.pendingStarts--
			s.startedOrder = w.nextOrder()
			// A start does not count if its result arrives after the runner has abandoned it.
			s.up = ok && w.isAwaited(o)
		case OpStop:
			if ok && s.pendingStarts == 0 {
				s.stoppedOrder = max(s.stoppedOrder, o.order)
			}
		case OpMonitor:
			s.pendingMonitors--
		}
	}
	w.recordRequests(w.r.HandleResult(w.now, res))
	if duplicate {
		w.t.Logf("duplicate")
	}
}

// isAwaited reports whether the runner is still waiting for the result of a request.
func (w *executorModel) isAwaited(o *sentRequest) bool {
	for _, e := range w.r.entries {
		if e.op != nil && e.op.seq == o.Seq {
			return true
		}
	}
	return false
}

func (w *executorModel) checkInvariants() {
	p := w.r.Phase()
	for id, s := range w.histories {
		if (p == PhaseStopped || p == PhaseStartFailed) && s.mayRun() {
			w.t.Fatalf("phase is %s while %s may still be running: %+v", p, id, s)
		}
	}
	if p == PhaseRunning {
		for _, id := range w.lists[len(w.lists)-1] {
			if s := w.history(id); (!s.up || s.rev != w.revs[id]) && !w.runsWithout(id) {
				w.t.Fatalf("phase running while %s was not started as revision %d: %+v", id, w.revs[id], s)
			}
		}
	}
	if (p == PhaseStarting || p == PhaseStopping) && w.r.NextTick() < 0 {
		w.t.Fatalf("phase %s with nothing scheduled", p)
	}
	if p == PhaseStopFailed && w.r.Failure() == "" {
		w.t.Fatalf("phase is stop-failed, but Failure() is empty")
	}
	for _, e := range w.r.entries {
		w.checkStates(e)
	}
}

// checkStates checks the conditions that the documentation of runState, proofState and trialState gives for each state.
func (w *executorModel) checkStates(e *entry) {
	switch {
	case (e.hasPending(OpStart) || e.hasPending(OpStop)) && e.run != runPossible:
		w.t.Fatalf("a start or stop is in progress outside runPossible: %+v", e)
	case e.proof == proofStale && !e.hasPending(OpStop):
		w.t.Fatalf("proofStale without a stop in progress: %+v", e)
	case e.proof == proofAwaitsStart && (e.abandonedStart == 0 || e.op != nil || e.run != runPossible):
		w.t.Fatalf("proofAwaitsStart, but the entry is not waiting for an abandoned start: %+v", e)
	case e.isOnTrial() && e.isStarted():
		w.t.Fatalf("a started resource is on trial: %+v", e)
	case e.isTrialStopStuck() && (e.op != nil || e.run != runPossible):
		w.t.Fatalf("trialStuck, but the entry is not waiting for another stop: %+v", e)
	}
}

func (w *executorModel) drawSpecs(t *rapid.T) []Spec {
	var specs []Spec
	var names []ids.Resource
	secs := func(n int, what string) time.Duration {
		return time.Duration(rapid.IntRange(0, n).Draw(t, what)) * time.Second
	}
	w.revs = map[ids.Resource]uint64{}
	for i := range rapid.IntRange(0, 4).Draw(t, "count") {
		id := ids.Resource(fmt.Sprintf("r%d", rapid.IntRange(0, 5).Draw(t, fmt.Sprint("id", i))))
		s := Spec{
			ID:             id,
			Rev:            uint64(rapid.IntRange(0, 1).Draw(t, "rev")),
			Monitor:        secs(3, "monitor"),
			MonitorTimeout: secs(3, "patience"),
			StartTimeout:   secs(7, "start"),
			StopTimeout:    secs(5, "stop"),
		}
		if rapid.Bool().Draw(t, "deep") {
			s.Deep = []DeepCheck{{10, secs(4, "deep"), secs(2, "deep patience")}, {20, 5 * time.Second, 0}}
		}
		specs = append(specs, s)
		if _, ok := w.revs[id]; !ok {
			w.revs[id] = s.Rev
		}
		if !slices.Contains(names, id) {
			names = append(names, id)
		}
	}
	w.lists = append(w.lists, names)
	return specs
}

func (w *executorModel) advance(d time.Duration) {
	w.now += d
	w.recordRequests(w.r.Tick(w.now))
}

// TestRunnerAnyOrder checks the runner's invariants under arbitrary sequences of calls and of late, duplicate
// and missing results.
func TestRunnerAnyOrder(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := &executorModel{t: t, histories: map[ids.Resource]*resourceHistory{}}
		w.r = NewRunner("web", w.drawSpecs(t), 5*time.Second, 4*time.Second)
		w.r.SetParallel(rapid.Bool().Draw(t, "parallel"))
		inherited := map[ids.Resource]int{}
		for _, id := range w.lists[0] {
			inherited[id] = rapid.IntRange(0, maxUnsureChecks).Draw(t, "inconclusive checks")
		}
		w.r.InheritInconclusiveChecks(0, inherited)
		pick := func() int { return rapid.IntRange(0, len(w.pending)-1).Draw(t, "which") }
		t.Repeat(map[string]func(*rapid.T){
			"": func(*rapid.T) { w.checkInvariants() },
			"start": func(t *rapid.T) {
				w.recordRequests(w.r.Start(w.now, ids.Epoch(w.order+1), rapid.Bool().Draw(t, "adopt")))
			},
			"stop": func(*rapid.T) { w.recordRequests(w.r.Stop(w.now)) },
			"hurry": func(t *rapid.T) {
				w.recordRequests(w.r.ExpediteStop(w.now, w.now+time.Duration(rapid.IntRange(0, 3000).Draw(t, "ms"))*time.Millisecond))
			},
			"unknown": func(t *rapid.T) {
				if rapid.IntRange(0, 5).Draw(t, "rare") > 0 {
					t.Skip()
				}
				w.r.MarkUnknown(w.now)
				for _, e := range w.r.entries {
					st := w.history(e.spec.ID)
					if e.dropped || !hasOtherRevision(w.r.entries, e) {
						st.rev = e.spec.Rev
					}
					st.everStarted, st.startedOrder = true, w.nextOrder()
				}
				w.checkInvariants()
			},
			"restart": func(t *rapid.T) {
				w.r.Restart(w.now, ids.Resource(fmt.Sprintf("r%d", rapid.IntRange(0, 5).Draw(t, "id"))))
				w.tickAfterChange(t)
			},
			"update": func(t *rapid.T) {
				if rapid.IntRange(0, 2).Draw(t, "rare") > 0 {
					t.Skip()
				}
				specs := w.drawSpecs(t)
				w.r.Update(w.now, specs)
				w.tickAfterChange(t)
			},
			"added": func(t *rapid.T) {
				var list []ids.Resource
				for i := range 6 {
					if rapid.IntRange(0, 3).Draw(t, "added") == 0 {
						list = append(list, ids.Resource(fmt.Sprintf("r%d", i)))
					}
				}
				w.r.SetAdded(list)
				w.advance(0)
			},
			"try": func(t *rapid.T) {
				w.recordRequests(w.r.TryStartAdded(w.now, ids.Resource(fmt.Sprintf("r%d", rapid.IntRange(0, 5).Draw(t, "id")))))
			},
			"tick": func(t *rapid.T) {
				w.advance(time.Duration(rapid.IntRange(1, 3000).Draw(t, "ms")) * time.Millisecond)
			},
			"next": func(t *rapid.T) {
				if n := w.r.NextTick(); n > w.now {
					w.advance(n - w.now)
				} else {
					w.advance(0)
				}
			},
			"answer": func(t *rapid.T) {
				if len(w.pending) == 0 {
					t.Skip()
				}
				w.deliverResult(pick(), rapid.IntRange(0, 4).Draw(t, "luck") > 0, false)
			},
			"twice": func(t *rapid.T) {
				if len(w.pending) == 0 {
					t.Skip()
				}
				i := pick()
				o := *w.pending[i]
				w.deliverResult(i, true, false)
				w.recordRequests(w.r.HandleResult(w.now, Result{Seq: o.Seq, Group: o.Group, Resource: o.Resource, Op: o.Op}))
			},
			"stranger": func(t *rapid.T) {
				w.recordRequests(w.r.HandleResult(w.now, Result{Seq: 1 << 40, Group: "web", Err: "who is that"}))
			},
		})
		w.stopAndDrain()
	})
}

// tickAfterChange lets the runner act on an Update or a Restart, which return no requests themselves.
func (w *executorModel) tickAfterChange(t *rapid.T) {
	if p := w.r.Phase(); p == PhaseStarting || p == PhaseStopping {
		if w.r.NextTick() > w.now {
			for _, o := range w.pending {
				if o.Op != OpMonitor {
					return
				}
			}
		}
		w.advance(0)
	}
	_ = t
}

// stopAndDrain lets every pending operation succeed and stops the group, which must reach PhaseStopped within a
// bounded number of steps.
func (w *executorModel) stopAndDrain() {
	for range 200 {
		if len(w.pending) > 0 {
			w.deliverResult(0, true, false)
			continue
		}
		switch w.r.Phase() {
		case PhaseStopped:
			return
		default:
			w.recordRequests(w.r.Stop(w.now))
		}
		if n := w.r.NextTick(); len(w.pending) == 0 && n >= 0 {
			w.advance(max(n-w.now, 0))
		}
	}
	w.t.Fatalf("the resource group did not stop: phase %s, failure %s, resources %+v", w.r.Phase(), w.r.Failure(), w.r.Resources())
}

// TestRunnerWithoutResults checks that a start or stop ends even if no result ever arrives.
func TestRunnerWithoutResults(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := &executorModel{t: t, histories: map[ids.Resource]*resourceHistory{}}
		w.r = NewRunner("web", w.drawSpecs(t), 5*time.Second, 4*time.Second)
		w.r.SetParallel(rapid.Bool().Draw(t, "parallel"))
		n := len(w.lists[0])
		w.recordRequests(w.r.Start(0, 7, false))
		if rapid.Bool().Draw(t, "stop") {
			w.recordRequests(w.r.Stop(0))
		}
		for range 30 { // Three kinds of health check may become due first.
			p := w.r.Phase()
			if p == PhaseStopFailed || (n == 0 && (p == PhaseRunning || p == PhaseStopped)) {
				return
			}
			w.advance(w.r.NextTick() - w.now)
		}
		t.Fatalf("the runner is still in phase %s at %v", w.r.Phase(), w.now)
	})
}
