//go:build integration && slow

package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	partNewLeader = "fault -> new leader ready"
	partRoundGap  = "longest time between two lease rounds"
	// leaderlessWatch is how long a cluster is observed after a fault.
	leaderlessWatch = 2500 * time.Millisecond
)

// nodeFault is a fault of one node, and its repair if it needs one.
type nodeFault struct {
	name           string
	inject, repair func(context.Context, string) error
}

func (bc *benchCluster) reload(ctx context.Context, node string) error {
	_, err := bc.PicketChecked(ctx, node, "reload")
	return err
}

func (bc *benchCluster) nodeFaults() []nodeFault {
	power := func(on bool) func(context.Context, string) error {
		return func(ctx context.Context, n string) error { return bc.Lab.SetPower(ctx, n, on) }
	}
	restart := func(ctx context.Context, n string) error {
		return errors.Join(bc.Lab.Kill(ctx, n), harness.Sleep(ctx, restartDelay), bc.Lab.StartDaemon(ctx, n))
	}
	return []nodeFault{
		{"power", power(false), power(true)},
		{"freeze", bc.Lab.PauseDaemon, bc.Lab.ResumeDaemon},
		{"kill", bc.Lab.Kill, bc.Lab.StartDaemon},
		{"restart", restart, nil},
		{"reload", bc.reload, nil},
	}
}

// BenchmarkLeaderless measures how long a healthy owner can get no lease after a fault of the leader or, in a
// two-node cluster, of either node.
func BenchmarkLeaderless(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	picket := buildPicket(b)
	for _, size := range []int{3, 5, 2} {
		b.Run(fmt.Sprintf("%d-nodes", size), func(b *testing.B) {
			nodes, victims := []string{"node1", "node2", "node3", "node4", "node5"}[:size], []string{"leader"}
			o := cluster.Options{File: cluster.ConfigText(nodes, "", ""),
				Lab: netlab.Options{Picket: picket, Nodes: nodes, Daemon: []string{"picket", "daemon", "--log-level", "debug"}}}
			if size == 2 {
				o.WitnessStore, victims = "bmc", append(victims, "follower")
			}
			bc := newProbedCluster(b, o)
			if err := bc.applyServiceTuning(b.Context(), cluster.WithTiming(o.File, opt.timing)); err != nil {
				b.Fatal(err)
			}
			for _, victim := range victims {
				for _, fault := range bc.nodeFaults() {
					b.Run(victim+"-"+fault.name, func(b *testing.B) {
						if !isFirstCall(b) {
							return
						}
						s := newSeries(fmt.Sprintf("leaderless-%d-%s-%s", size, victim, fault.name), partRoundGap, partNewLeader, partOutage)
						bc.runSeries(b, s, opt.peerRuns, func(ctx context.Context, _ int) (map[string]float64, string, error) {
							return bc.measureLeaderless(ctx, fault, victim == "leader")
						})
					})
				}
			}
			bc.checkObservers(b)
		})
	}
}

// measureLeaderless measures one fault of a node that owns no group. leads selects whether that node is the leader.
func (bc *benchCluster) measureLeaderless(ctx context.Context, fault nodeFault, leads bool) (map[string]float64, string, error) {
	st, err := bc.placeGroup(ctx, func(o, l string) bool { return (o != l) == leads })
	if err != nil {
		return nil, "", err
	}
	victim := st.Leader
	if !leads {
		victim = bc.Nodes[(bc.NodeIndex(victim)+1)%len(bc.Nodes)]
	}
	note := fault.name + " " + victim + ", leader " + st.Leader
	busy, err := bc.prepareRun(ctx)
	if err = errors.Join(err, harness.Sleep(ctx, time.Second)); err != nil { // The trace needs a round from before the fault.
		return nil, note, err
	}
	from := check.Now()
	if err := errors.Join(fault.inject(ctx, victim), harness.Sleep(ctx, leaderlessWatch)); err != nil {
		return nil, note, err
	}
	until := check.Now()
	g, err := bc.echo.longestGap(ctx, from, until)
	if err = errors.Join(err, bc.trace.read()); fault.repair != nil {
		err = errors.Join(err, fault.repair(ctx, victim))
	}
	ms := map[string]float64{"busy": busy, partOutage: nanosToMillis(int64(g.Length())), partRoundGap: bc.longestRoundGap(until)}
	if ready, ok := bc.trace.findFirst(from, "", "in barrier done ok=true"); ok && leads {
		ms[partNewLeader] = nanosToMillis(ready.t - from)
	}
	return ms, note, err
}

// longestRoundGap returns the longest time in ms, up to the harness time until, in which no node completed a round.
func (bc *benchCluster) longestRoundGap(until int64) float64 {
	times, longest := []int64{until}, int64(0)
	for _, e := range bc.trace.events {
		if e.text == "in verified ok=true" {
			times = append(times, e.t)
		}
	}
	slices.Sort(times)
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i]-times[i-1])
	}
	return nanosToMillis(longest)
}

// BenchmarkNewLeaderCrash measures the failover from an owner that loses power just after it has become the leader.
func BenchmarkNewLeaderCrash(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	const partTenure = "time as the leader"
	bc := newCluster(b, buildPicket(b), "", true)
	s := newSeries("crash-of-a-new-leader", append(slices.Clone(crashParts), partTenure)...)
	bc.runSeries(b, s, opt.runs, func(ctx context.Context, _ int) (map[string]float64, string, error) {
		st, err := bc.AwaitHealthy(ctx, 40*time.Second)
		if err != nil {
			return nil, "", err
		}
		busy, err := bc.prepareRun(ctx)
		if err = errors.Join(err, bc.reload(ctx, st.Leader)); err != nil {
			return nil, "", err
		}
		if st, err = bc.placeGroup(ctx, func(o, l string) bool { return o == l }); err != nil {
			return nil, "", err
		}
		from := check.Now()
		ms, note, err := bc.measurePowerCut(ctx, st, busy)
		if won, ok := bc.trace.findLast(0, from, st.Leader, "in leadership"); ok && err == nil {
			ms[partTenure] = nanosToMillis(from - won.t)
		}
		return ms, note, err
	})
	bc.checkObservers(b)
}
