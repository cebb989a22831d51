//go:build integration && slow

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const distantNode = "node4"

// newSecondSiteCluster returns a cluster whose database runs on node1 and node2, with an asynchronous replica 40 ms away.
func newSecondSiteCluster(t *testing.T) *dbCluster {
	db := newDBClusterWith(t, func(o *cluster.Options) { o.AddSecondSite(40 * time.Millisecond) }, "node1", "node2")
	db.runDBScenario("set-up", func(s *dbScenario) {
		s.runScript(distantNode, pgtest.Prepare)
		s.applySecondSite("", secondSiteNodes)
		s.awaitInSync()
		s.awaitReplayOn(distantNode)
		s.Log(s.awaitOutput("node3", "postgresql status", "node4 standby ready async"), s.awaitOutput("node3", "status", "no vote"))
		s.runPicket("node3", "wait", "healthy")
	})
	return db
}

const secondSiteNodes = "nodes: [node1, node2], async_nodes: [node4]"

func (s *dbScenario) secondSiteConfig(resourceKeys, groupKeys string) string {
	return cluster.WithNode(clusterFile(s.Nodes[:3], "", ""), distantNode) +
		fmt.Sprintf("  db: {%s, resources: [{postgresql: %s/main%s}, {ip: %s/24, interface: eth0}]}\n", groupKeys, s.db.version, s.db.withMinStandbys(resourceKeys), dbAddress)
}

func (s *dbScenario) applySecondSite(resourceKeys, groupKeys string) {
	s.Helper()
	s.must(s.Apply(s.ctx, s.secondSiteConfig(resourceKeys, groupKeys)))
}

func (s *dbScenario) awaitTrueOn(node, sql string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, 2*settleTimeout, func() (string, error) {
		_, err := s.db.runScript(s.ctx, node, `as psql -XAtq shop -c "`+sql+`" | grep -x t || { tail /var/log/postgresql/*.log; false; }`)
		return "", err
	}))
}

// awaitReplayOn waits until a node shows everything that the primary has now.
func (s *dbScenario) awaitReplayOn(node string) {
	s.Helper()
	s.awaitTrueOn(node, "select max(n) >= "+s.query(s.primary, "select max(n) from rows")+" from rows")
}

// assertDataKept runs action, and checks that the distant replica catches up afterward without being overwritten.
func (s *dbScenario) assertDataKept(action func()) {
	s.Helper()
	s.runScript(distantNode, "as touch $D/kept") // Both pg_rewind and a base backup remove the file.
	action()
	s.awaitWrites()
	s.awaitReplayOn(distantNode)
	s.runScript(distantNode, "rm $D/kept")
}

// removeUnneededWAL makes the servers of the main site remove the WAL that no slot retains.
func (s *dbScenario) removeUnneededWAL() {
	for range 3 {
		s.query(s.primary, "select txid_current(), pg_switch_wal(); checkpoint")
		s.awaitWrites()
		s.query(s.standby, "checkpoint")
	}
}

