//go:build integration && slow

package postgresql

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// inBothLayouts runs a test with the distribution's PostgreSQL in Debian's layout, and with a recent one in Red Hat's.
func inBothLayouts(t *testing.T, test func(p *testPair)) {
	for name, create := range map[string]func(*testing.T) *testPair{"debian": newPair, "redhat": newRedHatPair} {
		t.Run(name, func(t *testing.T) {
			if p := create(t).start(0); p != nil {
				test(p)
			}
		})
	}
}

func (m *testNode) appendToConf(line string) {
	m.p.Helper()
	m.p.must(appendFileIn(m.db.configDir, "postgresql.conf", line+"\n"))
}

// loseWAL lets the standby b crash as a primary and lose its WAL, so that it cannot start again.
func (p *testPair) loseWAL() {
	p.awaitInSync()
	p.switchOver(p.a, p.b)
	p.b.sql("checkpoint")
	p.b.crash()
	p.sh("rm " + p.b.db.dataDir + "/pg_wal/0000*")
	p.a.tend()
	p.a.promote()
	p.b.boot()
}

func (m *testNode) report() ServerReport { return m.db.inspectServer(m.p.ctx(), m.View()) }

func (p *testPair) compare() Comparison { return Compare([]ServerReport{p.a.report(), p.b.report()}) }

// awaitOrder waits until the pending restarts have the given order, such as "[b a]".
func (p *testPair) awaitOrder(want string) {
	p.Helper()
	var c Comparison
	defer func() {
		if p.Failed() {
			p.Logf("%+v", c)
		}
	}()
	p.tendUntil("the restart order is "+want, func() bool { c = p.compare(); return fmt.Sprint(c.RestartOrder(true)) == want })
}

// restart restarts a server as "picket postgresql restart" does.
func (m *testNode) restart() {
	p := m.p
	p.Helper()
	before := m.report()
	if before.Primary {
		p.must(m.db.Stop(p.ctx()))
		p.must(m.db.Start(p.ctx(), m.View().Epoch, false))
	} else {
		p.tendUntil("the standby has the primary's limits", func() bool { return !p.compare().AwaitsPrimary(m.name) })
		_, _, err := m.db.Answer(p.ctx(), "", []string{RequestRestart, before.StartedAt})
		p.must(err)
		p.tendUntil("the standby has restarted", func() bool { r := m.report(); return r.Streaming && r.StartedAt != before.StartedAt })
	}
	p.awaitInSync()
}

func (p *testPair) awaitSetting(name, want string) {
	p.Helper()
	p.tendUntil(name+" is "+want, func() bool { return p.a.sql("show "+name) == want && p.b.sql("show "+name) == want })
}

// TestLimits raises and lowers max_connections in each place where a user can set it.
func TestLimits(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		a, b := p.a, p.b
		p.awaitOrder("[a]") // wal_log_hints
		p.Log("a lower value on one node has no effect, which is reported")
		started := b.report().StartedAt
		b.appendToConf("max_connections = 80")
		p.tendUntil("the event", func() bool { return p.sawEvent("have no effect: max_connections in " + b.db.configDir) })
		a.restart()
		p.awaitOrder("[]")

		p.Log("a lower value on all nodes needs the primary first")
		a.sql("alter system set max_connections = 80")
		p.awaitOrder("[a b]")
		a.restart()
		if b.report().StartedAt != started {
			p.Fatal("the standby was restarted without need")
		}
		b.restart()
		p.awaitSetting("max_connections", "80")
		p.sh("grep max_connections " + a.db.dataDir + "/" + autoConfFile)
		p.awaitOrder("[]")

		p.Log("a higher value needs the standby first")
		p.declare(declaredSettings{Parameters: settings{"max_connections": "90"}})
		p.awaitOrder("[b a]")
		b.restart()
		a.restart()
		p.awaitSetting("max_connections", "90")

		p.Log("after a restart in the wrong order, the standby is restarted automatically")
		p.declare(declaredSettings{Parameters: settings{"max_connections": "95"}})
		a.restart()
		p.tendUntil("the event", func() bool { return p.sawEvent("the primary has raised") })
		p.awaitInSync()
		p.awaitSetting("max_connections", "95")

		p.Log("a standby can be promoted before that has happened")
		p.declare(declaredSettings{Parameters: settings{"max_connections": "99"}})
		p.must(a.db.Stop(p.ctx()))
		p.must(a.db.Start(p.ctx(), a.View().Epoch, false))
		_, err := a.db.checkpointAndSelect(p.ctx(), "0; insert into public.t values (2) returning n")
		p.must(err)
		a.crash()
		b.promote()
		if got := b.sql("select count(*), current_setting('max_connections') from public.t"); got != "2 99" {
			p.Errorf("got %s, want 2 rows and 99 connections", got)
		}
	})
}

