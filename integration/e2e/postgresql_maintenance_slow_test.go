//go:build integration && slow

package e2e

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/picket-ha/picket/integration/check"
)

// TestPostgreSQLSettings checks the warnings about settings, and that a rolling restart survives a mistake.
func TestPostgreSQLSettings(t *testing.T) {
	db := newReplicatedDBCluster(t)
	db.runDBScenario("raise", func(s *dbScenario) {
		s.applyConfig(db.configFile(", parameters: {max_connections: 130}, pg_hba: [host postgres shop all reject]"))
		s.awaitDBCondition("DATABASE_RESTART_PENDING")
		s.assertOutput(0, "picket postgresql restart db --pending", "", "status")
		s.assertOutput(0, "restarted node2, then node1", "", "postgresql", "restart", "db", "--pending")
		s.awaitSettingEverywhere("max_connections", "130")
		s.assertNoEvent("the primary has raised")
		s.runScript("node3", "PGPASSWORD=shop psql -h "+dbAddress+" -U shop postgres 2>&1 | grep 'pg_hba.conf rejects'")
	})
	db.runDBScenario("nodes-differ", func(s *dbScenario) {
		s.runScript(s.standby, `d=/usr/share/postgresql/$V/extension; cp -a $d /run/extension; rm /run/extension/hstore.control; mount --bind /run/extension $d`)
		s.awaitDBCondition("DATABASE_NODES_DIFFER")
		s.assertOutput(1, "extension hstore", "", "status")
		s.runScript(s.standby, "umount /usr/share/postgresql/$V/extension")
	})
	db.runDBScenario("invalid-file", func(s *dbScenario) {
		const file = "/etc/postgresql/$V/main/conf.d/typo.conf"
		s.runScript(s.primary, "echo 'work_men = 1' >"+file)
		s.assertOutput(4, "typo.conf:1", "", "postgresql", "restart")
		s.awaitDBCondition("DATABASE_CONFIG_INVALID")
		s.runScript(s.primary, "rm "+file)
	})
	db.runDBScenario("fails-only-at-start", func(s *dbScenario) {
		before := s.serverStartTime(s.primary)
		s.applyConfig(db.configFile(", parameters: {max_connections: 130, unix_socket_group: nosuchgroup}"))
		s.assertOutput(8, "no further server is restarted: node2", "", "postgresql", "restart", "--pending")
		s.applyConfig(db.configFile(", parameters: {max_connections: 130}"))
		if s.serverStartTime(s.primary) != before {
			s.Error("the primary was restarted")
		}
		s.awaitInSync()
		s.assertOutput(0, "no restart is pending", "", "postgresql", "restart", "--pending")
	})
	db.runDBScenario("lower", testDBLowerLimit)
	db.runDBScenario("backend-crash-after-lowering", func(s *dbScenario) {
		s.runScript(s.primary, `kill -9 $(as psql -XAtc "select pid from pg_stat_activity where backend_type = 'walwriter'")`)
		// The wording of the failure depends on how far the crash recovery has come at the health check.
		s.awaitEvent("of group db failed on " + s.primary)
		s.awaitEvent("acquired PostgreSQL")
		s.awaitInSync()
		s.awaitSettingEverywhere("max_connections", "60")
	})
}

// manualScripts returns the shell scripts of a how-to guide.
func manualScripts(t *testing.T, page string) (scripts []string) {
	text, err := os.ReadFile("../../docs/how-to/" + page)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(text, -1) {
		scripts = append(scripts, string(m[1]))
	}
	return scripts
}

