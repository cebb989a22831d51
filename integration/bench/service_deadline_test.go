//go:build integration && slow

package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const pgbenchGroup = `  db:
    nodes: [node1, node2]
    proof: replication
    resources:
      - {postgresql: %s/main, min_standbys: 0, may_run_twice: true}
      - {ip: 192.168.60.201/24, interface: eth0}
`

// BenchmarkServiceDeadline measures the throughput of pgbench with the service deadline as a ratio of that on nodes without cgroups.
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
		comparePgbench(b, clusters, workload, "services/addresses", func(int) {})
	}
}

func newPgbenchCluster(b *testing.B, picket, version, covers string) pgbenchCluster {
	file := cluster.WithAddressExpiry(cluster.WithTiming(cluster.ConfigText([]string{"node1", "node2", "node3"}, "", ""), "cautious"))
	lab := netlab.Options{Picket: picket, Own: pgtest.Dirs(), Cgroups: covers == "services", EchoEvery: observerInterval}
	c := pgbenchCluster{newUnprobedCluster(b, cluster.Options{File: file, Lab: lab}), version}
	st, err := c.Lab.Status(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	if lab.Cgroups && st.Cgroup == "" {
		b.Skipf("needs cgroup v2 on the nodes: %s", st.CgroupError)
	}
	// The deadline covers only a server that picket has started.
	c.run(b, "node1", pgtest.Prepare+"pg_createcluster $V main -- --no-sync; "+pgtest.StartPrimary+"pg_ctlcluster $V main stop")
	c.run(b, "node2", pgtest.Prepare)
	if err := c.Apply(b.Context(), file+fmt.Sprintf(pgbenchGroup, version)); err != nil {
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