// TestDeclaredSettings checks that declared settings are validated, take precedence, and displace nothing silently.
func TestDeclaredSettings(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		a, b := p.a, p.b
		if c := p.compare(); len(c.Differences) > 0 || c.Servers[0].Error+c.Servers[1].Error != "" || len(c.Servers[0].ConfigErrors) > 0 {
			p.Errorf("two equal servers: %+v", c)
		}
		for want, s := range map[string]settings{
			`unrecognized configuration parameter "work_men"`: {"work_men": "1MB"},
			"Valid units":             {"work_mem": "1mb"},
			"Available values":        {"log_statement": "some"},
			"library nothing":         {"shared_preload_libraries": "pg_stat_statements, nothing"},
			"3 reserved connections":  {"max_connections": "3"},
			"/missing does not exist": {"ssl": "true", "ssl_cert_file": "/missing"},
		} {
			if problem, err := a.db.validateParameters(p.ctx(), s); err != nil || !strings.Contains(problem, want) {
				p.Errorf("%v: got %q, %v; want %q", s, problem, err, want)
			}
		}

		const prefix = `%m [%p] it's a \ # `
		a.sql("alter system set work_mem = '7MB'")
		b.appendToConf("work_mem = 9MB")
		good := declaredSettings{Parameters: settings{"work_mem": "8MB", "log_line_prefix": prefix}, HBA: []string{`host all "two  spaces" 10.1.0.0/16 reject`}}
		p.declare(good)
		p.awaitSetting("work_mem", "8MB")
		p.awaitSetting("log_line_prefix", prefix)
		if !p.sawEvent("work_mem was removed from "+a.db.dataDir) || !p.sawEvent("work_mem in "+b.db.configDir) {
			p.Error("a displaced setting was not reported")
		}
		p.sh(fmt.Sprintf("grep 7MB %s/%s; grep 9MB %s/postgresql.conf", a.db.picketDir, replacedFile, b.db.configDir))

		p.Log("settings that the server rejects are not used")
		for want, bad := range map[string]declaredSettings{
			"rule 1 of pg_hba is invalid": {Parameters: good.Parameters, HBA: []string{"host all all ::/0 md5 no=such"}},
			"work_mem":                    {Parameters: settings{"work_mem": "much"}, HBA: good.HBA},
		} {
			p.declare(bad)
			p.tendUntil(want, func() bool { return strings.Contains(b.condition(reason.DatabaseSettingsRejected), want) })
			b.restart()
			if got := b.sql("select user_name[1], current_setting('work_mem') from pg_hba_file_rules where auth_method = 'reject' and type = 'host'"); got != "two  spaces 8MB" {
				p.Errorf("the previous settings are not in effect: %q", got)
			}
		}

		p.Log("without the declaration, the nodes' own values differ")
		p.declare(declaredSettings{})
		p.tendUntil("the warning", func() bool {
			return strings.HasSuffix(a.condition(reason.DatabaseNodesDiffer), "differ in work_mem (a: 4MB, b: 9MB)")
		})
		p.declare(declaredSettings{MayDiffer: []string{"work_mem"}})
		p.tendUntil("no difference", func() bool { return len(p.compare().Differences) == 0 })

		p.Log("an edit of picket's file is kept elsewhere, and a mistake in the user's file is reported")
		p.must(appendFileIn(b.db.picketDir, confFile, "jit = off\n"))
		p.tendUntil("the event", func() bool { return p.sawEvent("jit was removed") })
		b.appendToConf("shared_buffers = lots")
		if r := b.report(); !slices.ContainsFunc(r.ConfigErrors, func(s string) bool { return strings.Contains(s, "shared_buffers: invalid value") }) {
			p.Errorf("%+v", r.ConfigErrors)
		}
	})
}

