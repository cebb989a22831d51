//go:build integration

package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

// dbCluster is a cluster with a PostgreSQL group named db, and a client that writes to it.
type dbCluster struct {
	*testCluster
	version string
	dbNodes []string
	// omitsMinStandbys is set for a file that an older release has accepted. awaitInSync adds the key when the status asks for it.
	omitsMinStandbys bool
	// lossAcceptedAt is the harness time at which an operator accepted data loss. Earlier rows may be missing.
	lossAcceptedAt int64
	writerLog      writerLog
}

// newDBCluster creates a cluster in which node1 runs a populated database, node2 runs Debian's empty default
// database, and node3 has none. The group db will use the given nodes.
func newDBCluster(t *testing.T, nodes ...string) *dbCluster {
	return newDBClusterWith(t, func(*cluster.Options) {}, nodes...)
}

// newDBClusterWith is like newDBCluster, but lets adjust change the options of the cluster.
func newDBClusterWith(t *testing.T, adjust func(*cluster.Options), nodes ...string) *dbCluster {
	return newInitializedDBCluster(t, adjust, "", nodes...)
}

// smallWALSegments is an option of initdb for tests with many failovers. Each promotion adds a segment, and pg_rewind
// copies all of them.
const smallWALSegments = "--wal-segsize=1"

// newInitializedDBCluster is like newDBClusterWith, but passes options to initdb.
func newInitializedDBCluster(t *testing.T, adjust func(*cluster.Options), initdbOptions string, nodes ...string) *dbCluster {
	version, err := pgtest.Version()
	if err != nil {
		t.Skip(err)
	}
	tc := newCluster(t, func(o *cluster.Options) { o.Lab.Own = pgtest.Dirs() }, adjust)
	db := &dbCluster{testCluster: tc, version: version, dbNodes: nodes}
	create := "pg_createcluster $V main -- --no-sync " + initdbOptions + "; "
	if initdbOptions == smallWALSegments { // initdb scales these settings, so they would differ from those of node3.
		create += "pg_conftool $V main set min_wal_size 80MB; pg_conftool $V main set max_wal_size 1GB; "
	}
	done := make(chan error)
	for node, script := range map[string]string{
		"node1": create + "pg_conftool $V main set max_connections 120; " + pgtest.StartPrimary,
		"node2": create + `pg_ctlcluster $V main start`,
		"node3": "",
	} {
		go func() { _, err := db.runScript(t.Context(), node, pgtest.Prepare+script); done <- err }()
	}
	for range 3 {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	argv := []string{"/proc/1/exe", argRowWriter}
	for _, n := range nodes {
		argv = append(argv, netlab.Addr(tc.NodeIndex(n), netlab.LinkPublic).String())
	}
	// If the writer fails, the test notices that no row is acknowledged.
	go func() { _, _ = tc.Lab.Run(t.Context(), netlab.Client, argv...) }()
	return db
}

// runScript runs a shell script on node. In the script, $V is the PostgreSQL version, $D is the data directory,
// and "as" runs a command as the user postgres.
func (db *dbCluster) runScript(ctx context.Context, node, script string) (string, error) {
	return pgtest.Run(ctx, db.Lab, db.version, node, script)
}

// configFile returns the cluster configuration with the group db. The text keys is appended to the postgresql
// resource.
func (db *dbCluster) configFile(keys string) string {
	return clusterFile(db.Nodes, "", "") + fmt.Sprintf(`  db:
    nodes: [%s]
    restarts: 20 in 1m
    resources:
      - {postgresql: %s/main%s}
      - {ip: %s/24, interface: eth0}
`, strings.Join(db.dbNodes, ", "), db.version, db.withMinStandbys(keys), dbAddress)
}

// withMinStandbys adds the choice that two replicas require to the keys of the resource, unless they have one.
func (db *dbCluster) withMinStandbys(keys string) string {
	if len(db.dbNodes) != 2 || db.omitsMinStandbys || strings.Contains(keys, "min_standbys") {
		return keys
	}
	return ", min_standbys: 0" + keys
}

// dbScenario is a scenario that runs on a dbCluster.
type dbScenario struct {
	*scenario
	db               *dbCluster
	primary, standby string
}

// runDBScenario is like runScenario, with further checks at the end: every replica must be in sync, the primary
// must have every acknowledged row, and two servers must never have accepted writes at the same time.
func (db *dbCluster) runDBScenario(name string, body func(*dbScenario)) {
	db.testCluster.runScenario(name, func(x *scenario) {
		s := &dbScenario{scenario: x, db: db}
		defer func() {
			for _, n := range db.dbNodes {
				if s.Failed() {
					b, _ := os.ReadFile(pgtest.LogFile(s.Lab, db.version, n))
					s.Logf("PostgreSQL on %s:\n%s", n, b[max(0, len(b)-4000):])
				}
			}
		}()
		s.updateRoles(s.before)
		body(s)
		s.healFaults()
		s.awaitInSync()
		if lost, _ := s.lostRows(); len(lost) > 0 {
			s.Errorf("acknowledged rows are missing: %v", lost)
		}
		if two := s.writerRecords("two", s.startedAt); len(two) > 0 {
			s.Errorf("two servers took writes: %v", two)
		}
		if len(s.writerRecords("one", 0)) == 0 {
			s.Error("the observer has never seen a server that takes writes")
		}
	})
}

func (s *dbScenario) updateRoles(st cluster.Status) {
	s.primary = st.Group("db").Owner
	s.standby = s.db.dbNodes[(slices.Index(s.db.dbNodes, s.primary)+1)%len(s.db.dbNodes)]
}

func (s *dbScenario) runScript(node, script string) string {
	s.Helper()
	out, err := s.db.runScript(s.ctx, node, script)
	s.must(err)
	return out
}

func (s *dbScenario) query(node, sql string) string {
	s.Helper()
	return s.runScript(node, `as psql -XAtq shop -c "`+sql+`"`)
}

// awaitQueryResult waits until the primary, which may be restarting, returns want for the query sql.
func (s *dbScenario) awaitQueryResult(sql, want string) {
	s.Helper()
	s.pollUntil(fmt.Sprintf("%s gives %q", sql, want), func() bool {
		got, err := s.db.runScript(s.ctx, s.primary, `as psql -XAtq shop -c "select 1 where not pg_is_in_recovery()" -c "`+sql+`"`)
		return err == nil && got == strings.TrimSpace("1\n"+want)
	})
}

// awaitInSync waits until the cluster is healthy, every replica is in sync, and the client's writes succeed. It
// updates s.primary and s.standby.
func (s *dbScenario) awaitInSync() {
	s.Helper()
	s.awaitStatusWithin(settleTimeout, "db runs, and every node has all", func(st cluster.Status) bool {
		s.updateRoles(st)
		if s.db.omitsMinStandbys && hasCondition(st, "CONFIG_UNSAFE") {
			s.db.omitsMinStandbys = false
			s.db.omitsMinStandbys = s.Apply(s.ctx, s.db.configFile("")) != nil // An older leader may have taken over.
		}
		return s.HealthProblems(st) == "" && s.primary != "" && !hasCondition(st, "COPY_BEHIND") && !hasCondition(st, "COPY_FIRST")
	})
	s.awaitWrites()
}

// awaitWrites waits until five more rows have been acknowledged.
func (s *dbScenario) awaitWrites() {
	s.Helper()
	from := check.Now()
	s.pollUntil("rows are acknowledged", func() bool { return len(s.writerRecords("row", from)) >= 5 })
}

// awaitEvent waits for an event that contains all words.
func (s *dbScenario) awaitEvent(words ...string) {
	s.Helper()
	s.pollUntil(fmt.Sprintf("an event with %q", words), func() bool {
		return slices.ContainsFunc(strings.Split(s.eventLog(), "\n"), func(line string) bool {
			return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) })
		})
	})
}

