//go:build integration && slow

package postgresql

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// mustStall runs an operation that never ends on its own, under a short limit.
func (p *testPair) mustStall(limit *time.Duration, run func() error) {
	p.Helper()
	defer func(was time.Duration) { *limit = was }(*limit)
	*limit = 3 * time.Second
	p.mustFailWith(run(), "made no progress")
}

// TestStalledOperations checks that a checkpoint, a restore and a recovery that hang each end, and that their next steps succeed.
func TestStalledOperations(t *testing.T) {
	parameters := settings{"archive_mode": "on", "archive_command": strictArchiveCommand,
		"restore_command": "test ! -e /run/store/hang-%f || sleep 3600; " + plainRestoreCommand}
	p := newRedHatPair(t).startArchiving(parameters)
	if p == nil {
		return
	}
	a := p.a
	checkpoint := func() error { _, err := a.db.checkpointAndSelect(p.ctx(), "0"); return err }
	checkpointer := int(parseInt(a.sql("select pid from pg_stat_activity where backend_type = 'checkpointer'")))
	p.must(unix.Kill(checkpointer, unix.SIGSTOP))
	p.mustStall(&checkpointStallLimit, checkpoint)
	p.tendUntil("the session ends", func() bool { return a.sql("select count(*) from pg_stat_activity where query = 'checkpoint'") == "0" })
	p.must(unix.Kill(checkpointer, unix.SIGCONT))
	p.must(checkpoint())

	t.Log("a standby whose restore hangs is rebuilt from the primary")
	p.declare(declaredSettings{Parameters: parameters, RestoreBackup: "touch half; sleep 3600"})
	p.mustStall(&restoreStallLimit, func() error { return p.b.reinit(FromBackup) })
	p.b.db.standby.machine.repairs.endedAt = time.Time{}
	p.awaitRows("1")

	t.Log("a recovery whose archive hangs continues to the same target")
	p.sh(takeBaseBackup)
	a.sql("insert into public.t values (2)")
	hang := "/run/store/hang-" + a.sql("select pg_walfile_name(pg_create_restore_point('2'))")
	a.sql("insert into public.t values (3)")
	a.awaitArchived()
	p.stopGroup()
	a.restoreBaseBackup("touch " + hang)
	p.mustStall(&restoreStallLimit, func() error { return a.recoverTo("2", "") })
	p.sh("rm " + hang)
	p.must(a.recoverTo("", ""))
	p.acceptLoss()
	a.promote()
	p.awaitRows("1 2")
}
