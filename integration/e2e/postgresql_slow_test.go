//go:build integration && slow

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/tier"
)

func newReplicatedDBCluster(t *testing.T) *dbCluster {
	db := newDBCluster(t, "node1", "node2")
	db.runDBScenario("set-up", testDBSetup)
	return db
}

// awaitHeadline waits until the status reports a problem with the given words in its headline, and returns the headline.
func (s *dbScenario) awaitHeadline(words string) (headline string) {
	s.Helper()
	s.pollUntil("the headline says "+words, func() bool {
		out, err := s.PicketQuiet(s.ctx, "node3", "status")
		headline, _, _ = strings.Cut(out.Stdout, "\ncluster ")
		headline = strings.Join(strings.Fields(headline), " ")
		return err == nil && out.Code == 1 && strings.Contains(headline, words)
	})
	s.Log(headline)
	return headline
}

// TestPostgreSQLFaults checks faults on one database node and between the two.
func TestPostgreSQLFaults(t *testing.T) {
	db := newReplicatedDBCluster(t)
	db.runDBScenario("daemon-killed-and-reloaded", func(s *dbScenario) {
		was, before := s.primary, s.serverStartTime(s.primary)
		s.must(s.Lab.Kill(s.ctx, was))
		s.must(s.Lab.StartDaemon(s.ctx, was))
		s.awaitInSync()
		s.runPicket(was, "reload")
		s.awaitInSync()
		if s.primary != was || s.serverStartTime(was) != before {
			s.Error("the server did not outlive the daemon")
		}
		s.assertNoFencing()
	})
	db.runDBScenario("replication-cut", func(s *dbScenario) {
		var heal func()
		s.Logf("the client waited %s", s.measureOutage(func() {
			heal = s.blockReplication(s.standby, netlab.LinkPublic, netlab.LinkHeartbeat)
			s.awaitOutOfSync(s.standby)
		}))
		s.Logf("%s", s.runPicketRefused(s.primary, "group", "move", "db", "--to", s.standby))
		heal()
		s.awaitInSync()
		s.assertNoEvent("COPY_ANEW")
		s.assertNoFencing()
	})
	db.runDBScenario("one-link-cut", func(s *dbScenario) {
		const from = "select client_addr from pg_stat_replication where sync_state = 'sync'"
		link, before := netlab.LinkHeartbeat, s.query(s.primary, from)
		if strings.HasPrefix(before, "192.") {
			link = netlab.LinkPublic
		}
		defer s.blockReplication(s.standby, link)()
		s.pollUntil("it streams over the other link", func() bool { now := s.query(s.primary, from); return now != "" && now != before })
		s.awaitInSync()
	})
	db.runDBScenario("settings-overridden", func(s *dbScenario) {
		s.runScript(s.primary, `as psql -c "alter system set synchronous_standby_names = ''" -c 'alter system set synchronous_commit = off' -c 'select pg_reload_conf()'`)
		s.pollUntil("commits wait again", func() bool {
			return s.runScript(s.primary, "grep -c synchronous $D/postgresql.auto.conf || :") == "0" && s.query(s.primary, "select sync_state from pg_stat_replication") == "sync"
		})
	})
	db.runDBScenario("postmaster-killed", func(s *dbScenario) {
		s.runScript(s.primary, `pkill -STOP -f 'main: sho[p]'; kill -9 $(head -n 1 $D/postmaster.pid)`)
		s.awaitEvent("acquired PostgreSQL")
		s.awaitInSync()
		s.assertNoFencing()
	})
	db.runDBScenario("postmaster-hangs", func(s *dbScenario) {
		s.runScript(s.primary, `kill -STOP $(head -n 1 $D/postmaster.pid)`)
		s.movePrimary()
		s.assertNoFencing()
	})
	db.runDBScenario("primary-suspended", func(s *dbScenario) {
		s.runScript(s.primary, `kill -STOP $(head -n 1 $D/postmaster.pid)`)
		s.awaitHeadline("has suspended")
		s.runScript(s.primary, `kill -CONT $(head -n 1 $D/postmaster.pid) || :`)
	})
	db.runDBScenario("access-rules-overwritten", func(s *dbScenario) {
		s.runScript(s.primary, `sed -i '/# picket$/d' /etc/postgresql/$V/main/pg_hba.conf`)
		s.awaitEvent("DATABASE_FILE_OVERWRITTEN", "pg_hba.conf")
	})
	db.runDBScenario("standby-emptied", func(s *dbScenario) {
		s.runScript(s.standby, "rm -rf $D/global $D/base; rm -rf $D/* || :")
		s.awaitEvent("COPY_ANEW", s.standby, "by a base backup")
	})
	db.runDBScenario("wal-recycled", func(s *dbScenario) {
		heal := s.blockReplication(s.standby, netlab.LinkPublic, netlab.LinkHeartbeat)
		s.awaitOutOfSync(s.standby)
		s.runScript(s.primary, `printf 'max_slot_wal_keep_size = 1\nwal_keep_size = 0\n' >/etc/postgresql/$V/main/conf.d/small.conf`)
		s.pollUntil("the slot has lost its WAL", func() bool {
			return s.runScript(s.primary, `as psql -qc 'select pg_switch_wal()' -c checkpoint >/dev/null; grep -c 'invalidating' /var/log/postgresql/*.log || :`) != "0"
		})
		s.runScript(s.primary, "rm /etc/postgresql/$V/main/conf.d/small.conf")
		heal()
		s.awaitEvent("COPY_ANEW", s.standby, "no longer has the WAL")
	})
	db.runDBScenario("clean-stop", func(s *dbScenario) {
		old := s.primary
		s.Logf("the client waited %s", s.measureOutage(func() {
			s.must(s.Lab.StopDaemon(s.ctx, old))
			s.awaitPrimaryLeaves(old)
		}))
		if got := s.runScript(old, "pgrep -cx postgres || :"); got != "0" {
			s.Errorf("%s processes of PostgreSQL are left", got)
		}
		if got := s.runScript(old, "pg_ctlcluster $V main start; as psql -XAtc 'select pg_is_in_recovery()'"); got != "t" {
			s.Error("started by hand, it is a primary")
		}
		s.healFaults()
		s.awaitInSync()
		s.assertNoEvent("COPY_ANEW")
		s.assertNoFencing()
	})
	db.runDBScenario("max-loss", func(s *dbScenario) {
		s.must(s.Apply(s.ctx, db.configFile(", max_loss: 64kB")))
		s.awaitQueryResult("show synchronous_standby_names", "")
		s.awaitInSync()
		s.runScript(s.standby, `pkill -STOP -f 'walreceive[r]'`)
		s.query(s.primary, "create table big as select generate_series(1, 20000)")
		s.awaitEvent("COPY_BEHIND", s.standby, "more than max_loss")
		s.runScript(s.standby, `pkill -CONT -f 'walreceive[r]'`)
		s.awaitInSync()
		s.movePrimary()
		s.must(s.Apply(s.ctx, db.configFile("")))
		s.awaitQueryResult("select sync_state from pg_stat_replication", "sync")
	})
}