func (s *dbScenario) assertNoEvent(word string) {
	s.Helper()
	if strings.Contains(s.eventLog(), word) {
		s.Errorf("an event says %s", word)
	}
}

// lostRows returns the acknowledged rows that the primary lacks, and the total number of acknowledged rows.
func (s *dbScenario) lostRows() (lost []string, total int) {
	s.Helper()
	rows, stored := s.writerRecords("row", s.db.lossAcceptedAt), map[string]bool{}
	for _, n := range strings.Fields(s.query(s.primary, "select n from rows")) {
		stored[n] = true
	}
	for _, r := range rows {
		if !stored[r.value] {
			lost = append(lost, r.value)
		}
	}
	return lost, len(rows)
}

// measureOutage calls action and returns the longest interval between two acknowledged rows from just before it
// until just after it.
func (s *dbScenario) measureOutage(action func()) (longest time.Duration) {
	s.Helper()
	from := check.Now()
	s.awaitWrites()
	action()
	s.awaitWrites()
	rows := s.writerRecords("row", from)
	for i := range rows[1:] {
		longest = max(longest, time.Duration(rows[i+1].at-rows[i].at))
	}
	return longest.Round(time.Millisecond)
}

func (s *dbScenario) awaitPrimaryLeaves(node string) {
	s.Helper()
	s.updateRoles(s.awaitStatus("db runs elsewhere than on "+node, func(st cluster.Status) bool {
		g := st.Group("db")
		return g.State == "running" && g.Owner != node
	}))
}

func (s *dbScenario) movePrimary() {
	s.runPicket(s.primary, "group", "move", "db", "--to", s.standby)
	s.awaitPrimaryLeaves(s.primary)
}

func (s *dbScenario) crashPrimary() {
	s.must(s.Lab.SetPower(s.ctx, s.primary, false))
	s.awaitPrimaryLeaves(s.primary)
}

func (s *dbScenario) serverStartTime(node string) string {
	return s.query(node, "select pg_postmaster_start_time()")
}

