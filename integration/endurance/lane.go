package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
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

// clientSteps returns steps that act as clients of a daemon, most of them badly behaved. Only one runs at a
// time, so their load is constant throughout the run.
func clientSteps(bed *harness.Testbed) []step {
	shell := func(line string, codes ...int) func(context.Context, *rand.Rand) error {
		return func(ctx context.Context, r *rand.Rand) error {
			return runOnNode(ctx, bed, pick(r, measuredNodes), codes, "sh", "-c", line)
		}
	}
	steps := []step{
		{"follower killed", 2, shell("timeout -s KILL 2 picket events --follow --since 1s >/dev/null", 137)},
		{"follower never read", 1, shell("timeout -s KILL 8 picket events --follow --json --since 2m | sleep 8", 0)},
	}
	if _, err := exec.LookPath("curl"); err != nil {
		return steps
	}
	const halfRequest = "curl -s -m 1 --unix-socket /run/picket/picket.sock -H 'Content-Type: application/json' " +
		"-H 'Content-Length: 999' -d '{' http://picket/v1/operate"
	return append(steps,
		step{"request abandoned", 2, shell(halfRequest, 28)}, // curl's exit code for a timeout
		step{"scrape", 2, func(ctx context.Context, r *rand.Rand) error {
			return runOnNode(ctx, bed, netlab.Client, []int{0},
				"curl", "-sSf", "-m", "5", "--noproxy", "*", "-o", "/dev/null", "http://"+metricsAddr(pick(r, measuredNodes))+"/metrics")
		}})
}
