//go:build integration && slow

package bench

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// statusRuns is the number of measurements of each variant of "picket status".
const statusRuns = 50

// groupsFile returns a cluster configuration with n groups that have one virtual IP each and are spread over
// the nodes.
func groupsFile(nodes []string, n int, timing string) string {
	file := cluster.WithTiming(cluster.ConfigText(nodes, "", ""), timing)
	var b strings.Builder
	b.WriteString(file)
	for i := 1; i < n; i++ { // The lab's group web is the first.
		at := i % len(nodes)
		order := append(append([]string{}, nodes[at:]...), nodes[:at]...)
		fmt.Fprintf(
			&b,
			"  g%03d:\n    nodes: [%s]\n    resources:\n      - ip: 192.168.%d.%d/24\n        interface: eth0\n",
			i,
			strings.Join(order, ", "),
			70+i/250,
			1+i%250,
		)
	}
	return b.String()
}

// BenchmarkGroups measures a cluster with many groups (-groups): the latency of "picket status", the size of
// the stored state, and the resource usage of the idle daemons.
func BenchmarkGroups(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	ctx := b.Context()
	nodes := []string{"node1", "node2", "node3"}
	picket := buildPicket(b)
	bc := newProbedCluster(b, cluster.Options{File: cluster.ConfigText(nodes, "", ""), Lab: netlab.Options{Picket: picket, Nodes: nodes}})
	begin := time.Now()
	if err := bc.Apply(ctx, groupsFile(nodes, opt.groups, "fast")); err != nil {
		b.Fatal(err)
	}
	st, err := bc.AwaitHealthy(ctx, 2*time.Minute)
	if err != nil {
		b.Fatal(err)
	}
	if len(st.Groups) != opt.groups {
		b.Fatalf("got %d groups, want %d", len(st.Groups), opt.groups)
	}
	printLine("\n%d groups run %.1f s after the apply (commit %s)", opt.groups, time.Since(begin).Seconds(), harness.Commit())
	if err := harness.Sleep(ctx, 3*time.Second); err != nil {
		b.Fatal(err)
	}
	if err := bc.measureStatusLatency(b); err != nil {
		b.Fatal(err)
	}
	bc.reportStateSizes(b)
	reportIdleUsage(b, bc.awaitIdle(b, "timing fast"))
}

// measureStatusLatency measures "picket status" from process start to exit, on the leader and on a follower,
// which must query the leader.
func (bc *benchCluster) measureStatusLatency(b *testing.B) error {
	ctx := b.Context()
	st, err := bc.Status(ctx)
	if err != nil {
		return err
	}
	other := bc.Nodes[0]
	if other == st.Leader {
		other = bc.Nodes[1]
	}
	s := newSeries(
		fmt.Sprintf("status-%d-groups", opt.groups),
		"picket version: a command that asks nobody",
		"status, on the leader",
		"status --json, on the leader",
		"status, on another node",
		"status --json, on another node",
	)
	size := 0
	for range statusRuns {
		busy := measureCPUBusy()
		ms := map[string]float64{}
		for i, c := range [][]string{{st.Leader, "version"}, {st.Leader, "status"}, {st.Leader, "status", "--json"}, {other, "status"}, {other, "status", "--json"}} {
			begin := time.Now()
			out, err := bc.PicketQuiet(ctx, c[0], c[1:]...)
			ms[s.parts[i]] = float64(time.Since(begin).Microseconds()) / 1000
			if err != nil || out.Code > 1 {
				return fmt.Errorf("picket %s: %w, exit code %d: %s", strings.Join(c[1:], " "), err, out.Code, out.Stderr)
			}
			if i == 2 {
				if size = len(out.Stdout); !json.Valid([]byte(out.Stdout)) {
					return fmt.Errorf("status --json is no JSON")
				}
			}
		}
		s.add(b, ms, "", busy)
	}
	printLine("%s  status --json is %d KB", s.report(b), size/1000)
	return nil
}

// reportStateSizes prints and records the size of each file larger than 8 KB in each node's state directory.
func (bc *benchCluster) reportStateSizes(b *testing.B) {
	for _, n := range bc.Nodes {
		root := filepath.Join(bc.Lab.Dir(), "nodes", n, "lib")
		var parts []string
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			i, err := os.Stat(path)
			if err == nil && i.Size() > 8000 {
				rel, _ := filepath.Rel(root, path)
				parts = append(parts, fmt.Sprintf("%s %d KB", rel, i.Size()/1000))
				appendRecord(
					b,
					"sizes",
					map[string]any{"node": n, "file": rel, "bytes": i.Size(), "groups": opt.groups, "commit": harness.Commit()},
				)
			}
			return nil
		})
		if err != nil {
			b.Fatal(err)
		}
		printLine("  %s stores: %s", n, strings.Join(parts, ", "))
	}
}
