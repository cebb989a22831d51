//go:build integration && slow

package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// injectIntoDaemon makes a system call of a node's daemon fail or hang, as strace(1) describes it, until heal is called.
func (s *scenario) injectIntoDaemon(node, call, fault string) (heal func()) {
	return s.inject(node, call, fault, fmt.Sprint(s.daemonPID(node)))
}

// inject is like injectIntoDaemon for the given processes, whose IDs are valid only on the node.
func (s *scenario) inject(node, call, fault string, pids ...string) (heal func()) {
	if _, err := exec.LookPath("strace"); err != nil {
		s.Skip(err)
	}
	ctx, cancel := context.WithCancel(s.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = s.Lab.Run(ctx, node, "strace", "-f", "-qq", "-o", "/dev/null", "-e", "trace="+call, "-e", "inject="+call+":"+fault, "-p", strings.Join(pids, ","))
	}()
	heal = func() { cancel(); <-done }
	s.Cleanup(heal)
	s.retryShell(node, "! grep -q '^TracerPid:.0$' /proc/"+pids[0]+"/task/*/status")
	return heal
}

// TestSickDisk checks that a disk that hangs or refuses writes is reported on an idle node, and does not keep a group down.
func TestSickDisk(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) { o.File = expiryClusterFile(ipResource(cluster.VIP + "/24")) })
	awaitCondition := func(s *scenario, code string) {
		s.awaitStatus(code, func(st cluster.Status) bool { return hasCondition(st, code) })
	}
	tc.runScenario("hangs", func(s *scenario) {
		s.placeOwner(false)
		sick := s.owner
		defer s.injectIntoDaemon(sick, "fsync,fdatasync", "delay_enter=400s")()
		awaitCondition(s, "DISK_HANGS")
		s.forceLogWrite()
		s.awaitWebOwner(func(n string) bool { return n != sick })
		s.assertNoFencing()
	})
	tc.runScenario("full-although-blocks-are-free", func(s *scenario) {
		defer s.injectIntoDaemon(s.otherMembers()[0], "fsync", "error=ENOSPC")()
		awaitCondition(s, "DISK_FULL")
	})
	tc.runScenario("read-only", func(s *scenario) {
		defer s.injectIntoDaemon(s.otherMembers()[0], "fsync", "error=EROFS")()
		awaitCondition(s, "DISK_READ_ONLY")
	})
}

