package vmlab

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// What a shell counts to, and in which time three machines at once have to be done with it. TCG translates every
// instruction, so a computer that is slow today, or shares its processors with others, runs machines whose daemons
// cannot keep any timing: a cluster on them proves nothing.
const (
	benchmarkIterations = 40_000
	// A calm computer of two cores takes 1.8 s. On one that took 3.8 s everything held, except that a daemon which
	// begins anew may need longer than the watchdog gives it: at 2.6 and 2.8 s it was back in time, at 3.1 s once in
	// two tries.
	benchmarkSlow  = 2600 * time.Millisecond
	benchmarkLimit = 4500 * time.Millisecond
)

// SlowReason says why a daemon cannot be back in time on these machines, or "".
func (l *Lab) SlowReason() string {
	if l.bestBenchmark <= benchmarkSlow {
		return ""
	}
	return fmt.Sprintf("with three machines running, a task that should take at most %[2]v takes %[1]v, so a restarted daemon cannot return before it is declared unreachable or its watchdog resets the machine",
		l.bestBenchmark.Round(10*time.Millisecond), benchmarkSlow)
}

// Benchmark has all machines do a fixed piece of work at the same time, before anything of picket runs on them, and returns
// how long it took. Slow goes by the best of them.
func (l *Lab) Benchmark(ctx context.Context) (time.Duration, error) {
	errs := make(chan error, len(l.Machines))
	var wg sync.WaitGroup
	began := time.Now()
	for _, m := range l.Machines {
		wg.Go(func() {
			a, err := m.Exec(ctx, "sh", "-c", fmt.Sprintf("i=0; while [ $i -lt %d ]; do i=$((i+1)); done", benchmarkIterations))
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
