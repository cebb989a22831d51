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

// promotable is a service of one of Debian's agents, and the commands of a shell by which a story knows it.
type promotable struct {
	needs []string // files of this computer
	own   string   // the directory of its data
	entry string   // of the cluster file
	// prepare runs on a node before the file is applied.
	prepare func(node string) string
	// refusal is the agent's word on a former primary, and mend what its manual asks of an operator then. demotes says
	// that only the loss of the machine needs that.
	refusal, mend string
	demotes       bool
	// primary succeeds on a primary. write stores the number $N there, and read prints what a node has.
	primary, write, read string
	// kill ends the service behind the agent's back, and restart leaves it running as it would after a start.
	kill, restart string
	// stall stops the replication on a replica, and resume starts it again. They are empty if picket cannot notice that.
	stall, resume string
	// mayRestart says that the agent also fails the replica when the primary dies, so that either node may be promoted.
	mayRestart bool
	// elects says that the agent compares the replicas before a promotion and can refuse it.
	elects bool
	// lossless says that a write which was acknowledged is on the other node.
	lossless bool
}

const storeAddr = "192.168.60.201"

func TestPromotedStateful(t *testing.T) {
	playPromoted(t, promotable{
		needs:   []string{"/usr/lib/ocf/resource.d/pacemaker/Stateful"},
		entry:   "ocf: pacemaker:Stateful, params: {state: /run/stateful}",
		primary: "grep -qx Promoted /run/stateful",
		kill:    "rm /run/stateful",
		restart: "echo Unpromoted >/run/stateful",
	})
}

const (
	agentPgBin  = "/usr/lib/postgresql/15/bin"
	agentPgHome = "/var/lib/postgresql"
	agentPgData = agentPgHome + "/data"
	agentPgAs   = "runuser -u postgres -- " + agentPgBin
	agentPgSQL  = agentPgBin + "/psql -h /tmp -U postgres -Atc "
)

// agentPgCopy replaces the data by that of a primary. The agent never finds half of it.
func agentPgCopy(from string) string {
	return fmt.Sprintf("%s/pg_basebackup -c fast --no-sync -h %s -D %[3]s.new; rm -rf %[3]s; mv %[3]s.new %[3]s; ", agentPgAs, from, agentPgData)
}

// agentPg has its primary running on node1 when the file is applied. more runs on each node once its data is there.
func agentPg(agent, params, more string) promotable {
	return promotable{
		needs: []string{"/usr/lib/ocf/resource.d/heartbeat/" + agent, agentPgBin + "/pg_ctl"},
		own:   agentPgHome,
		entry: "ocf: heartbeat:" + agent + ", params: {pgdata: " + agentPgData + ", " + params + "}",
		prepare: func(node string) string {
			const home = "chown postgres " + agentPgHome + "; "
			if node != "node1" {
				return home + agentPgCopy("node1") + more
			}
			return home + agentPgAs + "/initdb -N -A trust " + agentPgData + "; cd " + agentPgData + `
				echo 'host replication postgres samenet trust' >>pg_hba.conf
				printf '%s\n' "listen_addresses = '*'" "unix_socket_directories = '/tmp'" 'shared_buffers = 8MB' 'fsync = off' \
					'wal_keep_size = 64MB' 'wal_retrieve_retry_interval = 500ms' 'wal_receiver_timeout = 5s' \
					'dynamic_shared_memory_type = mmap' >>postgresql.conf
				` + more + `
				` + agentPgAs + "/pg_ctl -D " + agentPgData + " -l ../log start; " + agentPgSQL + "'create table t (n int)'"
		},
		primary: agentPgSQL + "'select pg_is_in_recovery()' | grep -qx f",
		write:   agentPgSQL + `"insert into t values ($N)"`,
		read:    agentPgSQL + "'select max(n) from t'",
		kill:    "kill -9 $(head -1 " + agentPgData + "/postmaster.pid)",
	}
}

// playPromoted plays the life of a promoted agent on node1 and node2.
func playPromoted(t *testing.T, p promotable) {
	for _, file := range p.needs {
		if _, err := os.Stat(file); err != nil {
			t.Skipf("%s is not installed (make test-all provides it)", file)
		}
	}
	var own []string
	if p.own != "" {
		if own = []string{p.own}; os.Getuid() != 0 {
			t.Skip("needs root, to run the database as its own user")
		}
	}
	w := form(t, func(o *cluster.Options) { o.Lab.Own = own })
	x := &promotedPlay{promotable: p}
	tell := func(name string, play func(*story)) {
		w.story(name, func(s *story) {
			defer x.neverTwo(s)()
			play(s)
		})
	}
	tell("first start", x.firstStart)
	tell("move", x.move)
	tell("crash", x.crash)
	if tier.Slow {
		tell("killed daemon", x.killedDaemon)
		tell("killed service", x.killedService)
		tell("missed writes", x.missedWrites)
		if p.elects {
			tell("promoted again", x.promotedAgain)
		}
		if p.stall != "" {
			tell("standby", x.standby)
			tell("broken replication", x.brokenReplication)
		}
		if p.restart != "" {
			tell("restarted service", func(s *story) { x.losesService(s, p.restart) })
		}
	}
}

