//go:build integration

package e2e

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/tier"
)

func (s *scenario) publicAddr(node string) string {
	return netlab.Addr(s.NodeIndex(node), netlab.LinkPublic).String()
}

// stopwatchScript runs on the client. It polls the host $1 until that is the leader, then polls the virtual IP
// $2 until a leader answers there, and prints the delay in milliseconds.
const stopwatchScript = `leads() { %s; }
until leads $1; do sleep 0.01; done
from=$(date +%%s%%N)
until leads $2; do sleep 0.01; done
echo $(( ($(date +%%s%%N) - from) / 1000000 ))`

// measureFollowDelay calls elect, which must make the node to the service's leader. It returns the number of
// milliseconds from then until a client finds the leader at the virtual IP. leaderCheck is a shell command that
// succeeds if the host $1 is the leader.
func (s *scenario) measureFollowDelay(leaderCheck, to string, elect func()) int {
	s.Helper()
	result := make(chan string, 1)
	go func() {
		out, err := s.Lab.Run(s.ctx, netlab.Client, "sh", "-c", fmt.Sprintf(stopwatchScript, leaderCheck), "-", s.publicAddr(to), cluster.VIP)
		result <- fmt.Sprint(out.Stdout, out.Stderr, err)
	}()
	elect()
	s.awaitWebOwner(isNode(to))
	text := <-result
	ms, err := strconv.Atoi(strings.Fields(text)[0])
	if err != nil {
		s.Fatalf("the client says: %s", text)
	}
	return ms
}

// measureLeaderChanges switches the service's leader between node1 and node2 and logs how quickly the virtual
// IP follows. It switches once, or ten times in the slow tier.
func (s *scenario) measureLeaderChanges(leaderCheck string, elect func(from, to string)) {
	s.Helper()
	var times []int
	for range tier.Rounds(1, 10) {
		from := s.awaitWebOwner(isNotNode(""))
		to := map[bool]string{true: "node2", false: "node1"}[from == "node1"]
		times = append(times, s.measureFollowDelay(leaderCheck, to, func() { elect(from, to) }))
	}
	slices.Sort(times)
	s.Logf("ms from the new leader's word to its answer at the address: %v; load %s", times, s.readNodeFile("node1", "/proc/loadavg"))
	s.assertNoFencing()
}

// prependResource returns the cluster configuration file with entry inserted as the first resource of its first
// group.
func prependResource(file, entry string) string {
	return strings.Replace(file, "    resources:\n", "    resources:\n      - "+entry+"\n", 1)
}

const (
	redisLeaderCheck = `timeout 0.2 redis-cli -h $1 role 2>/dev/null | grep -qx master`
	startRedis       = `redis-server --daemonize yes --protected-mode no --dir /run --save '' --repl-diskless-sync-delay 0`
	// sentinelScript is the script from docs/how-to/replicated-agents.md.
	sentinelScript = `#!/bin/sh
chosen=$(redis-cli -p 26379 sentinel get-master-addr-by-name "$1" | head -n 1)
[ -n "$chosen" ] && hostname -I | grep -qwF "$chosen" && redis-cli role
`
	startSentinel = `printf 'sentinel monitor main %s 6379 2\nsentinel down-after-milliseconds main 3000\n' >/run/sentinel.conf
redis-server /run/sentinel.conf --sentinel --daemonize yes --protected-mode no`
)

// patroniFile is a format string for a node's Patroni configuration. Its arguments are the node's name, its
// address, the timing (ttl, loop_wait and retry_timeout) and PostgreSQL's binary directory. etcd runs on node3.
const patroniFile = `scope: demo
name: %s
restapi: {listen: "0.0.0.0:8008", connect_address: "%[2]s:8008"}
etcd3: {host: "192.168.60.13:2379"}
bootstrap:
  dcs: {%s, synchronous_mode: true, postgresql: {use_pg_rewind: true}}
  pg_hba: [host all all all trust, host replication all all trust]
  initdb: [no-sync]
postgresql:
  listen: 0.0.0.0:5432
  connect_address: %[2]s:5432
  data_dir: /etc/picket/patroni-data
  bin_dir: %[4]s
  pgpass: /run/pgpass
  parameters: {unix_socket_directories: /run, dynamic_shared_memory_type: mmap}
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
watchdog: {mode: "off"}
`

const (
	patroniDefaultTiming = "ttl: 30, loop_wait: 10, retry_timeout: 10"
	patroniFastestTiming = "ttl: 20, loop_wait: 2, retry_timeout: 3"
	patroniLeaderCheck   = `curl -sf -o /dev/null --connect-timeout 0.1 --max-time 0.5 http://$1:8008/primary`
	// asPostgres is a command prefix that maps the current user to postgres. PostgreSQL refuses to run as root,
	// and a lab node has no other user.
	asPostgres   = "unshare --map-user=postgres --map-group=postgres"
	startPatroni = "setsid " + asPostgres + " patroni /etc/picket/patroni.yml >>/etc/picket/patroni.log 2>&1 &"
	startEtcd    = "setsid etcd --data-dir /etc/picket/etcd --listen-client-urls http://0.0.0.0:2379 " +
		"--advertise-client-urls http://192.168.60.13:2379 >/etc/picket/etcd.log 2>&1 &"
)

// startPatroniCluster starts etcd on node3 and Patroni on node1 and node2, with node1 as the leader.
func (s *scenario) startPatroniCluster(times string) {
	s.Helper()
	s.runOn("node3", "sh", "-c", startEtcd)
	bin := strings.TrimSpace(s.runOn("node1", "sh", "-c", "ls -d /usr/lib/postgresql/*/bin | tail -n 1"))
	for _, n := range []string{"node1", "node2"} {
		s.writeNodeFile(n, "/etc/picket/patroni.yml", fmt.Sprintf(patroniFile, n, s.publicAddr(n), times, bin))
		s.runOn(n, "sh", "-c", startPatroni)
		s.retryShell(n, "curl -sf http://127.0.0.1:8008/health || { tail /etc/picket/patroni.log; false; }")
	}
}

// patroniSwitchover asks Patroni for a switchover as soon as the target is a synchronous standby.
func (s *scenario) patroniSwitchover(from, to string) {
	s.Helper()
	s.retryShell(to, "curl -sf http://127.0.0.1:8008/synchronous")
	s.retryShell(from, fmt.Sprintf(`curl -sf http://127.0.0.1:8008/switchover -d '{"leader":%q,"candidate":%q}'`, from, to))
}
