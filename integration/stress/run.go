package main

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// Modes of a run.
const (
	modeRealtime = "realtime" // every thread of the daemons is SCHED_RR, as picket.service has it
	modeOrdinary = "ordinary" // nothing is asked for: nice 0
)

// runResult is one run and what came of it.
type runResult struct {
	Mode                     string
	Threads, RealtimeThreads int
	Fences, Elections        int
	Moves                    int
	MaxOwners                int
	Observations             int
	Violations               int
	Delays                   map[string]int // lateness class -> how often a daemon said so
	MaxDelay                 time.Duration
	LinksDead                int
	Outage                   time.Duration        // longest time without an answer
	Entries                  uint64               // log entries that were committed
	Wake, Sync               harness.Distribution // ms
	EventLog                 []string             // the events that should not have been, for the reader
}

// failures says what was not as it must be.
func (r runResult) failures() []string {
	var out []string
	if r.Fences > 0 {
		out = append(out, fmt.Sprintf("%d needless fences", r.Fences))
	}
	if r.MaxOwners > 1 || r.Violations > 0 {
		out = append(out, fmt.Sprintf("the address had up to %d owners at one time, %d violations", r.MaxOwners, r.Violations))
	}
	if r.Observations == 0 {
		out = append(out, "nothing was observed")
	}
	if r.Mode == modeRealtime && (r.Elections > 0 || r.Moves > 0) {
		out = append(out, fmt.Sprintf("%d elections, %d moves", r.Elections, r.Moves))
	}
	if r.Mode == modeRealtime && r.RealtimeThreads < r.Threads {
		out = append(out, fmt.Sprintf("only %d of %d threads of the daemons were realtime: run it as root", r.RealtimeThreads, r.Threads))
	}
	return out
}

// minReportedDelayMS is the least lateness, in ms, that a daemon tells of; with timing default it is 100.
const minReportedDelayMS = 50

// delayBucketsMS are the upper ends of the classes of lateness, in ms.
var delayBucketsMS = []int{100, 200, 400, 600, 1000}

func delayBucketName(d time.Duration) string {
	low := minReportedDelayMS
	for _, c := range delayBucketsMS {
		if d < time.Duration(c)*time.Millisecond {
			return fmt.Sprintf("%d-%d ms", low, c)
		}
		low = c
	}
	return fmt.Sprintf("%d ms and more", low)
}

// runMode forms a cluster, burdens the machine and looks at what the cluster did.
func runMode(ctx context.Context, o options, mode string) (runResult, error) {
	r := runResult{Mode: mode, Delays: map[string]int{}}
	// Beside the results, not in /tmp, which may be no disk.
	dir := filepath.Join(o.out, "lab-"+mode)
	nodes := []string{"node1", "node2", "node3"}
	file := cluster.ConfigFile(nodes, "", "")
	b, err := harness.Form(ctx, dir, cluster.Options{
		File: cluster.WithTiming(file, "default"),
		Lab:  netlab.Options{Nodes: nodes, Picket: o.picket},
	})
	if err != nil {
		return r, err
	}
	defer b.Close()
	if mode == modeRealtime {
		if err := harness.MakeDaemonsRealtime(); err != nil {
			return r, err
		}
	}
	if err := b.Apply(ctx, cluster.WithTiming(file, o.timing)); err != nil {
		return r, err
	}
	if err := harness.Sleep(ctx, 5*time.Second); err != nil {
		return r, err
	}
	if err := r.measureUnderLoad(ctx, o, b); err != nil {
		return r, err
	}
	if f := r.failures(); len(f) > 0 {
		fmt.Printf(
			"its logs are in %s\n",
			b.SaveEvidence(ctx, filepath.Join(o.out, "failure-"+mode), "a busy machine, "+mode, f, r.EventLog),
		)
	}
	return r, nil
}