type promotedPlay struct {
	promotable
	written int
}

func (*promotedPlay) does(ctx context.Context, s *story, node, script string) bool {
	out, err := s.Lab.Run(ctx, node, "sh", "-c", script)
	return err == nil && out.Code == 0
}

// neverTwo asks the services themselves until its result is called. One node is asked before and after the other.
func (x *promotedPlay) neverTwo(s *story) (end func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			if x.does(ctx, s, "node1", x.primary) && x.does(ctx, s, "node2", x.primary) && x.does(ctx, s, "node1", x.primary) {
				s.Errorf("node1 and node2 are primaries at once")
				return
			}
			time.Sleep(400 * time.Millisecond)
		}
	})
	return func() { cancel(); wg.Wait() }
}

// pair is the owner and the other node.
func (*promotedPlay) pair(st cluster.Status) (owner, other string) {
	if st.Group("store").Owner == "node1" {
		return "node1", "node2"
	}
	return "node2", "node1"
}

// runsOn waits until the group runs on a node, whose service is the primary and has what was written.
func (x *promotedPlay) runsOn(s *story, node string) {
	s.Helper()
	s.awaitIn(settle, "store runs on "+node, func(st cluster.Status) bool {
		return st.Group("store").State == "running" && st.Group("store").Owner == node
	})
	if !x.does(s.ctx, s, node, x.primary) {
		s.Errorf("the service on %s is no primary", node)
	}
	if x.written > 0 && !x.has(s, node) {
		s.Errorf("%s lacks write %d", node, x.written)
	}
}

func (x *promotedPlay) has(s *story, node string) bool {
	return x.does(s.ctx, s, node, fmt.Sprintf(`[ "$(%s)" = %d ]`, x.read, x.written))
}

// replicates waits until both nodes are in the set, and writes.
func (x *promotedPlay) replicates(s *story) {
	s.Helper()
	owner, other := x.pair(s.well())
	if x.write == "" {
		return
	}
	x.written++
	s.on(owner, "sh", "-c", "N="+strconv.Itoa(x.written)+"; "+x.write)
	if !x.lossless {
		x.until(s, other+" has the write", func() bool { return x.has(s, other) })
	}
}

func (*promotedPlay) until(s *story, what string, ok func() bool) {
	s.Helper()
	s.must(cluster.Until(s.ctx, settle, func() (string, error) {
		if ok() {
			return "", nil
		}
		return what, nil
	}))
}

// returns brings a former primary back as a replica.
func (x *promotedPlay) returns(s *story, node string, refused bool) {
	s.Helper()
	if refused && x.mend != "" {
		x.until(s, "status says why "+node+" does not start", func() bool {
			out, err := s.Ask(s.ctx, node, "status")
			return err == nil && strings.Contains(out.Stdout, x.refusal)
		})
		s.picket(node, "node", "maintenance", node) // a start in the middle of the copy would write into it
		s.on(node, "sh", "-ec", x.mend)
		s.picket(node, "node", "online", node)
	}
	x.replicates(s)
}

func (x *promotedPlay) firstStart(s *story) {
	for _, n := range []string{"node1", "node2"} {
		if x.prepare != nil {
			s.on(n, "sh", "-ec", x.prepare(n))
		}
	}
	list := []string{x.entry + ", promote: true, monitor: 2s, start_timeout: 2m, stop_timeout: 2m", "ip: " + storeAddr + "/24, interface: eth0"}
	if x.own == agentPgHome { // the last writes go to the standby by this address
		slices.Reverse(list)
	}
	s.must(s.Apply(s.ctx, clusterFile(s.Nodes, "", "")+"  store:\n    nodes: [node1, node2]\n    resources:\n"+
		"      - {"+list[0]+"}\n      - {"+list[1]+"}\n"))
	x.runsOn(s, "node1")
	x.replicates(s)
	s.noFence()
}

