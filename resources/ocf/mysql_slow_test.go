//go:build integration && slow

package ocf

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

const (
	// sqlTimeout bounds every operation, and sqlRounds is the number of monitor rounds within which a condition
	// must become true.
	sqlTimeout = 10 * time.Minute
	sqlRounds  = 10
)

// sqlCluster runs two MariaDB servers under one of Debian's agents. It replaces the Raft log and the planner,
// so the test controls the order of all operations.
type sqlCluster struct {
	*testing.T
	a, b *sqlNode
	rows int // number of rows acknowledged so far

	mu    sync.Mutex
	view  resources.View
	index uint64
}

// sqlNode is a node of an sqlCluster. It implements resources.Cluster.
type sqlNode struct {
	c       *sqlCluster
	name    ids.Node
	dir     string
	replica *replica
}

func (c *sqlCluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *sqlCluster) ctx() context.Context { return wait.Context(c, sqlTimeout) }

func (c *sqlCluster) commit(change func(v *resources.View)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index++
	change(&c.view)
}

func (c *sqlCluster) changePeer(name ids.Node, change func(*resources.Peer)) {
	c.commit(func(v *resources.View) {
		p := &v.Nodes[slices.IndexFunc(v.Nodes, func(p resources.Peer) bool { return p.Name == name })]
		was := p.Complete
		if change(p); p.Complete != was {
			v.Version = c.index
		}
	})
}

func (n *sqlNode) View() resources.View {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	v := n.c.view
	v.Self, v.Nodes, v.Attributes = n.name, slices.Clone(v.Nodes), slices.Clone(v.Attributes)
	return v
}

func (n *sqlNode) Exclude(_ context.Context, name ids.Node, why string, _ int64) error {
	n.c.Logf("%s leaves the in-sync set: %s", name, why)
	n.c.changePeer(name, func(p *resources.Peer) { p.Complete, p.Behind.Why = false, why })
	return nil
}

func (n *sqlNode) Include(_ context.Context, name ids.Node, _ resources.View) error {
	n.c.Logf("%s joins the in-sync set", name)
	n.c.changePeer(name, func(p *resources.Peer) { p.Complete, p.Behind.Why = true, "" })
	return nil
}

func (n *sqlNode) SetAttribute(_ context.Context, node ids.Node, name string, forever bool, value *string) error {
	n.c.commit(func(v *resources.View) {
		a := state.Attribute{Node: node, Name: name}
		if !forever {
			a.Boot = "boot"
		}
		v.Attributes = slices.DeleteFunc(v.Attributes, func(o state.Attribute) bool { o.Value = ""; return o == a })
		if value != nil {
			a.Value = *value
			v.Attributes = append(v.Attributes, a)
		}
	})
	return nil
}

func (n *sqlNode) Ask(ctx context.Context, _ ids.Node, args ...string) (string, error) {
	out, _, err := n.other().replica.Answer(ctx, n.name, args)
	return out, err
}

func (n *sqlNode) Command() []string {
	self, _ := os.Executable()
	return []string{self, relayArg, n.dir + "/relay"}
}

func (*sqlNode) Wake()              {}
func (*sqlNode) Tell(reason.Reason) {}

func (n *sqlNode) other() *sqlNode {
	if n == n.c.a {
		return n.c.b
	}
	return n.c.a
}

func (n *sqlNode) peer() resources.Peer { return n.View().Node(n.name) }

// serveRelay answers the calls that the agent makes to Pacemaker's tools.
func (n *sqlNode) serveRelay(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		var args []string
		var reply relayReply
		if err = json.NewDecoder(conn).Decode(&args); err == nil {
			reply.Out, reply.Code, err = n.replica.Answer(context.Background(), "", args)
		}
		if err != nil {
			reply.Err = err.Error()
		}
		_ = errors.Join(json.NewEncoder(conn).Encode(reply), conn.Close()) // The tool reports a missing reply.
	}
}

