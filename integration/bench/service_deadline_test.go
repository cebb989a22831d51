//go:build integration && slow

package bench

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	pgbench      = "PGDATABASE=shop PGPASSWORD=shop PGSSLMODE=disable /usr/lib/postgresql/$V/bin/pgbench -h 192.168.60.201 -U shop "
	pgbenchGroup = `  db:
    nodes: [node1, node2]
    proof: replication
    deadline_covers: %s
    resources:
      - postgresql: %s/main
      - {ip: 192.168.60.201/24, interface: eth0}
`
)

// BenchmarkServiceDeadline measures the throughput of pgbench with "deadline_covers: services" as a ratio of that without.
// Two clusters take short turns, so that a change in the host's speed affects both.
func BenchmarkServiceDeadline(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	version, err := pgtest.Version()
	if err != nil {
		b.Skip(err)
	}
	picket := buildPicket(b)
	clusters := [2]pgbenchCluster{newPgbenchCluster(b, picket, version, "addresses"), newPgbenchCluster(b, picket, version, "services")}
	for _, workload := range []string{"select-only", "simple-update"} {
		var ratios, base, busy []float64
		for run := range opt.runs {
			busy = append(busy, measureCPUBusy())
			var tps [2]float64
			for _, i := range []int{run % 2, 1 - run%2} {
				tps[i] = clusters[i].measure(b, workload)
			}
			ratios, base = append(ratios, tps[1]/tps[0]), append(base, tps[0])
		}
		slices.Sort(ratios)
		slices.Sort(base)
		slices.Sort(busy)
		b.ReportMetric(median(ratios), workload+"-ratio")
		printLine("pgbench %s: services/addresses %.3f (quartiles %.3f and %.3f of %d pairs), at %.0f transactions/s; busy between runs %.2f, load %.1f",
			workload, median(ratios), harness.Quantile(ratios, 0.25), harness.Quantile(ratios, 0.75), len(ratios), median(base), median(busy), loadAverage())
	}
}

type pgbenchCluster struct {
	*benchCluster
	version string
}

func newPgbenchCluster(b *testing.B, picket, version, covers string) pgbenchCluster {
	file := cluster.WithAddressExpiry(cluster.WithTiming(cluster.ConfigText([]string{"node1", "node2", "node3"}, "", ""), "cautious"))
	lab := netlab.Options{Picket: picket, Own: pgtest.Dirs(), Cgroups: true, EchoEvery: observerInterval}
	c := pgbenchCluster{newUnprobedCluster(b, cluster.Options{File: file, Lab: lab}), version}
	st, err := c.Lab.Status(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	if st.Cgroup == "" {
		b.Skipf("needs cgroup v2 on the nodes: %s", st.CgroupError)
	}
	// The deadline covers only a server that picket has started.
	c.run(b, "node1", pgtest.Prepare+"pg_createcluster $V main -- --no-sync; "+pgtest.StartPrimary+"pg_ctlcluster $V main stop")
	c.run(b, "node2", pgtest.Prepare)
	if err := c.Apply(b.Context(), file+fmt.Sprintf(pgbenchGroup, covers, version)); err != nil {
		b.Fatal(err)
	}
	_, err = c.Await(b.Context(), 2*time.Minute, func(st cluster.Status) string {
		_, behind := st.FindCondition("COPY_BEHIND", "")
		_, first := st.FindCondition("COPY_FIRST", "")
		if behind || first || st.Group("db").Deadline.Covers != covers {
			return "the standby is in sync, and the deadline covers the " + covers
		}
		return c.HealthProblems(st)
	})
	if err != nil {
		b.Fatal(err)
	}
	c.run(b, netlab.Client, pgbench+"--initialize")
	return c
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
	out := c.run(b, netlab.Client, pgbench+"-n -M prepared -c 4 -T 1 -b "+workload+` >/tmp/result; awk '$1 == "tps" { print $3 }' /tmp/result`)
	tps, err := strconv.ParseFloat(out, 64)
	if err != nil {
		b.Fatal(err)
	}
	return tps
}
