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

// The scheduling modes of a run.
const (
	modeRealtime = "realtime" // every daemon thread uses SCHED_RR, as under picket.service
	modeOrdinary = "ordinary" // the daemons run at nice 0, without any special scheduling
)

// A runResult holds the measurements of one run.
type runResult struct {
	Mode                     string
	Threads, RealtimeThreads int
	Fences, Elections        int
	Moves                    int
	MaxOwners                int
	Observations             int
	Violations               int
	Delays                   map[string]int // the number of scheduling delays that the daemons reported, by bucket
	MaxDelay                 time.Duration
	LinksDead                int
	Outage                   time.Duration        // the longest time for which the client got no response
	Entries                  uint64               // the number of Raft log entries committed
	Wake, Sync               harness.Distribution // scheduling delays and fsync durations, in ms
	EventLog                 []string             // the unexpected events, for the report
}

// failures describes each requirement that the run did not meet.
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

// minReportedDelayMS is the shortest scheduling delay that a daemon can report. With the default timing
// profile, the threshold is 100 ms.
const minReportedDelayMS = 50

// delayBucketsMS holds the upper bounds of the histogram buckets for scheduling delays.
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

// measureSchedulingMode forms a cluster, loads the machine, and measures how the cluster reacts in the given scheduling mode.
func measureSchedulingMode(ctx context.Context, o options, mode string) (runResult, error) {
	r := runResult{Mode: mode, Delays: map[string]int{}}
	// The lab is created next to the results, because the temporary directory may not be on a disk.
	dir := filepath.Join(o.out, "lab-"+mode)
	nodes := []string{"node1", "node2", "node3"}
	file := cluster.ConfigText(nodes, "", "")
	b, err := harness.FormCluster(ctx, dir, cluster.Options{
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
			b.StopAndSaveEvidence(ctx, filepath.Join(o.out, "failure-"+mode), "a busy machine, "+mode, f, r.EventLog),
		)
	}
	return r, nil
}

// measureUnderLoad records the state of the cluster, runs the load, and then fills in r.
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
			_, err = c.Events(ctx) // Collect regularly: a daemon keeps only its newest few thousand events.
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

// moveGroupOffLeader ensures that the leader owns no group. Otherwise the cluster would soon transfer the
// leadership to a node without groups, which would count as an election.
func moveGroupOffLeader(ctx context.Context, c *cluster.Cluster) (cluster.Status, error) {
	s, err := c.AwaitHealthy(ctx, 30*time.Second)
	if err != nil || s.Group(cluster.WebGroup).Owner != s.Leader {
		return s, err
	}
	for _, n := range c.Nodes {
		if n != s.Leader {
			if _, err := c.PicketChecked(ctx, n, "group", "move", cluster.WebGroup, "--to", n); err != nil {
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

// collectResults fills in r by comparing the current state of the cluster with the state before the load.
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
	gap, err := c.LongestOutage(ctx, from, to)
	if err != nil {
		return err
	}
	r.Outage = gap.Length()
	// The machine is overloaded on purpose, so an observer may well not be scheduled for a second.
	rep, err := c.CheckHistory(ctx, check.Options{MaxGap: 10 * time.Second})
	if err != nil {
		return err
	}
	r.MaxOwners, r.Observations, r.Violations = rep.MaxOwners, rep.Observations, len(rep.Violations)
	return nil
}

var delayPattern = regexp.MustCompile(`ran (\S+) late`)

// countEvents counts the events that the daemons have reported since the load began.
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
