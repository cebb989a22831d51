//go:build integration && slow

package ocf

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// newPAFCluster returns a primary on node1 and its standby, or nil in the outer run of the test.
func newPAFCluster(t *testing.T) *serverCluster {
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	proctest.SkipUnlessInstalled(t, append(programs, "/usr/bin/pg_lsclusters")...)
	c := newServerCluster(t, "pgsqlms")
	if c == nil {
		return nil
	}
	bin := filepath.Dir(programs[0])
	install := func(n *serverNode, id int) []state.Param {
		create := bin + "/pg_basebackup -c fast --no-sync -h node1 -D data; touch data/standby.signal"
		if id == 1 {
			create = bin + "/initdb -N -A trust data; echo 'host replication all 127.0.0.0/8 trust' >>data/pg_hba.conf"
		}
		c.must(exec.Command("chown", "postgres", n.dir).Run())
		n.asPostgres(fmt.Sprintf(`%s
			printf '%%s\n' "listen_addresses = '%[2]s'" "unix_socket_directories = '%[3]s'" "external_pid_file = '%[3]s/pid'" \
				"primary_conninfo = 'host=node%[4]d application_name=%[2]s'" 'recovery_target_timeline = latest' 'wal_keep_size = 64MB' \
				'wal_retrieve_retry_interval = 200ms' 'shared_buffers = 8MB' 'fsync = off' 'dynamic_shared_memory_type = mmap' >>data/postgresql.conf
			%[5]s/pg_ctl -D data -l log start`, create, n.name, n.dir, 3-id, bin))
		return []state.Param{newParam("bindir", bin), newParam("pgdata", n.dir+"/data"), newParam("pghost", n.dir)}
	}
	c.insert = func(n *serverNode, row int) { n.psql(fmt.Sprintf("insert into t values (%d)", row)) }
	c.count = func(n *serverNode) string { return n.psql("select count(*) from t") }
	c.isWritable = func(n *serverNode) bool { return n.psql("select pg_is_in_recovery()") == "f" }
	c.a = c.addNode(install)
	c.a.psql("create table t (n int)")
	c.b = c.addNode(install)
	for _, n := range c.nodes {
		n.replica.opt.Places.Tmp = n.dir // The agent's psql reads its queries from there.
	}
	return c
}

func (n *serverNode) asPostgres(script string, args ...string) string {
	n.c.Helper()
	cmd := exec.CommandContext(n.c.ctx(), "runuser", append([]string{"-u", "postgres", "--", "sh", "-ec", script}, args...)...)
	cmd.Dir = n.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		n.c.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (n *serverNode) psql(sql string) string {
	n.c.Helper()
	return n.asPostgres(`psql -XAt -h "$PWD" -p 5432 -c "$0"`, sql)
}

// TestPAFSwitchover checks that a standby is promoted only with the last writes of a demoted primary.
func TestPAFSwitchover(t *testing.T) {
	c := newPAFCluster(t)
	if c == nil {
		return
	}
	a, b := c.a, c.b
	c.view.Nodes[0].Complete = true
	a.promote()
	b.awaitInSync()

	t.Log("replication stops between the last monitor and a switchover")
	b.psql("alter system set primary_conninfo = 'host=/nowhere application_name=node2'")
	b.psql("select pg_reload_conf()")
	wait.Until(c, serverTimeout, "the standby is disconnected", func() bool { return a.psql("select count(*) from pg_stat_replication") == "0" })
	a.write()
	a.demote()
	if b.reconcile(); b.peer().Complete || b.isEligible() {
		t.Fatalf("a standby that lacks a row can be promoted: %+v", b.peer())
	}
	a.takeOver()
	b.psql("alter system reset primary_conninfo")
	b.psql("select pg_reload_conf()")
	b.awaitInSync()

	t.Log("replication works")
	a.write()
	a.demote()
	b.takeOver()
	a.awaitInSync()
}
