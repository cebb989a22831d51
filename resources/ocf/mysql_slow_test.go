//go:build integration && slow

package ocf

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// newSQLCluster returns a cluster of MariaDB servers with the same tables, or nil in the outer run of the test.
func newSQLCluster(t *testing.T, agent string) *serverCluster {
	proctest.SkipUnlessInstalled(t, "/usr/sbin/mariadbd", "mariadb", "mariadb-install-db", "bc")
	c := newServerCluster(t, agent)
	if c == nil {
		return nil
	}
	c.insert = func(n *serverNode, row int) { n.sql(fmt.Sprintf("INSERT INTO app.t VALUES (%d)", row)) }
	c.count = func(n *serverNode) string { return n.sql("SELECT COUNT(*) FROM app.t") }
	c.isWritable = func(n *serverNode) bool { return n.sql("SELECT @@read_only") == "0" }
	c.must(os.WriteFile("/run/password", []byte("s3cret\n"), 0o600))
	c.must(os.WriteFile("/run/users.sql", []byte(`FLUSH PRIVILEGES;
		CREATE USER repl@'%' IDENTIFIED BY 's3cret', repl@localhost IDENTIFIED BY 's3cret';
		GRANT SUPER, READ_ONLY ADMIN, REPLICATION SLAVE, BINLOG MONITOR, SLAVE MONITOR, PROCESS, RELOAD ON *.* TO repl@'%', repl@localhost;
		CREATE DATABASE app;
		CREATE TABLE app.t (id INT PRIMARY KEY);
	`), 0o600))
	c.a, c.b = c.addNode(installMariaDB), c.addNode(installMariaDB)
	return c
}

func installMariaDB(n *serverNode, id int) []state.Param {
	c := n.c
	c.must(os.WriteFile(n.dir+"/my.cnf", fmt.Appendf(nil, `[mysqld]
user=root
bind-address=127.0.0.1%d
server-id=%[1]d
log-bin=binlog
relay-log=relay
log-slave-updates
read-only
skip-name-resolve
tmpdir=%s
innodb-log-file-size=4M
innodb-buffer-pool-size=16M
`, id, n.dir), 0o644))
	if out, err := exec.Command("mariadb-install-db", "--defaults-file="+n.dir+"/my.cnf", "--datadir="+n.dir+"/data", "--skip-log-bin",
		"--skip-test-db", "--auth-root-authentication-method=normal", "--extra-file=/run/users.sql").CombinedOutput(); err != nil {
		c.Fatalf("mariadb-install-db: %v: %s", err, out)
	}
	params := []state.Param{newParam("binary", "/usr/sbin/mariadbd"), newParam("client_binary", "/usr/bin/mariadb"),
		newParam("config", n.dir+"/my.cnf"), newParam("datadir", n.dir+"/data"), newParam("user", "root"), newParam("group", "root"),
		newParam("log", n.dir+"/log"), newParam("pid", n.dir+"/pid"), newParam("socket", n.dir+"/socket"),
		newParam("replication_user", "repl"), {Name: "replication_passwd", File: "/run/password"}}
	if c.agent == "mariadb" {
		params = append(params, newParam("node_list", "node1 node2 node3"))
	}
	return params
}

func (n *serverNode) sql(statements string) string {
	n.c.Helper()
	out, err := exec.CommandContext(n.c.ctx(), "mariadb", "--no-defaults", "-S", n.dir+"/socket", "-uroot", "-Nse", statements).CombinedOutput()
	if err != nil {
		n.c.Fatalf("%s on %s: %v: %s", statements, n.name, err, out)
	}
	return strings.TrimSpace(string(out))
}

// breakApplier makes the replica's SQL thread fail on a duplicate key, and returns the repair.
func (n *serverNode) breakApplier() (repair func()) {
	n.c.Helper()
	id := n.c.rows + 1
	n.sql(fmt.Sprintf("SET sql_log_bin = 0; INSERT INTO app.t VALUES (%d)", id))
	n.other().write()
	n.other().write()
	wait.Until(n.c, serverTimeout, "the SQL thread stops", func() bool { return n.sql("SHOW STATUS LIKE 'Slave_running'") == "Slave_running\tOFF" })
	return func() { n.sql(fmt.Sprintf("SET sql_log_bin = 0; DELETE FROM app.t WHERE id = %d; START SLAVE", id)) }
}

