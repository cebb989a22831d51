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
	// An idle two-core host takes 1.8 s, and the scenarios still pass at 3.8 s.
	benchmarkLimit = 4500 * time.Millisecond
	// benchmarkTimeout is long, because a round during which the host stalls is a measurement, not an error.
	benchmarkTimeout = 5 * time.Minute
)

// Benchmark runs a fixed workload on all machines concurrently and returns how long it took. Call it before
// picket runs on them.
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
	for range l.Machines {
		if err := <-errs; err != nil {
			return took, err
		}
	}
	return took, nil
}
