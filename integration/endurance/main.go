// Endurance keeps one cluster of three real daemons busy for hours and shows that what they use stays flat: memory,
// descriptors, goroutines, processes, disk.
//
//	go run ./integration/endurance -picket bin/picket -for 2h -out out/endurance
//
// The daemons of node1 and node2 live as long as the run, and are the ones that are measured: a restart would hide a
// leak. node3 takes the faults that end a daemon. samples.csv and steps.log grow meanwhile, to be watched.
// With -pair the cluster has two nodes and a witness vote: node1 is measured, and node2 takes those faults.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
)

// options is the command line.
type options struct {
	picket, out              string
	duration, sampleInterval time.Duration
	seed                     uint64
}

func main() {
	netlab.Reexec()
	var o options
	flag.StringVar(&o.picket, "picket", "bin/picket", "picket binary")
	flag.StringVar(&o.out, "out", "out/endurance", "directory for the results")
	flag.DurationVar(&o.duration, "for", 2*time.Hour, "duration of the test")
	flag.DurationVar(&o.sampleInterval, "every", 10*time.Second, "interval between samples")
	flag.Uint64Var(&o.seed, "seed", 1, "random seed that selects the steps")
	pair := flag.Bool("pair", false, "use two nodes and a witness vote instead of three nodes")
	flag.Parse()
	if *pair {
		useTwoNodes()
	}
	harness.Main("endurance", func(ctx context.Context) (bool, error) {
		r, err := runEndurance(ctx, o)
		return len(r.failures()) == 0, err
	})
}

// runEndurance plays the run and writes its report. What was played counts even if it was cut short.
func runEndurance(ctx context.Context, o options) (result, error) {
	r := result{opt: o, began: time.Now()}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return r, fmt.Errorf("create the results directory: %w", err)
	}
	log, err := os.Create(filepath.Join(o.out, "steps.log"))
	if err != nil {
		return r, err
	}
	defer log.Close()
	csv, err := os.Create(filepath.Join(o.out, "samples.csv"))
	if err != nil {
		return r, err
	}
	defer csv.Close()
	bed, err := formCluster(ctx, o)
	if err != nil {
		return r, err
	}
	defer bed.Close()

	s := &sampler{bed: bed, opt: o, csv: csv}
	t := &stepRecorder{log: log, counts: map[string]stepCount{}}
	runCtx, stop := context.WithTimeout(ctx, o.duration)
	defer stop()
	var wg sync.WaitGroup
	for i, l := range newLanes(bed) {
		wg.Go(func() { l.run(runCtx, o.seed, uint64(i), t) })
	}
	s.run(runCtx)
	wg.Wait()
	r.samples, r.steps, r.interrupted = s.samples, t.counts, ctx.Err() != nil

	ctx = context.WithoutCancel(ctx)
	s.saveProfiles(ctx, "end")
	if err := restoreHealth(ctx, bed); err != nil {
		r.healthError = err.Error()
	}
	s.detectRestarts(ctx)
	r.restarted = s.restarted
	// The observers look rarely and share a busy machine for hours: two stays that overlap are a proof all the same.
	r.observed, err = bed.CheckHistory(ctx, check.Options{LockGrace: 5 * time.Second, MaxGap: time.Minute})
	if err != nil {
		r.observed.NotObserved = []string{err.Error()}
	}
	err = harness.WriteReport(o.out, "endurance", r.markdown())
	if failures := r.failures(); len(failures) > 0 {
		var observerReport strings.Builder
		_ = r.observed.Write(&observerReport) // a strings.Builder does not fail
		fmt.Println("the lab is kept in", bed.SaveEvidence(ctx, filepath.Join(o.out, "failure"), "endurance", failures, []string{observerReport.String()}))
	}
	return r, err
}