// TestPostgreSQLSecondSite checks that the main site does not depend on an asynchronous replica, and that the replica follows it.
func TestPostgreSQLSecondSite(t *testing.T) {
	db := newSecondSiteCluster(t)
	db.runDBScenario("never-awaited", func(s *dbScenario) {
		if err := s.Apply(s.ctx, s.secondSiteConfig("", "nodes: [node1, node2, node4]")); err == nil || !strings.Contains(err.Error(), "async_nodes") {
			s.Errorf("listing a replica node under nodes: %v", err)
		}
		s.applySecondSite(", min_standbys: 1", secondSiteNodes)
		s.awaitQueryResult("show synchronous_standby_names", `FIRST 1 ("`+s.standby+`")`)
		s.must(s.Lab.StopDaemon(s.ctx, s.standby))
		s.awaitQueryResult("show synchronous_standby_names", `FIRST 2 ("`+s.standby+`", "picket: too few standbys")`)
	})
	db.runDBScenario("change-of-mode", func(s *dbScenario) {
		s.applySecondSite("", fmt.Sprintf("nodes: [%s], async_nodes: [%s, node4], replay_delay: {%[2]s: 1h}", s.primary, s.standby))
		s.awaitQueryResult("select current_setting('synchronous_standby_names') = ''", "t")
		s.awaitTrueOn(s.standby, waitsForDelay)
		s.applySecondSite(", parameters: {wal_keep_size: 0, hot_standby_feedback: on}", secondSiteNodes)
		s.awaitReplayOn(s.standby)
	})
	db.runDBScenario("switchover-while-cut-off", func(s *dbScenario) {
		s.assertDataKept(func() {
			heal := s.blockReplication(distantNode, netlab.LinkPublic, netlab.LinkHeartbeat)
			s.Logf("the client waited %s", s.measureOutage(s.movePrimary))
			// The cluster may never be healthy here. The former primary is out of sync until it has restarted as a standby, which on a
			// busy machine takes as long as picket waits before it reports the distant replica.
			s.awaitStatus("only the distant replica is unhealthy", func(st cluster.Status) bool {
				return s.HealthProblems(st) == "state degraded" && hasCondition(st, "DATABASE_ASYNC_STALLED") &&
					!hasCondition(st, "COPY_BEHIND") && !hasCondition(st, "COPY_FIRST")
			})
			s.awaitOutput("node3", "postgresql status", s.standby+" standby ready yes")
			s.awaitWrites()
			s.removeUnneededWAL()
			s.movePrimary()
			s.awaitOutput("node3", "status", "is not receiving WAL")
			heal()
		})
		for _, n := range s.db.dbNodes {
			s.awaitTrueOn(n, "select xmin is null from pg_replication_slots where slot_name = 'picket_node4'")
		}
	})
	db.runDBScenario("delayed-and-ahead", func(s *dbScenario) {
		s.assertDataKept(func() {
			s.applySecondSite("", secondSiteNodes+", replay_delay: {node4: 1h}")
			s.awaitTrueOn(distantNode, waitsForDelay)
			s.awaitWrites()
			shown := s.query(distantNode, "select max(n) from rows")
			sender := s.query(s.primary, "select pid from pg_stat_replication where application_name = '"+s.standby+"'")
			// The crash must come before the standby is excluded, so one script waits until only the distant replica has the row.
			s.runScript(s.primary, `kill -STOP `+sender+`; as psql shop -c 'set synchronous_commit = local' -c 'insert into rows values (-1)'
				until as psql -At -c "select flush_lsn >= pg_current_wal_flush_lsn() from pg_stat_replication" | grep -x t; do :; done`)
			s.crashPrimary()
			s.awaitEvent("DATABASE_STANDBY_RESTART", "must not replay")
			s.awaitTrueOn(distantNode, waitsForDelay)
			s.awaitTrueOn(distantNode, "select max(n) = "+shown+" from rows")
			s.applySecondSite("", secondSiteNodes+", replay_delay: {node4: 1s}")
		})
		s.awaitTrueOn(distantNode, "select count(*) = 0 from rows where n = -1")
	})
	db.runDBScenario("wal-limit", func(s *dbScenario) {
		s.applySecondSite(", parameters: {wal_keep_size: 0, max_slot_wal_keep_size: 16MB}", secondSiteNodes)
		s.must(s.Lab.SetPower(s.ctx, distantNode, false))
		s.awaitQueryResult("select count(*) from pg_stat_replication", "1")
		needed := s.query(s.primary, "select pg_walfile_name(pg_current_wal_lsn())")
		s.removeUnneededWAL()
		for _, n := range s.db.dbNodes {
			s.awaitTrueOn(n, "select count(*) = 0 from pg_ls_waldir() where name = '"+needed+"'")
		}
		s.applySecondSite("", secondSiteNodes)
		s.healFaults()
		s.awaitReplayOn(distantNode)
		s.assertNoFencing()
	})
}

const waitsForDelay = "select count(*) = 1 from pg_stat_activity where wait_event = 'RecoveryApplyDelay'"

