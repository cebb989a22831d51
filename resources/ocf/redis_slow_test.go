//go:build integration && slow

package ocf

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// newRedisCluster returns a cluster of two empty Redis servers that require a password, or nil in the outer run of the test.
func newRedisCluster(t *testing.T) *serverCluster {
	proctest.SkipUnlessInstalled(t, "/usr/bin/redis-server", "/usr/bin/redis-cli")
	c := newServerCluster(t, "redis")
	if c == nil {
		return nil
	}
	c.insert = func(n *serverNode, row int) {
		if reply := n.redis("set", fmt.Sprint(row), "x"); reply != "OK" {
			t.Fatalf("%s refuses a write: %s", n.name, reply)
		}
	}
	c.count = func(n *serverNode) string { return n.redis("dbsize") }
	c.isWritable = func(n *serverNode) bool { return strings.HasPrefix(n.redis("role"), "master") }
	c.a, c.b = c.addNode(installRedis), c.addNode(installRedis)
	return c
}

func installRedis(n *serverNode, id int) []state.Param {
	n.c.must(os.WriteFile(n.dir+"/redis.conf", fmt.Appendf(nil, `bind 127.0.0.1%d
dir %s
logfile %[2]s/log
save ""
requirepass s3cret
masterauth s3cret
replicaof no-such-master 6379
repl-diskless-sync-delay 0
`, id, n.dir), 0o644))
	return []state.Param{newParam("config", n.dir+"/redis.conf"), newParam("user", "root"), newParam("rundir", n.dir), newParam("pidfile_name", "pid")}
}

// redis returns the server's reply to a command, or the client's error message.
func (n *serverNode) redis(args ...string) string {
	cmd := exec.CommandContext(n.c.ctx(), "redis-cli", append([]string{"-s", n.dir + "/redis.sock"}, args...)...)
	cmd.Env = append(os.Environ(), "REDISCLI_AUTH=s3cret")
	out, _ := cmd.CombinedOutput()
	return strings.TrimSpace(string(out))
}

// runRedisByHand starts the server as a primary, as its systemd unit would.
func (n *serverNode) runRedisByHand() {
	n.c.Helper()
	n.c.must(exec.Command("redis-server", n.dir+"/redis.conf", "--daemonize", "yes", "--unixsocket", n.dir+"/redis.sock", "--pidfile", n.dir+"/pid").Run())
	wait.Until(n.c, serverTimeout, "the server is a primary", func() bool { return n.redis("replicaof", "no", "one") == "OK" })
}

// prepareDump leaves a stopped server with one key.
func (n *serverNode) prepareDump() {
	n.c.Helper()
	n.runRedisByHand()
	n.c.rows = 0
	n.write()
	n.redis("save")
	n.killServer()
}

// breakLink disconnects the replica before a write, and returns the repair.
func (n *serverNode) breakLink() (repair func()) {
	n.c.Helper()
	n.redis("config", "set", "masterauth", "wrong")
	n.redis("client", "kill", "type", "master")
	n.other().write()
	return func() { n.redis("config", "set", "masterauth", "s3cret") }
}

func TestRedisFirstStart(t *testing.T) {
	for name, test := range map[string]struct {
		prepare   func(c *serverCluster)
		claimants string
	}{
		"no data":           {func(*serverCluster) {}, "node1"},
		"one with data":     {func(c *serverCluster) { c.b.prepareDump() }, "node2"},
		"both with data":    {func(c *serverCluster) { c.a.prepareDump(); c.b.prepareDump() }, ""},
		"empty primary":     {func(c *serverCluster) { c.b.runRedisByHand() }, "node2"},
		"data beside empty": {func(c *serverCluster) { c.b.prepareDump(); c.a.runRedisByHand() }, "node2"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRedisCluster(t)
			if c == nil {
				return
			}
			test.prepare(c)
			if got := c.claimants(); got != test.claimants || !c.b.hasAllRows() {
				t.Errorf("the data is claimed by %q, and node2 has %s keys; want %q and %d", got, c.count(c.b), test.claimants, c.rows)
			}
		})
	}
}