// newSQLCluster reruns the test in private namespaces and sets up a cluster there. It returns nil in the outer
// run.
func newSQLCluster(t *testing.T, agent string) *sqlCluster {
	proctest.SkipUnlessInstalled(t, Root+"/resource.d/heartbeat/"+agent, "/usr/sbin/mariadbd", "mariadb", "mariadb-install-db", "bc", "ip")
	if os.Geteuid() != 0 {
		t.Skip("needs root, because the agents call runuser")
	}
	if !runInNamespaces(t) {
		return nil
	}
	enableLoopback(t)
	c := &sqlCluster{T: t}
	c.view.Config = state.ResourceConfig{Copies: state.Promoted, StartTimeout: sqlTimeout, MonitorTimeout: sqlTimeout}
	// The agents replicate from the primary's host name.
	c.must(os.WriteFile("/run/hosts", []byte("127.0.0.1 localhost\n127.0.0.11 node1\n127.0.0.12 node2\n"), 0o644))
	c.must(unix.Mount("/run/hosts", "/etc/hosts", "", unix.MS_BIND, ""))
	c.must(os.WriteFile("/run/password", []byte("s3cret\n"), 0o600))
	c.must(os.WriteFile("/run/users.sql", []byte(`FLUSH PRIVILEGES;
		CREATE USER repl@'%' IDENTIFIED BY 's3cret', repl@localhost IDENTIFIED BY 's3cret';
		GRANT SUPER, READ_ONLY ADMIN, REPLICATION SLAVE, BINLOG MONITOR, SLAVE MONITOR, PROCESS, RELOAD ON *.* TO repl@'%', repl@localhost;
		CREATE DATABASE app;
		CREATE TABLE app.t (id INT PRIMARY KEY);
	`), 0o600))
	c.a, c.b = c.addNode(agent, 1), c.addNode(agent, 2)
	return c
}

func (c *sqlCluster) addNode(agent string, id int) *sqlNode {
	n := &sqlNode{c: c, name: ids.Node(fmt.Sprint("node", id)), dir: fmt.Sprint("/run/node", id)}
	c.must(os.Mkdir(n.dir, 0o755))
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
	if agent == "mariadb" {
		params = append(params, newParam("node_list", "node1 node2"))
	}
	s := newDebianFixture(c.T)
	// Both nodes share a host name, and the agents read theirs from uname.
	c.must(proctest.WriteExecutable(filepath.Join(s.dirs.Shims, "uname"),
		[]byte("#!/bin/sh\nif [ \"$1\" = -n ]; then echo $PICKET_NODE; else exec /bin/uname \"$@\"; fi\n"), 0o755))
	a, err := New(Options{ID: ID("heartbeat", agent, string(n.name)), Provider: "heartbeat", Agent: agent, Instance: "db", Params: params,
		Node: n.name, Interval: time.Nanosecond, Places: s.dirs, Copies: state.Promoted, Cluster: n, Supervisor: s.supervisor})
	c.must(err)
	n.replica = newReplica(a, n)
	l, err := net.Listen("unix", n.dir+"/relay")
	c.must(err)
	go n.serveRelay(l)
	c.view.Nodes = append(c.view.Nodes, resources.Peer{Name: n.name, Up: true})
	c.Cleanup(func() {
		if log, _ := os.ReadFile(n.dir + "/log"); c.Failed() {
			c.Logf("%s: %+v\n%s", n.name, n.View(), log[max(0, len(log)-2000):])
		}
		c.must(errors.Join(a.Stop(c.ctx()), l.Close()))
	})
	return n
}

func (n *sqlNode) sql(statements string) string {
	n.c.Helper()
	out, err := exec.CommandContext(n.c.ctx(), "mariadb", "--no-defaults", "-S", n.dir+"/socket", "-uroot", "-Nse", statements).CombinedOutput()
	if err != nil {
		n.c.Fatalf("%s on %s: %v: %s", statements, n.name, err, out)
	}
	return strings.TrimSpace(string(out))
}

// reconcile calls Tend once and records the resulting status, as the state machine does.
func (n *sqlNode) reconcile() {
	got := n.replica.Tend(n.c.ctx(), n.View())
	if was := n.peer().Copy; was.Is != got.Is || was.Why != got.Why {
		n.c.Logf("%s reports %s %s", n.name, got.Is, got.Why)
	}
	removable := n.other().peer().Complete
	n.c.changePeer(n.name, func(p *resources.Peer) {
		p.Copy = state.Copy{Is: got.Is, Why: got.Why, Primary: got.Primary, Origin: got.Origin, Score: got.Score}
		if got.Is == state.CopyLost && removable {
			p.Complete = false
		}
	})
}

// reconcileUntil reconciles both nodes, beginning with n, until the condition holds.
func (n *sqlNode) reconcileUntil(what string, holds func() bool) {
	n.c.Helper()
	for range sqlRounds {
		for _, m := range []*sqlNode{n, n.other()} {
			if m.peer().Up {
				m.replica.lastFailureAt = m.replica.lastFailureAt.Add(-m.replica.restartDelay) // Skip the restart delay.
				m.reconcile()
			}
		}
		if holds() {
			return
		}
	}
	n.c.Fatalf("not after %d rounds of monitors: %s", sqlRounds, what)
}

// isEligible reports whether the planner may assign the group to the node.
func (n *sqlNode) isEligible() bool {
	p := n.peer()
	return p.Complete && p.Copy.Is == state.CopyReady
}

