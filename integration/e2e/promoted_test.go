//go:build integration

package e2e

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

// promotableAgent is a service of one of Debian's agents, and the commands of a shell by which a story knows it.
type promotableAgent struct {
	requiredFiles []string // files of this computer
	dataDir       string   // the directory of its data
	entry         string   // of the cluster file
	// prepare runs on a node before the file is applied.
	prepare func(node string) string
	// refusal is the agent's word on a former primary, and mend what its manual asks of an operator then. demotes says
	// that only the loss of the machine needs that.
	refusal, repair      string
	repairOnlyAfterCrash bool
	// primaryCheck succeeds on a primary. write stores the number $N there, and read prints what a node has.
	primaryCheck, write, read string
	// kill ends the service behind the agent's back, and restart leaves it running as it would after a start.
	kill, restart string
	// stall stops the replication on a replica, and resume starts it again. They are empty if picket cannot notice that.
	stall, resume string
	// mayRestart says that the agent also fails the replica when the primary dies, so that either node may be promoted.
	mayRestart bool
	// comparesReplicas says that the agent compares the replicas before a promotion and can refuse it.
	comparesReplicas bool
	// lossless says that a write which was acknowledged is on the other node.
	lossless bool
}

const storeAddr = "192.168.60.201"

func TestPromotedStateful(t *testing.T) {
	testPromotableAgent(t, promotableAgent{
		requiredFiles: []string{"/usr/lib/ocf/resource.d/pacemaker/Stateful"},
		entry:         "ocf: pacemaker:Stateful, params: {state: /run/stateful}",
		primaryCheck:  "grep -qx Promoted /run/stateful",
		kill:          "rm /run/stateful",
		restart:       "echo Unpromoted >/run/stateful",
	})
}

const (
	agentPgBin  = "/usr/lib/postgresql/15/bin"
	agentPgHome = "/var/lib/postgresql"
	agentPgData = agentPgHome + "/data"
	agentPgAs   = "runuser -u postgres -- " + agentPgBin
	agentPgSQL  = agentPgBin + "/psql -h /tmp -U postgres -Atc "
)

// agentPgBaseBackup replaces the data by that of a primary. The agent never finds half of it.
func agentPgBaseBackup(from string) string {
	return fmt.Sprintf("%s/pg_basebackup -c fast --no-sync -h %s -D %[3]s.new; rm -rf %[3]s; mv %[3]s.new %[3]s; ", agentPgAs, from, agentPgData)
}

// postgresAgent has its primary running on node1 when the file is applied. more runs on each node once its data is there.
func postgresAgent(agent, params, extraSetup string) promotableAgent {
	return promotableAgent{
		requiredFiles: []string{"/usr/lib/ocf/resource.d/heartbeat/" + agent, agentPgBin + "/pg_ctl"},
		dataDir:       agentPgHome,
		entry:         "ocf: heartbeat:" + agent + ", params: {pgdata: " + agentPgData + ", " + params + "}",
		prepare: func(node string) string {
			const home = "chown postgres " + agentPgHome + "; "
			if node != "node1" {
				return home + agentPgBaseBackup("node1") + extraSetup
			}
			return home + agentPgAs + "/initdb -N -A trust " + agentPgData + "; cd " + agentPgData + `
				echo 'host replication postgres samenet trust' >>pg_hba.conf
				printf '%s\n' "listen_addresses = '*'" "unix_socket_directories = '/tmp'" 'shared_buffers = 8MB' 'fsync = off' \
					'wal_keep_size = 64MB' 'wal_retrieve_retry_interval = 500ms' 'wal_receiver_timeout = 5s' \
					'dynamic_shared_memory_type = mmap' >>postgresql.conf
				` + extraSetup + `
				` + agentPgAs + "/pg_ctl -D " + agentPgData + " -l ../log start; " + agentPgSQL + "'create table t (n int)'"
		},
		primaryCheck: agentPgSQL + "'select pg_is_in_recovery()' | grep -qx f",
		write:        agentPgSQL + `"insert into t values ($N)"`,
		read:         agentPgSQL + "'select max(n) from t'",
		kill:         "kill -9 $(head -1 " + agentPgData + "/postmaster.pid)",
	}
}

// testPromotableAgent plays the life of a promoted agent on node1 and node2.
func testPromotableAgent(t *testing.T, p promotableAgent) {
	for _, file := range p.requiredFiles {
		if _, err := os.Stat(file); err != nil {
			t.Skipf("%s is not installed (make test-all provides it)", file)
		}
	}
	var dataDirs []string
	if p.dataDir != "" {
		if dataDirs = []string{p.dataDir}; os.Getuid() != 0 {
			t.Skip("needs root, to run the database as its own user")
		}
	}
	tc := newCluster(t, func(o *cluster.Options) { o.Lab.Own = dataDirs })
	x := &promotionTest{promotableAgent: p}
	run := func(name string, body func(*scenario)) {
		tc.runScenario(name, func(s *scenario) {
			defer x.watchForTwoPrimaries(s)()
			body(s)
		})
	}
	run("first start", x.testFirstStart)
	run("move", x.testMove)
	run("crash", x.testCrash)
	if tier.Slow {
		run("killed daemon", x.testKilledDaemon)
		run("killed service", x.testKilledService)
		run("missed writes", x.testMissedWrites)
		if p.comparesReplicas {
			run("promoted again", x.testPromotedAgain)
		}
		if p.stall != "" {
			run("standby", x.testStandby)
			run("broken replication", x.testBrokenReplication)
		}
		if p.restart != "" {
			run("restarted service", func(s *scenario) { x.testServiceLoss(s, p.restart) })
		}
	}
}

