//go:build integration && slow

package bench

import (
	"slices"
	"strconv"
	"testing"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
)

const pgbench = "PGDATABASE=shop PGPASSWORD=shop PGSSLMODE=disable /usr/lib/postgresql/$V/bin/pgbench -h 192.168.60.201 -U shop "

// withThinkTime is simple-update with a pause of 10 ms after each transaction, so that it does not saturate a small host. Every other
// workload is one of pgbench's built-in scripts.
const withThinkTime = "think-time"

type pgbenchCluster struct {
	*benchCluster
	version string
}

// comparePgbench reports the throughput of the second cluster as a ratio of that of the first. They take short turns, so that a
// change in the host's speed affects both. It calls beginTurn with the index of the cluster that it measures next.
func comparePgbench(b *testing.B, clusters [2]pgbenchCluster, workload, label string, beginTurn func(int)) {
	var ratios, base, busy []float64
	for run := range opt.runs {
		busy = append(busy, measureCPUBusy())
		var tps [2]float64
		for _, i := range []int{run % 2, 1 - run%2} {
			beginTurn(i)
			tps[i] = clusters[i].measure(b, workload)
		}
		ratios, base = append(ratios, tps[1]/tps[0]), append(base, tps[0])
	}
	slices.Sort(ratios)
	slices.Sort(base)
	slices.Sort(busy)
	b.ReportMetric(median(ratios), workload+"-ratio")
	printLine("pgbench %s: %s %.3f (quartiles %.3f and %.3f of %d pairs), at %.0f transactions/s; busy between runs %.2f, load %.1f",
		workload, label, median(ratios), harness.Quantile(ratios, 0.25), harness.Quantile(ratios, 0.75), len(ratios), median(base), median(busy), loadAverage())
}

func (c pgbenchCluster) run(b *testing.B, machine, script string) string {
	b.Helper()
	out, err := pgtest.Run(b.Context(), c.Lab, c.version, machine, script)
	if err != nil {
		b.Fatal(err)
	}
	return out
}

// measure returns the transactions per second of one turn.
func (c pgbenchCluster) measure(b *testing.B, workload string) float64 {
	script := "-b " + workload
	if workload == withThinkTime {
		c.run(b, netlab.Client, pgbench+`--show-script simple-update >/tmp/script 2>&1; printf '%s\n' '\sleep 10 ms' >>/tmp/script`)
		script = "-f /tmp/script"
	}
	out := c.run(b, netlab.Client, pgbench+"-n -M prepared -c 4 -T 1 "+script+` >/tmp/result; awk '$1 == "tps" { print $3 }' /tmp/result`)
	tps, err := strconv.ParseFloat(out, 64)
	if err != nil {
		b.Fatal(err)
	}
	return tps
}
