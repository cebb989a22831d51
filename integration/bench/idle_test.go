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

// traceFor is how long system calls are watched, after the time in which CPU is counted: watching costs.
const traceFor = 12 * time.Second

// idler is a daemon at rest.
type idler struct {
	node, role string
	pids       []int
	before     usage
	kept       map[string]string // what its state directory had, by file
}

// BenchmarkIdle measures what the daemons of an idle cluster use, as shipped, in each role, with heartbeats
// every 100 ms (timing fast) and every 200 ms (default), and keepalived beside them.
func BenchmarkIdle(b *testing.B) {
	for _, timing := range []string{"default", "fast"} {
		b.Run(timing, func(b *testing.B) {
			if !once(b) {
				return
			}
			t := restingBed(b, buildPicket(b), timing)
			if err := t.idle(b, timing); err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
	b.Run("keepalived", func(b *testing.B) {
		if !once(b) {
			return
		}
		o := newKeepalived(b)
		if err := o.steady(b.Context()); err != nil {
			b.Fatal(err)
		}
		var all []*idler
		for _, n := range []string{"node1", "node2"} {
			list, err := o.lab.Processes(b.Context(), n)
			if err != nil {
				b.Fatal(err)
			}
			i := &idler{node: n, role: "backup"}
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
		if err := atRest(b, o.lab, "keepalived", all, func() error { return nil }); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(0, "ns/op")
	})
}

// restingBed forms a cluster with that timing whose daemons are as urgent as those of a service.
func restingBed(b *testing.B, picket, timing string) *bed {
	b.Helper()
	nodes := []string{"node1", "node2", "node3"}
	file := cluster.File(nodes, "", "")
	t := newBedOf(b, cluster.Options{File: file, Lab: netlab.Options{Picket: picket, Nodes: nodes}})
	if err := t.tune(b.Context(), cluster.Timed(file, timing)); err != nil {
		b.Fatal(err)
	}
	return t
}

func (t *bed) idle(b *testing.B, timing string) error {
	ctx, began := b.Context(), check.Now()
	// At rest no owner leads: it hands the leadership over.
	st, err := t.place(ctx, func(owner, leader string) bool { return owner != leader })
	if err != nil {
		return err
	}
	// The burst of announcements and the checks are over.
	if err := harness.Pause(ctx, 20*time.Second); err != nil {
		return err
	}
	labs, err := t.Lab.Status(ctx)
	if err != nil {
		return err
	}
	var all []*idler
	for _, n := range labs.Nodes {
		all = append(all, &idler{node: n.Name, role: roleOf(n.Name, st), pids: []int{n.DaemonPID}})
	}
	return atRest(b, t.Lab, "timing "+timing, all, func() error {
		after, err := t.Status(ctx)
		if err != nil {
			return err
		}
		election, err := t.Elected(ctx, began, st, after)
		if err == nil && (election != "" || after.Group(cluster.Web).Epoch != st.Group(cluster.Web).Epoch) {
			return fmt.Errorf("the cluster was not idle: term %d -> %d; %s", st.Term, after.Term, election)
		}
		return err
	})
}

// atRest lets daemons rest for a minute, which rested judges, then prints what they used, per minute.
func atRest(b *testing.B, lab *netlab.Lab, what string, all []*idler, rested func() error) error {
	ctx, busy, start := b.Context(), busyNow(), time.Now()
	var err error
	for _, i := range all {
		if i.kept, err = kept(ctx, lab, i.node); err != nil {
			return err
		}
		if i.before, err = usageOf(ctx, lab, i.node, i.pids...); err != nil {
			return err
		}
	}
	if err := harness.Pause(ctx, max(opt.idle, time.Minute)); err != nil {
		return err
	}
	after, changed := make([]usage, len(all)), make([]string, len(all))
	for n, i := range all {
		if after[n], err = usageOf(ctx, lab, i.node, i.pids...); err != nil {
			return err
		}
		now, err := kept(ctx, lab, i.node)
		if err != nil {
			return err
		}
		changed[n] = differ(i.kept, now)
	}
	if err := rested(); err != nil { // before the system calls are watched: on a busy machine that makes daemons late
		return err
	}
	disks, err := disksOf(ctx, lab, all)
	if err != nil {
		return err
	}
	rows := [][]string{{
		"idle, " + what, "role", "CPU s/min", "wake-ups / s", "kB written / min", "writes / min", "syncs / min", "RSS MB", "PSS MB",
		"threads", "forks + threads / min",
	}}
	var files []string
	for n, i := range all {
		f := i.figures(after[n], disks[n])
		row := []string{i.node, i.role}
		for _, x := range f {
			s := "-"
			if x.v >= 0 {
				s = strconv.FormatFloat(x.v, 'f', x.decimals, 64)
			}
			row = append(row, s)
		}
		rows = append(rows, row)
		line := map[string]any{
			"what": what, "node": i.node, "role": i.role, "commit": harness.Commit(),
			"busy_before": busy, "load1": load1(), "changed": changed[n],
		}
		for _, x := range f {
			line[x.name] = x.v
		}
		record(b, "idle", line)
		b.ReportMetric(f[0].v, strings.ReplaceAll(i.role, " ", "-")+"-cpu-s/min")
		files = append(files, fmt.Sprintf("%s: changed in its state directory: %s; written to: %s", i.node, changed[n], disks[n].names()))
	}
	show("%sOthers used %.0f %% of the CPU just before.\n\n%s\n%s\n",
		source(b, start, fmt.Sprintf("%.1f", load1())), 100*busy, harness.Table(rows...), strings.Join(files, "\n"))
	return nil
}

type figure struct {
	name     string
	v        float64 // below 0: not measured
	decimals int
}

func (i *idler) figures(u usage, d disk) []figure {
	o, per := i.before, u.at.Sub(i.before.at).Minutes()
	writes, syncs := -1.0, -1.0
	if d.files != nil {
		writes, syncs = float64(d.writes)/traceFor.Minutes(), float64(d.syncs)/traceFor.Minutes()
	}
	return []figure{
		{"cpu_s_per_min", (u.cpu - o.cpu + u.children - o.children) / per, 2},
		{"wakes_per_s", (u.waits - o.waits) / per / 60, 0},
		{"written_kb_per_min", (u.written - o.written) / per, 0},
		{"writes_per_min", writes, 0},
		{"syncs_per_min", syncs, 0},
		{"rss_mb", u.rss, 1},
		{"pss_mb", u.pss, 1},
		{"threads", float64(u.threads), 0},
		// cat of the first look and the shell of the second are not the daemon's.
		{"forks_per_min", float64(u.pids-o.pids-2) / per, 0},
	}
}

// kept lists what is in a node's state directory: size, inode and times of each file.
func kept(ctx context.Context, lab *netlab.Lab, node string) (map[string]string, error) {
	out, err := lab.Run(ctx, node, "find", "/var/lib/picket", "-type", "f", "-printf", "%P %s %i %T@ %C@\n")
	files := map[string]string{}
	for l := range strings.Lines(out.Stdout) {
		name, rest, _ := strings.Cut(l, " ")
		files[name] = rest
	}
	return files, err
}

func differ(before, after map[string]string) string {
	maps.DeleteFunc(after, func(f, is string) bool { return before[f] == is })
	if len(after) == 0 {
		return "nothing"
	}
	return strings.Join(slices.Sorted(maps.Keys(after)), ", ")
}

// disksOf watches what all of them write at the same time; zero values where strace is missing.
func disksOf(ctx context.Context, lab *netlab.Lab, all []*idler) ([]disk, error) {
	disks, errs := make([]disk, len(all)), make([]error, len(all))
	if _, err := exec.LookPath("strace"); err != nil {
		show("writes and syncs are not counted: needs strace (apt-get install strace)")
		return disks, nil
	}
	var wg sync.WaitGroup
	for n, i := range all {
		wg.Go(func() { disks[n], errs[n] = diskOf(ctx, lab, i.node, i.pids, traceFor) })
	}
	wg.Wait()
	return disks, errors.Join(errs...)
}
