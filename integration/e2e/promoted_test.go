//go:build integration

package e2e

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

// agentTimeout bounds the wait for a promotion. The PostgreSQL agents start so many processes that one takes minutes on a busy machine.
const agentTimeout = 5 * time.Minute

// promotableAgent describes one of Debian's promotable OCF agents, with the shell commands that a test uses to
// inspect and disrupt its service.
type promotableAgent struct {
	requiredFiles []string // files that the host must have
	dataDir       string   // directory that each node needs its own copy of
	entry         string   // resource entry in the cluster configuration
	// prepare returns a script that runs on node before the configuration is applied.
	prepare func(node string) string
	// refusal is the agent's message when it refuses to start a former primary, and repair is the script that
	// its manual then prescribes. repairOnlyAfterCrash means that the repair is needed only after the machine
	// has crashed, not when only the service is lost.
	refusal, repair      string
	repairOnlyAfterCrash bool
	// primaryCheck succeeds on a primary. write stores the number $N on the primary, and read prints the latest
	// number that a node has.
	primaryCheck, write, read string
	// kill terminates the service without the agent's knowledge. restart puts the service into the state that
	// it would have after a fresh start.
	kill, restart string
	// abort is like kill, but leaves no child process behind. It is empty unless the agent can recover a crashed service.
	abort string
	// stall stops the replication on a replica, and resume starts it again. They are empty if picket cannot notice that.
	stall, resume string
	// mayRestart means that the agent also fails the replica when the primary dies, so that either node may be
	// promoted.
	mayRestart bool
	// tiesAtFirstStart means that nothing shows which of the prepared nodes has the newest data.
	tiesAtFirstStart bool
	// comparesReplicas means that the agent compares the replicas before a promotion and can refuse it.
	comparesReplicas bool
	// lossless means that an acknowledged write is already on the other node.
	lossless bool
}

const storeAddr = "192.168.60.201"

// TestPromotedStateful checks promotion and failover with Pacemaker's example agent Stateful.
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

// agentPgBaseBackup returns a script that replaces the data directory with a base backup from the host from.
// Both directories are renamed, so the agent never sees an incomplete one. Even its monitor action can write to the directory.
func agentPgBaseBackup(from string) string {
	return fmt.Sprintf("%s/pg_basebackup -c fast --no-sync -h %s -D %[3]s.new; "+
		"[ ! -e %[3]s ] || mv -T %[3]s %[3]s.old; mv -T %[3]s.new %[3]s; rm -rf %[3]s.old; ", agentPgAs, from, agentPgData)
}

// postgresAgent describes a PostgreSQL agent whose primary already runs on node1 when the configuration is
// applied. The script extraSetup runs on each node once its data directory exists.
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

// testPromotableAgent runs the scenarios for a promotable agent on node1 and node2.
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
	tc.scenarioTimeout = 3 * agentTimeout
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
		if p.abort != "" {
			run("killed service before a move", x.testKilledServiceBeforeMove)
			run("killed daemon and only service", x.testKilledDaemonAndOnlyService)
		}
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

// promotionTest holds the state that the scenarios of testPromotableAgent share.
type promotionTest struct {
	promotableAgent
	// latest number written to the service
	written int
}

func (*promotionTest) scriptSucceeds(ctx context.Context, s *scenario, node, script string) bool {
	out, err := s.Lab.Run(ctx, node, "sh", "-c", script)
	return err == nil && out.Code == 0
}

// watchForTwoPrimaries polls the services directly until end is called, and fails the scenario if both are
// primaries. It checks node1 before and after node2, so that a switchover between two checks is not mistaken
// for split brain.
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

// ownerAndPeer returns the owner of the group store and the group's other node.
func (*promotionTest) ownerAndPeer(st cluster.Status) (owner, other string) {
	if st.Group("store").Owner == "node1" {
		return "node1", "node2"
	}
	return "node2", "node1"
}