func TestRedisSwitchover(t *testing.T) {
	c := newRedisCluster(t)
	if c == nil {
		return
	}
	a, b := c.a, c.b
	a.firstStart("node1")
	b.awaitInSync()

	t.Log("the link breaks while the primary is healthy")
	repair := b.breakLink()
	b.awaitReported("link to the primary is down")
	repair()
	b.awaitInSync()

	t.Log("the link breaks between the last monitor and a switchover")
	repair = b.breakLink()
	a.demote()
	if p := b.peer(); p.Complete || p.Copy.Is == state.CopyReady {
		t.Fatalf("a replica that lacks keys can be promoted: %+v", p)
	}
	repair()
	a.takeOver()
	b.awaitInSync()

	t.Log("a client writes during a switchover")
	ctx, stop := context.WithCancel(t.Context())
	var client sync.WaitGroup
	client.Go(func() {
		for ctx.Err() == nil && a.redis("set", fmt.Sprint(c.rows+1), "x") == "OK" {
			c.rows++
		}
	})
	a.demote()
	stop()
	client.Wait()
	b.takeOver()
	a.awaitInSync()
}

// TestRedisRestartsEmpty checks that a primary that has lost its keys does not erase those of a replica.
func TestRedisRestartsEmpty(t *testing.T) {
	c := newRedisCluster(t)
	if c == nil {
		return
	}
	a, b := c.a, c.b
	a.firstStart("node1")
	b.awaitInSync()

	t.Log("the owner reboots, and the replica has not reported since")
	a.losePower()
	a.replica = newReplica(a.replica.Agent, a)
	c.changePeer(a.name, func(p *resources.Peer) { p.Up = true })
	c.changePeer(b.name, func(p *resources.Peer) { p.Copy = state.Copy{} })
	a.checkRefused("lacks writes that the replica on node2 has")
	b.takeOver()
	a.awaitInSync()

	t.Log("the primary crashes while the replica is out of sync")
	a.breakLink()
	a.awaitReported("link to the primary is down")
	b.killServer()
	b.demote()
	b.checkRefused("lacks writes that the replica on node1 has")
	if b.reconcile(); b.peer().Copy.Is != state.CopyLost || c.count(a) != fmt.Sprint(c.rows-1) {
		t.Errorf("the empty server is %+v, and the replica has %s keys; want it lost, and %d keys", b.peer(), c.count(a), c.rows-1)
	}
}

// TestRedisRestartsWithAnOldDump checks that a dump from several promotions ago does not erase the keys of a replica.
func TestRedisRestartsWithAnOldDump(t *testing.T) {
	c := newRedisCluster(t)
	if c == nil {
		return
	}
	a, b := c.a, c.b
	a.firstStart("node1")
	b.awaitInSync()
	a.redis("save")
	dump, err := os.ReadFile(a.dir + "/dump.rdb")
	c.must(err)
	for _, next := range []*serverNode{b, a} {
		next.other().demote()
		next.takeOver()
		next.other().awaitInSync()
	}
	b.breakLink()
	b.awaitReported("link to the primary is down")
	a.killServer()
	a.demote()
	c.must(a.replica.Halt(c.ctx()))
	c.must(os.WriteFile(a.dir+"/dump.rdb", dump, 0o644))
	a.checkRefused("lacks writes that the replica on node2 has")
	if c.count(a) != "1" || c.count(b) != fmt.Sprint(c.rows-1) {
		t.Fatalf("the servers have %s and %s keys, want 1 and %d", c.count(a), c.count(b), c.rows-1)
	}

	t.Log("the replica's node is down")
	c.changePeer(b.name, func(p *resources.Peer) { p.Up = false })
	a.checkRefused("older than the last promotion")
}
