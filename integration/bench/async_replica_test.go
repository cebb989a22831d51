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

// BenchmarkAsyncReplica measures the throughput of pgbench with an asynchronous replica 40 ms away as a ratio of that without. Both
// clusters also have a synchronous standby.
func BenchmarkAsyncReplica(b *testing.B) {
	if !isFirstCall(b) {
		return
	}
	version, err := pgtest.Version()
	if err != nil {
		b.Skip(err)
	}
	picket := buildPicket(b)
	clusters := [2]pgbenchCluster{newTwoSiteCluster(b, picket, version), newTwoSiteCluster(b, picket, version, "node4")}
	for _, workload := range []string{"simple-update", withThinkTime} {
		comparePgbench(b, clusters, workload, "with/without an asynchronous replica")
	}
}

func newTwoSiteCluster(b *testing.B, picket, version string, async ...string) pgbenchCluster {
	o := cluster.Options{Lab: netlab.Options{Picket: picket, Own: pgtest.Dirs(), EchoEvery: observerInterval}}
	o.AddSecondSite(40 * time.Millisecond)
	o.File = cluster.WithNode(cluster.WithTiming(cluster.ConfigText(o.Lab.SharedSubnet, "", ""), "cautious"), "node4")
	c := pgbenchCluster{newUnprobedCluster(b, o), version}
	c.run(b, "node1", pgtest.Prepare+"pg_createcluster $V main -- --no-sync; "+pgtest.StartPrimary)
	c.run(b, "node2", pgtest.Prepare)
	c.run(b, "node4", pgtest.Prepare)
	const group = "  db: {nodes: [node1, node2], async_nodes: %v, resources: [{postgresql: %s/main}, {ip: 192.168.60.201/24, interface: eth0}]}\n"
	if err := c.Apply(b.Context(), o.File+fmt.Sprintf(group, async, version)); err != nil {
		b.Fatal(err)
	}
	c.run(b, "node1", "picket wait healthy")
	c.run(b, netlab.Client, pgbench+"--initialize")
	const caughtUp = `as psql -At -c "select count(*) from pg_stat_replication where replay_lsn = pg_current_wal_flush_lsn()" | grep -x %d`
	err := cluster.PollUntil(b.Context(), time.Minute, func() (string, error) {
		_, err := pgtest.Run(b.Context(), c.Lab, version, "node1", fmt.Sprintf(caughtUp, 1+len(async)))
		return "", err
	})
	if err != nil {
		b.Fatal(err)
	}
	return c
}
