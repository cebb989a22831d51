//go:build integration && slow

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestPostgreSQLMishapsOnPrimary checks that a standby takes over from a primary whose files or programs are broken.
func TestPostgreSQLMishapsOnPrimary(t *testing.T) {
	db := newReplicatedDBCluster(t)
	db.runDBScenario("garbage-in-pid-file", testDBGarbageInPIDFile)
	db.runDBScenario("archive-command-hangs", testDBArchiveCommandHangs)
	db.runDBScenario("pg-controldata-is-empty", testDBEmptyControlProgram)
	db.runDBScenario("primary-emptied", testDBPrimaryEmptied)
}

// TestPostgreSQLMishapsInResync checks obstacles to a rewind and to a base backup.
func TestPostgreSQLMishapsInResync(t *testing.T) {
	db := newReplicatedDBCluster(t)
	db.runDBScenario("socket-in-data-directory", testDBSocketInDataDir)
	db.runDBScenario("rewind-privilege-revoked", testDBRewindPrivilegeRevoked)
	db.runDBScenario("tablespace-in-data-directory", testDBTablespaceInDataDir)
}

// TestPostgreSQLMishapsInReplication checks an administrator's commands that break replication.
func TestPostgreSQLMishapsInReplication(t *testing.T) {
	db := newReplicatedDBCluster(t)
	db.runDBScenario("password-altered-in-strict-mode", testDBPasswordAltered)
	db.runDBScenario("no-slot-left", testDBNoSlotLeft)
	// The administrator creates a second primary here, which runDBScenario would blame on picket.
	db.runScenario("standby-promoted-manually", func(s *scenario) { testDBManualPromotion(&dbScenario{scenario: s, db: db}) })
}

// applyAndRestartServers puts keys of the postgresql resource into effect that change the given parameter.
func (s *dbScenario) applyAndRestartServers(parameter, keys string) {
	s.Helper()
	s.restartServersWith(parameter, keys)
	s.awaitInSync()
}

// restartServersWith is like applyAndRestartServers, but the cluster need not be healthy afterward.
func (s *dbScenario) restartServersWith(parameter, keys string) {
	s.Helper()
	s.healFaults()
	s.awaitInSync()
	s.must(s.Apply(s.ctx, s.db.configFile(keys)))
	for _, n := range s.db.dbNodes {
		s.pollUntil(n+" has the change of "+parameter, func() bool {
			_, err := s.db.runScript(s.ctx, n, "grep -q ^"+parameter+" /etc/postgresql/$V/main/conf.d/zz-picket.conf")
			return (err == nil) == strings.Contains(keys, parameter)
		})
	}
	s.runPicket("node3", "postgresql", "restart", "db")
}

// turnArchivingOff follows the manual. picket must report the WAL that is not archived until the operator has accepted that.
func (s *dbScenario) turnArchivingOff() {
	s.Helper()
	s.restartServersWith("archive_command", "")
	s.awaitStatus("db runs", func(st cluster.Status) bool {
		s.updateRoles(st)
		return s.primary != ""
	})
	s.awaitWrites()
	s.query(s.primary, "select pg_switch_wal()")
	s.awaitDBCondition("DATABASE_ARCHIVE_GAP")
	s.runPicket("node3", "postgresql", "accept-archive-gap", "db")
	s.awaitInSync()
}

// awaitStreamingOrCause waits until the standby streams synchronously, or the status matches the pattern cause. It reports
// whether the standby streams.
func (s *dbScenario) awaitStreamingOrCause(cause string) (streams bool) {
	s.Helper()
	var status string
	defer func() { s.Log(status) }()
	s.pollUntil("the standby streams, or the status says "+cause, func() bool {
		out, err := s.PicketQuiet(s.ctx, "node3", "status")
		if err != nil {
			return false
		}
		status = out.Stdout
		streams = s.query(s.primary, "select sync_state from pg_stat_replication where application_name = '"+s.standby+"'") == "sync"
		return streams || regexp.MustCompile(cause).MatchString(strings.Join(strings.Fields(status), " "))
	})
	return streams
}

// testDBGarbageInPIDFile checks that a node can be the primary again after a crash has filled its lock file with garbage.
func testDBGarbageInPIDFile(s *dbScenario) {
	file := filepath.Join(pgtest.DataDir(s.Lab, s.db.version, s.primary), "postmaster.pid")
	s.crashPrimary()
	s.must(os.WriteFile(file, []byte("a block of another file\x00\x00"), 0o600))
	s.healFaults()
	s.awaitInSync()
	s.movePrimary()
}