// stopReceiver stops the replica's I/O thread before a write, and returns the repair.
func (n *serverNode) stopReceiver() (repair func()) {
	n.c.Helper()
	n.sql("STOP SLAVE IO_THREAD")
	n.other().write()
	return func() { n.sql("START SLAVE") }
}

func TestMariaDBSwitchover(t *testing.T)        { testSwitchover(t, "mariadb") }
func TestMySQLSwitchover(t *testing.T)          { testSwitchover(t, "mysql") }
func TestMariaDBBrokenReplication(t *testing.T) { testBrokenReplication(t, "mariadb") }
func TestMySQLBrokenReplication(t *testing.T)   { testBrokenReplication(t, "mysql") }

func testSwitchover(t *testing.T, agent string) {
	c := newSQLCluster(t, agent)
	if c == nil {
		return
	}
	a, b := c.a, c.b
	a.firstStart("") // Nothing shows that the two installations are the same.
	b.awaitInSync()

	t.Log("switchover to node2")
	a.write()
	a.demote()
	b.takeOver()

	t.Log("switchover back to node1, without a write on node2")
	a.reconcileUntil("node1 is in sync", a.isEligible)
	b.demote()
	a.takeOver()
	b.awaitInSync()

	t.Log("standby of node1, whose server keeps running as a replica")
	a.write()
	a.demote()
	b.takeOver()
	a.awaitInSync()

	t.Log("restart of the replica, at which the agent deletes its score")
	c.must(a.replica.Halt(c.ctx()))
	b.reconcile()
	b.write()
	a.awaitInSync()

	t.Log("crash of the primary, which the replica notices first")
	b.killServer()
	wait.Until(t, serverTimeout, "the replica has tried to reconnect", func() bool {
		out, _ := exec.Command("mariadb", "--no-defaults", "-S", a.dir+"/socket", "-uroot", "-e", `SHOW SLAVE STATUS\G`).Output()
		return strings.Contains(string(out), "Last_IO_Errno: 2003")
	})
	a.reconcile()
	checkError(t, "monitor", b.replica.Monitor(c.ctx()), "(not running)")
	if !a.isEligible() {
		t.Fatalf("the crash of the primary made the replica ineligible: %+v", a.peer())
	}
	b.demote()
	a.takeOver()
	b.awaitInSync()
}

func testBrokenReplication(t *testing.T, agent string) {
	c := newSQLCluster(t, agent)
	if c == nil {
		return
	}
	a, b := c.a, c.b
	a.firstStart("") // Nothing shows that the two installations are the same.
	b.awaitInSync()
	// Without a replica, each semi-synchronous commit would wait for this timeout.
	a.sql("SET GLOBAL rpl_semi_sync_master_timeout = 100")

	t.Log("the SQL thread fails")
	repair := b.breakApplier()
	b.awaitReported("error 1062")
	repair()
	b.awaitInSync()

	t.Log("the I/O thread is stopped")
	repair = b.stopReceiver()
	b.awaitReported("is not receiving")
	repair()
	b.awaitInSync()

	t.Log("the primary refuses the replica's login")
	a.sql("SET sql_log_bin = 0; ALTER USER repl@'%' ACCOUNT LOCK")
	b.sql("STOP SLAVE; START SLAVE")
	a.write()
	b.reconcileUntil("node2 is out of sync", func() bool { return !b.peer().Complete && b.peer().Copy.Is == state.CopyFailed })
	a.sql("SET sql_log_bin = 0; ALTER USER repl@'%' ACCOUNT UNLOCK")
	if agent == "mysql" { // The mariadb agent fails its monitor, so picket restarts that server.
		b.sql("STOP SLAVE; START SLAVE") // The next automatic attempt would take a minute.
	}
	b.awaitInSync()

	t.Log("the replica is down during a write, and is back while there is no primary")
	c.must(b.replica.Halt(c.ctx()))
	a.reconcile()
	a.write()
	a.demote()
	b.reconcile()
	a.takeOver()
	b.awaitInSync()

	// The mysql agent would discard the replica's position here, and with it the evidence and the missing rows.
	for _, breakIt := range []func() func(){b.breakApplier, b.stopReceiver} {
		t.Log("replication breaks between the last monitor and a switchover")
		repair := breakIt()
		a.demote()
		if p := b.peer(); p.Complete || p.Copy.Is == state.CopyReady {
			t.Fatalf("a replica that lacks rows can be promoted: %+v", p)
		}
		a.takeOver()
		repair()
		b.awaitInSync()
	}

	t.Log("the replication settings are removed, and an operator accepts the loss")
	b.sql("STOP SLAVE; RESET SLAVE ALL")
	b.awaitReported("not configured")
	a.demote()
	c.changePeer(a.name, func(p *resources.Peer) { p.Complete = false })
	c.changePeer(b.name, func(p *resources.Peer) { p.Complete = true })
	c.commit(func(v *resources.View) { v.Accepted = v.Version })
	b.takeOver()
	a.awaitInSync()
}

