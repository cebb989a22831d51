//go:build integration && slow

package e2e

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	backupStore = "/run/picket-lab/shared/backups"
	pgBackRest  = "pgbackrest --config=" + backupStore + "/conf --stanza=db "
	tablespace  = "/var/lib/postgresql/space"
)

// followAdvice waits until the status recommends the given subcommand of "picket postgresql", and returns its arguments.
func (s *dbScenario) followAdvice(subcommand string) (args []string) {
	s.Helper()
	advice := regexp.MustCompile(`postgresql ` + subcommand + ` db --node node\d`)
	s.awaitStatus("the status recommends "+subcommand, func(st cluster.Status) bool {
		for _, c := range st.Conditions {
			if args = strings.Fields(advice.FindString(c.Text + " " + c.Action)); len(args) > 0 {
				return true
			}
		}
		return false
	})
	return args
}

// TestPostgreSQLBackups checks the commands reinit and recover with pgBackRest, on a database that has a tablespace.
func TestPostgreSQLBackups(t *testing.T) {
	if _, err := exec.LookPath("pgbackrest"); err != nil {
		t.Skip(err)
	}
	db := newDBCluster(t, "node1", "node2")
	const notes = "select string_agg(note, ' ' order by note) from notes"
	var target string
	db.runDBScenario("set-up", func(s *dbScenario) {
		s.runScript("node1", `install -d -o postgres `+backupStore+` `+tablespace+`
			printf '%s\n' [global] repo1-path=`+backupStore+` lock-path=/var/lib/postgresql/lock spool-path=/var/lib/postgresql/spool \
				log-level-file=off compress-type=lz4 repo1-bundle=y start-fast=y archive-push-queue-max=1GiB [db] pg1-path=$D >`+backupStore+`/conf
			pg_conftool $V main set archive_mode on; pg_ctlcluster $V main restart; as `+pgBackRest+`stanza-create`)
		s.query("node1", "create tablespace space location '"+tablespace+"'")
		s.query("node1", "create table notes tablespace space as select 'first' as note")
		s.must(s.Apply(s.ctx, db.configFile(", restore_backup: "+pgBackRest+"restore --delta, parameters: {archive_mode: 'on', archive_command: '"+
			pgBackRest+"archive-push %p'}")))
		s.awaitInSync()
		s.runScript("node1", "as "+pgBackRest+"backup")
	})
	db.runDBScenario("failover-with-backlog", func(s *dbScenario) {
		s.runScript("node1", "chmod 0 "+backupStore+"/archive")
		s.query("node1", "insert into notes values ('second'); select pg_switch_wal()")
		s.awaitWrites()
		s.crashPrimary()
		s.awaitStatus("the gap is named", func(st cluster.Status) bool { return hasCondition(st, "DATABASE_ARCHIVE_GAP") })
		s.runScript("node2", "chmod 750 "+backupStore+"/archive")
		s.awaitStatus("the gap is closed", func(st cluster.Status) bool { return !hasCondition(st, "DATABASE_ARCHIVE_GAP") })
		if out := s.runPicket("node3", "postgresql", "accept-archive-gap"); !strings.Contains(out, "no known gap") {
			s.Error(out)
		}
		target = s.query(s.primary, "select now()")
		s.query(s.primary, "insert into notes values ('wrong')")
		s.runScript(s.primary, "as "+pgBackRest+"check")
	})
	db.runDBScenario("reinit-from-backup", func(s *dbScenario) {
		s.runPicket("node3", "postgresql", "reinit", "--node", s.standby, "--from", "backup", "--delta", "--force")
		s.assertNoEvent("by a base backup")
	})
	db.runDBScenario("emptied-directory", func(s *dbScenario) {
		s.must(s.Lab.StopDaemon(s.ctx, s.standby))
		s.runScript(s.standby, "rm -r $D")
		s.healFaults()
		s.Log(s.runPicket("node3", s.followAdvice("reinit")...))
		s.runScript(s.standby, "ls $D.before-*/unlinked"+tablespace)
	})
	db.runDBScenario("interrupted-copy", func(s *dbScenario) {
		s.must(s.Lab.StopDaemon(s.ctx, s.standby))
		s.runScript(s.standby, "rm -r $D/*; as touch /etc/postgresql/$V/main/conf.d/zz-picket-unfinished.conf")
		s.healFaults()
		s.awaitEvent("COPY_ANEW", "did not finish")
	})
	db.runDBScenario("recover", func(s *dbScenario) {
		restored, other := s.standby, s.primary
		s.runPicket("node3", "group", "stop", "db")
		s.runScript(restored, "while test -e $D/postmaster.pid; do sleep 0.1; done; as "+pgBackRest+"restore --delta --type=time --target='"+target+"'")
		s.assertOutput(4, "picket postgresql recover db --node "+restored, "", "group", "start", "db")
		command := s.followAdvice("recover")
		if out := s.runPicket("node3", append(command, "--dry-run")...); !strings.Contains(out, target) || !strings.Contains(out, "discarded") {
			s.Error(out)
		}
		db.lossAcceptedAt = check.Now()
		s.Log(s.runPicket("node3", append(command, "--confirm", restored)...))
		s.awaitInSync()
		for _, n := range db.dbNodes {
			if got := s.query(n, notes); got != "first second" {
				s.Errorf("%s has the notes %q", n, got)
			}
		}
		s.runScript(other, "grep -q wrong $D.before-*/pg_tblspc/*/*/*/*")
		s.runScript(s.primary, "as "+pgBackRest+"check")
	})
}
