package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/harness"
)

// stepTimeout limits the duration of any step.
const stepTimeout = 3 * time.Minute

// A step is one action on the cluster. It runs perRound times in each round of its lane.
type step struct {
	name     string
	perRound int
	run      func(context.Context, *rand.Rand) error
}

// A lane runs its steps sequentially, starting at most one in each interval. Lanes run concurrently with each
// other.
type lane struct {
	interval time.Duration
	steps    []step
}

func newLanes(bed *harness.Testbed) []lane {
	return []lane{
		{time.Second, (&operator{bed: bed}).steps()},
		{8 * time.Second, faultSteps(bed)},
		{5 * time.Second, clientSteps(bed)},
	}
}

// run runs the lane's steps until ctx is done. It shuffles whole rounds, so that every part of a run has the
// same load and the parts can be compared.
func (l lane) run(ctx context.Context, seed, number uint64, t *stepRecorder) {
	var round []step
	for _, s := range l.steps {
		for range s.perRound {
			round = append(round, s)
		}
	}
	order, choice := rand.New(rand.NewPCG(seed, 2*number)), rand.New(rand.NewPCG(seed, 2*number+1))
	for {
		for _, i := range order.Perm(len(round)) {
			began := time.Now()
			bounded, cancel := context.WithTimeout(ctx, stepTimeout)
			err := round[i].run(bounded, choice)
			cancel()
			if ctx.Err() != nil {
				return
			}
			t.add(round[i].name, began, err)
			if harness.Sleep(ctx, l.interval-time.Since(began)) != nil {
				return
			}
		}
	}
}

func pick[T any](r *rand.Rand, choices []T) T { return choices[r.IntN(len(choices))] }

// A stepCount records how often a step ran and how often it succeeded.
type stepCount struct{ total, ok int }

// A stepRecorder counts the steps and logs each one.
type stepRecorder struct {
	mu     sync.Mutex
	log    io.Writer
	counts map[string]stepCount
}

func (t *stepRecorder) add(name string, began time.Time, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, outcome := t.counts[name], "ok"
	c.total++
	if err == nil {
		c.ok++
	} else {
		outcome = "FAILED " + strings.Join(strings.Fields(err.Error()), " ")
	}
	t.counts[name] = c
	fmt.Fprintf(t.log, "%s %5.1fs %s: %s\n", began.UTC().Format(time.TimeOnly), time.Since(began).Seconds(), name, outcome)
}