// TestPostgreSQLWarnings checks that the status warns of problems that are harmless now but would matter in a
// failover.
func TestPostgreSQLWarnings(t *testing.T) {
	db := newReplicatedDBCluster(t)
	db.runDBScenario("replay-paused", func(s *dbScenario) {
		s.query(s.standby, "select pg_wal_replay_pause()")
		s.query(s.standby, regexp.MustCompile(`select \S+\(\)`).FindString(s.awaitHeadline("WAL replay is paused")))
	})
	db.runDBScenario("replay-paused-at-a-crash", func(s *dbScenario) {
		s.query(s.standby, "select pg_wal_replay_pause()")
		s.awaitWrites()
		s.crashPrimary()
	})
	db.runDBScenario("overridden-by-a-later-file", func(s *dbScenario) {
		const file = "/etc/postgresql/$V/main/conf.d/zzz.conf"
		s.runScript(s.primary, `echo "synchronous_standby_names = ''" >`+file+`; as psql -c 'select pg_reload_conf()'`)
		s.awaitEvent("DATABASE_SETTING_OVERRIDDEN", "zzz.conf:1")
		s.awaitQueryResult("select sync_state from pg_stat_replication", "sync")
		s.runScript(s.primary, "rm "+file+"; as psql -c 'select pg_reload_conf()'")
	})
	db.runDBScenario("disk-almost-full", func(s *dbScenario) {
		s.must(s.Lab.StopDaemon(s.ctx, s.standby))
		s.runScript(s.standby, "mv $D $D.old; mkdir $D; mount -t tmpfs -o size=1g tmpfs $D; cp -a $D.old/. $D")
		s.healFaults()
		s.awaitInSync()
		s.runScript(s.standby, "fallocate -l $(($(df --output=avail -k $D | tail -n 1) - 40000))k $D/ballast")
		s.awaitHeadline("almost full")
		s.runScript(s.standby, "rm $D/ballast")
	})
}

