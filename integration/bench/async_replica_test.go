//go:build integration && slow

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// BenchmarkAsyncReplica measures the throughput of pgbench with an asynchronous replica 40 ms away as a ratio of that without. Both
// clusters also have a synchronous standby. The second site has its own processor and storage, as it would on another machine.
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
	sites := newSiteScheduler(b, clusters)
	for _, workload := range []string{"simple-update", withThinkTime} {
		before := clusters[1].asyncSenderTime(b)
		comparePgbench(b, clusters, workload, "with/without an asynchronous replica", sites.favor)
		perTurn := (clusters[1].asyncSenderTime(b) - before) / time.Duration(opt.runs)
		printLine("the replica's WAL sender on the primary ran for %v in each turn of one second", perTurn.Round(time.Millisecond))
	}
}

// asyncSenderTime returns the processor time of the process that feeds the asynchronous replica.
func (c pgbenchCluster) asyncSenderTime(b *testing.B) time.Duration {
	used, err := time.ParseDuration(c.run(b, "node1", `pid=$(as psql -At -c "select pid from pg_stat_replication where sync_state = 'async'")
read used rest </proc/$pid/schedstat; echo ${used}ns`))
	if err != nil {
		b.Fatal(err)
	}
	return used
}

func newTwoSiteCluster(b *testing.B, picket, version string, async ...string) pgbenchCluster {
	o := cluster.Options{Lab: netlab.Options{Picket: picket, Own: pgtest.Dirs(), EchoEvery: observerInterval}}
	o.AddSecondSite(40 * time.Millisecond)
	o.File = cluster.WithNode(cluster.WithTiming(cluster.ConfigText(o.Lab.SharedSubnet, "", ""), "cautious"), "node4")
	c := pgbenchCluster{newUnprobedCluster(b, o), version}
	c.run(b, "node1", pgtest.Prepare+"pg_createcluster $V main -- --no-sync; "+pgtest.StartPrimary)
	c.run(b, "node2", pgtest.Prepare)
	c.run(b, "node4", "mount -t tmpfs tmpfs /var/lib/postgresql; "+pgtest.Prepare)
	const group = "  db: {nodes: [node1, node2], async_nodes: %v, resources: [{postgresql: %s/main, min_standbys: 0}, {ip: 192.168.60.201/24, interface: eth0}]}\n"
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

// siteScheduler gives the main site of the measured cluster all processors but one. That one runs the second site, the relay that
// delays its packets, and the other cluster.
type siteScheduler struct {
	mainSite, others unix.CPUSet
	// clusterOf has the index of the cluster for the PID namespace of each machine at a main site, and -1 for a second site.
	clusterOf map[string]int
}

func newSiteScheduler(b *testing.B, clusters [2]pgbenchCluster) *siteScheduler {
	s := &siteScheduler{clusterOf: map[string]int{}}
	if err := unix.SchedGetaffinity(0, &s.mainSite); err != nil || s.mainSite.Count() < 2 {
		b.Skip("needs two processors")
	}
	for cpu := 0; s.others.Count() == 0; cpu++ {
		if s.mainSite.IsSet(cpu) {
			s.mainSite.Clear(cpu)
			s.others.Set(cpu)
		}
	}
	const namespace = "readlink /proc/self/ns/pid"
	for i, c := range clusters {
		for _, machine := range []string{netlab.Client, "node1", "node2", "node3"} {
			s.clusterOf[c.run(b, machine, namespace)] = i
		}
		s.clusterOf[c.run(b, "node4", namespace)] = -1
	}
	return s
}

// favor prepares a turn of the cluster with the given index. It ignores errors, because a thread may end at any time.
func (s *siteScheduler) favor(measured int) {
	threads, _ := filepath.Glob("/proc/[0-9]*/task/*")
	for _, dir := range threads {
		tid, _ := strconv.Atoi(filepath.Base(dir))
		namespace, _ := os.Readlink(dir + "/ns/pid")
		status, _ := os.ReadFile(dir + "/status")
		isSupervisor := strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", os.Getpid()))
		switch i, isMachine := s.clusterOf[namespace]; {
		case isMachine && i == measured:
			_ = unix.SchedSetaffinity(tid, &s.mainSite)
		case isMachine || isSupervisor:
			_ = unix.SchedSetaffinity(tid, &s.others)
		}
	}
}