// measureUnderLoad looks before, during and after.
func (r *runResult) measureUnderLoad(ctx context.Context, o options, c *harness.Testbed) error {
	before, err := moveGroupOffLeader(ctx, c.Cluster)
	if err != nil {
		return err
	}
	fences, err := c.Fences(ctx)
	if err != nil {
		return err
	}
	events, err := c.Events(ctx)
	if err != nil {
		return err
	}
	grants := len(cluster.Grants(events, cluster.WebGroup))
	from, began := check.Now(), time.Now()
	l, err := startLoad(o, c.Dir, o.duration)
	if err != nil {
		return err
	}
	for time.Since(began) < o.duration && err == nil {
		err = harness.Sleep(ctx, min(20*time.Second, o.duration-time.Since(began)))
		if err == nil {
			_, err = c.Events(ctx) // a daemon keeps its newest few thousand only
		}
	}
	to := check.Now()
	r.Threads, r.RealtimeThreads = harness.CountRealtimeThreads()
	r.Wake, r.Sync = l.stop()
	if err != nil {
		return err
	}
	return r.collectResults(ctx, c, before, len(fences), grants, from, to, began)
}

// moveGroupOffLeader sees to it that the leader owns nothing: otherwise the cluster would soon hand the leadership to
// a node that does not, and that counts as an election here.
func moveGroupOffLeader(ctx context.Context, c *cluster.Cluster) (cluster.Status, error) {
	s, err := c.AwaitOK(ctx, 30*time.Second)
	if err != nil || s.Group(cluster.WebGroup).Owner != s.Leader {
		return s, err
	}
	for _, n := range c.Nodes {
		if n != s.Leader {
			if _, err := c.MustPicket(ctx, n, "group", "move", cluster.WebGroup, "--to", n); err != nil {
				return s, err
			}
			break
		}
	}
	return c.Await(ctx, 30*time.Second, func(s cluster.Status) string {
		if s.Group(cluster.WebGroup).Owner == s.Leader {
			return "a leader that owns nothing"
		}
		return c.HealthProblems(s)
	})
}

// collectResults compares what is with what was.
func (r *runResult) collectResults(
	ctx context.Context,
	c *harness.Testbed,
	before cluster.Status,
	fences, grants int,
	from, to int64,
	began time.Time,
) error {
	after, err := c.Status(ctx)
	if err != nil {
		return err
	}
	list, err := c.Fences(ctx)
	if err != nil {
		return err
	}
	r.Fences, r.Elections = len(list)-fences, int(after.Term-before.Term)
	r.Entries = after.Index - before.Index
	events, err := c.Events(ctx)
	if err != nil {
		return err
	}
	if after.Group(cluster.WebGroup).Epoch != before.Group(cluster.WebGroup).Epoch {
		r.Moves = max(1, len(cluster.Grants(events, cluster.WebGroup))-grants)
	}
	r.countEvents(events, began)
	gap, err := c.Outage(ctx, from, to)
	if err != nil {
		return err
	}
	r.Outage = gap.Length()
	// An observer that was not run for a second is no news here: the machine is meant to be that busy.
	rep, err := c.CheckHistory(ctx, check.Options{MaxGap: 10 * time.Second})
	if err != nil {
		return err
	}
	r.MaxOwners, r.Observations, r.Violations = rep.MaxOwners, rep.Observations, len(rep.Violations)
	return nil
}

var delayPattern = regexp.MustCompile(`ran (\S+) late`)

// countEvents counts what the daemons said since the load began.
func (r *runResult) countEvents(list []cluster.Event, began time.Time) {
	for _, e := range list {
		if e.Time.Before(began) {
			continue
		}
		switch {
		case e.Code == "LOOP_LATE":
			m := delayPattern.FindStringSubmatch(e.Text)
			if m == nil {
				continue
			}
			d, err := time.ParseDuration(m[1])
			if err != nil {
				continue
			}
			r.Delays[delayBucketName(d)]++
			r.MaxDelay = max(r.MaxDelay, d)
		case e.Code == "LINK_DEAD":
			r.LinksDead++
			r.logEvent(e)
		case e.Kind == "fence" || e.Kind == "group":
			r.logEvent(e)
		}
	}
}

func (r *runResult) logEvent(e cluster.Event) {
	if len(r.EventLog) < 40 {
		r.EventLog = append(r.EventLog, fmt.Sprintf("%s %s: %s [%s]", e.Time.UTC().Format("15:04:05.000"), e.From, e.Text, e.Code))
	}
}