func TestMariaDBPromotesNewest(t *testing.T) { testPromotesNewest(t, "mariadb") }
func TestMySQLPromotesNewest(t *testing.T)   { testPromotesNewest(t, "mysql") }

// testPromotesNewest checks a failover in which only the replica whose connection the crash has broken has every write.
func testPromotesNewest(t *testing.T, agent string) {
	c := newSQLCluster(t, agent)
	if c == nil {
		return
	}
	primary, stale, newest := c.a, c.b, c.addNode(installMariaDB)
	primary.firstStart("")
	stale.awaitInSync()
	primary.reconcileUntil("node3 is in sync", newest.isEligible)
	stale.stopReceiver()
	wait.Until(t, serverTimeout, "node3 has all rows", newest.hasAllRows)
	primary.losePower()

	stale.checkRefused("lacks writes that the replica on node3 has")
	stale.reconcile()
	newest.reconcile()
	if stale.peer().Complete || !newest.isEligible() {
		t.Fatalf("after the crash, node2 is %+v and node3 is %+v; want only node3 in sync", stale.peer(), newest.peer())
	}
	newest.takeOver()
	if agent == "mysql" {
		stale.awaitKeptOut("replicates from node1 instead of node3")
		return
	}
	newest.reconcileUntil("node2 is in sync", stale.isEligible)
	wait.Until(t, serverTimeout, "node2 has all rows", stale.hasAllRows)
}

// awaitKeptOut waits until the replica reports a fault, and checks that the primary does not admit it to the in-sync set.
func (n *serverNode) awaitKeptOut(why string) {
	n.c.Helper()
	n.reconcileUntil(string(n.name)+" reports: "+why, func() bool { return strings.Contains(n.peer().Copy.Why, why) })
	if n.reconcileUntil("another round", func() bool { return true }); n.peer().Complete {
		n.c.Fatalf("%s is in the in-sync set: %+v", n.name, n.peer())
	}
}

// TestMySQLMissedPromotion checks that a replica that was down during a promotion joins the in-sync set only after a restore.
func TestMySQLMissedPromotion(t *testing.T) {
	c := newSQLCluster(t, "mysql")
	if c == nil {
		return
	}
	a, b, absent := c.a, c.b, c.addNode(installMariaDB)
	a.firstStart("")
	b.awaitInSync()
	a.reconcileUntil("node3 is in sync", absent.isEligible)
	wait.Until(t, serverTimeout, "node3 has all rows", absent.hasAllRows)
	c.must(absent.replica.Halt(c.ctx()))
	c.changePeer(absent.name, func(p *resources.Peer) { p.Up = false })
	a.reconcile()
	a.write()
	a.demote()
	b.takeOver()

	c.changePeer(absent.name, func(p *resources.Peer) { p.Up = true })
	absent.awaitKeptOut("not configured")

	end := strings.Fields(b.sql("SHOW MASTER STATUS"))
	absent.sql(fmt.Sprintf(`SET sql_log_bin = 0; INSERT INTO app.t VALUES (%d); CHANGE MASTER TO MASTER_HOST = 'node2', MASTER_USER = 'repl',
		MASTER_PASSWORD = 's3cret', MASTER_LOG_FILE = '%s', MASTER_LOG_POS = %s; START SLAVE`, c.rows, end[0], end[1]))
	b.reconcileUntil("node3 is in sync", absent.isEligible)
	b.write()
	wait.Until(t, serverTimeout, "node3 has all rows", absent.hasAllRows)
}

// TestMariaDBEmptyNode checks that a new installation is neither chosen at the first start nor counted as in sync.
func TestMariaDBEmptyNode(t *testing.T) {
	c := newSQLCluster(t, "mariadb")
	if c == nil {
		return
	}
	c.must(os.RemoveAll(c.a.dir + "/data/app"))
	c.b.firstStart("node2")
	c.a.awaitKeptOut("none of the primary's databases")
}
