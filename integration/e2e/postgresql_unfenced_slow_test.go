//go:build integration && slow

package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

var (
	unfencedFaults = flag.Int("unfenced-faults", tier.Rounds(len(primaryFaults), 100), "how many faults TestUnfencedFailovers injects")
	unfencedSeed   = flag.Uint64("unfenced-seed", 1, "the seed of TestUnfencedFailovers; an odd one uses three replicas, an even one two")
)

// primaryFaults are the ways in which TestUnfencedFailovers loses a primary. undo is needed only for what healFaults
// does not repair.
var primaryFaults = []struct {
	name     string
	do, undo func(s *dbScenario, node string)
}{
	{name: "power-loss", do: func(s *dbScenario, n string) { s.must(s.Lab.SetPower(s.ctx, n, false)) }},
	{name: "daemon-crash", do: func(s *dbScenario, n string) { s.must(s.Lab.Kill(s.ctx, n)) }},
	{name: "partition", do: func(s *dbScenario, n string) { s.separateFromPeers(n, netlab.Both) }},
	{name: "partition-with-frozen-daemon", do: func(s *dbScenario, n string) {
		s.separateFromPeers(n, netlab.Both)
		s.must(s.Lab.PauseDaemon(s.ctx, n))
	}, undo: func(s *dbScenario, _ string) { s.must(s.Lab.Heal(s.ctx, "", "")) }},
	{name: "partition-that-spares-replication", do: func(s *dbScenario, n string) {
		s.runScript(n, `drop='meta l4proto { tcp, udp } th dport 6940 drop; meta l4proto { tcp, udp } th sport 6940 drop;'
			nft "table inet split { chain i { type filter hook input priority 0; $drop }; chain o { type filter hook output priority 0; $drop }; }"`)
	}, undo: func(s *dbScenario, n string) { s.runScript(n, "nft delete table inet split") }},
	{name: "pause", do: func(s *dbScenario, n string) {
		s.must(s.Lab.PauseDaemon(s.ctx, n))
		s.signalServer(n, "STOP")
	}, undo: func(s *dbScenario, n string) { s.signalServer(n, "CONT") }},
}

// signalServer sends a signal to the postmaster of node and to its children.
func (s *dbScenario) signalServer(node, signal string) {
	s.runScript(node, `p=$(head -n 1 $D/postmaster.pid); kill -`+signal+` $p; pkill -`+signal+` -P $p`)
}

// TestUnfencedFailovers loses the primary of a cluster without fence devices in each way in turn, while clients write to every
// server. No two primaries may acknowledge writes, and no acknowledged row may be lost.
func TestUnfencedFailovers(t *testing.T) {
	db := newUnfencedDBCluster(t, []string{"node1", "node2", "node3"}[:2+*unfencedSeed%2]...)
	rng := rand.New(rand.NewPCG(*unfencedSeed, 0))
	for i := 1; i <= *unfencedFaults && !t.Failed(); i++ {
		fault, delay := primaryFaults[(i-1)%len(primaryFaults)], time.Duration(rng.Int64N(int64(time.Second)))
		db.runUnfencedScenario(fmt.Sprintf("%d-%s", i, fault.name), func(s *dbScenario) {
			s.sleep(delay) // Vary the position of the fault between two lease renewals.
			old := s.primary
			outage := s.measureOutage(func() {
				fault.do(s, old)
				s.awaitPrimaryLeaves(old)
			})
			if fault.undo != nil {
				fault.undo(s, old)
			}
			s.awaitDirectWrites(20)
			s.Logf("%s: outage %.2f s, two primaries ran: %t, %d rows acknowledged so far", fault.name, outage.Seconds(),
				len(s.writerRecords("two", s.startedAt)) > 0, len(s.writerRecords("row", 0))+len(s.writerRecords("direct", 0)))
			s.healFaults()
			s.awaitEvent("PROVEN_DETACHED", old)
		})
	}
}

// TestUnfencedEdgeCases checks "proof: replication" with standbys that cannot simply detach.
func TestUnfencedEdgeCases(t *testing.T) {
	db := newUnfencedDBCluster(t, "node1", "node2")
	db.runUnfencedScenario("replay-is-paused", func(s *dbScenario) { // The server then does not stop its WAL receiver.
		s.query(s.standby, "select pg_wal_replay_pause()")
		testDBOutlivesDaemon(s)
	})
	db.runUnfencedScenario("standby-reboots-after-detaching", func(s *dbScenario) {
		old, standby := s.primary, s.standby
		s.runPicket("node3", "group", "ban", "db", "--node", standby)
		s.must(s.Lab.Kill(s.ctx, old))
		s.awaitStatus("db has no owner", func(st cluster.Status) bool { return st.Group("db").Owner == "" })
		s.must(s.Lab.SetPower(s.ctx, standby, false))
		s.must(s.Lab.SetPower(s.ctx, standby, true))
		s.retryShell(standby, "pg_isready")
		s.assertCommitBlocks(old)
		s.retryPicket("node3", "group", "unban", "db")
		s.awaitPrimaryLeaves(old)
	})
	db.runUnfencedScenario("isolated-in-maintenance", func(s *dbScenario) { // The primary takes its standby for failed.
		old := s.primary
		s.runPicket(old, "node", "maintenance", old)
		s.separateFromPeers(old, netlab.Both)
		s.retryShell(old, "! pg_isready")
		s.sleep(time.Second)
		s.must(s.Lab.Heal(s.ctx, "", ""))
		s.awaitPrimaryLeaves(old)
		s.retryPicket("node3", "node", "online", old)
	})
	db.runUnfencedScenario("no-standby-in-sync", func(s *dbScenario) {
		heal := s.blockReplication(s.standby, netlab.LinkPublic, netlab.LinkHeartbeat)
		s.awaitOutOfSync(s.standby)
		s.awaitWrites()
		s.must(s.Lab.Kill(s.ctx, s.primary))
		held := func(st cluster.Status) bool { return st.Group("db").Reason.Code == "NO_STANDBY_PROOF" }
		s.awaitStatus("db is held", held)
		heal()
		s.assertStatusHolds("db is held", 8*time.Second, held)
		s.awaitDirectWrites(5) // A failover would lose these rows.
		for _, args := range [][]string{{"status"}, {"why", "db"}} {
			out, err := s.PicketQuiet(s.ctx, "node3", args...)
			s.must(err)
			if s.Log(out.Stdout); !strings.Contains(strings.Join(strings.Fields(out.Stdout), " "), "only in-sync replica") {
				s.Errorf("picket %s does not give the cause", args[0])
			}
		}
	})
	db.runUnfencedScenario("setting-is-removed-and-restored", func(s *dbScenario) {
		file := db.unfencedConfigFile()
		for _, text := range []string{strings.Replace(file, "    proof: replication\n", "", 1), file} {
			started := s.serverStartTime(s.primary)
			s.applyConfig(text)
			s.awaitQueryResult("select pg_postmaster_start_time() > '"+started+"'", "t")
			s.awaitWrites()
		}
		s.awaitInSync()
		testDBOutlivesDaemon(s)
	})
}