// testDBArchiveCommandHangs checks that a switchover succeeds although PostgreSQL's shutdown waits for a hung archiver.
func testDBArchiveCommandHangs(s *dbScenario) {
	const flag = "/var/lib/postgresql/archive-hangs"
	s.applyAndRestartServers("archive_command",
		", parameters: {archive_mode: 'on', archive_command: 'while test -e "+flag+"; do touch "+flag+".seen; sleep 1; done'}")
	defer s.turnArchivingOff()
	s.runScript(s.primary, "touch "+flag)
	defer s.runScript(s.primary, "rm -f "+flag+" "+flag+".seen")
	s.query(s.primary, "select pg_switch_wal()")
	s.pollUntil("the archiver hangs", func() bool {
		_, err := s.db.runScript(s.ctx, s.primary, "test -e "+flag+".seen")
		return err == nil
	})
	s.movePrimary()
	s.awaitQueryResult("select sync_state from pg_stat_replication", "sync")
	s.awaitWrites()
	s.assertNoEvent("by a base backup")
	s.assertNoFencing()
}

// testDBEmptyControlProgram checks that the database can leave a node on which a failing disk has truncated pg_controldata.
// The node's data is intact, so it must not be replaced.
func testDBEmptyControlProgram(s *dbScenario) {
	const program = "/usr/lib/postgresql/$V/bin/pg_controldata"
	func() {
		// The nodes share the programs, so a mount confines the damage to this one.
		s.runScript(s.primary, "install -m 755 /dev/null $D.empty; mount --bind $D.empty "+program)
		defer s.runScript(s.primary, "umount -l "+program+"; rm $D.empty")
		s.movePrimary()
		s.awaitWrites()
		s.awaitStreamingOrCause("pg_controldata")
	}()
	s.awaitInSync()
	s.assertNoEvent("by a base backup")
}

// testDBPrimaryEmptied deletes the files of a running primary. The standby must take over, and the node must be rebuilt.
func testDBPrimaryEmptied(s *dbScenario) {
	// The server may create a file during the first attempt.
	s.runScript(s.primary, "rm -rf $D/* || rm -rf $D/*")
	s.awaitPrimaryLeaves(s.primary)
	s.awaitWrites()
}

// testDBSocketInDataDir checks that a diverged primary rejoins although pg_rewind cannot read a socket in the data directory.
func testDBSocketInDataDir(s *dbScenario) {
	s.applyAndRestartServers("unix_socket_directories", ", parameters: {unix_socket_directories: '/run/postgresql, .'}")
	defer s.applyAndRestartServers("unix_socket_directories", "")
	for _, n := range s.db.dbNodes {
		s.runScript(n, "test -S $D/.s.PGSQL.5432")
	}
	s.awaitResyncDespite(s.divergeAndCrashPrimary(), ".s.PGSQL.5432")
}

// testDBRewindPrivilegeRevoked checks that a diverged primary rejoins although pg_rewind may not list the new primary's files.
func testDBRewindPrivilegeRevoked(s *dbScenario) {
	const privilege = "execute on function pg_ls_dir(text, boolean, boolean)"
	old := s.divergeAndCrashPrimary()
	s.runScript(s.primary, "as psql -c 'revoke "+privilege+" from picket_replication'")
	defer s.runScript(s.primary, "as psql -c 'grant "+privilege+" to picket_replication'")
	s.awaitResyncDespite(old, "pg_ls_dir")
}

// divergeAndCrashPrimary gives the primary a row that the standby lacks, waits for the failover, and returns the former primary.
func (s *dbScenario) divergeAndCrashPrimary() string {
	old := s.primary
	s.query(old, "checkpoint")
	s.runScript(old, `kill -STOP $(as psql -XAtc 'select pid from pg_stat_replication')
		as psql shop -c 'set synchronous_commit = local' -c 'insert into rows values (-2)'`)
	s.crashPrimary()
	s.awaitWrites()
	return old
}

// awaitResyncDespite waits until the diverged node old has rejoined. If that takes a base backup, an event must name the obstacle.
func (s *dbScenario) awaitResyncDespite(old, obstacle string) {
	s.healFaults()
	s.awaitEvent("COPY_ANEW", old)
	s.awaitInSync()
	if events := s.eventLog(); strings.Contains(events, "by a base backup") && !strings.Contains(events, obstacle) {
		s.Errorf("no event names %s as the reason for the base backup", obstacle)
	}
	if s.query(old, "select count(*) from rows where n = -2") != "0" {
		s.Errorf("%s has kept a row that the primary never had", old)
	}
}

