package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// The scheduling modes of a run.
const (
	modeRealtime = "realtime" // every daemon thread uses SCHED_RR, as under picket.service
	modeOrdinary = "ordinary" // the daemons run at nice 0, without any special scheduling
)

// echoInterval is the time between two requests of the client to the same address.
const echoInterval = 10 * time.Millisecond

// maxObserverGap is long because the machine is overloaded on purpose, so an observer may well not be scheduled for a second.
const maxObserverGap = 10 * time.Second

// A runResult holds the measurements of one run.
type runResult struct {
	Mode                     string
	Threads, RealtimeThreads int
	Fences, Elections        int
	Moves                    int
	DaemonsEnded             int             // the number of daemons that were killed, or whose machine was reset
	Load                     float64         // the load average at the end
	Database                 *databaseResult // nil if the run had no database
	MaxOwners                int
	Observations             int
	Violations               int
	Delays                   map[string]int // the number of scheduling delays that the daemons reported, by bucket
	MaxDelay                 time.Duration
	LinksDead                int
	Echo                     echoResult
	Expired                  int // how often a daemon reported that its addresses had expired
	// LeaderMargins and FollowerMargins hold the shortest time that was left until the deadline of each address, by the
	// role that its owner had at the start.
	LeaderMargins, FollowerMargins []time.Duration
	Entries                        uint64               // the number of Raft log entries committed
	Wake, Sync                     harness.Distribution // scheduling delays and fsync durations, in ms
	Peers                          []peerResult
	EventLog                       []string // the unexpected events, for the report
}