// blockReplication drops a standby's replication traffic on the given links until heal is called or the node
// reboots.
func (s *dbScenario) blockReplication(node string, links ...string) (heal func()) {
	s.runScript(node, `nft add table inet db; nft add chain inet db out '{ type filter hook output priority 0; }'
		nft add rule inet db out oifname '{ `+strings.Join(links, ", ")+` }' tcp dport 5432 drop`)
	return func() { s.runScript(node, "nft delete table inet db") }
}

func (s *dbScenario) awaitOutOfSync(node string) {
	s.Helper()
	s.awaitStatus(node+" is out of the set", func(st cluster.Status) bool {
		return slices.ContainsFunc(st.Conditions, func(c cluster.Condition) bool { return c.Code == "COPY_BEHIND" && strings.HasPrefix(c.Text, node) })
	})
}

func testDBSetup(s *dbScenario) {
	before := s.serverStartTime("node1")
	s.must(s.Apply(s.ctx, s.db.configFile("")))
	s.awaitInSync()
	if s.primary != "node1" || s.serverStartTime("node1") != before {
		s.Errorf("the database of node1 was not taken over as it ran: the primary is %s", s.primary)
	}
	password := s.runScript("node1", "cut -d: -f5 /etc/postgresql/$V/main/picket.pgpass")
	for _, n := range s.db.dbNodes {
		got := s.runScript(n, `stat -c %a /etc/postgresql/$V/main/picket.pgpass; tail -n 1 /etc/postgresql/$V/main/start.conf; cd $D; ls standby.signal`)
		if want := "600\nmanual\nstandby.signal"; got != want {
			s.Errorf("%s has %q, not %q", n, got, want)
		}
		if len(password) < 20 || strings.Contains(s.eventLog()+s.Logs(1000)+s.runScript(n, "cat /var/log/postgresql/*.log"), password) {
			s.Errorf("the password is short, or shown on %s", n)
		}
	}
}

func testDBSwitchover(s *dbScenario) {
	s.Logf("the client waited %s", s.measureOutage(s.movePrimary))
	s.awaitInSync()
	s.assertNoEvent("COPY_ANEW")
	s.assertNoFencing()
}

// testDBCrashAndRewind crashes a primary that has a write which no standby has received, and checks that it
// rejoins by pg_rewind.
func testDBCrashAndRewind(s *dbScenario) {
	old := s.primary
	s.awaitQueryResult("select lpad(to_hex(timeline_id), 8, '0') = lower(left(pg_walfile_name(pg_current_wal_lsn()), 8)) from pg_control_checkpoint()", "t")
	s.runScript(old, `pkill -STOP -f 'walsende[r]'; as psql shop -c 'set synchronous_commit = local' -c 'insert into rows values (-1)'`)
	s.crashPrimary()
	s.healFaults()
	s.awaitEvent("COPY_ANEW", old, "pg_rewind")
	s.awaitInSync()
	s.assertNoEvent("by a base backup")
	if got := s.query(old, "select count(*) from rows where n = -1"); got != "0" {
		s.Errorf("%s has kept a row that the primary never had", old)
	}
}

// TestPostgreSQL checks that picket adopts a running database, switches it over, and fails it over when its
// machine crashes. It also puts the database behind HAProxy.
func TestPostgreSQL(t *testing.T) {
	db := newDBCluster(t, "node1", "node2", "node3")
	db.runDBScenario("set-up", testDBSetup)
	db.runDBScenario("move", testDBSwitchover)
	if tier.Slow {
		db.runDBScenario("behind-haproxy", testDBBehindHAProxy)
		db.runDBScenario("lower-a-limit", testDBLowerLimit)
	}
	db.runDBScenario("crash-and-rewind", testDBCrashAndRewind)
	db.runDBScenario("read-address", testDBReadAddress)
}

// bootStaleNodesFirst lets the primary continue without its standby, powers off every node, and boots all but
// the primary. It checks that db waits for the primary, and returns the group's status.
func bootStaleNodesFirst(s *dbScenario) cluster.Group {
	s.blockReplication(s.standby, netlab.LinkPublic, netlab.LinkHeartbeat)
	s.awaitOutOfSync(s.standby)
	s.awaitWrites()
	s.must(s.Lab.StopDaemon(s.ctx, s.standby))
	for _, n := range []string{s.standby, "node3"} {
		s.must(s.Lab.SetPower(s.ctx, n, false))
	}
	s.must(s.Lab.SetPower(s.ctx, s.primary, false))
	for _, n := range []string{s.standby, "node3"} {
		s.must(s.Lab.SetPower(s.ctx, n, true))
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, n) }))
	}
	waits := func(st cluster.Status) bool { return st.Group("db").Reason.Code == "WAITS_FOR_NEWER" }
	// After a power failure, a BMC is trusted only after 90 s.
	s.awaitStatusWithin(2*settleTimeout, "db is waiting for "+s.primary, waits)
	g := s.assertStatusHolds("db waits", 3*time.Second, waits).Group("db")
	s.Logf("%s", g.Reason.Text)
	if !strings.Contains(g.Reason.Text, "db is waiting for "+s.primary) || s.query(s.standby, "select pg_is_in_recovery()") != "t" {
		s.Errorf("the stale node does not wait: %+v", g)
	}
	return g
}
