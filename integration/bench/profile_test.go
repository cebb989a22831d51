//go:build integration && slow

package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cli"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon"
	"github.com/picket-ha/picket/internal/daemon/members"
	"github.com/picket-ha/picket/internal/daemon/node"
)

// profileDir is the directory to which a profiled daemon writes, as seen on its node. On the host, it is the
// node's etc directory.
const profileDir = "/etc/picket"

// profiledPicketMain runs picket with a profiling hook that the product does not have. On SIGUSR1, the daemon
// records a CPU profile, allocation profiles and an execution trace.
func profiledPicketMain(args []string) error {
	runtime.MemProfileRate = 16 << 10 // An idle daemon allocates only about 100 kB per second.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	run := func(ctx context.Context, o config.DaemonOptions) error {
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGUSR1)
		go func() {
			for range c {
				if err := writeProfiles(profileLength()); err != nil {
					fmt.Fprintln(os.Stderr, "profile:", err)
				}
			}
		}()
		return daemon.Run(ctx, o)
	}
	code := cli.Run(
		ctx,
		args,
		os.Stdin,
		os.Stdout,
		os.Stderr,
		cli.Hooks{Daemon: run, Init: members.Init, Join: members.Join, Version: node.Version},
	)
	stop()
	os.Exit(code)
	return nil
}

func profileLength() time.Duration {
	raw, err := os.ReadFile(filepath.Join(profileDir, "profile.length"))
	if err != nil {
		return time.Minute
	}
	d, err := time.ParseDuration(strings.TrimSpace(string(raw)))
	if err != nil {
		return time.Minute
	}
	return d
}

func writeProfiles(d time.Duration) error {
	cpu, err := os.Create(filepath.Join(profileDir, "cpu.pprof"))
	if err != nil {
		return err
	}
	defer cpu.Close()
	if err := writeAllocsProfile("allocs0.pprof"); err != nil {
		return err
	}
	var m0, m1 runtime.MemStats
	runtime.ReadMemStats(&m0)
	if err := pprof.StartCPUProfile(cpu); err != nil {
		return err
	}
	t := time.NewTimer(d)
	<-t.C
	pprof.StopCPUProfile()
	runtime.ReadMemStats(&m1)
	if err := writeAllocsProfile("allocs.pprof"); err != nil {
		return err
	}
	s := fmt.Sprintf(
		"%.0f allocations/s, %.1f kB/s, %.2f GC cycles/min, heap %.1f MB, %d goroutines\n",
		float64(m1.Mallocs-m0.Mallocs)/d.Seconds(),
		float64(
			m1.TotalAlloc-m0.TotalAlloc,
		)/d.Seconds()/1e3,
		float64(m1.NumGC-m0.NumGC)/d.Minutes(),
		float64(m1.HeapInuse)/1e6,
		runtime.NumGoroutine(),
	)
	if err := os.WriteFile(filepath.Join(profileDir, "mem.txt"), []byte(s), 0o644); err != nil {
		return err
	}
	if err := writeExecutionTrace(); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(profileDir, "profile.done"), nil, 0o644)
}

// writeAllocsProfile writes a profile of all allocations since the process started.
func writeAllocsProfile(name string) error {
	f, err := os.Create(filepath.Join(profileDir, name))
	if err != nil {
		return err
	}
	defer f.Close()
	runtime.GC() // The profile extends only to the last garbage collection.
	return pprof.Lookup("allocs").WriteTo(f, 0)
}