func (x *promotedPlay) move(s *story) {
	owner, other := x.pair(s.before)
	s.picket("node3", "group", "move", "store", "--to", other)
	x.runsOn(s, other)
	x.returns(s, owner, false) // the agent has not promoted it, and so has left no lock
	s.noFence()
}

func (x *promotedPlay) crash(s *story) {
	owner, other := x.pair(s.before)
	s.must(s.Lab.Power(s.ctx, owner, false))
	x.runsOn(s, other)
	s.mend()
	x.returns(s, owner, true)
}

// killedDaemon: the next daemon takes the primary as it runs.
func (x *promotedPlay) killedDaemon(s *story) {
	owner, _ := x.pair(s.before)
	s.must(s.Lab.Kill(s.ctx, owner))
	s.must(s.Lab.StartDaemon(s.ctx, owner))
	s.await(owner+" is back", func(st cluster.Status) bool {
		return st.NodeNamed(owner).Incarnation != s.before.NodeNamed(owner).Incarnation
	})
	x.runsOn(s, owner)
	x.replicates(s)
	if now := s.well().Group("store"); now.Epoch != s.before.Group("store").Epoch {
		s.Errorf("it was promoted anew, at epoch %d", now.Epoch)
	}
	s.noFence()
}

// killedService: a primary that has crashed may come back empty, so the other node takes over.
func (x *promotedPlay) killedService(s *story) { x.losesService(s, x.kill) }

func (x *promotedPlay) losesService(s *story, script string) {
	owner, other := x.pair(s.before)
	s.on(owner, "sh", "-c", script)
	if x.mayRestart {
		x.until(s, "a server is the primary again", func() bool {
			if x.does(s.ctx, s, owner, x.primary) {
				owner, other = other, owner
				return true
			}
			return x.does(s.ctx, s, other, x.primary)
		})
	}
	x.runsOn(s, other)
	s.picket(other, "group", "cleanup", "store")
	x.returns(s, owner, !x.demotes)
	s.noFence()
}

// missedWrites: a node that was away is not promoted, whatever score it gives itself.
func (x *promotedPlay) missedWrites(s *story) {
	owner, other := x.pair(s.before)
	s.must(s.Lab.Power(s.ctx, other, false))
	x.until(s, other+" leaves the set", func() bool { return strings.Contains(s.told(), "COPY_BEHIND") })
	if x.write != "" {
		x.written++
		s.on(owner, "sh", "-c", "N="+strconv.Itoa(x.written)+"; "+x.write)
	}
	s.picket(owner, "node", "standby", owner)
	s.await("nobody has store", func(st cluster.Status) bool { return st.Group("store").Owner == "" })
	s.mend()
	s.await("store waits", func(st cluster.Status) bool { return st.Group("store").State == "held" })
	s.stays("nobody has store", 9*time.Second, func(st cluster.Status) bool { return st.Group("store").Owner == "" })
	s.picket(owner, "node", "online", owner)
	x.runsOn(s, owner)
	x.replicates(s)
}

// promotedAgain checks that a demoted primary is promoted again while the only other in-sync replica is on standby.
func (x *promotedPlay) promotedAgain(s *story) {
	owner, other := x.pair(s.before)
	s.picket(owner, "node", "standby", other)
	s.picket(owner, "node", "standby", owner)
	s.await("nobody has store", func(st cluster.Status) bool { return st.Group("store").Owner == "" })
	s.picket(owner, "node", "online", owner)
	x.runsOn(s, owner)
	s.picket(owner, "node", "online", other)
	x.replicates(s)
	s.noFence()
}

func (x *promotedPlay) standby(s *story) {
	owner, other := x.pair(s.before)
	s.picket(owner, "node", "standby", owner)
	x.runsOn(s, other)
	s.picket(owner, "node", "online", owner)
	x.returns(s, owner, false)
	s.noFence()
}

// brokenReplication checks that a replica which has stopped replicating cannot be promoted until it is repaired.
func (x *promotedPlay) brokenReplication(s *story) {
	owner, other := x.pair(s.before)
	s.on(other, "sh", "-c", x.stall)
	x.written++
	s.on(owner, "sh", "-c", "N="+strconv.Itoa(x.written)+"; "+x.write)
	x.until(s, other+" leaves the in-sync set", func() bool { return strings.Contains(s.told(), "COPY_BEHIND") })
	if out, err := s.Ask(s.ctx, owner, "group", "move", "store", "--to", other); err != nil || out.Code == 0 {
		s.Errorf("a move to the broken replica was not refused: %v %s", err, out.Stdout)
	}
	s.on(other, "sh", "-c", x.resume)
	x.replicates(s)
	s.noFence()
}