// TestPostgreSQLVersionChange follows docs/how-to/postgresql-upgrade.md while a client writes. The new major version keeps
// its configuration in the data directory.
func TestPostgreSQLVersionChange(t *testing.T) {
	requirePrograms(t, "/usr/pgsql-18/bin/pg_upgrade")
	db := newReplicatedDBCluster(t)
	db.runDBScenario("minor", func(s *dbScenario) {
		for _, n := range db.dbNodes { // The nodes share the programs, so each gets a copy that it can replace.
			s.runScript(n, `B=/usr/lib/postgresql/$V/bin; cp -a $B /var/lib/postgresql/bin; mount --bind /var/lib/postgresql/bin $B`)
		}
		s.assertOutput(0, "restarted node2, then node1", "", "postgresql", "restart")
		s.assertOutput(0, "no restart is pending", "", "postgresql", "restart", "--pending")
		for _, n := range db.dbNodes {
			s.runScript(n, `cd /usr/lib/postgresql/$V/bin; cp postgres postgres.dpkg-new; mv postgres.dpkg-new postgres`)
		}
		s.assertOutput(0, "new executable", "", "postgresql", "status")
		s.assertOutput(0, "the primary is node2", "", "postgresql", "restart", "db", "--pending", "--switchover")
		s.assertOutput(0, "no restart is pending", "", "postgresql", "restart", "--pending")
	})
	old := db.version
	db.runDBScenario("major", func(s *dbScenario) {
		s.runPicket("node3", "group", "stop", "db", "--wait")
		s.retryShell("node3", "test $(picket postgresql status | grep -c 'unknown *stopped') = 2")
		db.version = "18"
		s.assertOutput(0, "", db.configFile(", data_dir: /var/lib/postgresql/18/main, pg_hba: [host shop shop 192.168.60.0/24 scram-sha-256]"), "apply", "-")
		s.runScript(s.primary, fmt.Sprintf(`cd /var/lib/postgresql
			export OLD_BIN=/usr/lib/postgresql/%s/bin OLD_DATA=$PWD/%[1]s/main OLD_CONFIG=/etc/postgresql/%[1]s/main NEW_BIN=/usr/pgsql-18/bin NEW_CONFIG=$D
			as $NEW_BIN/initdb --no-sync --no-data-checksums --auth-local=peer $D
			echo "unix_socket_directories = '/run/postgresql'" >>$D/postgresql.conf
			as sh -ec '%s'`, old, manualScripts(t, "postgresql-upgrade.md")[0]))
		s.runPicket("node3", "group", "start", "db", "--wait")
		s.awaitQueryResult("select current_setting('server_version_num')::int / 10000", "18")
	})
	db.runDBScenario("move", testDBSwitchover)
	db.runDBScenario("crash-and-rewind", testDBCrashAndRewind)
	db.runDBScenario("go-back", func(s *dbScenario) {
		s.runPicket("node3", "group", "stop", "db", "--wait")
		db.version, db.lossAcceptedAt = old, check.Now()
		s.applyConfig(db.configFile(""))
		s.runScript("node2", "mv $D $D.linked")
		s.runPicket("node3", "group", "start", "db", "--wait")
		s.awaitInSync()
		s.awaitQueryResult("select min(n) from rows", "0")
	})
}

// patroniMigrationFile configures Patroni with its configuration in the data directory. Its arguments are the node's name,
// its address, the listen address and the version of PostgreSQL.
const patroniMigrationFile = `scope: demo
name: %s
restapi: {listen: "0.0.0.0:8008", connect_address: "%[2]s:8008"}
etcd3: {host: "192.168.60.13:2379"}
bootstrap:
  initdb: [no-sync]
  dcs:
    {` + patroniFastestTiming + `, synchronous_mode: true, postgresql: {use_pg_rewind: true, parameters: {max_connections: 130},
      pg_hba: [local all postgres peer, "host all,replication all all scram-sha-256"]}}
postgresql:
  listen: %[3]s:5432
  connect_address: %[2]s:5432
  data_dir: /var/lib/postgresql/%[4]s/main
  bin_dir: /usr/lib/postgresql/%[4]s/bin
  pgpass: /var/lib/postgresql/pgpass
  parameters: {unix_socket_directories: ".., /run/postgresql"}
  authentication: {superuser: {username: postgres, password: one}, replication: {username: replicator, password: two}}
watchdog: {mode: "off"}
`

