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

// world is the executor as seen from outside: it knows every request and answer, and decides by its
// own book-keeping what may be running.
type world struct {
	t     *rapid.T
	r     *Runner
	now   time.Duration
	clock int // numbers requests and answers in the order in which they happened
	out   []*sent
	last  map[ids.Resource]*story
	lists [][]ids.Resource // every list of resources ever given, newest last
	revs  map[ids.Resource]uint64
}

type sent struct {
	Request
	at    time.Duration
	order int
	ended bool // by a later one
}

type story struct {
	ever      bool // ever started or unknown
	started   int  // order of the last start's answer, or of becoming unknown
	open      int  // starts without an answer
	stopped   int  // order in which the last successful stop was asked for
	up        bool // last start went well, no stop asked for since
	monitored int  // monitors without an answer
	rev       uint64
}

func (w *world) tick() int { w.clock++; return w.clock }

func (w *world) of(id ids.Resource) *story {
	if w.last[id] == nil {
		w.last[id] = &story{}
	}
	return w.last[id]
}

func (s *story) mayRun() bool { return s.ever && (s.open > 0 || s.stopped < s.started) }

func (w *world) take(reqs []Request) {
	for _, q := range reqs {
		s := w.of(q.Resource)
		if q.Timeout <= 0 {
			w.t.Fatalf("request without a timeout: %+v", q)
		}
		for _, o := range w.out {
			if q.Ends == o.Seq {
				o.ended = true
				if q.Op != OpStop || o.Resource != q.Resource {
					w.t.Fatalf("%s of %s ends %s of %s", q.Op, q.Resource, o.Op, o.Resource)
				}
			}
			if o.Resource == q.Resource && w.now < o.at+o.Timeout && !o.ended {
				w.t.Fatalf("%s of %s asked for at %v while %s #%d of it is under way", q.Op, q.Resource, w.now, o.Op, o.Seq)
			}
		}
		switch q.Op {
		case OpStart:
			w.checkStart(q)
			s.ever, s.rev = true, q.Rev
			s.open++
		case OpStop:
			w.checkStop(q)
			s.up = false
		case OpMonitor:
			if s.monitored > 0 {
				w.t.Fatalf("second monitor of %s while one is unanswered", q.Resource)
			}
			if !s.up {
				w.t.Fatalf("monitor of %s, which was not started", q.Resource)
			}
			s.monitored++
		}
		w.out = append(w.out, &sent{Request: q, at: w.now, order: w.tick()})
	}
	w.check()
}

func (w *world) checkStart(q Request) {
	if s := w.of(q.Resource); s.mayRun() || s.up {
		w.t.Fatalf("start of %s, which may run: %+v", q.Resource, s)
	}
	for _, id := range w.lists[len(w.lists)-1] {
		if id == q.Resource {
			if q.Rev != w.revs[id] {
				w.t.Fatalf("start of %s as revision %d, not %d", id, q.Rev, w.revs[id])
			}
			return
		}
		if !w.of(id).up && !w.r.parallel && !w.aside(id) {
			w.t.Fatalf("start of %s before %s runs", q.Resource, id)
		}
	}
	w.t.Fatalf("start of %s, which is not in the list", q.Resource)
}

func (w *world) checkStop(q Request) {
	current := w.lists[len(w.lists)-1]
	if w.r.Phase() == PhaseRunning { // one that was tried beside the others
		if w.of(q.Resource).up {
			w.t.Fatalf("stop of %s, which runs in a running group", q.Resource)
		}
		return
	}
	if w.r.Phase() == PhaseStarting {
		if slices.Contains(current, q.Resource) && w.of(q.Resource).up && !w.redone(q) {
			w.t.Fatalf("stop of %s, which is unchanged", q.Resource)
		}
		return
	}
	at := slices.Index(current, q.Resource)
	if q.Rev != w.revs[q.Resource] {
		at = -1 // what was dropped goes by its old place
	}
	for i, id := range current {
		if s := w.of(id); at >= 0 && i > at && s.mayRun() && s.rev == w.revs[id] && !w.r.parallel { // what was dropped goes by its old place
			w.t.Fatalf("stop of %s while %s may run", q.Resource, id)
		}
	}
}

// aside reports whether the group runs without a resource, or without its new form while the old one, which was tried
// beside the others, is being stopped.
func (w *world) aside(id ids.Resource) bool {
	return slices.ContainsFunc(w.r.entries, func(e *entry) bool {
		return e.spec.ID == id && (e.dropped && e.isOnTrial() || !e.dropped && w.r.runsWithout(e))
	})
}