// profileCategories are the categories into which a profile is split. A stack belongs to the first category
// that has a word which the stack contains. A stack that matches none is attributed to the Go scheduler and
// timers.
var profileCategories = []struct {
	name  string
	words []string
}{
	{"profiler itself", []string{"runtime/pprof.", "profileWriter", "runtime/trace.", "runtime.trace"}},
	{"raft (library, store, transport)", []string{"hashicorp/raft", "/consensus/raftnode.", "go.etcd.io/bbolt", "boltdb"}},
	{"heartbeats (seal, send, receive)", []string{"/heartbeat/udp", "/heartbeat/wire", "/heartbeat/linkmon"}},
	{
		"deciding (driver, core, plan, state, detector)",
		[]string{"/consensus/driver", "/consensus/core", "/consensus/plan", "/consensus/state", "/picket/heartbeat."},
	},
	{"node calls (renewals) and mesh", []string{"/consensus/raftnode/mesh"}},
	{"resources", []string{"/picket/resources"}},
	{"fence device checks", []string{"/picket/fencing", "bougou/go-ipmi"}},
	{"the rest of picket", []string{"picket-ha/picket"}},
	{"node calls (renewals) and mesh", []string{"net/http."}}, // This catches HTTP/2 goroutines without picket code on the stack.
	{"garbage collection", []string{"runtime.gcBgMarkWorker", "runtime.bgsweep", "runtime.bgscavenge", "runtime.gcStart"}},
}

// BenchmarkProfile takes a CPU profile of every daemon in an idle cluster and splits it by category. It also
// reports the causes of wake-ups.
func BenchmarkProfile(b *testing.B) {
	for _, timing := range []string{"default", "fast"} {
		b.Run(timing, func(b *testing.B) {
			if !isFirstCall(b) {
				return
			}
			self, err := os.Executable()
			if err != nil {
				b.Fatal(err)
			}
			newIdleCluster(b, self, timing).profileDaemons(b)
		})
	}
}

// BenchmarkProfileGroups is like BenchmarkProfile, for a cluster with many groups (-groups).
func BenchmarkProfileGroups(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	self, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	bc := newCluster(b, self, "", false)
	if err := bc.Apply(b.Context(), groupsFile(bc.Nodes, opt.groups, "fast")); err != nil {
		b.Fatal(err)
	}
	if _, err := bc.AwaitHealthy(b.Context(), 2*time.Minute); err != nil {
		b.Fatal(err)
	}
	bc.profileDaemons(b)
}

func (bc *benchCluster) profileDaemons(b *testing.B) {
	b.Helper()
	ctx := b.Context()
	st, err := bc.placeGroup(ctx, func(o, l string) bool { return o != l })
	if err != nil {
		b.Fatal(err)
	}
	if err := harness.Sleep(ctx, 5*time.Second); err != nil {
		b.Fatal(err)
	}
	busy := measureCPUBusy()
	if err := bc.startProfiles(ctx, opt.idle); err != nil {
		b.Fatal(err)
	}
	labs, err := bc.Lab.Status(ctx)
	if err != nil {
		b.Fatal(err)
	}
	for _, n := range labs.Nodes {
		etc := filepath.Join(bc.Lab.Dir(), "nodes", n.Name, "etc")
		err := pollUntil(ctx, opt.idle+executionTraceDuration+20*time.Second, func() (bool, error) {
			_, err := os.Stat(filepath.Join(etc, "profile.done"))
			return err == nil, nil
		})
		if err != nil {
			b.Fatalf("profile of %s: %v", n.Name, err)
		}
		bc.reportProfile(b, n.Name, nodeRole(n.Name, st), etc, busy)
	}
	b.ReportMetric(0, "ns/op")
}

// startProfiles signals each running daemon to record a profile of the given length.
func (bc *benchCluster) startProfiles(ctx context.Context, length time.Duration) error {
	labs, err := bc.Lab.Status(ctx)
	if err != nil {
		return err
	}
	for _, n := range labs.Nodes {
		if n.DaemonPID == 0 {
			continue
		}
		etc := filepath.Join(bc.Lab.Dir(), "nodes", n.Name, "etc")
		_ = os.Remove(filepath.Join(etc, "profile.done"))
		if err := os.WriteFile(filepath.Join(etc, "profile.length"), []byte(length.String()), 0o644); err != nil {
			return err
		}
		if _, err := bc.Lab.Run(ctx, n.Name, "kill", "-USR1", fmt.Sprint(n.DaemonPID)); err != nil {
			return err
		}
	}
	return nil
}