type promotionTest struct {
	promotableAgent
	written int
}

func (*promotionTest) scriptSucceeds(ctx context.Context, s *scenario, node, script string) bool {
	out, err := s.Lab.Run(ctx, node, "sh", "-c", script)
	return err == nil && out.Code == 0
}

// watchForTwoPrimaries asks the services themselves until its result is called. One node is asked before and after the other.
func (x *promotionTest) watchForTwoPrimaries(s *scenario) (end func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			if x.scriptSucceeds(ctx, s, "node1", x.primaryCheck) && x.scriptSucceeds(ctx, s, "node2", x.primaryCheck) && x.scriptSucceeds(ctx, s, "node1", x.primaryCheck) {
				s.Errorf("node1 and node2 are primaries at once")
				return
			}
			time.Sleep(400 * time.Millisecond)
		}
	})
	return func() { cancel(); wg.Wait() }
}

// ownerAndPeer is the owner and the other node.
func (*promotionTest) ownerAndPeer(st cluster.Status) (owner, other string) {
	if st.Group("store").Owner == "node1" {
		return "node1", "node2"
	}
	return "node2", "node1"
}

// awaitPrimaryOn waits until the group runs on a node, whose service is the primary and has what was written.
func (x *promotionTest) awaitPrimaryOn(s *scenario, node string) {
	s.Helper()
	s.awaitStatusWithin(settleTimeout, "store runs on "+node, func(st cluster.Status) bool {
		return st.Group("store").State == "running" && st.Group("store").Owner == node
	})
	if !x.scriptSucceeds(s.ctx, s, node, x.primaryCheck) {
		s.Errorf("the service on %s is no primary", node)
	}
	if x.written > 0 && !x.hasLastWrite(s, node) {
		s.Errorf("%s lacks write %d", node, x.written)
	}
}

func (x *promotionTest) hasLastWrite(s *scenario, node string) bool {
	return x.scriptSucceeds(s.ctx, s, node, fmt.Sprintf(`[ "$(%s)" = %d ]`, x.read, x.written))
}

// checkReplication waits until both nodes are in the set, and writes.
func (x *promotionTest) checkReplication(s *scenario) {
	s.Helper()
	owner, other := x.ownerAndPeer(s.awaitHealthy())
	if x.write == "" {
		return
	}
	x.written++
	s.runOn(owner, "sh", "-c", "N="+strconv.Itoa(x.written)+"; "+x.write)
	if !x.lossless {
		x.until(s, other+" has the write", func() bool { return x.hasLastWrite(s, other) })
	}
}

func (*promotionTest) until(s *scenario, what string, ok func() bool) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, settleTimeout, func() (string, error) {
		if ok() {
			return "", nil
		}
		return what, nil
	}))
}

// rejoinAsReplica brings a former primary back as a replica.
func (x *promotionTest) rejoinAsReplica(s *scenario, node string, refused bool) {
	s.Helper()
	if refused && x.repair != "" {
		x.until(s, "status says why "+node+" does not start", func() bool {
			out, err := s.PicketQuiet(s.ctx, node, "status")
			return err == nil && strings.Contains(out.Stdout, x.refusal)
		})
		s.runPicket(node, "node", "maintenance", node) // a start in the middle of the copy would write into it
		s.runOn(node, "sh", "-ec", x.repair)
		s.runPicket(node, "node", "online", node)
	}
	x.checkReplication(s)
}

func (x *promotionTest) testFirstStart(s *scenario) {
	for _, n := range []string{"node1", "node2"} {
		if x.prepare != nil {
			s.runOn(n, "sh", "-ec", x.prepare(n))
		}
	}
	list := []string{x.entry + ", promote: true, monitor: 2s, start_timeout: 2m, stop_timeout: 2m", "ip: " + storeAddr + "/24, interface: eth0"}
	if x.dataDir == agentPgHome { // the last writes go to the standby by this address
		slices.Reverse(list)
	}
	s.must(s.Apply(s.ctx, clusterFile(s.Nodes, "", "")+"  store:\n    nodes: [node1, node2]\n    resources:\n"+
		"      - {"+list[0]+"}\n      - {"+list[1]+"}\n"))
	x.awaitPrimaryOn(s, "node1")
	x.checkReplication(s)
	s.assertNoFencing()
}

