// Endurance keeps a cluster of three real daemons busy for hours, and checks that their use of memory, file
// descriptors, goroutines, processes and disk space does not grow.
//
//	go run ./integration/endurance -picket bin/picket -for 2h -out out/endurance
//
// The daemons of node1 and node2 are measured. They must run for the whole test, because a restart would hide a
// leak. Faults that end a daemon are injected only into node3. The files samples.csv and steps.log are written
// during the run, so you can follow its progress. With -pair, the cluster has two nodes and a witness vote:
// node1 is measured, and node2 receives those faults.
package main

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
)

// options holds the command-line flags.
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

// runEndurance runs the test and writes its report. If the run is interrupted, the report covers the part that
// was completed.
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
	// The observers poll infrequently and share a busy machine for hours, so long gaps are tolerated. Two
	// ownership intervals that overlap still prove a violation.
	r.observed, err = bed.CheckHistory(ctx, check.Options{LockGrace: 5 * time.Second, MaxGap: time.Minute})
	if err != nil {
		r.observed.NotObserved = []string{err.Error()}
	}
	err = harness.WriteReport(o.out, "endurance", r.markdown())
	if failures := r.failures(); len(failures) > 0 {
		var observerReport strings.Builder
		_ = r.observed.Write(&observerReport) // Writing to a strings.Builder cannot fail.
		fmt.Println("the lab is kept in", bed.StopAndSaveEvidence(ctx, filepath.Join(o.out, "failure"), "endurance", failures, []string{observerReport.String()}))
	}
	return r, err
}

func (r result) markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "## Endurance\n\n%s\n\n", harness.Provenance(fmt.Sprintf("FOR=%s make endurance", r.opt.duration), r.began))
	warm, _ := warmUpTime(r.samples, r.opt.duration)
	fmt.Fprintf(&b, "The tables exclude a warm-up of %s. They show the 10th percentile of the first and the last third of the remaining "+
		"samples, and the maximum of the whole run.\n\n", warm.Round(time.Second))
	for _, node := range measuredNodes {
		for _, as := range comparableRoles(r.samples, node, warm) {
			rows := [][]string{{fmt.Sprintf("%s as %s", node, as), "first", "last", "maximum", "allowed increase"}}
			for _, f := range metrics {
				t := computeTrend(r.samples, node, as, f.name, warm)
				rows = append(rows, []string{f.name, fmt.Sprintf("%.0f", t.early), fmt.Sprintf("%.0f", t.late),
					fmt.Sprintf("%.0f", t.peak), fmt.Sprintf("%.0f", f.tolerance)})
			}
			b.WriteString(harness.Table(rows...) + "\n")
		}
	}

	var steps []string
	for _, name := range slices.Sorted(maps.Keys(r.steps)) {
		steps = append(steps, fmt.Sprintf("%s %d/%d", name, r.steps[name].ok, r.steps[name].total))
	}
	all, index := r.totalSteps(), 0.0
	for _, s := range r.samples {
		index = max(index, s.index)
	}
	fmt.Fprintf(&b, "%d of %d steps succeeded (seed %d) and produced %.0f Raft log entries: %s.\n\n",
		all.ok, all.total, r.opt.seed, index, strings.Join(steps, "; "))
	fmt.Fprintf(&b, "The observers: %s\n\n", r.observed.Summary())
	failures := r.failures()
	for _, f := range failures {
		fmt.Fprintf(&b, "* FAILED: %s\n", f)
	}
	if len(failures) == 0 {
		b.WriteString("No measurement increased beyond its limit, no measured daemon restarted, and the cluster was healthy at the end.\n")
	}
	return b.String()
}
