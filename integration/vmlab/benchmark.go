package vmlab

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// The benchmark is a shell loop that all three machines run at the same time. TCG translates every instruction,
// so on a slow or busy host the daemons cannot meet any of their timeouts, and a test of the cluster would be
// meaningless. Tests are skipped if the benchmark takes longer than benchmarkLimit.
const (
	benchmarkIterations = 40_000
	// benchmarkSlow is the time above which a restarted daemon may not return before the watchdog expires. An
	// idle two-core host takes 1.8 s. The daemon returned in time at 2.6 s and 2.8 s, and in one of two
	// attempts at 3.1 s. Everything else still worked at 3.8 s.
	benchmarkSlow  = 2600 * time.Millisecond
	benchmarkLimit = 4500 * time.Millisecond
	// benchmarkTimeout is long, because a round during which the host stalls is a measurement, not an error.
	benchmarkTimeout = 5 * time.Minute
)

// TooSlowReason explains why the machines are too slow for a restarted daemon to return in time, or returns "" if
// they are fast enough.
func (l *Lab) TooSlowReason() string {
	if l.bestBenchmark <= benchmarkSlow {
		return ""
	}
	return fmt.Sprintf("with three machines running, a task that should take at most %[2]v takes %[1]v, so a restarted daemon cannot return before it is declared unreachable or its watchdog resets the machine",
		l.bestBenchmark.Round(10*time.Millisecond), benchmarkSlow)
}

// Benchmark runs a fixed workload on all machines concurrently and returns how long it took. Call it before
// picket runs on them. TooSlowReason uses the best result so far.
func (l *Lab) Benchmark(ctx context.Context) (time.Duration, error) {
	errs := make(chan error, len(l.Machines))
	var wg sync.WaitGroup
	began := time.Now()
	for _, m := range l.Machines {
		wg.Go(func() {
			loop := fmt.Sprintf("i=0; while [ $i -lt %d ]; do i=$((i+1)); done", benchmarkIterations)
			a, err := m.Do(ctx, proto.Request{Argv: []string{"sh", "-c", loop}, TimeoutMS: benchmarkTimeout.Milliseconds()})
			if err == nil && a.Exit != 0 {
				err = fmt.Errorf("%s: count: exit %d: %s", m.Name, a.Exit, a.Err)
			}
			errs <- err
		})
	}
	wg.Wait()
	took := time.Since(began)
	if l.bestBenchmark == 0 || took < l.bestBenchmark {
		l.bestBenchmark = took
	}
	for range l.Machines {
		if err := <-errs; err != nil {
			return took, err
		}
	}
	return took, nil
}