// nodeRole describes whether node n is the owner of web, the leader, both or neither.
func nodeRole(n string, s cluster.Status) string {
	switch {
	case n == s.Group(cluster.WebGroup).Owner && n == s.Leader:
		return "owner and leader"
	case n == s.Group(cluster.WebGroup).Owner:
		return "owner"
	case n == s.Leader:
		return "leader"
	}
	return "non-owner"
}

func (bc *benchCluster) reportProfile(b *testing.B, node, role, etc string, busy float64) {
	b.Helper()
	keep := filepath.Join(opt.out, "profiles")
	if err := os.MkdirAll(keep, 0o755); err != nil {
		b.Fatal(err)
	}
	name := strings.ReplaceAll(role, " ", "-")
	for _, f := range []string{"cpu", "allocs0", "allocs"} {
		raw, err := os.ReadFile(filepath.Join(etc, f+".pprof"))
		if err != nil {
			b.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(keep, name+"-"+f+".pprof"), raw, 0o644); err != nil {
			b.Fatal(err)
		}
	}
	split, total, err := splitProfile(filepath.Join(keep, name+"-cpu.pprof"))
	if err != nil {
		b.Fatalf("read the profile of %s: %v", node, err)
	}
	mem, _ := os.ReadFile(filepath.Join(etc, "mem.txt"))
	printLine("%s%s (%s), idle for %s: %.2f CPU s/min; %s. Others used %.0f %% of the CPU just before.\n",
		describeSource(b, time.Now().Add(-opt.idle), fmt.Sprintf("%.1f", loadAverage())), node, role, opt.idle,
		total*60/opt.idle.Seconds(), strings.TrimSpace(string(mem)), 100*busy)
	var names []string
	for n := range split {
		names = append(names, n)
	}
	slices.SortFunc(names, func(x, y string) int { return int(1e6 * (split[y] - split[x])) })
	rows := [][]string{{"whose time, " + node, "CPU s/min", "%"}}
	for _, n := range names {
		rows = append(
			rows,
			[]string{n, fmt.Sprintf("%.3f", split[n]*60/opt.idle.Seconds()), fmt.Sprintf("%.1f", 100*split[n]/total)},
		)
	}
	printLine("%s", harness.Table(rows...))
	reportWakeups(b, node, role, etc)
	appendRecord(
		b,
		"profile",
		map[string]any{
			"node":        node,
			"role":        role,
			"commit":      harness.Commit(),
			"total_s":     total,
			"length_s":    opt.idle.Seconds(),
			"split_s":     split,
			"busy_before": busy,
			"load1":       loadAverage(),
		},
	)
}

// splitProfile returns the CPU seconds in a profile by category, and their total.
func splitProfile(path string) (map[string]float64, float64, error) {
	out, err := exec.Command("go", "tool", "pprof", "-traces", path).Output()
	if err != nil {
		return nil, 0, fmt.Errorf("go tool pprof: %w", err)
	}
	split, total := map[string]float64{}, 0.0
	for _, block := range bytes.Split(out, []byte("-----------+-------------------------------------------------------")) {
		text := strings.TrimSpace(string(block))
		value, _, _ := strings.Cut(text, " ")
		d, err := time.ParseDuration(value)
		if err != nil || d <= 0 {
			continue // This block is the header of the output.
		}
		total += d.Seconds()
		split[classifyStack(text)] += d.Seconds()
	}
	if total == 0 {
		return nil, 0, errors.New("it has no samples")
	}
	return split, total, nil
}

func classifyStack(stack string) string {
	for _, s := range profileCategories {
		for _, w := range s.words {
			if strings.Contains(stack, w) {
				return s.name
			}
		}
	}
	return "Go scheduler and timers (whose wake-up it was is not known)"
}
