//go:build integration && slow

package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// These commands run on the lab's client, as PgBouncer does.
const (
	poolLogin   = "'host=127.0.0.1 port=6432 user=shop password=shop'"
	poolClient  = "psql -XAtq " + poolLogin
	poolConsole = "psql -XAxq 'host=127.0.0.1 port=6432 user=picket password=secret dbname=pgbouncer'"
	poolPaused  = poolConsole + " -c 'show databases' | grep -qx 'paused|1'"
)

// startPgBouncer runs the published configuration on the client, and adds it to the group db.
func startPgBouncer(s *dbScenario) {
	ini, err := os.ReadFile("../../examples/pgbouncer/pgbouncer.ini")
	s.must(err)
	program, err := exec.LookPath("pgbouncer")
	s.must(err)
	binary, err := os.ReadFile(program) // The lab does not see every directory of the PATH.
	s.must(err)
	s.must(os.WriteFile(s.Lab.Dir()+"/shared/pgbouncer", binary, 0o755))
	s.runOnClient("install", "-d", "-o", "postgres", "/run/pool")
	s.writeNodeFile(netlab.Client, "/run/pool/ini", strings.ReplaceAll(string(ini), "/etc/pgbouncer", "/run/pool")+
		"pidfile = /run/pool/pid\nlogfile = /run/pool/log\nunix_socket_dir =\n")
	s.writeNodeFile(netlab.Client, "/run/pool/userlist.txt", "\"shop\" \"shop\"\n\"picket\" \"secret\"\n")
	certificate := s.runScript(netlab.Client, `cd /run/pool; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pool \
		-keyout server.key -out server.crt 2>/dev/null; chown postgres server.key; cat server.crt`)
	s.runScript(netlab.Client, netlab.NodeLabDir+"/shared/pgbouncer -u postgres -d /run/pool/ini")
	for _, n := range s.db.dbNodes {
		s.runScript(n, "umask 077; echo secret >/etc/picket/pool.password")
		s.writeNodeFile(n, "/etc/picket/pool.pem", certificate+"\n")
	}
	address := s.runScript(netlab.Client, "ip -o route get "+dbAddress+` | sed 's/.* src \([^ ]*\).*/\1/'`)
	s.applyConfig(s.db.configFile(""))
	s.awaitInSync()
	started := s.serverStartTime(s.primary)
	s.applyConfig(s.db.configFile("") + "      - {pgbouncer: " + address + ", databases: [shop], password_file: /etc/picket/pool.password, ca: /etc/picket/pool.pem}\n")
	s.awaitEvent("RESOURCE_ACQUIRED", "PgBouncer")
	if s.serverStartTime(s.primary) != started {
		s.Error("adding the pool restarted the database")
	}
	s.runScript(netlab.Client, "pgbench -iq "+poolLogin)
}

// underPgbench runs the actions while pgbench uses the pool, and checks that no transaction fails or is lost.
func (s *dbScenario) underPgbench(actions ...func()) {
	stored := func() int {
		n, err := strconv.Atoi(s.runScript(netlab.Client, poolClient+" -c 'select count(*) from pgbench_history'"))
		s.must(err)
		return n
	}
	before := stored()
	s.runScript(netlab.Client, "cd /run/pool; rm -f code; (set +e; pgbench -n -c 8 -R 100 -T 3600 "+poolLogin+
		" & echo $! >bench; wait $!; echo $? >code) >out 2>&1 &")
	awaitTransactions := func() {
		n := stored()
		s.pollUntil("pgbench commits or exits", func() bool { return stored() > n+20 || s.readNodeFile(netlab.Client, "/run/pool/code") != "" })
	}
	awaitTransactions()
	for _, action := range actions {
		action()
		s.awaitInSync()
		awaitTransactions()
	}
	s.retryShell(netlab.Client, "cd /run/pool; [ -s code ] || ! kill -ALRM $(cat bench)") // The signal ends the run normally.
	out := s.readNodeFile(netlab.Client, "/run/pool/out")
	s.Log(out)
	m, found := regexp.MustCompile(`actually processed: (\d+)`).FindStringSubmatch(out), stored()-before
	if s.readNodeFile(netlab.Client, "/run/pool/code") != "0" || m == nil || m[1] != strconv.Itoa(found) {
		s.Errorf("pgbench failed, or does not report the %d transactions that the database has", found)
	}
	s.assertNoEvent("POOL_")
}

