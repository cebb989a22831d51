// Stress runs a healthy three-node cluster with default timing on an overloaded machine, with busy loops on
// every core, constant page faults, and constant fsync calls on the disk that holds the Raft logs. Nothing in the cluster is broken,
// so every fence, election or move is unnecessary. The test runs twice, with and without realtime scheduling
// for the daemons, and prints both results.
//
//	go run ./integration/stress -picket bin/picket -for 10m
//
// The exit code is 0 if neither run had a fence, a daemon that ended, or an address or a database that stopped answering, and the realtime run had
// no election and no move.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
)

// options holds the command-line flags.
type options struct {
	picket, out   string
	duration      time.Duration
	burners       int
	writers       int
	allocators    int
	peers         bool
	postgres      bool
	modes, timing string
}

// The default load causes a load average of about 50.
const defaultBurners, defaultWriters, defaultAllocators = 42, 4, 4

func main() {
	netlab.Reexec()
	if runLoadIfRequested() {
		return
	}
	var o options
	flag.StringVar(&o.picket, "picket", "bin/picket", "picket binary")
	flag.StringVar(&o.out, "out", "out/stress", "directory for the results")
	flag.DurationVar(&o.duration, "for", 10*time.Minute, "how long each of the two runs lasts")
	flag.IntVar(&o.burners, "burners", defaultBurners, "busy loops")
	flag.IntVar(&o.writers, "writers", defaultWriters, "writers that fsync")
	flag.IntVar(&o.allocators, "allocators", defaultAllocators, "processes that keep filling and freeing 512 MiB of memory")
	flag.BoolVar(&o.postgres, "postgres", true, "also run a replicated PostgreSQL database, which requires root")
	flag.BoolVar(&o.peers, "peers", true, "also run keepalived and Pacemaker during the realtime run")
	flag.StringVar(&o.modes, "modes", "both", "realtime, ordinary or both")
	flag.StringVar(&o.timing, "timing", "default", "timing profile of the cluster")
	flag.Parse()
	harness.Main("stress", func(ctx context.Context) (bool, error) { return runStress(ctx, o) })
}

// runStress runs each selected mode, writes the report, and reports whether all runs passed.
func runStress(ctx context.Context, o options) (bool, error) {
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return false, fmt.Errorf("create the results directory: %w", err)
	}
	began := time.Now()
	var runs []runResult
	for _, m := range []string{modeRealtime, modeOrdinary} {
		if o.modes != "both" && o.modes != m {
			continue
		}
		fmt.Printf("== %s: %s of %d busy loops, %d allocators and %d fsync writers, timing %s\n",
			m, o.duration, o.burners, o.allocators, o.writers, o.timing)
		r, err := measureSchedulingMode(ctx, o, m)
		if err != nil {
			return false, fmt.Errorf("run %s: %w", m, err)
		}
		runs = append(runs, r)
	}
	if len(runs) == 0 {
		return false, fmt.Errorf("unknown mode %q: use realtime, ordinary or both", o.modes)
	}
	if err := harness.WriteReport(o.out, "stress", markdown(o, began, runs)); err != nil {
		return false, err
	}
	ok := true
	for _, r := range runs {
		for _, f := range r.failures() {
			ok = false
			fmt.Printf("FAILED, %s: %s\n", r.Mode, f)
		}
	}
	return ok, nil
}
