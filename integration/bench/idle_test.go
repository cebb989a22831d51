//go:build integration && slow

package bench

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// straceDuration is how long system calls are traced. Tracing is expensive, so it starts after CPU time has
// been measured.
const straceDuration = 12 * time.Second

// idleDaemon is a daemon whose idle resource usage is being measured.
type idleDaemon struct {
	node, role    string
	pids          []int
	before, after processUsage
	stateFiles    map[string]string // result of listStateFiles at the start
	changed       string            // result of changedFiles at the end
	disk          diskWrites
}

// idleCluster is a cluster of one product that has reached its steady state.
type idleCluster struct {
	name    string
	lab     *netlab.Lab
	daemons []*idleDaemon
	// checkStayedIdle returns an error if the cluster has left its steady state.
	checkStayedIdle func() error
}

// BenchmarkIdle measures the resource usage of unmodified daemons in an idle cluster, for each role. It uses
// the timing profiles fast (heartbeats every 100 ms) and default (every 200 ms). Linux-HA Heartbeat and the build in
// -idle-baseline run at the same time, so that the load on the machine affects all of them.
func BenchmarkIdle(b *testing.B) {
	for _, timing := range []string{"default", "fast"} {
		b.Run(timing, func(b *testing.B) {
			if !isFirstCall(b) {
				return
			}
			clusters := []*idleCluster{newIdleCluster(b, buildPicket(b), timing).awaitIdle(b, "timing "+timing)}
			if opt.idleBaseline != "" {
				clusters = append(clusters, newIdleCluster(b, opt.idleBaseline, timing).awaitIdle(b, "baseline"))
			}
			if _, err := exec.LookPath(linuxHAProgram); err == nil {
				clusters = append(clusters, newLinuxHALab(b, timing).awaitIdle(b, "heartbeat"))
			} else {
				printLine("Heartbeat is not measured: needs heartbeat (apt-get install heartbeat)")
			}
			reportIdleUsage(b, clusters...)
		})
	}
	b.Run("keepalived", func(b *testing.B) {
		if isFirstCall(b) {
			reportIdleUsage(b, newKeepalivedLab(b).awaitIdle(b, "keepalived"))
		}
	})
}

// awaitIdle waits for the steady state, and finds the processes of the given program.
func (o *baselineLab) awaitIdle(b *testing.B, program string) *idleCluster {
	b.Helper()
	c := &idleCluster{
		name: program, lab: o.lab,
		daemons:         []*idleDaemon{{node: "node1", role: "master"}, {node: "node2", role: "backup"}},
		checkStayedIdle: func() error { return o.awaitSteady(b.Context()) },
	}
	if err := o.awaitSteady(b.Context()); err != nil {
		b.Fatalf("wait for %s: %v", program, err)
	}
	for _, d := range c.daemons {
		list, err := o.lab.Processes(b.Context(), d.node)
		if err != nil {
			b.Fatal(err)
		}
		for _, p := range list {
			if strings.Contains(p.Command, program) {
				d.pids = append(d.pids, p.PID)
			}
		}
	}
	return c
}

// newIdleCluster creates a cluster with the given timing profile, whose daemons have the priority of the
// systemd service.
func newIdleCluster(b *testing.B, picket, timing string) *benchCluster {
	b.Helper()
	nodes := []string{"node1", "node2", "node3"}
	file := cluster.ConfigText(nodes, "", "")
	bc := newProbedCluster(b, cluster.Options{File: file, Lab: netlab.Options{Picket: picket, Nodes: nodes}})
	if err := bc.applyServiceTuning(b.Context(), cluster.WithTiming(file, timing)); err != nil {
		b.Fatal(err)
	}
	return bc
}