// redone reports whether what a request stops is to be started again, or is another under the same id.
func (w *world) redone(q Request) bool {
	return slices.ContainsFunc(w.r.entries, func(e *entry) bool { return e.spec.ID == q.Resource && (e.redo || e.dropped) })
}

func (w *world) answer(i int, ok bool, again bool) {
	o := w.out[i]
	res := Result{Seq: o.Seq, Group: o.Group, Resource: o.Resource, Op: o.Op}
	if !ok {
		res.Err, res.Advancing, res.Unsure = "no luck", o.Op == OpStop && o.Seq%2 == 0, o.Seq%3 == 0
	} else if o.Op == OpStart {
		res.Patience, res.Settles = time.Duration(o.Seq%3)*time.Second, time.Duration(o.Seq%4)*time.Second
	}
	if !again {
		w.out = slices.Delete(w.out, i, i+1)
		s := w.of(o.Resource)
		switch o.Op {
		case OpStart:
			s.open--
			s.started = w.tick()
			// A start whose answer comes after the runner gave it up does not make it run for good.
			s.up = ok && w.holds(o)
		case OpStop:
			if ok && s.open == 0 {
				s.stopped = max(s.stopped, o.order)
			}
		case OpMonitor:
			s.monitored--
		}
	}
	w.take(w.r.Done(w.now, res))
	if again {
		w.t.Logf("duplicate")
	}
}

// holds reports whether the runner still waits for that request.
func (w *world) holds(o *sent) bool {
	for _, e := range w.r.entries {
		if e.op != nil && e.op.seq == o.Seq {
			return true
		}
	}
	return false
}

func (w *world) check() {
	p := w.r.Phase()
	for id, s := range w.last {
		if (p == PhaseStopped || p == PhaseStartFailed) && s.mayRun() {
			w.t.Fatalf("phase %s while %s may run: %+v", p, id, s)
		}
	}
	if p == PhaseRunning {
		for _, id := range w.lists[len(w.lists)-1] {
			if s := w.of(id); (!s.up || s.rev != w.revs[id]) && !w.aside(id) {
				w.t.Fatalf("phase running while %s was not started as revision %d: %+v", id, w.revs[id], s)
			}
		}
	}
	if (p == PhaseStarting || p == PhaseStopping) && w.r.Next() < 0 {
		w.t.Fatalf("phase %s with nothing scheduled", p)
	}
	if p == PhaseStopFailed && w.r.Failure() == "" {
		w.t.Fatalf("stop-failed without a word")
	}
	for _, e := range w.r.entries {
		w.checkStates(e)
	}
}

// checkStates checks the conditions that the documentation of runState, proofState and trialState gives for each state.
func (w *world) checkStates(e *entry) {
	switch {
	case (e.in(OpStart) || e.in(OpStop)) && e.run != runPossible:
		w.t.Fatalf("a start or stop is in progress outside runPossible: %+v", e)
	case e.proof == proofStale && !e.in(OpStop):
		w.t.Fatalf("proofStale without a stop in progress: %+v", e)
	case e.proof == proofAwaitsStart && (e.late == 0 || e.op != nil || e.run != runPossible):
		w.t.Fatalf("proofAwaitsStart, but the entry is not waiting for an abandoned start: %+v", e)
	case e.isOnTrial() && e.isStarted():
		w.t.Fatalf("a started resource is on trial: %+v", e)
	case e.isStuck() && (e.op != nil || e.run != runPossible):
		w.t.Fatalf("trialStuck, but the entry is not waiting for another stop: %+v", e)
	}
}