// awaitPrimaryOn waits until the group runs on node, and checks that the service there is the primary and has
// the latest write.
func (x *promotionTest) awaitPrimaryOn(s *scenario, node string) {
	s.Helper()
	s.awaitStatusWithin(agentTimeout, "store runs on "+node, func(st cluster.Status) bool {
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

// checkReplication waits until the cluster is healthy, with both replicas in sync, and writes to the primary.
// Unless replication is lossless, it then waits for the write to reach the other node.
func (x *promotionTest) checkReplication(s *scenario) {
	s.Helper()
	owner, other := x.ownerAndPeer(s.awaitHealthy())
	if x.write == "" {
		return
	}
	x.written++
	s.runOn(owner, "sh", "-c", "N="+strconv.Itoa(x.written)+"; "+x.write)
	if !x.lossless {
		s.pollUntil(other+" has the write", func() bool { return x.hasLastWrite(s, other) })
	}
}

// rejoinAsReplica waits until a former primary is a replica again. If refused is true and the agent needs a
// manual repair, it waits for the agent's refusal and performs the repair first.
func (x *promotionTest) rejoinAsReplica(s *scenario, node string, refused bool) {
	s.Helper()
	if refused && x.repair != "" {
		s.pollUntil("status says why "+node+" does not start", func() bool {
			out, err := s.PicketQuiet(s.ctx, node, "status")
			return err == nil && strings.Contains(strings.Join(strings.Fields(out.Stdout), " "), x.refusal) // The lines are wrapped.
		})
		// Otherwise picket could start the service on a partly copied data directory.
		s.runPicket(node, "node", "maintenance", node)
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
	list := []string{x.entry + ", promote: true, monitor: {interval: 5s, timeout: 1m}, start_timeout: 2m, stop_timeout: 4m10s", "ip: " + storeAddr + "/24, interface: eth0"}
	if x.dataDir == agentPgHome { // The standby receives the last writes through the virtual IP, so that must stop last.
		slices.Reverse(list)
	}
	s.must(s.Apply(s.ctx, clusterFile(s.Nodes, "", "")+"  store:\n    nodes: [node1, node2]\n    resources:\n"+
		"      - {"+list[0]+"}\n      - {"+list[1]+"}\n"))
	if x.tiesAtFirstStart {
		var command []string
		s.pollUntil("the group waits for a choice", func() bool {
			out, err := s.PicketQuiet(s.ctx, "node3", "why", "store")
			text := strings.Join(strings.Fields(out.Stdout), " ")
			advice := regexp.MustCompile(`group accept-loss store --node NODE --loss \d+`).FindString(text) // A tie recommends no node.
			command = strings.Fields(strings.Replace(advice, "NODE", "node1", 1))
			return err == nil && len(command) > 0 && strings.Contains(text, "node1 ready") && strings.Contains(text, "node2 ready")
		})
		s.runPicket("node3", command...)
	}
	x.awaitPrimaryOn(s, "node1")
	x.checkReplication(s)
	s.assertNoFencing()
}

func (x *promotionTest) testMove(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.runPicket("node3", "group", "move", "store", "--to", other)
	x.awaitPrimaryOn(s, other)
	x.rejoinAsReplica(s, owner, false) // The agent did not promote this node, so it left no lock file.
	s.assertNoFencing()
}

func (x *promotionTest) testCrash(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.must(s.Lab.SetPower(s.ctx, owner, false))
	x.awaitPrimaryOn(s, other)
	s.healFaults()
	x.rejoinAsReplica(s, owner, true)
}

// testKilledDaemon checks that a restarted daemon adopts the running primary without promoting it again.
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

// testKilledService checks that the other node takes over when the primary's service is killed, because that
// service may restart without its data.
func (x *promotionTest) testKilledService(s *scenario) { x.testServiceLoss(s, x.kill) }

func (x *promotionTest) testServiceLoss(s *scenario, script string) {
	owner, other := x.ownerAndPeer(s.before)
	s.runOn(owner, "sh", "-c", script)
	if x.mayRestart {
		s.pollUntil("a server is the primary again", func() bool {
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

// testKilledServiceBeforeMove checks that a primary is released although no health check has found its crash.
func (x *promotionTest) testKilledServiceBeforeMove(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.runOn(owner, "sh", "-c", x.kill)
	_, _ = s.PicketQuiet(s.ctx, "node3", "group", "move", "store", "--to", other) // A health check can start the failover first.
	x.awaitPrimaryOn(s, other)
	s.runPicket(other, "group", "cleanup", "store")
	x.rejoinAsReplica(s, owner, false)
	s.assertNoFencing()
}

// testKilledDaemonAndOnlyService checks that a restarted daemon recovers a crashed primary that no replica can replace.
func (x *promotionTest) testKilledDaemonAndOnlyService(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.runPicket(owner, "node", "maintenance", other)
	s.runOn(other, "sh", "-c", x.abort)
	s.pollUntil(other+" leaves the set", func() bool { return strings.Contains(s.eventLog(), "COPY_BEHIND") })
	s.must(s.Lab.Kill(s.ctx, owner))
	s.runOn(owner, "sh", "-c", x.kill)
	s.must(s.Lab.StartDaemon(s.ctx, owner))
	s.pollUntil("the adoption has ended", func() bool { return strings.Contains(s.eventLog(), owner+": acquired agent") })
	x.awaitPrimaryOn(s, owner)
	s.runPicket(owner, "node", "online", other)
	x.checkReplication(s)
	s.assertNoFencing()
}

// testMissedWrites checks that a node that has missed writes is not promoted, whatever score its agent sets.
func (x *promotionTest) testMissedWrites(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.must(s.Lab.SetPower(s.ctx, other, false))
	s.pollUntil(other+" leaves the set", func() bool { return strings.Contains(s.eventLog(), "COPY_BEHIND") })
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

// testPromotedAgain checks that a demoted primary is promoted again while the only other in-sync replica is on
// standby.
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

// testBrokenReplication checks that a replica which has stopped replicating cannot be promoted until it is
// repaired.
func (x *promotionTest) testBrokenReplication(s *scenario) {
	owner, other := x.ownerAndPeer(s.before)
	s.runOn(other, "sh", "-c", x.stall)
	x.written++
	s.runOn(owner, "sh", "-c", "N="+strconv.Itoa(x.written)+"; "+x.write)
	s.pollUntil(other+" leaves the in-sync set", func() bool { return strings.Contains(s.eventLog(), "COPY_BEHIND") })
	if out, err := s.PicketQuiet(s.ctx, owner, "group", "move", "store", "--to", other); err != nil || out.Code == 0 {
		s.Errorf("a move to the broken replica was not refused: %v %s", err, out.Stdout)
	}
	s.runOn(other, "sh", "-c", x.resume)
	x.checkReplication(s)
	s.assertNoFencing()
}