// awaitIdle waits for the steady state, and finds the daemons.
func (bc *benchCluster) awaitIdle(b *testing.B, name string) *idleCluster {
	b.Helper()
	ctx, began := b.Context(), check.Now()
	// In the steady state an owner is not the leader, because it transfers leadership.
	st, err := bc.placeGroup(ctx, func(owner, leader string) bool { return owner != leader })
	if err != nil {
		b.Fatal(err)
	}
	labs, err := bc.Lab.Status(ctx)
	if err != nil {
		b.Fatal(err)
	}
	c := &idleCluster{name: name, lab: bc.Lab}
	for _, n := range labs.Nodes {
		c.daemons = append(c.daemons, &idleDaemon{node: n.Name, role: nodeRole(n.Name, st), pids: []int{n.DaemonPID}})
	}
	c.checkStayedIdle = func() error {
		after, err := bc.Status(ctx)
		if err != nil {
			return err
		}
		election, err := bc.DescribeElection(ctx, began, st, after)
		if err == nil && (election != "" || after.Group(cluster.WebGroup).Epoch != st.Group(cluster.WebGroup).Epoch) {
			return fmt.Errorf("the cluster was not idle: term %d -> %d; %s", st.Term, after.Term, election)
		}
		return err
	}
	return c
}

// reportIdleUsage watches the clusters for -idle, but at least a minute, and then prints and records their
// resource usage. It also compares the busiest node of the first cluster with that of each other cluster.
func reportIdleUsage(b *testing.B, clusters ...*idleCluster) {
	ctx := b.Context()
	forAll := func(step func(*idleCluster) error) {
		errs := make([]error, len(clusters))
		var wg sync.WaitGroup
		for n, c := range clusters {
			wg.Go(func() { errs[n] = step(c) })
		}
		wg.Wait()
		if err := errors.Join(errs...); err != nil {
			b.Fatal(err)
		}
	}
	// Wait until the burst of announcements and the initial checks are over.
	if err := harness.Sleep(ctx, 20*time.Second); err != nil {
		b.Fatal(err)
	}
	busy, start := measureCPUBusy(), time.Now()
	forAll(func(c *idleCluster) error { return c.watch(ctx) })
	// Tracing comes last, because it delays the daemons on a busy machine.
	forAll(func(c *idleCluster) error { return c.traceAllDiskWrites(ctx) })
	printLine("%sOthers used %.0f %% of the CPU just before.\n", describeSource(b, start, fmt.Sprintf("%.1f", loadAverage())), 100*busy)
	for _, c := range clusters {
		c.report(b, busy)
	}
	for _, d := range clusters[0].daemons {
		b.ReportMetric(d.cpuPerMinute(), strings.ReplaceAll(d.role, " ", "-")+"-cpu-s/min")
	}
	for _, peer := range clusters[1:] {
		b.ReportMetric(clusters[0].maxCPUPerMinute()/peer.maxCPUPerMinute(), "cpu/"+peer.name)
	}
	b.ReportMetric(0, "ns/op")
}

// watch reads the daemons' usage before and after the idle period.
func (c *idleCluster) watch(ctx context.Context) (err error) {
	for _, i := range c.daemons {
		if i.stateFiles, err = listStateFiles(ctx, c.lab, i.node); err != nil {
			return err
		}
		if i.before, err = readUsage(ctx, c.lab, i.node, i.pids...); err != nil {
			return err
		}
	}
	if err := harness.Sleep(ctx, max(opt.idle, time.Minute)); err != nil {
		return err
	}
	for _, i := range c.daemons {
		if i.after, err = readUsage(ctx, c.lab, i.node, i.pids...); err != nil {
			return err
		}
		now, err := listStateFiles(ctx, c.lab, i.node)
		if err != nil {
			return err
		}
		i.changed = changedFiles(i.stateFiles, now)
	}
	return c.checkStayedIdle()
}

func (c *idleCluster) maxCPUPerMinute() (most float64) {
	for _, d := range c.daemons {
		most = max(most, d.cpuPerMinute())
	}
	return most
}

