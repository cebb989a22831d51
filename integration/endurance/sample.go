package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/harness"
)

// sampleScript prints measurements of a node as lines with a name and a number. $0 is the PID of the daemon.
// Files that are deleted while the script runs are skipped without an error.
const sampleScript = `cat /proc/$0/status
echo descriptors $(ls /proc/$0/fd | wc -l)
find /var/lib/picket -type f -printf 'state_bytes %s\nstate_files 1\n' 2>/dev/null
find /run/picket -printf 'run_bytes %s\nrun_files 1\n' 2>/dev/null
picket metrics`

// sumByName parses lines that begin with a name and a number, and returns the sum for each name.
func sumByName(text string) map[string]float64 {
	sum := map[string]float64{}
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) > 1 {
			if v, err := strconv.ParseFloat(f[1], 64); err == nil {
				sum[f[0]] += v
			}
		}
	}
	return sum
}

// A sampler periodically measures the daemons of measuredNodes.
type sampler struct {
	bed       *harness.Testbed
	opt       options
	csv       io.Writer
	samples   []sample
	daemonIDs map[string]string
	restarted []string
}

func (s *sampler) run(ctx context.Context) {
	fmt.Fprint(s.csv, "seconds,node,role,index,entries since snapshot")
	for _, f := range metrics {
		fmt.Fprint(s.csv, ",", f.name)
	}
	fmt.Fprintln(s.csv)
	s.daemonIDs = map[string]string{}
	began, warm := time.Now(), false
	for ctx.Err() == nil {
		s.detectRestarts(ctx)
		for _, node := range measuredNodes {
			x, err := s.takeSample(ctx, node, time.Since(began))
			if err != nil {
				if ctx.Err() == nil {
					fmt.Printf("no sample of %s: %v\n", node, err)
				}
				continue
			}
			s.samples = append(s.samples, x)
			fmt.Fprintf(s.csv, "%.0f,%s,%s,%.0f,%.0f", x.at.Seconds(), node, x.role, x.index, x.entries)
			for _, f := range metrics {
				fmt.Fprintf(s.csv, ",%.0f", x.values[f.name])
			}
			fmt.Fprintln(s.csv)
		}
		if at, ok := warmUpTime(s.samples, s.opt.duration); ok && !warm && time.Since(began) >= at {
			warm = true
			fmt.Printf("warm after %s\n", at.Round(time.Second))
			s.saveProfiles(ctx, "warm")
		}
		_ = harness.Sleep(ctx, s.opt.sampleInterval) // The loop condition checks ctx.
	}
}

func (s *sampler) takeSample(ctx context.Context, node string, at time.Duration) (sample, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	n, err := s.bed.Lab.Node(ctx, node)
	if err != nil {
		return sample{}, err
	}
	procs, err := s.bed.Lab.Processes(ctx, node)
	if err != nil {
		return sample{}, err
	}
	out, err := s.bed.Lab.Run(ctx, node, "sh", "-c", sampleScript, strconv.Itoa(n.DaemonPID))
	if err != nil {
		return sample{}, err
	}
	v := sumByName(out.Stdout)
	for _, name := range []string{"VmRSS:", "descriptors", "state_files", "run_files", "go_goroutines",
		"go_memstats_heap_inuse_bytes", "go_memstats_next_gc_bytes", "picket_raft_log_size_bytes", "picket_raft_applied_index"} {
		if v[name] == 0 { // A missing measurement would look like a constant one.
			return sample{}, fmt.Errorf("%s is missing: %s", name, out.Stderr)
		}
	}
	zombies := 0.0
	for _, p := range procs {
		if p.State == "Z" {
			zombies++
		}
	}
	as := follower
	if v["picket_leader"] == 1 {
		as = leader
	}
	log := v["picket_raft_log_size_bytes"]
	return sample{at: at, node: node, role: as, index: v["picket_raft_applied_index"], entries: v["picket_raft_log_entries"], values: map[string]float64{
		rss: v["VmRSS:"], anonymousRSS: v["RssAnon:"], heap: v["go_memstats_heap_inuse_bytes"] / 1024,
		heapGoal: v["go_memstats_next_gc_bytes"] / 1024,
		threads:  v["Threads:"], descriptors: v["descriptors"], goroutines: v["go_goroutines"],
		processes: float64(len(procs)), zombieCount: zombies,
		logSize: log / 1024, stateSize: (v["state_bytes"] - log) / 1024, stateFiles: v["state_files"],
		runSize: v["run_bytes"] / 1024, runFiles: v["run_files"],
	}}, nil
}

// detectRestarts records each measured node whose daemon has changed since the first call. It compares the
// start time as well as the PID, because a reload keeps the PID.
func (s *sampler) detectRestarts(ctx context.Context) {
	for _, node := range measuredNodes {
		n, err := s.bed.Lab.Node(ctx, node)
		if err != nil {
			continue
		}
		daemonID := "none"
		if n.DaemonPID != 0 {
			var status struct{ Started string }
			out, _ := s.bed.PicketQuiet(ctx, node, "status", "--json")
			if json.Unmarshal([]byte(out.Stdout), &status) != nil || status.Started == "" {
				continue // The next call will check again.
			}
			daemonID = fmt.Sprintf("pid %d, started %s", n.DaemonPID, status.Started)
		}
		if s.daemonIDs[node] == "" {
			s.daemonIDs[node] = daemonID
		}
		if daemonID != s.daemonIDs[node] && !slices.Contains(s.restarted, node) {
			s.restarted = append(s.restarted, node)
			fmt.Printf("the daemon on %s did NOT keep running: %s; now: %s\n", node, s.daemonIDs[node], daemonID)
		}
	}
}

// saveProfiles saves each measured daemon's heap profile, for go tool pprof -diff_base, and its metrics, which
// include the number of goroutines.
func (s *sampler) saveProfiles(ctx context.Context, when string) {
	for _, node := range measuredNodes {
		stem := filepath.Join(s.opt.out, node+"-"+when)
		_, profileErr := s.bed.PicketChecked(ctx, node, "debug", "profile", "heap", "-o", "/etc/picket/heap.pprof")
		out, metricsErr := s.bed.PicketChecked(ctx, node, "metrics")
		if err := errors.Join(profileErr, metricsErr, os.Rename(configPath(s.bed.Dir, node, "heap.pprof"), stem+".pprof"),
			os.WriteFile(stem+".metrics", []byte(out.Stdout), 0o644)); err != nil {
			fmt.Printf("no profile of %s: %v\n", node, err)
		}
	}
}