func (w *world) list(t *rapid.T) []Spec {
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
			s.Deep = []Check{{10, secs(4, "deep"), secs(2, "deep patience")}, {20, 5 * time.Second, 0}}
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

func (w *world) pass(d time.Duration) {
	w.now += d
	w.take(w.r.Tick(w.now))
}

// TestRunnerAnyOrder throws calls and late, duplicate and missing answers at a runner in any order.
func TestRunnerAnyOrder(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := &world{t: t, last: map[ids.Resource]*story{}}
		w.r = NewRunner("web", w.list(t), 5*time.Second, 4*time.Second)
		w.r.SetParallel(rapid.Bool().Draw(t, "parallel"))
		pick := func() int { return rapid.IntRange(0, len(w.out)-1).Draw(t, "which") }
		t.Repeat(map[string]func(*rapid.T){
			"": func(*rapid.T) { w.check() },
			"start": func(t *rapid.T) {
				w.take(w.r.Start(w.now, ids.Epoch(w.clock+1), rapid.Bool().Draw(t, "adopt")))
			},
			"stop": func(*rapid.T) { w.take(w.r.Stop(w.now)) },
			"hurry": func(t *rapid.T) {
				w.take(w.r.Hurry(w.now, w.now+time.Duration(rapid.IntRange(0, 3000).Draw(t, "ms"))*time.Millisecond))
			},
			"unknown": func(t *rapid.T) {
				if rapid.IntRange(0, 5).Draw(t, "rare") > 0 {
					t.Skip()
				}
				w.r.MarkUnknown(w.now)
				for _, e := range w.r.entries {
					st := w.of(e.spec.ID)
					if e.dropped || !twin(w.r.entries, e) {
						st.rev = e.spec.Rev
					}
					st.ever, st.started = true, w.tick()
				}
				w.check()
			},
			"restart": func(t *rapid.T) {
				w.r.Restart(w.now, ids.Resource(fmt.Sprintf("r%d", rapid.IntRange(0, 5).Draw(t, "id"))))
				w.settle(t)
			},
			"update": func(t *rapid.T) {
				if rapid.IntRange(0, 2).Draw(t, "rare") > 0 {
					t.Skip()
				}
				specs := w.list(t)
				w.r.Update(w.now, specs)
				w.settle(t)
			},
			"added": func(t *rapid.T) {
				var list []ids.Resource
				for i := range 6 {
					if rapid.IntRange(0, 3).Draw(t, "added") == 0 {
						list = append(list, ids.Resource(fmt.Sprintf("r%d", i)))
					}
				}
				w.r.SetAdded(list)
				w.pass(0)
			},
			"try": func(t *rapid.T) {
				w.take(w.r.Try(w.now, ids.Resource(fmt.Sprintf("r%d", rapid.IntRange(0, 5).Draw(t, "id")))))
			},
			"tick": func(t *rapid.T) {
				w.pass(time.Duration(rapid.IntRange(1, 3000).Draw(t, "ms")) * time.Millisecond)
			},
			"next": func(t *rapid.T) {
				if n := w.r.Next(); n > w.now {
					w.pass(n - w.now)
				} else {
					w.pass(0)
				}
			},
			"answer": func(t *rapid.T) {
				if len(w.out) == 0 {
					t.Skip()
				}
				w.answer(pick(), rapid.IntRange(0, 4).Draw(t, "luck") > 0, false)
			},
			"twice": func(t *rapid.T) {
				if len(w.out) == 0 {
					t.Skip()
				}
				i := pick()
				o := *w.out[i]
				w.answer(i, true, false)
				w.take(w.r.Done(w.now, Result{Seq: o.Seq, Group: o.Group, Resource: o.Resource, Op: o.Op}))
			},
			"stranger": func(t *rapid.T) {
				w.take(w.r.Done(w.now, Result{Seq: 1 << 40, Group: "web", Err: "who is that"}))
			},
		})
		w.finish()
	})
}

// settle lets the runner act on an update: it returns nothing itself.
func (w *world) settle(t *rapid.T) {
	if p := w.r.Phase(); p == PhaseStarting || p == PhaseStopping {
		if w.r.Next() > w.now {
			for _, o := range w.out {
				if o.Op != OpMonitor {
					return
				}
			}
		}
		w.pass(0)
	}
	_ = t
}

// finish answers everything well and asks for a stop: it must end stopped, in few steps.
func (w *world) finish() {
	for range 200 {
		if len(w.out) > 0 {
			w.answer(0, true, false)
			continue
		}
		switch w.r.Phase() {
		case PhaseStopped:
			return
		default:
			w.take(w.r.Stop(w.now))
		}
		if n := w.r.Next(); len(w.out) == 0 && n >= 0 {
			w.pass(max(n-w.now, 0))
		}
	}
	w.t.Fatalf("not stopped in the end: phase %s, %s, %+v", w.r.Phase(), w.r.Failure(), w.r.Resources())
}

// TestRunnerSilence never answers anything: every phase must still end by itself.
func TestRunnerSilence(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := &world{t: t, last: map[ids.Resource]*story{}}
		w.r = NewRunner("web", w.list(t), 5*time.Second, 4*time.Second)
		w.r.SetParallel(rapid.Bool().Draw(t, "parallel"))
		n := len(w.lists[0])
		w.take(w.r.Start(0, 7, false))
		if rapid.Bool().Draw(t, "stop") {
			w.take(w.r.Stop(0))
		}
		for range 30 { // checks of three kinds may come due before
			p := w.r.Phase()
			if p == PhaseStopFailed || (n == 0 && (p == PhaseRunning || p == PhaseStopped)) {
				return
			}
			w.pass(w.r.Next() - w.now)
		}
		t.Fatalf("still %s at %v", w.r.Phase(), w.now)
	})
}