// testDBTablespaceInDataDir reinitializes a standby of a database that has a tablespace inside its data directory. The
// command must either succeed, or name the directory and leave the standby's data alone.
func testDBTablespaceInDataDir(s *dbScenario) {
	for _, n := range s.db.dbNodes {
		s.runScript(n, "as mkdir $D/nested")
	}
	s.query(s.primary, "create tablespace nested location '$D/nested'")
	defer func() {
		s.query(s.primary, "drop table if exists nested_notes")
		s.query(s.primary, "drop tablespace nested")
		s.runScript(s.primary, "rmdir $D/nested")
		s.awaitInSync()
		s.awaitTrueOn(s.standby, "select count(*) = 0 from pg_tablespace where spcname = 'nested'")
		s.runScript(s.standby, "rm -rf $D/nested")
	}()
	s.query(s.primary, "create table nested_notes tablespace nested as select 1 as n")
	s.awaitTrueOn(s.standby, "select to_regclass('nested_notes') is not null")
	out, err := s.PicketQuiet(s.ctx, "node3", "postgresql", "reinit", "db", "--node", s.standby, "--force")
	s.must(err)
	s.Log(out.Stdout, out.Stderr)
	s.awaitWrites()
	if out.Code != 0 {
		if !strings.Contains(out.Stdout+out.Stderr, "/nested") {
			s.Error("the command has failed without naming the tablespace")
		}
		if _, err := s.db.runScript(s.ctx, s.standby, "test -s $D/global/pg_control"); err != nil {
			s.Fatalf("the command has deleted a working standby that it cannot rebuild: %v", err)
		}
	}
	s.awaitInSync()
	s.awaitTrueOn(s.standby, "select count(*) = 1 from nested_notes")
}

// testDBPasswordAltered changes the replication password with ALTER ROLE. Unless picket undoes that, the status must name
// the cause, and a restart must restore the password, as the manual says, although commits wait for the locked-out standby.
func testDBPasswordAltered(s *dbScenario) {
	s.must(s.Apply(s.ctx, s.db.configFile(", min_standbys: 1")))
	defer func() { s.must(s.Apply(s.ctx, s.db.configFile(""))) }()
	s.query(s.primary, "alter role picket_replication password 'rotated'")
	sender := s.query(s.primary, "select pid from pg_stat_replication where sync_state = 'sync'")
	s.query(s.primary, "select pg_terminate_backend("+sender+")")
	s.awaitQueryResult("select count(*) from pg_stat_replication where pid = "+sender, "0")
	defer func() {
		if s.Failed() { // The next scenario needs the password, too.
			s.runScript(s.primary, `as psql -c 'set synchronous_commit = local' \
				-c "alter role picket_replication password '$(cut -d: -f5 /etc/postgresql/$V/main/picket.pgpass)'"`)
		}
	}()
	if !s.awaitStreamingOrCause("password") {
		s.runPicket("node3", "group", "restart", "db")
	}
	s.awaitInSync()
	s.assertNoEvent("by a base backup")
}

// testDBNoSlotLeft drops the slot of an absent standby, and gives every free slot to other consumers. The status must say
// that the slots are the problem, and freeing them must be enough, because the primary still has all the WAL.
func testDBNoSlotLeft(s *dbScenario) {
	s.must(s.Lab.StopDaemon(s.ctx, s.standby))
	s.awaitQueryResult("select count(*) from pg_replication_slots where active", "0")
	func() {
		defer s.query(s.primary, "select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name ~ '^consumer'")
		s.query(s.primary, `select pg_create_physical_replication_slot('consumer' || n, true) from
			generate_series(1, current_setting('max_replication_slots')::int - (select count(*) from pg_replication_slots)) n`)
		s.pollUntil("a consumer takes the last slot before picket does", func() bool {
			_, err := s.db.runScript(s.ctx, s.primary,
				`as psql -c "select pg_drop_replication_slot('picket_`+s.standby+`'), pg_create_physical_replication_slot('consumer0')"`)
			return err == nil
		})
		s.healFaults()
		s.awaitStreamingOrCause("max_replication_slots|slots are in use|no free (replication )?slot")
		s.awaitWrites()
	}()
	s.awaitInSync()
	s.assertNoEvent("COPY_ANEW")
}

// testDBManualPromotion promotes a standby with pg_ctl. It must become a standby again, and the clients must stay on the
// real primary and lose nothing.
func testDBManualPromotion(s *dbScenario) {
	s.updateRoles(s.before)
	s.awaitInSync()
	primary, started := s.primary, s.serverStartTime(s.standby)
	s.runScript(s.standby, "as /usr/lib/postgresql/$V/bin/pg_ctl promote --no-wait -D $D")
	s.pollUntil("the server has been restarted as a standby", func() bool {
		got, err := s.db.runScript(s.ctx, s.standby, "as psql -XAtc 'select pg_postmaster_start_time() where pg_is_in_recovery()'")
		return err == nil && got != "" && got != started
	})
	s.awaitQueryResult("select sync_state from pg_stat_replication where application_name = '"+s.standby+"'", "sync")
	repairedAt := check.Now()
	if s.awaitInSync(); s.primary != primary {
		s.Errorf("the database has moved to %s", s.primary)
	}
	s.movePrimary() // This promotion may choose the same timeline as the manual one.
	s.awaitInSync()
	if lost, _ := s.lostRows(); len(lost) > 0 {
		s.Errorf("acknowledged rows are missing: %v", lost)
	}
	if two := s.writerRecords("two", repairedAt); len(two) > 0 {
		s.Errorf("two servers took writes: %v", two)
	}
}
