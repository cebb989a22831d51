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
	node, role string
	pids       []int
	before     processUsage
	stateFiles map[string]string // result of listStateFiles at the start
}

// BenchmarkIdle measures the resource usage of unmodified daemons in an idle cluster, for each role. It uses
// the timing profiles fast (heartbeats every 100 ms) and default (every 200 ms), and measures keepalived for
// comparison.
func BenchmarkIdle(b *testing.B) {
	for _, timing := range []string{"default", "fast"} {
		b.Run(timing, func(b *testing.B) {
			if !isFirstCall(b) {
				return
			}
			bc := newIdleCluster(b, buildPicket(b), timing)
			if err := bc.measureIdle(b, timing); err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
	b.Run("keepalived", func(b *testing.B) {
		if !isFirstCall(b) {
			return
		}
		o := newKeepalivedLab(b)
		if err := o.awaitSteady(b.Context()); err != nil {
			b.Fatal(err)
		}
		var all []*idleDaemon
		for _, n := range []string{"node1", "node2"} {
			list, err := o.lab.Processes(b.Context(), n)
			if err != nil {
				b.Fatal(err)
			}
			i := &idleDaemon{node: n, role: "backup"}
			if n == "node1" {
				i.role = "master"
			}
			for _, p := range list {
				if strings.Contains(p.Command, "keepalived") {
					i.pids = append(i.pids, p.PID)
				}
			}
			all = append(all, i)
		}
		if err := measureIdleDaemons(b, o.lab, "keepalived", all, func() error { return nil }); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(0, "ns/op")
	})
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

func (bc *benchCluster) measureIdle(b *testing.B, timing string) error {
	ctx, began := b.Context(), check.Now()
	// In the steady state an owner is not the leader, because it transfers leadership.
	st, err := bc.placeGroup(ctx, func(owner, leader string) bool { return owner != leader })
	if err != nil {
		return err
	}
	// Wait until the burst of announcements and the initial checks are over.
	if err := harness.Sleep(ctx, 20*time.Second); err != nil {
		return err
	}
	labs, err := bc.Lab.Status(ctx)
	if err != nil {
		return err
	}
	var all []*idleDaemon
	for _, n := range labs.Nodes {
		all = append(all, &idleDaemon{node: n.Name, role: nodeRole(n.Name, st), pids: []int{n.DaemonPID}})
	}
	return measureIdleDaemons(b, bc.Lab, "timing "+timing, all, func() error {
		after, err := bc.Status(ctx)
		if err != nil {
			return err
		}
		election, err := bc.DescribeElection(ctx, began, st, after)
		if err == nil && (election != "" || after.Group(cluster.WebGroup).Epoch != st.Group(cluster.WebGroup).Epoch) {
			return fmt.Errorf("the cluster was not idle: term %d -> %d; %s", st.Term, after.Term, election)
		}
		return err
	})
}

// measureIdleDaemons watches the daemons for -idle, but at least a minute, and then prints and records their
// resource usage. checkStayedIdle must return an error if they were not idle during that time.
func measureIdleDaemons(b *testing.B, lab *netlab.Lab, what string, all []*idleDaemon, checkStayedIdle func() error) error {
	ctx, busy, start := b.Context(), measureCPUBusy(), time.Now()
	var err error
	for _, i := range all {
		if i.stateFiles, err = listStateFiles(ctx, lab, i.node); err != nil {
			return err
		}
		if i.before, err = readUsage(ctx, lab, i.node, i.pids...); err != nil {
			return err
		}
	}
	if err := harness.Sleep(ctx, max(opt.idle, time.Minute)); err != nil {
		return err
	}
	after, changed := make([]processUsage, len(all)), make([]string, len(all))
	for n, i := range all {
		if after[n], err = readUsage(ctx, lab, i.node, i.pids...); err != nil {
			return err
		}
		now, err := listStateFiles(ctx, lab, i.node)
		if err != nil {
			return err
		}
		changed[n] = changedFiles(i.stateFiles, now)
	}
	// Check this before tracing system calls, which delays the daemons on a busy machine.
	if err := checkStayedIdle(); err != nil {
		return err
	}
	disks, err := traceAllDiskWrites(ctx, lab, all)
	if err != nil {
		return err
	}
	rows := [][]string{{
		"idle, " + what, "role", "CPU s/min", "wake-ups / s", "kB written / min", "writes / min", "syncs / min", "RSS MB", "PSS MB",
		"threads", "forks + threads / min",
	}}
	var files []string
	for n, i := range all {
		f := i.metrics(after[n], disks[n])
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
			"what": what, "node": i.node, "role": i.role, "commit": harness.Commit(),
			"busy_before": busy, "load1": loadAverage(), "changed": changed[n],
		}
		for _, x := range f {
			line[x.name] = x.value
		}
		appendRecord(b, "idle", line)
		b.ReportMetric(f[0].value, strings.ReplaceAll(i.role, " ", "-")+"-cpu-s/min")
		files = append(files, fmt.Sprintf("%s: changed in its state directory: %s; written to: %s", i.node, changed[n], disks[n].describeFiles()))
	}
	printLine("%sOthers used %.0f %% of the CPU just before.\n\n%s\n%s\n",
		describeSource(b, start, fmt.Sprintf("%.1f", loadAverage())), 100*busy, harness.Table(rows...), strings.Join(files, "\n"))
	return nil
}

type metric struct {
	name     string
	value    float64 // negative if not measured
	decimals int
}

func (i *idleDaemon) metrics(u processUsage, d diskWrites) []metric {
	o, minutes := i.before, u.at.Sub(i.before.at).Minutes()
	writes, syncs := -1.0, -1.0
	if d.files != nil {
		writes, syncs = float64(d.writes)/straceDuration.Minutes(), float64(d.syncs)/straceDuration.Minutes()
	}
	return []metric{
		{"cpu_s_per_min", (u.cpu - o.cpu + u.childCPU - o.childCPU) / minutes, 2},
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

// traceAllDiskWrites runs traceDiskWrites for all daemons concurrently. It returns zero values if strace is not
// installed.
func traceAllDiskWrites(ctx context.Context, lab *netlab.Lab, all []*idleDaemon) ([]diskWrites, error) {
	disks, errs := make([]diskWrites, len(all)), make([]error, len(all))
	if _, err := exec.LookPath("strace"); err != nil {
		printLine("writes and syncs are not counted: needs strace (apt-get install strace)")
		return disks, nil
	}
	var wg sync.WaitGroup
	for n, i := range all {
		wg.Go(func() { disks[n], errs[n] = traceDiskWrites(ctx, lab, i.node, i.pids, straceDuration) })
	}
	wg.Wait()
	return disks, errors.Join(errs...)
}