// beginSlowSwitchover returns when the pool is paused and is waiting for a transaction. The command has exited by then.
func (s *dbScenario) beginSlowSwitchover() {
	s.runScript(netlab.Client, poolClient+" -c 'select pg_sleep(600)' >/dev/null 2>&1 &")
	s.awaitQueryResult("select count(*) from pg_stat_activity where wait_event = 'PgSleep'", "1")
	s.runPicket("node3", "group", "move", "db", "--to", s.standby)
	s.retryShell(netlab.Client, poolPaused)
}

func (s *dbScenario) awaitPoolServes() {
	s.retryShell(netlab.Client, "timeout 5 "+poolClient+" -c 'select pg_is_in_recovery()' | grep -x f")
}

// TestPgBouncer checks that clients behind PgBouncer notice no planned interruption, and that no failure leaves them waiting.
func TestPgBouncer(t *testing.T) {
	requirePrograms(t, "pgbouncer", "pgbench")
	db := newDBCluster(t, "node1", "node2")
	db.runDBScenario("set-up", startPgBouncer)
	db.runDBScenario("pgbench", func(s *dbScenario) {
		s.underPgbench(s.movePrimary, s.movePrimary, func() { s.runPicket("node3", "group", "restart", "db", "--wait") }, func() {
			old := s.primary
			s.must(s.Lab.StopDaemon(s.ctx, old))
			s.awaitPrimaryLeaves(old)
			s.must(s.Lab.StartDaemon(s.ctx, old))
		})
	})
	db.runDBScenario("pgbouncer-hangs", func(s *dbScenario) {
		s.runScript(netlab.Client, "kill -STOP $(cat /run/pool/pid)")
		s.movePrimary()
		s.awaitEvent("POOL_NOT_PAUSED", "does not respond")
		s.awaitStatus("the status warns", func(st cluster.Status) bool { return hasCondition(st, "POOL_UNREACHABLE") })
		s.runScript(netlab.Client, "kill -CONT $(cat /run/pool/pid)")
		s.awaitPoolServes()
		s.assertNoFencing()
	})
	for _, fault := range []struct {
		name   string
		inject func(*dbScenario)
	}{
		{"long-transaction", func(s *dbScenario) { s.awaitEvent("POOL_NOT_PAUSED", "did not end within 5s") }},
		{"daemon-dies", func(s *dbScenario) { s.must(s.Lab.Kill(s.ctx, s.primary)) }},
		{"node-dies", func(s *dbScenario) { s.must(s.Lab.SetPower(s.ctx, s.primary, false)) }},
		{"quorum-is-lost", func(s *dbScenario) {
			s.must(s.Lab.SetPower(s.ctx, "node3", false))
			s.must(s.Lab.SetPower(s.ctx, s.primary, false))
			s.retryShell(netlab.Client, "! "+poolPaused)
			s.healFaults()
		}},
	} {
		db.runDBScenario(fault.name, func(s *dbScenario) {
			s.beginSlowSwitchover()
			fault.inject(s)
			s.awaitPoolServes()
		})
	}
	db.runDBScenario("cannot-pause", func(s *dbScenario) {
		reconfigure := func(edit string) {
			s.runScript(netlab.Client, "cd /run/pool; [ -e ini.good ] || cp ini ini.good; sed '"+edit+"' ini.good >ini; kill -HUP $(cat pid)")
		}
		for _, c := range []struct{ edit, want string }{
			{"s/^admin_users.*/admin_users = other\\nstats_users = picket/", "add that user to admin_users"},
			{"s/^pool_mode.*/pool_mode = session/", "set pool_mode = transaction"},
			{"s/^shop *=/other =/", "no such database: shop"},
		} {
			reconfigure(c.edit)
			s.retryShell("node3", "picket status --json | grep -qF '"+c.want+"'")
		}
		reconfigure("s/^shop *=/* =/")
		s.awaitStatus("the warning ends", func(st cluster.Status) bool { return !hasCondition(st, "POOL_UNREACHABLE") })
		s.awaitPoolServes()
	})
}
