//go:build integration && slow

package postgresql

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
)

const takeBaseBackup = "as $B/pg_basebackup -h /run/postgresql/a -D /run/store/base --checkpoint=fast"

func (m *testNode) restoreBaseBackup(more string) {
	m.p.sh(fmt.Sprintf("rm -rf %s; cp -a /run/store/base %[1]s; cd %[1]s; %s", m.db.dataDir, more))
}

// runOrder sends an operator's request, and calls step until that reports its end.
func (m *testNode) runOrder(request string, options any, step func() OrderStatus) (err error) {
	b, _ := json.Marshal(options)
	if _, _, err := m.db.Answer(m.p.ctx(), "", []string{request, string(b)}); err != nil {
		return err
	}
	wait.Until(m.p, 2*time.Minute, "the request ends", func() bool {
		<-time.After(replayPollDelay)
		status := step()
		if status.Error != "" {
			err = errors.New(status.Error)
		}
		return !status.Running
	})
	return err
}

func (m *testNode) reinit(from string) error {
	return m.runOrder(RequestReinit, ReinitOptions{ID: "1", From: from, Force: true}, func() OrderStatus {
		m.p.a.tend()
		m.p.b.tend()
		_, status := m.db.standby.reinitOrder.get()
		return status
	})
}

func (m *testNode) recoverTo(point, timeline string) error {
	return m.runOrder(RequestRecover, RecoveryOptions{ID: "1", TargetParameter: "recovery_target_name", Target: point, Timeline: timeline}, func() OrderStatus {
		m.db.ObserveStopped(m.p.ctx(), m.View())
		_, status := m.db.recovery.order.get()
		return status
	})
}

func (p *testPair) stopGroup() {
	p.must(errors.Join(p.a.db.Stop(p.ctx()), p.a.db.Halt(p.ctx()), p.b.db.Halt(p.ctx())))
	p.updatePeer("a", func(*resources.Peer) { p.view.Owner = "" })
}

// acceptLoss chooses the data on the node a.
func (p *testPair) acceptLoss() {
	p.updatePeer("b", func(x *resources.Peer) {
		p.view.Accepted = uint64(p.view.Epoch) + 5
		x.Complete, x.Behind.Since = false, p.view.Accepted
	})
}

func (p *testPair) awaitRows(want string) {
	p.Helper()
	p.awaitInSync()
	const rows = "select n from public.t order by n"
	if got := p.a.sql(rows); got != want {
		p.Fatalf("the primary has the rows %q, want %q", got, want)
	}
	p.tendUntil("the standby has the rows", func() bool { return p.b.sql(rows) == want })
}

func (p *testPair) mustFailWith(err error, text string) {
	p.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		p.Fatalf("got the error %v, want one with %q", err, text)
	}
}

func TestPointInTimeRecovery(t *testing.T) {
	p := newRedHatPair(t).startArchiving(settings{"archive_mode": "on", "archive_command": strictArchiveCommand, "restore_command": plainRestoreCommand})
	if p == nil {
		return
	}
	a := p.a
	p.sh(takeBaseBackup)
	for _, n := range []string{"2", "3", "4"} {
		a.sql("insert into public.t values (" + n + ")")
		a.sql("select pg_create_restore_point('" + n + "')")
	}
	a.awaitArchived()
	p.stopGroup()
	p.mustFailWith(a.recoverTo("2", ""), "has not been restored")
	p.sh("mv " + a.db.dataDir + " /run/store/original")

	t.Log("a failed recovery changes nothing else, and a successful one is not used until the loss is accepted")
	a.restoreBaseBackup("")
	p.mustFailWith(a.recoverTo("unknown", ""), "before configured recovery target")
	if c := a.db.ObserveStopped(p.ctx(), a.View()); c.Is != state.CopyStopped || len(c.Conditions) != 1 {
		t.Fatalf("%+v", c)
	}
	a.restoreBaseBackup("")
	p.must(errors.Join(a.recoverTo("2", ""), a.recoverTo("2", "")))
	p.mustFailWith(a.recoverTo("3", ""), "restore the backup again")
	p.mustFailWith(a.db.Start(p.ctx(), a.View().Epoch, false), "restored")
	p.sh("test ! -e /run/store/wal/00000002.history")
	p.acceptLoss()
	a.promote()
	p.awaitRows("1 2")
	a.awaitArchived()
	if !p.sawEvent("recovered") || !p.sawEvent("existing data is moved to") {
		t.Error("the standby's data was not kept")
	}

	t.Log("a second recovery reaches a later target, and accepting the loss first does not remove its settings")
	p.stopGroup()
	a.restoreBaseBackup(`as touch recovery.signal; echo "recovery_target_name = '3'" >>postgresql.auto.conf`)
	a.appendToConf("recovery_target_timeline = latest")
	p.acceptLoss()
	p.mustFailWith(a.db.Start(p.ctx(), a.View().Epoch, false), "restored")
	p.mustFailWith(a.recoverTo("", ""), "--target-timeline 1 ")
	p.must(a.recoverTo("", "1"))
	a.promote()
	p.awaitRows("1 2 3")
	a.awaitArchived()

	t.Log("the original directory undoes both recoveries")
	p.stopGroup()
	p.sh("rm -r " + a.db.dataDir + "; mv /run/store/original " + a.db.dataDir)
	p.must(a.recoverTo("", ""))
	p.acceptLoss()
	a.promote()
	p.awaitRows("1 2 3 4")
	a.awaitArchived()
	p.sh("ls /run/store/wal/00000004.history")
}