// TestPostgreSQLFromPatroni follows docs/how-to/migrate-patroni.md while a client writes.
func TestPostgreSQLFromPatroni(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "patroni", "etcd")
	for _, allAddresses := range []bool{true, false} {
		t.Run(fmt.Sprintf("all-addresses=%t", allAddresses), func(t *testing.T) {
			db := newDBCluster(t, "node1", "node2")
			db.runDBScenario("taken-over", func(s *dbScenario) {
				s.runUnderPatroni(allAddresses)
				before := s.serverStartTime("node2")
				migrate := func() { s.migrateFromPatroni(manualScripts(t, "migrate-patroni.md")) }
				if allAddresses {
					s.runScript("node2", "ip address add "+dbAddress+"/24 dev eth0")
					s.Logf("the client waited %s", s.measureOutage(migrate))
				} else {
					migrate()
				}
				if restarted := s.serverStartTime("node2") != before; s.primary != "node2" || restarted == allAddresses {
					s.Errorf("the primary is on %s; restarted: %t", s.primary, restarted)
				}
				s.awaitQueryResult("select string_agg(slot_name, ' ') from pg_replication_slots", "picket_node1")
				s.assertOutput(0, "", "", "postgresql", "status")
				s.assertNoEvent("COPY_ANEW")
			})
			db.runDBScenario("move", testDBSwitchover)
			db.runDBScenario("crash-and-rewind", testDBCrashAndRewind)
		})
	}
}

// runUnderPatroni replaces Debian's clusters with one that Patroni has created and has switched over to node2.
func (s *dbScenario) runUnderPatroni(allAddresses bool) {
	s.runOn("node3", "sh", "-c", startEtcd)
	for _, n := range s.db.dbNodes {
		listen := s.publicAddr(n)
		if allAddresses {
			listen = "0.0.0.0"
		}
		file := fmt.Sprintf(patroniMigrationFile, n, s.publicAddr(n), listen, s.db.version)
		s.writeNodeFile(n, "/var/lib/postgresql/patroni.yml", file)
		s.runScript(n, `pg_dropcluster --stop $V main; cd /var/lib/postgresql; chown postgres patroni.yml
			as setsid sh -c 'umask 077; echo $$ >patroni.pid; HOME=$PWD exec patroni patroni.yml' >patroni.log 2>&1 &`)
		s.retryShell(n, "curl -sf http://127.0.0.1:8008/health || { tail /var/lib/postgresql/patroni.log; false; }")
	}
	s.runScript("node1", `as psql -c "create role shop login password 'shop'" -c 'create database shop owner shop'
		as psql shop -c 'set role shop; create table rows (n bigint primary key)'`)
	s.patroniSwitchover("node1", "node2")
	s.retryShell("node1", "curl -sf http://127.0.0.1:8008/synchronous")
}

func (s *dbScenario) migrateFromPatroni(steps []string) {
	file := s.db.configFile(", data_dir: /var/lib/postgresql/" + s.db.version + "/main, parameters: {max_connections: 130}")
	s.assertOutput(0, "", file, "apply", "--dry-run", "-")
	s.runScript("node1", "export PATRONICTL_CONFIG_FILE=/var/lib/postgresql/patroni.yml\n"+steps[0])
	for _, n := range s.db.dbNodes { // This imitates systemd with KillMode=process.
		s.runScript(n, `pid=$(cat /var/lib/postgresql/patroni.pid); kill $pid; while grep -qs '^State:.[^Z]' /proc/$pid/status; do sleep 0.1; done`)
	}
	s.writeNodeFile("node3", "/etc/picket/cluster.yaml", file)
	s.runScript("node3", "cd /etc/picket\n"+steps[1])
	for _, n := range s.db.dbNodes {
		s.runScript(n, "cd $D\n"+steps[2]+"\nas "+steps[3])
	}
	s.awaitInSync()
}