// report prints and records the measured usage. busy is the machine's load before the measurement.
func (c *idleCluster) report(b *testing.B, busy float64) {
	rows := [][]string{{
		"idle, " + c.name, "role", "CPU s/min", "wake-ups / s", "kB written / min", "writes / min", "syncs / min", "RSS MB", "PSS MB",
		"threads", "forks + threads / min",
	}}
	var files []string
	for _, i := range c.daemons {
		f := i.metrics()
		row := []string{i.node, i.role}
		for _, x := range f {
			s := "-"
			if x.value >= 0 {
				s = strconv.FormatFloat(x.value, 'f', x.decimals, 64)
			}
			row = append(row, s)
		}
		rows = append(rows, row)
		line := map[string]any{
			"what": c.name, "node": i.node, "role": i.role, "commit": harness.Commit(),
			"busy_before": busy, "load1": loadAverage(), "changed": i.changed,
		}
		for _, x := range f {
			line[x.name] = x.value
		}
		appendRecord(b, "idle", line)
		files = append(files, fmt.Sprintf("%s: changed in its state directory: %s; written to: %s", i.node, i.changed, i.disk.describeFiles()))
	}
	printLine("%s\n%s\n", harness.Table(rows...), strings.Join(files, "\n"))
}

type metric struct {
	name     string
	value    float64 // negative if not measured
	decimals int
}

// cpuPerMinute returns the processor time of the daemon and its children, in seconds per minute.
func (i *idleDaemon) cpuPerMinute() float64 {
	return (i.after.cpu - i.before.cpu + i.after.childCPU - i.before.childCPU) / i.after.at.Sub(i.before.at).Minutes()
}

func (i *idleDaemon) metrics() []metric {
	o, u, d := i.before, i.after, i.disk
	minutes := u.at.Sub(o.at).Minutes()
	writes, syncs := -1.0, -1.0
	if d.files != nil {
		writes, syncs = float64(d.writes)/straceDuration.Minutes(), float64(d.syncs)/straceDuration.Minutes()
	}
	return []metric{
		{"cpu_s_per_min", i.cpuPerMinute(), 2},
		{"wakes_per_s", (u.wakeups - o.wakeups) / minutes / 60, 0},
		{"written_kb_per_min", (u.written - o.written) / minutes, 0},
		{"writes_per_min", writes, 0},
		{"syncs_per_min", syncs, 0},
		{"rss_mb", u.rss, 1},
		{"pss_mb", u.pss, 1},
		{"threads", float64(u.threads), 0},
		// Two of the pids belong to readUsage: cat in the first call and the shell in the second.
		{"forks_per_min", float64(u.lastPID-o.lastPID-2) / minutes, 0},
	}
}

// listStateFiles returns the size, inode number and timestamps of each file in a node's state directory, by
// file name.
func listStateFiles(ctx context.Context, lab *netlab.Lab, node string) (map[string]string, error) {
	out, err := lab.Run(ctx, node, "find", "/var/lib/picket", "-type", "f", "-printf", "%P %s %i %T@ %C@\n")
	files := map[string]string{}
	for l := range strings.Lines(out.Stdout) {
		name, rest, _ := strings.Cut(l, " ")
		files[name] = rest
	}
	return files, err
}

func changedFiles(before, after map[string]string) string {
	maps.DeleteFunc(after, func(f, attrs string) bool { return before[f] == attrs })
	if len(after) == 0 {
		return "nothing"
	}
	return strings.Join(slices.Sorted(maps.Keys(after)), ", ")
}

// traceAllDiskWrites runs traceDiskWrites for all daemons concurrently. It does nothing if strace is not
// installed.
func (c *idleCluster) traceAllDiskWrites(ctx context.Context) error {
	errs := make([]error, len(c.daemons))
	if _, err := exec.LookPath("strace"); err != nil {
		printLine("writes and syncs are not counted: needs strace (apt-get install strace)")
		return nil
	}
	var wg sync.WaitGroup
	for n, i := range c.daemons {
		wg.Go(func() { i.disk, errs[n] = traceDiskWrites(ctx, c.lab, i.node, i.pids, straceDuration) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