// TestRecoveryBeforeFirstStart checks the recovery of a backup on a cluster that picket has not run yet.
func TestRecoveryBeforeFirstStart(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a := p.a
	p.sh("install -d -o postgres /run/store; " + takeBaseBackup)
	p.stopGroup()
	p.updatePeer("b", func(x *resources.Peer) { x.Complete, p.view.Founded = false, false })
	a.restoreBaseBackup("as touch recovery.signal; rm -r " + p.b.db.dataDir)
	if c := a.tend(); c.Is != state.CopyFailed || c.Origin != "" {
		t.Fatalf("%+v", c)
	}
	p.must(a.runOrder(RequestRecover, RecoveryOptions{ID: "1"}, func() OrderStatus {
		a.tend()
		_, status := a.db.recovery.order.get()
		return status
	}))
	if p.b.tend(); a.tend().Origin == "" {
		t.Fatal("the recovered data is not offered")
	}
	a.promote()
	p.awaitRows("1")
}

func TestRestoredStandby(t *testing.T) {
	parameters := settings{"archive_mode": "on", "archive_command": strictArchiveCommand, "restore_command": plainRestoreCommand, "wal_keep_size": "0"}
	p := newPair(t).startArchiving(parameters)
	if p == nil {
		return
	}
	a, b, dir := p.a, p.b, p.b.db.dataDir
	p.sh("rm " + a.db.dataDir + "/" + stampFile)
	if c := a.tend(); c.Is != state.CopyReady || !a.db.hasFile(stampFile) {
		t.Fatalf("a running primary does not survive the loss of its stamp: %+v", c)
	}
	p.must(b.db.Halt(p.ctx()))
	p.sh(takeBaseBackup)
	for evidence, change := range map[string]string{
		recoverySignal:     `touch recovery.signal; echo "recovery_target_name = 'x'" >>postgresql.auto.conf`,
		backupLabel:        "",
		stampFile:          "rm backup_label",
		"during a restore": "rm backup_label global/pg_control",
	} {
		b.restoreBaseBackup(change)
		before := p.sh("ls -lR --full-time " + dir)
		p.acceptLoss()
		p.must(b.db.CleanUp(p.ctx()))
		b.awaitConditionText(reason.DatabaseRestored, evidence)
		if b.db.standby.resync != nil || p.sh("ls -lR --full-time "+dir) != before {
			t.Fatalf("restored data was changed (%s)", evidence)
		}
	}

	t.Log("a restore that begins during an automatic base backup is not replaced")
	p.sh("rm -r " + dir + " " + dir + ".before-*")
	p.sh(`cp $B/pg_basebackup /run/store; printf '#!/bin/sh\nmkdir -p ` + dir + `/first-file; exec /run/store/pg_basebackup "$@"' >/run/store/wrapper
		chmod 755 /run/store/wrapper; mount --bind /run/store/wrapper $B/pg_basebackup`)
	b.awaitConditionText(reason.DatabaseRestored, "during a restore")
	p.sh("umount $B/pg_basebackup")
	p.must(b.reinit(FromPrimary))
	p.awaitRows("1")
	p.sh("ls -d " + dir + ".before-*/first-file")

	t.Log("a backup catches up across a timeline switch, from WAL that only the archive has")
	p.switchOver(a, b)
	p.switchOver(b, a)
	a.sql("insert into public.t values (2)")
	a.awaitArchived()
	a.sql("checkpoint")
	p.mustFailWith(b.reinit(FromBackup), "restore_backup")
	p.declare(declaredSettings{Parameters: parameters, RestoreBackup: "touch half; echo no repository >&2; exit 1"})
	p.mustFailWith(b.reinit(FromBackup), "no repository")
	p.declare(declaredSettings{Parameters: parameters, RestoreBackup: `cp -a /run/store/base/. "$PGDATA"`})
	p.sawEvent("by restore_backup")
	p.must(b.reinit(FromBackup))
	p.awaitRows("1 2")
	p.must(b.db.Halt(p.ctx()))
	b.restoreBaseBackup("")
	p.must(b.reinit(FromDirectory))
	p.awaitRows("1 2")
	if p.sawEvent("by a base backup") || b.sql("show restore_command") != "" {
		t.Error("the standby was copied from the primary, or still uses the archive")
	}

	t.Log("the advice for a damaged control file works")
	p.must(b.db.Halt(p.ctx()))
	p.sh("echo damage | dd conv=notrunc bs=1 seek=40 of=" + dir + "/global/pg_control")
	if c := b.tend(); !strings.Contains(c.Why, "picket postgresql reinit db --node b") {
		t.Fatalf("%+v", c)
	}
	p.must(b.reinit(FromPrimary))
	p.awaitRows("1 2")
}