func (n *sqlNode) promote() {
	n.c.Helper()
	n.c.commit(func(v *resources.View) { v.Owner, v.Epoch, v.Founded = n.name, ids.Epoch(n.c.index), true })
	n.c.must(n.replica.Start(n.c.ctx(), n.View().Epoch, false))
	if own := n.sql("SELECT @@read_only"); own != "0" {
		n.c.Fatalf("read_only is %s on the primary %s", own, n.name)
	}
	if o := n.other(); o.peer().Up && o.replica.clusterView().role(o.name) != "" && o.sql("SELECT @@read_only") != "1" {
		n.c.Fatalf("%s is writable beside the primary", o.name)
	}
}

// demote releases the group. The demoted node is monitored first, which lets the mariadb agent elect it again.
func (n *sqlNode) demote() {
	n.c.Helper()
	n.c.must(n.replica.Stop(n.c.ctx()))
	n.c.commit(func(v *resources.View) { v.Owner, v.Epoch = "", 0 })
	n.reconcile()
	n.other().reconcile()
}

func (n *sqlNode) write() {
	n.c.Helper()
	n.c.rows++
	n.sql(fmt.Sprintf("INSERT INTO app.t VALUES (%d)", n.c.rows))
}

func (n *sqlNode) hasAllRows() bool {
	return n.sql("SELECT COUNT(*) FROM app.t") == strconv.Itoa(n.c.rows)
}

// awaitInSync waits until the replica is in the in-sync set, and checks that it receives a new write.
func (n *sqlNode) awaitInSync() {
	n.c.Helper()
	n.reconcileUntil(string(n.name)+" is in sync", n.isEligible)
	n.other().write()
	wait.Until(n.c, sqlTimeout, string(n.name)+" has all rows", n.hasAllRows)
}

// awaitReported waits until the replica has left the in-sync set and both nodes give the reason.
func (n *sqlNode) awaitReported(why string) {
	n.c.Helper()
	n.reconcileUntil(string(n.name)+" is out of sync: "+why, func() bool {
		p := n.peer()
		return !p.Complete && p.Copy.Is == state.CopyFailed && strings.Contains(p.Copy.Why, why) && strings.Contains(p.Behind.Why, why)
	})
}

// takeOver promotes the node as soon as it is eligible, and checks that no row was lost.
func (n *sqlNode) takeOver() {
	n.c.Helper()
	if !n.isEligible() {
		n.other().reconcileUntil(string(n.name)+" can be promoted", n.isEligible)
	}
	n.promote()
	if !n.hasAllRows() {
		n.c.Fatalf("%s was promoted without all rows", n.name)
	}
}

// firstStart starts both servers and promotes node1.
func (c *sqlCluster) firstStart() {
	c.Helper()
	c.a.reconcileUntil("a node offers its data", func() bool { return cmp.Or(c.a.peer().Copy.Origin, c.b.peer().Copy.Origin) != "" })
	if a, b := c.a.peer().Copy.Origin, c.b.peer().Copy.Origin; a == "" || b != "" {
		c.Fatalf("the origins are %q and %q, want only that of node1", a, b)
	}
	c.changePeer(c.a.name, func(p *resources.Peer) { p.Complete = true })
	c.a.promote()
	c.b.awaitInSync()
}

// breakApplier makes the replica's SQL thread fail on a duplicate key, and returns the repair.
func (n *sqlNode) breakApplier() (repair func()) {
	n.c.Helper()
	id := n.c.rows + 1
	n.sql(fmt.Sprintf("SET sql_log_bin = 0; INSERT INTO app.t VALUES (%d)", id))
	n.other().write()
	n.other().write()
	wait.Until(n.c, sqlTimeout, "the SQL thread stops", func() bool { return n.sql("SHOW STATUS LIKE 'Slave_running'") == "Slave_running\tOFF" })
	return func() { n.sql(fmt.Sprintf("SET sql_log_bin = 0; DELETE FROM app.t WHERE id = %d; START SLAVE", id)) }
}

// stopReceiver stops the replica's I/O thread before a write, and returns the repair.
func (n *sqlNode) stopReceiver() (repair func()) {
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
	c.firstStart()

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
	pid, err := strconv.Atoi(strings.TrimSpace(readFile(t, b.dir+"/pid")))
	c.must(err)
	c.must(unix.Kill(pid, unix.SIGKILL))
	wait.Until(t, sqlTimeout, "the server is gone and the replica has tried to reconnect", func() bool {
		out, _ := exec.Command("mariadb", "--no-defaults", "-S", a.dir+"/socket", "-uroot", "-e", `SHOW SLAVE STATUS\G`).Output()
		return unix.Kill(pid, 0) != nil && strings.Contains(string(out), "Last_IO_Errno: 2003")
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

func readFile(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func testBrokenReplication(t *testing.T, agent string) {
	c := newSQLCluster(t, agent)
	if c == nil {
		return
	}
	a, b := c.a, c.b
	c.firstStart()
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
