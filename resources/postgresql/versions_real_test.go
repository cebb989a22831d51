//go:build integration && slow

package postgresql

import (
	"fmt"
	"os"
	osexec "os/exec"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// TestOtherVersions repeats the tests of switchovers, failovers and rewinds with the oldest and the newest supported version.
func TestOtherVersions(t *testing.T) {
	const common = "TestPairLifecycle TestSwitchoverLosesNothing TestRewindDespiteLimits TestRewindIsRepeatedAfterRefusal " +
		"TestQueriesThatBlockReplay TestDefaultLimits TestDelayProtectsQuietDatabase"
	if os.Getenv(versionEnv) != "" {
		t.Skip(versionEnv + " selects the version")
	}
	for version, tests := range map[int]string{minVersion: common, newestVersion: common + " TestFailoverSlot"} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			if !exists(fmt.Sprintf("/usr/pgsql-%d/bin/pg_rewind", version)) {
				t.Skipf("needs PostgreSQL %d; make test-all provides it", version)
			}
			t.Parallel()
			cmd := osexec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.parallel=1", "-test.run=^("+strings.ReplaceAll(tests, " ", "|")+")$")
			cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", versionEnv, version))
			out, err := cmd.CombinedOutput()
			if passed := strings.Count(string(out), "\n--- PASS: "); err != nil || passed != len(strings.Fields(tests)) {
				t.Errorf("%d tests have passed (%v):\n%s", passed, err, out)
			}
		})
	}
}

// TestDefaultLimits checks that a limit which nobody has set keeps the server's own default.
func TestDefaultLimits(t *testing.T) {
	p := newRedHatPair(t).start(0)
	if p == nil {
		return
	}
	for range 2 {
		for _, m := range []*testNode{p.a, p.b} {
			changed := m.sql("select name, setting from pg_settings where (setting <> boot_val or source = 'command line') and name in ('" +
				strings.Join(m.db.limitNames(), "', '") + "')")
			if changed != "" || m.db.limitDefaults == nil {
				t.Errorf("%s runs with %s, and has found the defaults %v", m.name, changed, m.db.limitDefaults)
			}
		}
		p.switchOver(p.a, p.a)
	}
}

// TestDelayProtectsQuietDatabase drops a table and a database while no client has committed anything that the replica has yet to replay.
func TestDelayProtectsQuietDatabase(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	a.sql("create database reports")
	end := a.sql("select pg_current_wal_lsn()")
	p.tendUntil("b has replayed everything", func() bool { return b.sql("select pg_last_wal_replay_lsn() >= '"+end+"'") == "t" })
	p.updatePeer("b", func(n *resources.Peer) { n.Async, n.Complete, n.Delay = true, false, time.Hour })
	p.tendUntil("the replay waits", func() bool { return b.db.queryStatus(p.ctx()).delayed })
	a.sql("drop database reports")
	a.sql("drop table public.t")
	end = a.sql("select pg_current_wal_lsn()")
	p.tendUntil("b has received everything", func() bool { return b.sql("select pg_last_wal_receive_lsn() >= '"+end+"'") == "t" })
	if got := b.sql("select n from public.t") + p.sh("as $B/psql -XAtq -h /run/postgresql/b reports -c 'select 2'"); got != "12" {
		t.Errorf("the replica returns %q", got)
	}
}

// TestRewindIsRepeatedAfterRefusal lets the primary refuse the first connection of pg_rewind, after it has accepted picket's.
func TestRewindIsRepeatedAfterRefusal(t *testing.T) {
	p := newRedHatPair(t)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	a.appendToConf("wal_log_hints = on")
	p.start(0)
	b.crash()
	a.sql(localCommit + "insert into public.t values (-1)")
	a.crash()
	b.boot()
	p.tendUntil("b is ready", func() bool { return b.tend().Is == state.CopyReady })
	b.promote()
	p.sh(`mkdir -m 777 /run/marks; cp -a $B/. /run/bin; mv /run/bin/pg_rewind /run/bin/real_rewind
cat >/run/bin/pg_rewind <<END
#!/bin/bash
limit() { $B/psql -Xq -h /run/postgresql/b postgres -c "set synchronous_commit = local; alter role ` + remoteRole + ` connection limit \$1"; }
if mkdir /run/marks/refused 2>/dev/null; then limit 0; trap 'limit -1' EXIT; fi
(exec -a $B/pg_rewind $B/real_rewind "\$@")
END
chmod 755 /run/bin/pg_rewind; mount --bind /run/bin $B`)
	a.boot()
	if p.awaitInSync(); !exists("/run/marks/refused") || p.sawEvent("pg_rewind failed") {
		t.Error("pg_rewind has not run, or was not repeated")
	}
}

// TestConflictSlot checks that the slot which a primary creates for itself neither blocks a switchover nor stays on the former primary.
func TestConflictSlot(t *testing.T) {
	p := newPairOfVersion(t, int(conflictDetection)).start(0)
	if p == nil {
		return
	}
	hasSlot := func(m *testNode) bool {
		return m.sql("select count(*) from pg_replication_slots where slot_name = '"+conflictSlot+"'") == "1"
	}
	p.a.sql("create subscription up connection 'host=/nonexistent' publication up with (connect = false, retain_dead_tuples = true, synchronous_commit = on)")
	p.tendUntil("a has the slot", func() bool { return hasSlot(p.a) })
	p.a.assertSwitchoverLoss("")
	p.switchOver(p.a, p.b)
	p.tendUntil("only b has the slot", func() bool { return hasSlot(p.b) && !hasSlot(p.a) })
}
