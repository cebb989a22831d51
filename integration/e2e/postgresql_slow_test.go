//go:build integration && slow

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
)

func longShop(t *testing.T) *shop {
	p := formShop(t, "node1", "node2")
	p.story("set-up", setUpShop)
	return p
}

// What goes wrong on one node, or between two.
func TestPostgreSQLFaults(t *testing.T) {
	p := longShop(t)
	p.story("daemon-killed-and-reloaded", func(s *dbStory) {
		was, before := s.primary, s.started(s.primary)
		s.must(s.Lab.Kill(s.ctx, was))
		s.must(s.Lab.StartDaemon(s.ctx, was))
		s.whole()
		s.picket(was, "reload")
		s.whole()
		if s.primary != was || s.started(was) != before {
			s.Error("the server did not outlive the daemon")
		}
		s.noFence()
	})
	p.story("replication-cut", func(s *dbStory) {
		var heal func()
		s.Logf("the client waited %s", s.outage(func() {
			heal = s.block(s.standby, netlab.LinkPublic, netlab.LinkHeartbeat)
			s.behind(s.standby)
		}))
		s.Logf("%s", s.refused(s.primary, "group", "move", "db", "--to", s.standby))
		heal()
		s.whole()
		s.neverTells("COPY_ANEW")
		s.noFence()
	})
	p.story("one-link-cut", func(s *dbStory) {
		const from = "select client_addr from pg_stat_replication where sync_state = 'sync'"
		card, before := netlab.LinkHeartbeat, s.sql(s.primary, from)
		if strings.HasPrefix(before, "192.") {
			card = netlab.LinkPublic
		}
		defer s.block(s.standby, card)()
		s.until("it streams over the other link", func() bool { now := s.sql(s.primary, from); return now != "" && now != before })
		s.whole()
	})
	p.story("settings-overridden", func(s *dbStory) {
		s.sh(s.primary, `as psql -c "alter system set synchronous_standby_names = ''" -c 'alter system set synchronous_commit = off' -c 'select pg_reload_conf()'`)
		s.until("commits wait again", func() bool {
			return s.sh(s.primary, "grep -c synchronous $D/postgresql.auto.conf || :") == "0" && s.sql(s.primary, "select sync_state from pg_stat_replication") == "sync"
		})
	})
	p.story("postmaster-killed", func(s *dbStory) {
		s.sh(s.primary, `pkill -STOP -f 'main: sho[p]'; kill -9 $(head -n 1 $D/postmaster.pid)`)
		s.tells("acquired PostgreSQL")
		s.whole()
		s.noFence()
	})
	p.story("postmaster-hangs", func(s *dbStory) {
		s.sh(s.primary, `kill -STOP $(head -n 1 $D/postmaster.pid)`)
		s.move()
		s.noFence()
	})
	p.story("standby-emptied", func(s *dbStory) {
		s.sh(s.standby, "rm -rf $D/global $D/base; rm -rf $D/* || :")
		s.tells("COPY_ANEW", s.standby, "by a base backup")
	})
	p.story("wal-recycled", func(s *dbStory) {
		heal := s.block(s.standby, netlab.LinkPublic, netlab.LinkHeartbeat)
		s.behind(s.standby)
		s.sh(s.primary, `printf 'max_slot_wal_keep_size = 1\nwal_keep_size = 0\n' >/etc/postgresql/$V/main/conf.d/small.conf`)
		s.until("the slot has lost its WAL", func() bool {
			return s.sh(s.primary, `as psql -qc 'select pg_switch_wal()' -c checkpoint >/dev/null; grep -c 'invalidating' /var/log/postgresql/*.log || :`) != "0"
		})
		s.sh(s.primary, "rm /etc/postgresql/$V/main/conf.d/small.conf")
		heal()
		s.tells("COPY_ANEW", s.standby, "no longer has the WAL")
	})
	p.story("clean-stop", func(s *dbStory) {
		old := s.primary
		s.Logf("the client waited %s", s.outage(func() {
			s.must(s.Lab.StopDaemon(s.ctx, old))
			s.leaves(old)
		}))
		if got := s.sh(old, "pgrep -cx postgres || :"); got != "0" {
			s.Errorf("%s processes of PostgreSQL are left", got)
		}
		if got := s.sh(old, "pg_ctlcluster $V main start; as psql -XAtc 'select pg_is_in_recovery()'"); got != "t" {
			s.Error("started by hand, it is a primary")
		}
		s.mend()
		s.whole()
		s.neverTells("COPY_ANEW")
		s.noFence()
	})
	p.story("max-loss", func(s *dbStory) {
		s.must(s.Apply(s.ctx, p.file(", max_loss: 64kB")))
		s.answers("show synchronous_standby_names", "")
		s.whole()
		s.sh(s.standby, `pkill -STOP -f 'walreceive[r]'`)
		s.sql(s.primary, "create table big as select generate_series(1, 20000)")
		s.tells("COPY_BEHIND", s.standby, "more than max_loss")
		s.sh(s.standby, `pkill -CONT -f 'walreceive[r]'`)
		s.whole()
		s.move()
		s.must(s.Apply(s.ctx, p.file("")))
		s.answers("select sync_state from pg_stat_replication", "sync")
	})
}