// failures describes each requirement that the run did not meet.
func (r runResult) failures() []string {
	var out []string
	if r.Fences > 0 {
		out = append(out, fmt.Sprintf("%d needless fences", r.Fences))
	}
	if r.DaemonsEnded > 0 {
		out = append(out, fmt.Sprintf("%d daemons ended", r.DaemonsEnded))
	}
	if db := r.Database; db != nil && (db.Failure != "" || db.Commits == 0) {
		out = append(out, fmt.Sprintf("the database failed after %d commits: %s", db.Commits, db.Failure))
	}
	if r.MaxOwners > 1 || r.Violations > 0 {
		out = append(out, fmt.Sprintf("the address had up to %d owners at one time, %d violations", r.MaxOwners, r.Violations))
	}
	if r.Echo.Unanswered > 0 {
		out = append(out, fmt.Sprintf("an address was silent for up to %s: %d unanswered requests", r.Echo.Silence, r.Echo.Unanswered))
	}
	if r.Expired > 0 || slices.ContainsFunc(slices.Concat(r.LeaderMargins, r.FollowerMargins), func(d time.Duration) bool { return d <= 0 }) {
		out = append(out, "an address expired on a healthy owner")
	}
	if r.Observations == 0 || r.Echo.Answered == 0 {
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
	file, vips := clusterConfig(nodes)
	lab := netlab.Options{Nodes: nodes, Picket: o.picket, EchoEvery: echoInterval}
	version, err := pgtest.Version()
	if o.postgres {
		if err != nil {
			return r, fmt.Errorf("%w; -postgres=false runs the test without it", err)
		}
		lab.Own = pgtest.Dirs()
	}
	b, err := harness.FormCluster(ctx, dir, cluster.Options{File: cluster.WithTiming(file, "default"), Lab: lab, VIPs: vips})
	if err != nil {
		return r, err
	}
	defer b.Close()
	if mode == modeRealtime {
		if err := harness.MakeDaemonsRealtime(); err != nil {
			return r, err
		}
	}
	if o.postgres {
		if err := errors.Join(createDatabase(ctx, b, version), b.Lab.WatchVIP(ctx, databaseAddress)); err != nil {
			return r, err
		}
		file, vips = file+databaseGroup(nodes, version), append(vips, databaseAddress)
	}
	if err := b.Apply(ctx, cluster.WithTiming(file, o.timing)); err != nil {
		return r, err
	}
	if _, err := b.PicketChecked(ctx, nodes[0], "wait", "healthy", "--timeout", "2m"); err != nil {
		return r, err
	}
	if err := harness.Sleep(ctx, 5*time.Second); err != nil {
		return r, err
	}
	if err := r.measureUnderLoad(ctx, o, b, vips, version); err != nil {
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
func (r *runResult) measureUnderLoad(ctx context.Context, o options, c *harness.Testbed, vips []netip.Addr, pgVersion string) error {
	var peerLabs []*peerLab
	if o.peers && r.Mode == modeRealtime {
		var err error
		peerLabs, err = startPeers(ctx, o.out)
		for _, l := range peerLabs {
			defer l.Close()
		}
		if err != nil {
			return err
		}
	}
	before, err := moveGroupOffLeader(ctx, c.Cluster)
	if err != nil {
		return err
	}
	fences, err := c.Fences(ctx)
	if err != nil {
		return err
	}
	from, began, daemons := check.Now(), time.Now(), harness.DaemonPIDs()
	l, err := startLoad(o, c.Dir, o.duration)
	if err != nil {
		return err
	}
	watch := watchMargins()
	var writer sync.WaitGroup
	if o.postgres {
		writer.Go(func() { r.Database = new(writeToDatabase(ctx, c, pgVersion, o.duration)) })
	}
	for time.Since(began) < o.duration && err == nil {
		err = harness.Sleep(ctx, min(20*time.Second, o.duration-time.Since(began)))
		if err == nil {
			_, err = c.Events(ctx) // Collect regularly: a daemon keeps only its newest few thousand events.
		}
	}
	to := check.Now()
	margins, watchErr := watch.stop()
	r.Threads, r.RealtimeThreads = harness.CountRealtimeThreads()
	r.Load = loadAverage()
	r.Wake, r.Sync = l.stop()
	writer.Wait()
	survivors := harness.DaemonPIDs()
	r.DaemonsEnded = len(slices.DeleteFunc(daemons, func(pid int) bool { return slices.Contains(survivors, pid) }))
	// The client reports once a second how many requests it has sent.
	if err := errors.Join(err, watchErr, harness.Sleep(ctx, 2*time.Second)); err != nil {
		return err
	}
	if len(margins) > 0 && len(margins) < len(c.Nodes) { // On a kernel without support, the report says that none was armed.
		return fmt.Errorf("only %d of %d nodes armed an address deadline", len(margins), len(c.Nodes))
	}
	for addr, left := range margins {
		if addr == expiringAddress(c.NodeIndex(before.Leader)) || addr == databaseAddress && before.Group("db").Owner == before.Leader {
			r.LeaderMargins = append(r.LeaderMargins, left)
		} else {
			r.FollowerMargins = append(r.FollowerMargins, left)
		}
	}
	h, err := c.Lab.History(ctx)
	if err != nil {
		return err
	}
	for _, vip := range vips {
		r.Echo.add(h, vip, from, to)
	}
	for _, l := range peerLabs {
		p, err := l.result(ctx, from, to)
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		r.Peers = append(r.Peers, p)
	}
	return r.collectResults(ctx, c, before, len(fences), began)
}

// moveGroupOffLeader waits until each node owns its group with "proof: expiry". It then ensures that a follower owns the
// fenced group, because the leader fences only other nodes.
func moveGroupOffLeader(ctx context.Context, c *cluster.Cluster) (cluster.Status, error) {
	s, err := c.Await(ctx, 30*time.Second, func(s cluster.Status) string {
		for _, n := range c.Nodes {
			if s.Group("expiry-"+n).Owner != n {
				return "a group with an expiring address on " + n
			}
		}
		return c.HealthProblems(s)
	})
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
			return "a follower that owns the fenced group"
		}
		return c.HealthProblems(s)
	})
}

// collectResults fills in r by comparing the current state of the cluster with the state before the load.
func (r *runResult) collectResults(ctx context.Context, c *harness.Testbed, before cluster.Status, fences int, began time.Time) error {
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
	for _, g := range before.Groups {
		if after.Group(g.Name).Epoch != g.Epoch {
			since := slices.DeleteFunc(slices.Clone(events), func(e cluster.Event) bool { return e.Index <= before.Index })
			r.Moves += max(1, len(cluster.Grants(since, g.Name)))
		}
	}
	r.countEvents(events, began)
	rep, err := c.CheckHistory(ctx, check.Options{MaxGap: maxObserverGap})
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
		case e.Code == "ADDRESSES_EXPIRED":
			r.Expired++
			r.logEvent(e)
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