// TestResyncKeepsLocalFiles checks that pg_rewind and a base backup leave a node's own configuration in place.
func TestResyncKeepsLocalFiles(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		a, b := p.a, p.b
		p.switchOver(a, b)
		b.sql("alter system set work_mem = '7MB'")
		b.appendToConf("include 'mine/tuning.conf'")
		p.sh(fmt.Sprintf(`as sh -ec 'cd %s; mkdir mine; echo jit=off >mine/tuning.conf; echo key >%s/server.key'`, b.db.configDir, b.db.dataDir))
		check := func(how string) {
			p.tendUntil(how, func() bool { return p.sawEvent(how) })
			p.awaitInSync()
			if got := b.sql("select current_setting('work_mem'), current_setting('jit'), pg_read_file('server.key', 0, 3), min(n) from public.t"); got != "7MB off key 1" {
				p.Errorf("%s: %s", how, got)
			}
		}
		b.sql("checkpoint")
		a.crash()
		b.sql(localCommit + "insert into public.t values (-1)")
		b.crash()
		a.boot()
		p.tendUntil("a is ready", func() bool { return a.tend().Is == state.CopyReady })
		a.promote()
		b.boot()
		check("by pg_rewind")

		p.must(b.db.Halt(p.ctx()))
		p.sh("cd " + b.db.dataDir + "; cp global/pg_control ../control; printf xx | dd of=global/pg_control bs=1 seek=40 conv=notrunc")
		if c := b.tend(); !strings.Contains(c.Why, "pg_control is damaged") {
			p.Errorf("with a damaged pg_control: %+v", c)
		}
		p.sh("cd " + b.db.dataDir + "; cat ../control >global/pg_control")
		p.loseWAL()
		check("by a base backup")
	})
}

// TestOtherLocales runs a standby whose messages are in Russian, and then takes a database's locale away from it.
func TestOtherLocales(t *testing.T) {
	p := newPair(t)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	p.sh(`cp -a /usr/lib/locale /run/locale; mount --bind /run/locale /usr/lib/locale; localedef --no-archive -i ru_RU -f UTF-8 ru_RU.UTF-8`)
	b.appendToConf("lc_messages = 'ru_RU.UTF-8'")
	p.start(0)
	p.loseWAL()
	want := "could not locate a valid checkpoint record"
	if exists(fmt.Sprintf("/usr/share/locale/ru/LC_MESSAGES/postgres-%d.mo", p.version)) { // Container images often omit it.
		want = "контрольной точки"
	}
	p.tendUntil("the cause is quoted", func() bool { return strings.Contains(b.tend().Why, want) })
	p.tendUntil("it is reinitialized", func() bool { return p.sawEvent("WAL of its last checkpoint is missing") })
	p.awaitInSync()

	b.appendToConf("lc_messages = 'C.UTF-8'")
	a.sql("create database shop template template0 locale 'ru_RU.UTF-8'")
	p.sh("mv /usr/lib/locale/ru_RU.utf8 /run")
	b.restart()
	p.tendUntil("the missing locale is named", func() bool { return strings.Contains(b.tend().Why, "lacks the locale ru_RU.UTF-8") })

	a.sql("update pg_database set datcollate = 'ru_RU.UTF-8' where datname = 'postgres'")
	p.tendUntil("the refusal is quoted", func() bool {
		b.db.disconnect()
		c := b.tend()
		return c.Is == state.CopyFailed && strings.Contains(c.Why, "ru_RU.UTF-8")
	})
	p.sh("mv /run/ru_RU.utf8 /usr/lib/locale")
	p.awaitInSync()
}

// TestPromotionOfStartingServer promotes a standby that has crashed, and whose new server pauses between writing
// postmaster.pid and discarding old requests for a promotion. A large shared_buffers causes such a pause too.
func TestPromotionOfStartingServer(t *testing.T) {
	inBothLayouts(t, func(p *testPair) {
		a, b := p.a, p.b
		p.sh("cd " + b.db.dataDir + `; umask 077
			as openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=b -passout pass:secret -keyout b.key -out b.crt`)
		b.appendToConf("ssl = on\nssl_cert_file = 'b.crt'\nssl_key_file = 'b.key'\nssl_passphrase_command = 'sleep 2; echo secret'")
		a.crash()
		b.crash() // After a clean shutdown, pg_ctl refuses the request until the recovery has begun.
		b.boot()
		b.promote()
		if got := b.sql("select count(*), current_setting('ssl') from public.t"); got != "1 on" {
			p.Errorf("got %s, want 1 row and ssl on", got)
		}
	})
}