// TestPostgreSQLSiteLoss follows docs/how-to/postgresql-second-site.md from the loss of the main site to its return.
func TestPostgreSQLSiteLoss(t *testing.T) {
	db := newSecondSiteCluster(t)
	s := &dbScenario{scenario: &scenario{Cluster: db.Cluster, T: t, ctx: t.Context()}, db: db}
	s.awaitInSync()
	const lostRow = "from rows where n = -1"
	heal := s.blockReplication(distantNode, netlab.LinkPublic, netlab.LinkHeartbeat)
	s.awaitQueryResult("select count(*) from pg_stat_replication", "1")
	lostAt := s.query(s.primary, "insert into rows values (-1) returning to_char(now() at time zone 'UTC', 'YYYY-MM-DD HH24:MI:SS')")
	for _, n := range s.Nodes[:3] {
		s.must(s.Lab.SetPower(s.ctx, n, false))
	}
	heal()
	t.Log(s.awaitOutput(distantNode, "status", "promoting it would lose all data written since"))
	s.awaitTrueOn(distantNode, "select pg_is_in_recovery()")
	s.awaitOutput(distantNode, "config show", "async_nodes")

	startOver := func(node string, command ...string) {
		s.must(s.Lab.StopDaemon(s.ctx, node))
		s.runScript(node, `mv /var/lib/picket/* /etc/picket/node.yaml "$(mktemp -d)"`)
		s.runPicket(node, append(command, "--name", node, "--link", "eth0="+s.linkAddr(node), "--no-start")...)
		s.must(s.Lab.StartDaemon(s.ctx, node))
		s.awaitOutput(distantNode, "status", node+" member online")
	}
	apply := func(options string, nodes ...string) {
		s.runScript(distantNode, fmt.Sprintf(`printf 'cluster: demo\nnodes: {%s: {}}\ngroups: {db: {nodes: [%s], resources: [{postgresql: %s/main%s}]}}\n' >/run/new.yaml`,
			strings.Join(nodes, ": {}, "), strings.Join(nodes, ", "), db.version, options))
		s.runPicket(distantNode, "apply", "/run/new.yaml")
	}
	startOver(distantNode, "init", "--cluster", "demo")
	apply("", distantNode)
	out := s.awaitOutput(distantNode, "status", "has only an asynchronous replica", "written since", "accept-loss")
	t.Log(out)
	out = strings.Join(strings.Fields(out), " ")
	if stated := regexp.MustCompile(`written since (\S+ \S+) UTC`).FindStringSubmatch(out)[1]; stated > lostAt {
		t.Errorf("the loss is said to begin at %s, but includes a row from %s", stated, lostAt)
	}
	s.runPicket(distantNode, strings.Fields(regexp.MustCompile(`group accept-loss db --node node4 --loss \d+`).FindString(out))...)
	s.awaitTrueOn(distantNode, "insert into rows values (-2) returning not exists (select "+lostRow+")")

	// If the old site returns unnoticed, it runs its own primary. It must not take the promoted one back.
	for _, n := range s.Nodes[:3] {
		s.must(s.Lab.SetPower(s.ctx, n, true))
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, n) }))
	}
	s.awaitTrueOn("node1", "select count(*) = 1 "+lostRow)
	s.awaitWrites()
	t.Log(s.awaitOutput(distantNode, "status", "db"), s.awaitOutput("node3", "status", "node4"))
	s.awaitTrueOn(distantNode, "insert into rows values (-3) returning true")

	// The old site may have failed over, and its standby may be in the middle of a rewind. Only its primary is sure to have the data.
	st, err := s.StatusFromNode(s.ctx, "node3")
	s.must(err)
	s.updateRoles(st)
	s.runPicket("node3", "group", "stop", "db", "--wait")
	for _, n := range []string{s.standby, "node3"} {
		s.must(s.Lab.StopDaemon(s.ctx, n))
	}
	token := regexp.MustCompile(`picket1\.\w+\.\w+`).FindString(s.awaitOutput(distantNode, "token create", "picket1."))
	startOver(s.primary, "join", s.linkAddr(distantNode), "--token", token)
	apply(", min_standbys: 0", distantNode, s.primary)
	s.awaitTrueOn(s.primary, "select array_agg(n order by n) = '{-3,-2}' from rows where n < 0")
	t.Log("the old data is kept in", s.runScript(s.primary, "ls -d $D.*/base"))
}

func (s *dbScenario) linkAddr(node string) string {
	return s.runScript(node, `ip -4 -o addr show eth0 | awk '{ sub("/.*", "", $4); print $4; exit }'`)
}
