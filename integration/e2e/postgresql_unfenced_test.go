//go:build integration

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// argDirectWriters is the argument that makes this test binary run directWritersMain on the lab's client.
const argDirectWriters = "write-to-every-server"

// directWritersMain writes numbered rows to every server at its own address, so that a former primary keeps its clients.
// It appends a "direct" record to rowsFile for each acknowledged row.
func directWritersMain(servers []string) error {
	out, err := os.OpenFile(filepath.Join(netlab.NodeLabDir, "shared", rowsFile), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	failed := make(chan error)
	for i, host := range servers {
		go func() {
			failed <- pgtest.WriteRows(host, int64(i+1)*1e9, 25*time.Millisecond, func(a pgtest.Ack) error {
				_, err := fmt.Fprintf(out, "direct %d,%d,%s %d\n", a.Row, a.Sent, host+a.Primary, check.Now())
				return err
			})
		}()
	}
	return <-failed
}

// unfencedConfigFile returns a cluster configuration without fence devices, in which db has "proof: replication". The nodes have no
// cgroups, so a former primary keeps its clients, and only its standbys prevent its commits.
func (db *dbCluster) unfencedConfigFile() string {
	_, group, _ := strings.Cut(db.configFile(", may_run_twice: true"), "\n  db:\n")
	return expiryClusterFile(ipResource(cluster.VIP+"/24")) + "  db:\n    proof: replication\n" + group
}

// newUnfencedDBCluster is like newDBCluster, but also applies unfencedConfigFile and starts the direct writers. Where
// the kernel supports it, the nodes arm an address deadline.
func newUnfencedDBCluster(t *testing.T, nodes ...string) *dbCluster {
	db := newInitializedDBCluster(t, func(o *cluster.Options) { o.Lab.Privileged = true }, smallWALSegments, nodes...)
	argv := []string{"/proc/1/exe", argDirectWriters}
	for _, n := range nodes {
		argv = append(argv, netlab.Addr(db.NodeIndex(n), netlab.LinkPublic).String())
	}
	// If the writers fail, the test notices that no row is acknowledged.
	go func() { _, _ = db.Lab.Run(t.Context(), netlab.Client, argv...) }()
	db.runUnfencedScenario("set-up", func(s *dbScenario) { s.applyConfig(db.unfencedConfigFile()) })
	return db
}

// runUnfencedScenario is like runDBScenario, but allows two servers to be primaries as long as only the newer one
// acknowledges writes.
func (db *dbCluster) runUnfencedScenario(name string, body func(*dbScenario)) {
	db.runScenario(name, func(x *scenario) {
		s := &dbScenario{scenario: x, db: db}
		s.updateRoles(s.before)
		body(s)
		s.healFaults()
		s.awaitInSync()
		s.awaitDirectWrites(5)
		s.assertNoPowerCommands("")
		s.assertNoEvent("SECOND_PRIMARY")
		s.checkDirectWrites()
		if lost, _ := s.lostRows(); len(lost) > 0 {
			s.Errorf("rows that were acknowledged through the virtual IP are missing: %v", lost)
		}
	})
}

// awaitDirectWrites waits until the direct writers have had n more rows acknowledged.
func (s *dbScenario) awaitDirectWrites(n int) {
	s.Helper()
	from := check.Now()
	s.pollUntil("a server acknowledges rows at its own address", func() bool { return len(s.writerRecords("direct", from)) >= n })
}

// checkDirectWrites checks that the primary has every row of the direct writers, and that no primary has acknowledged a
// row that was sent after its successor's first acknowledgment.
func (s *dbScenario) checkDirectWrites() {
	s.Helper()
	records, stored := s.writerRecords("direct", 0), map[string]bool{}
	for _, n := range strings.Fields(s.query(s.primary, "select n from rows")) {
		stored[n] = true
	}
	var primaries []string
	var firstAck []int64
	for _, r := range records {
		var a pgtest.Ack
		_, err := fmt.Sscanf(r.value, "%d,%d,%s", &a.Row, &a.Sent, &a.Primary)
		s.must(err)
		switch i := slices.Index(primaries, a.Primary); {
		case !stored[fmt.Sprint(a.Row)]:
			s.Fatalf("row %d is missing, although %s acknowledged it", a.Row, a.Primary)
		case i < 0:
			primaries, firstAck = append(primaries, a.Primary), append(firstAck, r.at)
		case i+1 < len(primaries) && a.Sent > firstAck[i+1]:
			s.Fatalf("%s acknowledged row %d after %s had taken over", a.Primary, a.Row, primaries[i+1])
		}
	}
}

// assertCommitBlocks checks that node runs a primary on which a commit waits for a standby that has gone.
func (s *dbScenario) assertCommitBlocks(node string) {
	s.Helper()
	s.pollUntil("a commit waits on the former primary "+node, func() bool {
		return s.query(node, `select exists (select from pg_stat_activity where wait_event = 'SyncRep')
			and not exists (select from pg_stat_replication)`) == "t"
	})
}

// testDBOutlivesDaemon freezes the primary's daemon. Its server and the network keep working, so only the standbys can
// stop its commits.
func testDBOutlivesDaemon(s *dbScenario) {
	old := s.primary
	s.must(s.Lab.PauseDaemon(s.ctx, old))
	s.awaitPrimaryLeaves(old)
	s.awaitWrites()
	s.assertCommitBlocks(old)
	s.must(s.Lab.ResumeDaemon(s.ctx, old))
	s.awaitEvent("PROVEN_DETACHED", old)
	s.awaitEvent("COPY_ANEW", old, "pg_rewind")
	s.assertNoFencing()
}

// TestPostgreSQLWithoutFencing checks a failover with "proof: replication" while the old primary keeps running.
func TestPostgreSQLWithoutFencing(t *testing.T) {
	newUnfencedDBCluster(t, "node1", "node2").runUnfencedScenario("frozen-daemon", testDBOutlivesDaemon)
}