// TestPostgreSQLClients checks that a client that waits for a result learns of a move and of a failover, and that a database that
// refuses its clients is an outage.
func TestPostgreSQLClients(t *testing.T) {
	db := newReplicatedDBCluster(t)
	for name, event := range map[string]func(*dbScenario){
		"query-during-move": (*dbScenario).movePrimary,
		"query-during-power-cut": func(s *dbScenario) {
			s.isolate(s.primary, netlab.Both) // The kernel of a lab node would otherwise close the connection.
			s.crashPrimary()
		},
	} {
		db.runDBScenario(name, func(s *dbScenario) {
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				_, _ = s.Lab.Run(s.ctx, netlab.Client, "psql", "host="+dbAddress+" user=shop password=shop keepalives=0", "-c", "select pg_sleep(3600)")
			}()
			s.awaitQueryResult("select count(*) from pg_stat_activity where wait_event = 'PgSleep' and now() - query_start > '3s'", "1")
			event(s)
			select {
			case <-ended:
			case <-time.After(actionTimeout):
				s.Error("the client still waits")
			}
		})
	}

	const file = "/etc/picket/shop.password"
	setPassword := func(s *dbScenario, password string) {
		for _, n := range s.Nodes {
			s.runOn(n, "sh", "-c", "umask 077; echo "+password+" >"+file)
		}
	}
	awaitProbes := func(s *dbScenario, want string) cluster.Status {
		return s.awaitStatus("the probes are "+want, func(st cluster.Status) bool {
			probers := st.Group("db").ClientCheck.Probers
			return len(probers) == 2 && probers[0].State == want && probers[1].State == want
		})
	}
	db.runDBScenario("wrong-password", func(s *dbScenario) {
		setPassword(s, "shop")
		s.applyConfig(db.configFile("") + "    client_check: {postgresql_login: '" + dbAddress + ":5432', user: shop, password_file: " + file +
			", query: select count(*) > 0 from rows, expect: t, interval: 500ms, timeout: 2s}\n")
		before := awaitProbes(s, "reachable").Group("db")
		setPassword(s, "canary")
		if after := awaitProbes(s, "unavailable").Group("db"); after.Epoch != before.Epoch || strings.Contains(s.Logs(1000), "canary") {
			s.Errorf("the group has moved, or the password is shown: %+v", after)
		}
		setPassword(s, "shop")
		awaitProbes(s, "reachable")
	})
	db.runDBScenario("lost-hba-rule", func(s *dbScenario) {
		const hba = "/etc/postgresql/$V/main/pg_hba.conf"
		old := s.primary
		rules := s.runScript(old, "grep '^host shop' "+hba)
		s.runScript(old, "sed -i '/^host shop/d' "+hba+"; pg_ctlcluster $V main reload")
		s.awaitPrimaryLeaves(old)
		s.awaitEvent("CLIENT_CHECK_FAILED", "pg_hba.conf")
		for _, n := range db.dbNodes { // The standbys copy the primary's file.
			s.runScript(n, "echo '"+rules+"' >>"+hba+"; pg_ctlcluster $V main reload || true")
		}
		awaitProbes(s, "reachable")
		s.runPicket(old, "group", "cleanup", "db")
	})
	db.runDBScenario("firewall", func(s *dbScenario) {
		old := s.primary
		s.runOn(old, "nft", "table inet db { chain wall { type filter hook input priority 0; iifname != lo tcp dport 5432 drop; }; }")
		isOver := func(st cluster.Status) bool { return st.Group("db").State == "running" && st.Group("db").Owner != old }
		st := s.awaitStatus("the database has moved, or its outage is reported", func(st cluster.Status) bool {
			return isOver(st) || hasCondition(st, "CLIENT_CHECK_BLOCKED") || hasCondition(st, "CLIENT_CHECK_EXHAUSTED")
		})
		s.Logf("moved: %t\n%s", isOver(st), s.eventLog())
		s.runOn(old, "nft", "delete table inet db")
		s.runPicket(old, "group", "cleanup", "db")
	})
}

// TestSickPrimary checks that commits resume if a primary that answers queries cannot write its WAL, or cannot send it over one link.
func TestSickPrimary(t *testing.T) {
	db := newReplicatedDBCluster(t)
	db.runDBScenario("large-packets-are-lost", func(s *dbScenario) {
		link := netlab.LinkPublic
		if !strings.HasPrefix(s.query(s.primary, "select min(client_addr::text) from pg_stat_replication"), dbAddress[:strings.LastIndex(dbAddress, ".")]) {
			link = netlab.LinkHeartbeat
		}
		s.must(s.Lab.Impair(s.ctx, s.primary, netlab.Cut{Link: link, What: netlab.FaultLargePackets, Amount: 1400}))
		s.query(s.primary, "set synchronous_commit = local; create table large as select generate_series(1, 5000)")
		s.awaitQueryResult("select bool_and(flush_lsn >= '"+s.query(s.primary, "select pg_current_wal_flush_lsn()")+"') from pg_stat_replication", "t")
		s.awaitWrites()
		s.must(s.Lab.Heal(s.ctx, s.primary, link))
	})
	db.runDBScenario("disk-hangs", func(s *dbScenario) {
		pids := s.runScript(s.primary, `p=$(head -n 1 $D/postmaster.pid); echo $p; pgrep -P $p`)
		heal := s.inject(s.primary, "fsync,fdatasync", "delay_enter=400s", strings.Fields(pids)...)
		s.awaitEvent("a write to pg_wal has taken more than")
		heal()
		s.awaitWrites()
	})
}