// TestPostgreSQLLoss checks recovery after all nodes were lost, and the handling of a data directory that
// belongs to another database.
func TestPostgreSQLLoss(t *testing.T) {
	db := newReplicatedDBCluster(t)
	db.runDBScenario("the-newer-returns", func(s *dbScenario) { bootStaleNodesFirst(s) })
	db.runDBScenario("the-loss-is-accepted", func(s *dbScenario) {
		bootStaleNodesFirst(s)
		newer := s.primary
		command := regexp.MustCompile(`picket (group accept-loss db --node \S+ --loss \d+)`).FindStringSubmatch(s.runPicket(s.standby, "why", "db"))
		if command == nil {
			s.Fatal("picket why names no command")
		}
		s.runPicket(s.standby, strings.Fields(command[1])...)
		s.awaitPrimaryLeaves(newer)
		if lost, _ := s.lostRows(); len(lost) == 0 {
			s.Error("nothing was lost: the scenario proves nothing")
		}
		db.lossAcceptedAt = check.Now()
		s.healFaults()
		s.awaitEvent("COPY_ANEW", newer)
	})
	db.runDBScenario("other-data", func(s *dbScenario) {
		n := s.standby
		s.must(s.Lab.StopDaemon(s.ctx, n))
		s.runScript(n, `rm -r $D; B=/usr/lib/postgresql/$V/bin; as $B/initdb --no-sync $D; as $B/pg_resetwal -o 20000 $D
			echo 'create table mine ()' | as $B/postgres --single -D $D`)
		s.healFaults()
		s.awaitEvent("COPY_FAILED", n, "contains other data")
		s.assertNoEvent("COPY_ANEW")
		s.runScript(n, "pg_ctlcluster $V main stop || :; mv $D $D.old")
	})
}

// TestPostgreSQLCrashes cuts the primary's power repeatedly while a client writes numbered rows, with a
// switchover after every fifth crash. It checks that no acknowledged row is lost.
func TestPostgreSQLCrashes(t *testing.T) {
	db := newReplicatedDBCluster(t)
	var crashes, moves []time.Duration
	for i := range tier.Rounds(4, 50) {
		db.runDBScenario(fmt.Sprint("crash-", i+1), func(s *dbScenario) {
			crashes = append(crashes, s.measureOutage(s.crashPrimary))
			if i%5 == 0 {
				s.healFaults()
				s.awaitInSync()
				moves = append(moves, s.measureOutage(s.movePrimary))
			}
		})
	}
	db.runDBScenario("count", func(s *dbScenario) {
		lost, total := s.lostRows()
		s.Logf("%d crashes: %d of %d acknowledged rows lost", len(crashes), len(lost), total)
		for what, list := range map[string][]time.Duration{"crash": crashes, "move": moves} {
			slices.Sort(list)
			s.Logf("outage of a %s: median %s, worst %s, of %v", what, list[len(list)/2], list[len(list)-1], list)
		}
	})
}

// TestPostgreSQLPasswordChange follows the procedure in the manual for replacing the replication password.
func TestPostgreSQLPasswordChange(t *testing.T) {
	newReplicatedDBCluster(t).runDBScenario("delete-and-restart", func(s *dbScenario) {
		const file = "/etc/postgresql/$V/main/picket.pgpass"
		old := s.runScript(s.primary, "cat "+file+"; rm "+file)
		s.runPicket(s.primary, "group", "restart", "db")
		s.pollUntil("every node has the same new password", func() bool {
			var all []string
			for _, n := range s.db.dbNodes {
				text, _ := s.db.runScript(s.ctx, n, "cat "+file)
				all = append(all, text)
			}
			return all[0] != "" && all[0] != old && len(slices.Compact(all)) == 1
		})
		s.awaitQueryResult("select count(*) from pg_stat_replication where state = 'streaming'", strconv.Itoa(len(s.db.dbNodes)-1))
	})
}
