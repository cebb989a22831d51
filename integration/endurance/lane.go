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

// stepTimeout bounds a step, whatever it waits for.
const stepTimeout = 3 * time.Minute

// step is one thing that is done to the cluster, so many times in each round of its lane.
type step struct {
	name  string
	times int
	do    func(context.Context, *rand.Rand) error
}

// lane plays its steps one after the other, at most one in each pace. Lanes play side by side.
type lane struct {
	pace  time.Duration
	steps []step
}

func lanes(bed *harness.Testbed) []lane {
	return []lane{
		{time.Second, (&operator{bed: bed}).steps()},
		{8 * time.Second, faults(bed)},
		{5 * time.Second, clients(bed)},
	}
}

// play shuffles whole rounds, so that every part of a run has the same load and parts can be compared.
func (l lane) play(ctx context.Context, seed, number uint64, t *tally) {
	var round []step
	for _, s := range l.steps {
		for range s.times {
			round = append(round, s)
		}
	}
	order, choice := rand.New(rand.NewPCG(seed, 2*number)), rand.New(rand.NewPCG(seed, 2*number+1))
	for {
		for _, i := range order.Perm(len(round)) {
			began := time.Now()
			bounded, cancel := context.WithTimeout(ctx, stepTimeout)
			err := round[i].do(bounded, choice)
			cancel()
			if ctx.Err() != nil {
				return
			}
			t.add(round[i].name, began, err)
			if harness.Sleep(ctx, l.pace-time.Since(began)) != nil {
				return
			}
		}
	}
}

func pick[T any](r *rand.Rand, of []T) T { return of[r.IntN(len(of))] }

// count is how often a step was played, and how often it did what it should.
type count struct{ played, ok int }

// tally counts the steps, and writes each down.
type tally struct {
	mu     sync.Mutex
	log    io.Writer
	counts map[string]count
}

func (t *tally) add(name string, began time.Time, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, outcome := t.counts[name], "ok"
	c.played++
	if err == nil {
		c.ok++
	} else {
		outcome = "FAILED " + strings.Join(strings.Fields(err.Error()), " ")
	}
	t.counts[name] = c
	fmt.Fprintf(t.log, "%s %5.1fs %s: %s\n", began.UTC().Format(time.TimeOnly), time.Since(began).Seconds(), name, outcome)
}
