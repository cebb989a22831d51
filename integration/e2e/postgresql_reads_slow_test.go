//go:build integration && slow

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness/lbtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// newReadCluster creates a database on three nodes with two read groups that spread. reads falls back to the primary, and
// the address of reports expires.
func newReadCluster(t *testing.T) *dbCluster {
	db := newDBCluster(t, "node1", "node2", "node3")
	db.runDBScenario("set-up", func(s *dbScenario) {
		s.applyConfig(db.configFile("") + db.readGroup("reads", ", spread: true, fallback: primary", "") +
			db.readGroup("reports", ", spread: true", ", proof: expiry"))
		s.awaitInSync()
		s.awaitSpread()
	})
	return db
}

// awaitSpread waits until the two read groups are on different standbys.
func (s *dbScenario) awaitSpread() (reads, reports cluster.Group) {
	s.Helper()
	s.awaitStatusWithin(settleTimeout, "the read groups are on different standbys", func(st cluster.Status) bool {
		reads, reports = st.Group("reads"), st.Group("reports")
		return reads.Reason.Code == "READ_ON_REPLICA" && reports.Reason.Code == "READ_ON_REPLICA" && reads.Owner != reports.Owner
	})
	return s.awaitReadsOn("reads", reads.Owner), s.awaitReadsOn("reports", reports.Owner)
}

// makeLag pauses the replay of a standby, and writes more WAL than a read group allows.
func (s *dbScenario) makeLag(node string) (resume func()) {
	s.query(node, "select pg_wal_replay_pause()")
	s.query(s.primary, "select pg_logical_emit_message(true, 'padding', repeat('x', 1100000)) from generate_series(1, 2)")
	return func() { s.query(node, "select pg_wal_replay_resume()") }
}

// assertStays checks that a read group keeps its grant for longer than a node delays a report.
func (s *dbScenario) assertStays(g cluster.Group) {
	s.Helper()
	s.assertStatusHolds(g.Name+" has not moved", 12*time.Second, func(st cluster.Status) bool { return st.Group(g.Name).Epoch == g.Epoch })
}

func (s *dbScenario) assertOutputHas(out string, words ...string) {
	s.Helper()
	s.Log(out)
	for _, word := range words {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), word) {
			s.Errorf("the output does not contain %q", word)
		}
	}
}

// TestReadGroupsLeave checks the faults that must move a read address.
func TestReadGroupsLeave(t *testing.T) {
	db := newReadCluster(t)
	db.runDBScenario("lag", func(s *dbScenario) {
		requirePrograms(s.T, "curl")
		s.must(lbtest.Prepare(s.ctx, s.Cluster))
		reads, reports := s.awaitSpread()
		resumeFirst := s.makeLag(reads.Owner)
		s.awaitReadsOn("reads", reports.Owner)
		s.awaitHealthAnswers("/replica?lag=1MB", reports.Owner)
		s.assertOutputHas(s.runPicketRefused(s.primary, "node", "drain", reports.Owner, "--no-wait"), "reports", "max_lag")
		resumeSecond := s.makeLag(reports.Owner)
		s.awaitReadsOn("reads", s.primary)
		s.awaitStatus("reports is down", func(st cluster.Status) bool { return st.Group("reports").Reason.Code == "NO_CANDIDATE" })
		s.assertOutputHas(s.runOn(s.primary, "sh", "-c", "picket status || true"), "reports is DOWN", "max_lag", "fallen back", "to replay")
		s.assertOutputHas(s.runPicket(s.primary, "why", "reports"), "max_lag", "fallback: primary")
		resumeFirst()
		s.awaitReadsOn("reads", reads.Owner)
		s.awaitReadsOn("reports", reads.Owner)
		resumeSecond()
	})
	db.runDBScenario("disconnected", func(s *dbScenario) {
		reads, reports := s.awaitSpread()
		defer s.blockReplication(reads.Owner, netlab.LinkPublic, netlab.LinkHeartbeat)()
		s.awaitReadsOn("reads", reports.Owner)
	})
	db.runDBScenario("stopped-and-rebuilt", func(s *dbScenario) {
		reads, reports := s.awaitSpread()
		defer s.blockReplication(reads.Owner, netlab.LinkPublic, netlab.LinkHeartbeat)() // This prolongs the rebuild.
		s.runScript(reads.Owner, `mv $D $D.old; kill -QUIT $(head -n 1 $D.old/postmaster.pid) || true`)
		s.awaitReadsOn("reads", reports.Owner)
	})
	db.runDBScenario("drain", func(s *dbScenario) {
		reads, reports := s.awaitSpread()
		s.runPicket(s.primary, "node", "drain", reports.Owner)
		s.awaitReadsOn("reports", reads.Owner)
		s.runPicket(s.primary, "node", "undrain", reports.Owner)
	})
	db.runDBScenario("expiry", func(s *dbScenario) {
		reads, reports := s.awaitSpread()
		s.must(s.Lab.UnplugPower(s.ctx, reports.Owner)) // Its fence device is then dead too.
		s.awaitReadsOn("reports", reads.Owner)
	})
}

// TestReadGroupsStay checks the events that must not move a read address.
func TestReadGroupsStay(t *testing.T) {
	db := newReadCluster(t)
	db.runDBScenario("switchover", func(s *dbScenario) {
		reads, reports := s.awaitSpread()
		s.standby = reports.Owner
		s.movePrimary()
		s.assertStays(reads)
	})
	db.runDBScenario("reload-and-election", func(s *dbScenario) {
		reads, _ := s.awaitSpread()
		for _, n := range s.Nodes {
			s.replaceByReload(n)
		}
		s.assertStays(reads)
	})
	db.runDBScenario("new-limit", func(s *dbScenario) {
		reads, _ := s.awaitSpread()
		text := strings.ReplaceAll(s.runPicket(s.primary, "config", "show"), "max_lag: 1MB", "max_lag: 2MB")
		s.writeNodeFile(s.primary, "/run/next.yaml", text)
		s.assertOutputHas(s.runPicket(s.primary, "apply", "--dry-run", "/run/next.yaml"), "follows a replica of group db", "assumed")
		s.applyConfig(text)
		s.assertStays(reads)
	})
	db.runDBScenario("hung-primary", func(s *dbScenario) {
		requirePrograms(s.T, "curl")
		s.must(lbtest.Prepare(s.ctx, s.Cluster))
		reads, _ := s.awaitSpread()
		pid := s.runScript(s.primary, "head -n 1 $D/postmaster.pid")
		s.runScript(s.primary, "kill -STOP "+pid)
		url := fmt.Sprintf("http://%s:%d/replica?lag=1MB", s.publicAddr(reads.Owner), lbtest.HealthPort)
		for i := range 150 {
			if got := s.curlFromClient("--output", "/dev/null", "--write-out", "%{http_code}", url); got != "200" {
				s.Errorf("check %d of the standby gives %s", i, got)
				break
			}
			s.sleep(100 * time.Millisecond)
		}
		s.runScript(s.primary, "kill -CONT "+pid+" || true")
		s.assertStays(reads)
	})
	db.runDBScenario("failover", func(s *dbScenario) {
		staying, other := s.awaitSpread()
		if s.crashPrimary(); staying.Owner == s.primary {
			staying, other = other, staying
		}
		s.awaitReadsOn(other.Name, s.standbysExcept()...)
		s.assertStays(staying)
	})
}