// What works now, and will not when it is needed.
func TestPostgreSQLAilments(t *testing.T) {
	p := longShop(t)
	says := func(s *dbStory, words string) (headline string) {
		s.Helper()
		s.until("the headline says "+words, func() bool {
			out, err := s.Ask(s.ctx, "node3", "status")
			headline, _, _ = strings.Cut(out.Stdout, "\ncluster ")
			headline = strings.Join(strings.Fields(headline), " ")
			return err == nil && out.Code == 1 && strings.Contains(headline, words)
		})
		s.Log(headline)
		return headline
	}
	p.story("replay-paused", func(s *dbStory) {
		s.sql(s.standby, "select pg_wal_replay_pause()")
		s.sql(s.standby, regexp.MustCompile(`select \S+\(\)`).FindString(says(s, "WAL replay is paused")))
	})
	p.story("replay-paused-at-a-crash", func(s *dbStory) {
		s.sql(s.standby, "select pg_wal_replay_pause()")
		s.writes()
		s.crash()
	})
	p.story("overridden-by-a-later-file", func(s *dbStory) {
		const file = "/etc/postgresql/$V/main/conf.d/zzz.conf"
		s.sh(s.primary, `echo "synchronous_standby_names = ''" >`+file+`; as psql -c 'select pg_reload_conf()'`)
		says(s, "a later file that overrides it")
		s.sh(s.primary, "rm "+file+"; as psql -c 'select pg_reload_conf()'")
	})
	p.story("disk-almost-full", func(s *dbStory) {
		s.must(s.Lab.StopDaemon(s.ctx, s.standby))
		s.sh(s.standby, "mv $D $D.old; mkdir $D; mount -t tmpfs -o size=1g tmpfs $D; cp -a $D.old/. $D")
		s.mend()
		s.whole()
		s.sh(s.standby, "fallocate -l $(($(df --output=avail -k $D | tail -n 1) - 40000))k $D/ballast")
		says(s, "almost full")
		s.sh(s.standby, "rm $D/ballast")
	})
}

// After a loss of everything, and with data that is not the group's.
func TestPostgreSQLLoss(t *testing.T) {
	p := longShop(t)
	p.story("the-newer-returns", func(s *dbStory) { staleFirst(s) })
	p.story("the-loss-is-accepted", func(s *dbStory) {
		staleFirst(s)
		newer := s.primary
		command := regexp.MustCompile(`picket (group accept-loss db --node \S+ --loss \d+)`).FindStringSubmatch(s.picket(s.standby, "why", "db"))
		if command == nil {
			s.Fatal("picket why names no command")
		}
		s.picket(s.standby, strings.Fields(command[1])...)
		s.leaves(newer)
		if lost, _ := s.lost(); len(lost) == 0 {
			s.Error("nothing was lost: the story proves nothing")
		}
		p.since = check.Now()
		s.mend()
		s.tells("COPY_ANEW", newer)
	})
	p.story("other-data", func(s *dbStory) {
		n := s.standby
		s.must(s.Lab.StopDaemon(s.ctx, n))
		s.sh(n, `rm -r $D; B=/usr/lib/postgresql/$V/bin; as $B/initdb --no-sync $D; as $B/pg_resetwal -o 20000 $D
			echo 'create table mine ()' | as $B/postgres --single -D $D`)
		s.mend()
		s.tells("COPY_FAILED", n, "contains other data")
		s.neverTells("COPY_ANEW")
		s.sh(n, "pg_ctlcluster $V main stop || :; mv $D $D.old")
	})
}

// The primary loses its power 50 times under a numbered writer, and then moves; PICKET_CRASHES is another number.
func TestPostgreSQLCrashes(t *testing.T) {
	p := longShop(t)
	times, _ := strconv.Atoi(os.Getenv("PICKET_CRASHES"))
	times = cmp.Or(times, 50)
	var crashes, moves []time.Duration
	for i := range times {
		p.story(fmt.Sprint("crash-", i+1), func(s *dbStory) {
			crashes = append(crashes, s.outage(s.crash))
			if i%5 == 0 {
				s.mend()
				s.whole()
				moves = append(moves, s.outage(s.move))
			}
		})
	}
	p.story("count", func(s *dbStory) {
		lost, of := s.lost()
		s.Logf("%d crashes: %d of %d acknowledged rows lost", len(crashes), len(lost), of)
		for what, list := range map[string][]time.Duration{"crash": crashes, "move": moves} {
			slices.Sort(list)
			s.Logf("outage of a %s: median %s, worst %s, of %v", what, list[len(list)/2], list[len(list)-1], list)
		}
	})
}

// TestPostgreSQLPasswordChange follows the procedure in the manual for replacing the replication password.
func TestPostgreSQLPasswordChange(t *testing.T) {
	longShop(t).story("delete-and-restart", func(s *dbStory) {
		const file = "/etc/postgresql/$V/main/picket.pgpass"
		old := s.sh(s.primary, "cat "+file+"; rm "+file)
		s.picket(s.primary, "group", "restart", "db")
		s.until("every node has the same new password", func() bool {
			var all []string
			for _, n := range s.p.nodes {
				text, _ := s.p.sh(s.ctx, n, "cat "+file)
				all = append(all, text)
			}
			return all[0] != "" && all[0] != old && len(slices.Compact(all)) == 1
		})
		s.answers("select count(*) from pg_stat_replication where state = 'streaming'", strconv.Itoa(len(s.p.nodes)-1))
	})
}