func (x *promotionTest) testMove(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.runPicket("node3", "group", "move", "store", "--to", other)
	x.awaitPrimaryOn(s, other)
	x.rejoinAsReplica(s, owner, false) // the agent has not promoted it, and so has left no lock
	s.assertNoFencing()
}

func (x *promotionTest) testCrash(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.must(s.Lab.Power(s.ctx, owner, false))
	x.awaitPrimaryOn(s, other)
	s.healFaults()
	x.rejoinAsReplica(s, owner, true)
}

// testKilledDaemon: the next daemon takes the primary as it runs.
func (x *promotionTest) testKilledDaemon(s *scenario) {
	owner, _ := x.ownerAndPeer(s.before)
	s.must(s.Lab.Kill(s.ctx, owner))
	s.must(s.Lab.StartDaemon(s.ctx, owner))
	s.awaitStatus(owner+" is back", func(st cluster.Status) bool {
		return st.NodeNamed(owner).Incarnation != s.before.NodeNamed(owner).Incarnation
	})
	x.awaitPrimaryOn(s, owner)
	x.checkReplication(s)
	if now := s.awaitHealthy().Group("store"); now.Epoch != s.before.Group("store").Epoch {
		s.Errorf("it was promoted anew, at epoch %d", now.Epoch)
	}
	s.assertNoFencing()
}

// testKilledService: a primary that has crashed may come back empty, so the other node takes over.
func (x *promotionTest) testKilledService(s *scenario) { x.testServiceLoss(s, x.kill) }

func (x *promotionTest) testServiceLoss(s *scenario, script string) {
	owner, other := x.ownerAndPeer(s.before)
	s.runOn(owner, "sh", "-c", script)
	if x.mayRestart {
		x.until(s, "a server is the primary again", func() bool {
			if x.scriptSucceeds(s.ctx, s, owner, x.primaryCheck) {
				owner, other = other, owner
				return true
			}
			return x.scriptSucceeds(s.ctx, s, other, x.primaryCheck)
		})
	}
	x.awaitPrimaryOn(s, other)
	s.runPicket(other, "group", "cleanup", "store")
	x.rejoinAsReplica(s, owner, !x.repairOnlyAfterCrash)
	s.assertNoFencing()
}

// testMissedWrites: a node that was away is not promoted, whatever score it gives itself.
func (x *promotionTest) testMissedWrites(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.must(s.Lab.Power(s.ctx, other, false))
	x.until(s, other+" leaves the set", func() bool { return strings.Contains(s.eventLog(), "COPY_BEHIND") })
	if x.write != "" {
		x.written++
		s.runOn(owner, "sh", "-c", "N="+strconv.Itoa(x.written)+"; "+x.write)
	}
	s.runPicket(owner, "node", "standby", owner)
	s.awaitStatus("nobody has store", func(st cluster.Status) bool { return st.Group("store").Owner == "" })
	s.healFaults()
	s.awaitStatus("store waits", func(st cluster.Status) bool { return st.Group("store").State == "held" })
	s.assertStatusHolds("nobody has store", 9*time.Second, func(st cluster.Status) bool { return st.Group("store").Owner == "" })
	s.runPicket(owner, "node", "online", owner)
	x.awaitPrimaryOn(s, owner)
	x.checkReplication(s)
}

// testPromotedAgain checks that a demoted primary is promoted again while the only other in-sync replica is on standby.
func (x *promotionTest) testPromotedAgain(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.runPicket(owner, "node", "standby", other)
	s.runPicket(owner, "node", "standby", owner)
	s.awaitStatus("nobody has store", func(st cluster.Status) bool { return st.Group("store").Owner == "" })
	s.runPicket(owner, "node", "online", owner)
	x.awaitPrimaryOn(s, owner)
	s.runPicket(owner, "node", "online", other)
	x.checkReplication(s)
	s.assertNoFencing()
}

func (x *promotionTest) testStandby(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.runPicket(owner, "node", "standby", owner)
	x.awaitPrimaryOn(s, other)
	s.runPicket(owner, "node", "online", owner)
	x.rejoinAsReplica(s, owner, false)
	s.assertNoFencing()
}

// testBrokenReplication checks that a replica which has stopped replicating cannot be promoted until it is repaired.
func (x *promotionTest) testBrokenReplication(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.runOn(other, "sh", "-c", x.stall)
	x.written++
	s.runOn(owner, "sh", "-c", "N="+strconv.Itoa(x.written)+"; "+x.write)
	x.until(s, other+" leaves the in-sync set", func() bool { return strings.Contains(s.eventLog(), "COPY_BEHIND") })
	if out, err := s.PicketQuiet(s.ctx, owner, "group", "move", "store", "--to", other); err != nil || out.Code == 0 {
		s.Errorf("a move to the broken replica was not refused: %v %s", err, out.Stdout)
	}
	s.runOn(other, "sh", "-c", x.resume)
	x.checkReplication(s)
	s.assertNoFencing()
}
