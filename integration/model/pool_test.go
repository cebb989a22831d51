package model

import (
	"hash/maphash"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/model/internal/search"
	"github.com/picket-ha/picket/resources"
)

// The bounds of the pool model, in polls.
const poolLimit, poolHorizon = 2, 9

// poolWorld is a connection pool and the daemons that watch it. A request to pause can arrive at any time, because it may be
// delayed beyond the death of its sender. There is no Raft log, because the rule must hold without quorum.
type poolWorld struct {
	now    time.Duration
	paused bool
	nodes  [2]struct {
		down  bool
		timer resources.PauseTimer
		// The remaining fields are known only to the checker and the mutants.
		sawPaused int  // consecutive polls that have found the pool paused
		began     bool // this process has begun the pause
	}
	endedEarly bool
}

// poolObserver is resources.PauseTimer.Observe for node i, or a mutant of it.
type poolObserver func(w *poolWorld, i int) bool

func observePool(w *poolWorld, i int) bool {
	return w.nodes[i].timer.Observe(w.now, w.paused, poolLimit)
}

func (observe poolObserver) next(w poolWorld, _ bool, yield func(string, poolWorld)) {
	for i := range w.nodes {
		next := w
		next.paused, next.nodes[i].began = true, !w.nodes[i].down
		yield("a request to pause arrives", next)
		next = w
		next.nodes[i] = poolWorld{}.nodes[i]
		next.nodes[i].down = !w.nodes[i].down
		yield("a daemon dies or starts", next)
	}
	next := w
	next.paused = false
	yield("the group starts and resumes the pool", next)
	if w.now < poolHorizon {
		yield("the daemons poll", observe.poll(w))
	}
}

func (observe poolObserver) poll(w poolWorld) poolWorld {
	w.now++
	for i := range w.nodes {
		n := &w.nodes[i]
		if n.down {
			continue
		}
		n.sawPaused++
		if observe(&w, i) {
			w.paused, w.endedEarly = false, w.endedEarly || n.sawPaused <= poolLimit
			observe(&w, i) // The daemon reads the result back.
		}
		if !w.paused {
			n.sawPaused = 0
		}
	}
	return w
}

// TestEveryScheduleOfPoolPauses checks that a pause ends when any one daemon has watched it for the limit, and no sooner.
func TestEveryScheduleOfPoolPauses(t *testing.T) {
	for name, tt := range map[string]struct {
		observe  poolObserver
		violated bool
	}{
		"all rules":                            {observePool, false},
		"only the process that paused resumes": {func(w *poolWorld, i int) bool { return observePool(w, i) && w.nodes[i].began }, true},
		"the timer outlasts a pause":           {func(w *poolWorld, i int) bool { return w.paused && observePool(w, i) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			seed := maphash.MakeSeed()
			stats, path := search.Graph[poolWorld, string]{
				Next: tt.observe.next,
				Hash: func(w poolWorld) uint64 { return maphash.Comparable(seed, w) },
				Bad: func(w poolWorld) bool {
					return w.endedEarly || max(w.nodes[0].sawPaused, w.nodes[1].sawPaused) > poolLimit
				},
			}.Search([]poolWorld{{}}, search.Unlimited)
			logSearch(t, stats, nil)
			if (path != nil) != tt.violated {
				t.Errorf("got the violation %+v; want one: %t", path, tt.violated)
			}
		})
	}
}
