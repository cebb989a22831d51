//go:build integration && slow

package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// BenchmarkScale measures how cost depends on the number of groups, and prints the ratios. It moves 1,000 virtual IPs
// as 20 and as 250 groups, with and without a fence device, and compares idle clusters.
func BenchmarkScale(b *testing.B) {
	picket, nodes := picketForAddresses(b), []string{"node1", "node2", "node3"}
	var ratios []string
	compare := func(what string, many, few float64, unit string) {
		if many > 0 && few > 0 {
			ratios = append(ratios, fmt.Sprintf("ratio: %-64s %8.2f / %7.2f %s = %.2f", what, many, few, unit, many/few))
		}
	}
	compareSeries := func(what string, many, few *series) {
		compare(what, opt.medians[many.name], opt.medians[few.name], "ms")
		if turns := ratiosByTurn(many, few); len(turns) > 1 {
			ratios = append(ratios, fmt.Sprintf("       in each turn of %d runs: %.2f", roundsPerCluster, turns))
		}
	}
	for _, proof := range []string{"fencing", "expiry"} {
		few, many := addressLayout{1000, 20, proof == "expiry"}, addressLayout{1000, 250, proof == "expiry"}
		moves, crashes := measureLayouts(b, picket, func(s addressLayout) string { return fmt.Sprint(proof, "-", s.groups) }, few, many)
		compareSeries("switchover with "+proof+", 250 / 20 groups", moves[1], moves[0])
		compareSeries("failover with "+proof+", 250 / 20 groups", crashes[1], crashes[0])
	}
	for _, c := range []struct{ name, what, many, few string }{
		{"idle", fmt.Sprintf("%d groups / 1 group", opt.groups), groupsFile(nodes, opt.groups, opt.timing), groupsFile(nodes, 1, opt.timing)},
		{"idle-expiry", "1,000 addresses in 250 groups, expiry / fencing",
			addressLayout{1000, 250, true}.clusterFile(nodes), addressLayout{1000, 250, false}.clusterFile(nodes)},
	} {
		runOnce(b, c.name, func(b *testing.B) {
			used := measureIdleClusters(b, picket, nodes, c.many, c.few)
			compare("idle leader, "+c.what, used[0].leader, used[1].leader, "CPU s/min")
			compare("idle owner, "+c.what, used[0].owner, used[1].owner, "CPU s/min")
		})
	}
	for _, line := range ratios {
		printLine("%s", line)
	}
}

// ratiosByTurn returns the ratio of the medians for each complete turn of measureLayouts. Their spread shows how much
// of a result is noise.
func ratiosByTurn(many, few *series) (ratios []float64) {
	for turn := range min(len(many.runs), len(few.runs)) / roundsPerCluster {
		inTurn := func(s sample) bool { return (s.Run-1)/roundsPerCluster == turn }
		ratios = append(ratios, median(many.values(partAllAnswer, inTurn))/median(few.values(partAllAnswer, inTurn)))
	}
	return ratios
}

// runOnce runs f as a sub-benchmark, so that its labs are gone before the next measurement begins.
func runOnce(b *testing.B, name string, f func(*testing.B)) {
	b.Run(name, func(b *testing.B) {
		if isFirstCall(b) {
			f(b)
			b.ReportMetric(0, "ns/op")
		}
	})
}

// idleCost is the CPU time, in seconds per minute, of the leader and of the follower that owns the most groups.
type idleCost struct{ leader, owner float64 }

// measureIdleClusters starts one cluster for each configuration and watches all of them during the same period, so
// that other load on the machine affects them equally.
func measureIdleClusters(b *testing.B, picket string, nodes []string, files ...string) []idleCost {
	var clusters []*benchCluster
	for _, file := range files {
		lab := netlab.Options{Picket: picket, Nodes: nodes, EchoEvery: observerInterval, Privileged: strings.Contains(file, "proof: expiry")}
		bc := newUnprobedCluster(b, cluster.Options{Lab: lab})
		if err := bc.applyServiceTuning(b.Context(), file); err != nil {
			b.Fatal(err)
		}
		bc.separateLeaderFromOwner(b)
		clusters = append(clusters, bc)
	}
	if err := harness.Sleep(b.Context(), 20*time.Second); err != nil { // The announcements and the first checks end.
		b.Fatal(err)
	}
	var meters []func() idleCost
	for _, bc := range clusters {
		meters = append(meters, bc.startIdleMeter(b))
	}
	if err := harness.Sleep(b.Context(), opt.idle); err != nil {
		b.Fatal(err)
	}
	var out []idleCost
	for _, read := range meters {
		out = append(out, read())
	}
	return out
}

func countGroupsByOwner(st cluster.Status) map[string]int {
	owned := map[string]int{}
	for _, g := range st.Groups {
		owned[g.Owner]++
	}
	return owned
}

// separateLeaderFromOwner moves the leader's groups away, unless every node owns some. The leadership would otherwise
// move during the measurement.
func (bc *benchCluster) separateLeaderFromOwner(b *testing.B) {
	ctx := b.Context()
	st, err := bc.Status(ctx)
	if err != nil {
		b.Fatal(err)
	}
	if len(countGroupsByOwner(st)) == len(bc.Nodes) {
		return
	}
	if _, err := bc.PicketChecked(ctx, st.Leader, "node", "standby", st.Leader); err != nil {
		b.Fatal(err)
	}
	err = pollUntil(ctx, time.Minute, func() (bool, error) {
		now, err := bc.Status(ctx)
		owned := countGroupsByOwner(now)
		return owned[st.Leader]+owned[""] == 0, err
	})
	if err != nil {
		b.Fatal(err)
	}
	bc.endStandby(b, st.Leader, st.Leader)
}

// startIdleMeter begins a measurement, and returns the function that ends it.
func (bc *benchCluster) startIdleMeter(b *testing.B) func() idleCost {
	ctx := b.Context()
	st, err := bc.AwaitHealthy(ctx, time.Minute)
	if err != nil {
		b.Fatal(err)
	}
	labs, err := bc.Lab.Status(ctx)
	if err != nil {
		b.Fatal(err)
	}
	read := func() map[string]processUsage {
		out := map[string]processUsage{}
		for _, n := range labs.Nodes {
			if out[n.Name], err = readUsage(ctx, bc.Lab, n.Name, n.DaemonPID); err != nil {
				b.Fatal(err)
			}
		}
		return out
	}
	before := read()
	return func() (cost idleCost) {
		after, owned, most := read(), countGroupsByOwner(st), 0
		if now, err := bc.Status(ctx); err != nil || now.Term != st.Term {
			b.Fatalf("the cluster was not idle: term %d -> %d, error %v", st.Term, now.Term, err)
		}
		for _, n := range bc.Nodes {
			span := after[n].at.Sub(before[n].at)
			cpu := (after[n].cpu - before[n].cpu) / span.Minutes()
			printLine("idle: %s owns %d of %d groups, the leader is %s: %.2f CPU s/min, %.0f wake-ups/s, %.0f MB",
				n, owned[n], len(st.Groups), st.Leader, cpu, (after[n].wakeups-before[n].wakeups)/span.Seconds(), after[n].rss)
			if n == st.Leader {
				cost.leader = cpu
			} else if owned[n] > most {
				cost.owner, most = cpu, owned[n]
			}
		}
		if cost.leader == 0 || cost.owner == 0 {
			b.Fatalf("no processor time was measured for the leader, or for a follower that owns a group: %+v", cost)
		}
		return cost
	}
}
