//go:build integration && slow

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/internal/overlap"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	agentPort       = 8003
	otherGroupPort  = 8004
	containerPort   = 8080 // forwarded to a container that runs on every node, outside any group
	dbPort          = 5432
	forwardedDBPort = 15432
)

// startContainer runs the server in a network namespace of its own, and forwards ports as Docker does.
const startContainer = `setsid unshare -n ` + observedServer + ` 8080 </dev/null >/dev/null 2>&1 &
echo $! >/run/container.pid
while [ "$(readlink /proc/$!/ns/net)" = "$(readlink /proc/$$/ns/net)" ]; do sleep 0.02; done
ip link add ct0 type veth peer name inner netns $!
gateway=172.18.0.1${PICKET_LAB_NODE#node} # The lab reports any address that two nodes have.
ip address add $gateway/24 dev ct0; ip link set ct0 up
nsenter -t $! -n sh -ec "ip address add 172.18.0.2/24 dev inner; ip link set inner up; ip route add default via $gateway"
echo 1 >/proc/sys/net/ipv4/ip_forward
nft 'table ip ports {
	chain in { type nat hook prerouting priority -100
		fib daddr type local meta l4proto { tcp, udp } th dport 8080 dnat to 172.18.0.2
		fib daddr type local tcp dport 15432 redirect to 5432
	}
	chain out { type nat hook postrouting priority 100; ip saddr 172.18.0.2 masquerade; }
}'`

// A serviceCluster runs a script and an OCF agent in the group web, and optionally PostgreSQL in the group db. Each of
// serviceNodes also has a container, an unmanaged server, and a group of its own whose deadline covers only an address.
type serviceCluster struct {
	*testCluster
	db      *dbCluster // nil without PostgreSQL
	groups  []string
	covered bool // false if the nodes have no cgroups
}

func newServiceCluster(t *testing.T, covered, withDB bool) *serviceCluster {
	requirePrograms(t, "/usr/lib/ocf/resource.d/heartbeat/Dummy", "nsenter")
	c := &serviceCluster{groups: []string{cluster.WebGroup}, covered: covered}
	options := func(o *cluster.Options) {
		withCgroups(o)
		o.Lab.Cgroups = covered
	}
	if withDB {
		c.db = newDBClusterWith(t, options, serviceNodes...)
		c.testCluster, c.groups = c.db.testCluster, append(c.groups, "db")
	} else {
		c.testCluster = newCluster(t, options)
	}
	s := &scenario{Cluster: c.Cluster, T: t, ctx: t.Context()}
	if covered {
		c.requireServiceDeadline()
	} else {
		s.awaitArmedOn(serviceNodes)
	}
	s.installServers()
	s.setFileOnAllNodes("ocf/lab/server", overlap.Script(observedServer, agentPort))
	for _, n := range serviceNodes {
		s.setFileOnAllNodes("scripts/"+n, overlap.Script(observedServer, otherGroupPort))
		s.runOn(n, "sh", "-ec", "mount --bind /etc/picket/ocf /usr/lib/ocf/resource.d\n"+startContainer)
	}
	if withDB {
		c.database(s).runScript("node1", "as psql -c '"+overlap.CreateMarker+"'")
	}
	s.applyConfig(c.configFile())
	return c
}

func (c *serviceCluster) database(s *scenario) *dbScenario { return &dbScenario{scenario: s, db: c.db} }

func (c *serviceCluster) configFile() string {
	file := serviceClusterFile(scriptResource + "      - ocf: lab:server\n        may_run_twice: true\n")
	for i, n := range serviceNodes {
		file += fmt.Sprintf("  only-%s:\n    nodes: [%[1]s]\n    proof: expiry\n    resources:\n      - {script: /etc/picket/scripts/%[1]s, clone: true}\n", n) +
			ipResource(fmt.Sprintf("192.168.60.%d/24", 211+i))
	}
	if c.db != nil {
		_, group, _ := strings.Cut(c.db.configFile(", pg_hba: [host postgres postgres samenet trust], may_run_twice: "+fmt.Sprint(!c.covered)), "\n  db:\n")
		file += "  db:\n    proof: replication\n" + group
	}
	return file
}

// awaitReady waits until the groups could fail over, and checks that no acknowledged row is missing.
func (c *serviceCluster) awaitReady(s *scenario) {
	s.Helper()
	if c.db != nil {
		db := c.database(s)
		db.awaitInSync()
		lost, _ := db.lostRows()
		if len(lost) > 0 {
			s.Errorf("acknowledged rows are missing: %v", lost)
		}
	}
	if c.covered {
		s.awaitCovered(c.groups...)
	}
}

// serviceClients are the clients of one scenario.
type serviceClients struct {
	near  overlap.Client // stays connected to the owner in a partition
	far   overlap.Client // is on the side that has quorum
	local overlap.Client // is on the owner
}

func (s *scenario) newServiceClients() serviceClients {
	return serviceClients{s.clientOn(netlab.Client), s.clientOn("node3"), s.clientOn(s.owner)}
}

// watchWeb connects all clients to the servers on the given ports and to the container.
func (s *scenario) watchWeb(c serviceClients, ports ...int) *overlap.Observer {
	o := overlap.New(s)
	for _, port := range ports {
		s.watchServer(o, c.near, port)
		s.watchServer(o, c.far, port)
		o.Watch(c.local, "::1", port, overlap.Stream, overlap.NewStreams)
	}
	for _, client := range []overlap.Client{c.near, c.far} {
		o.Watch(client, cluster.VIP, containerPort, overlap.Stream, overlap.NewStreams, overlap.Datagrams)
	}
	o.AwaitServed(s.owner)
	return o
}

// watchDB connects the clients to PostgreSQL on the owner, by the node's address and by the virtual IP, if there is one.
func (s *scenario) watchDB(c serviceClients, vip string) *overlap.Observer {
	o := overlap.New(s)
	for _, client := range []overlap.Client{c.near, c.far} {
		o.Watch(client, s.publicAddr(s.owner), dbPort, overlap.Session, overlap.NewSessions)
		if vip != "" {
			o.Watch(client, vip, dbPort, overlap.Session, overlap.NewSessions)
			o.Watch(client, vip, forwardedDBPort, overlap.Session, overlap.NewSessions)
		}
	}
	o.WatchSuccessor(c.far, s.publicAddr(otherServiceNode(s.owner)), dbPort, overlap.Session)
	o.WatchSuccessor(c.far, s.publicAddr(otherServiceNode(s.owner)), dbPort, overlap.NewSessions) // in case the standby restarts
	o.AwaitServed(s.owner)
	return o
}

// watchGroups returns an observer for each of c.groups, once all their clients are served.
func (c *serviceCluster) watchGroups(s *scenario, clients serviceClients) map[string]*overlap.Observer {
	observers := map[string]*overlap.Observer{cluster.WebGroup: s.watchWeb(clients, scriptPort, agentPort)}
	if c.db != nil {
		observers["db"] = s.watchDB(clients, dbAddress)
	}
	return observers
}

// advanceMarker commits a new value on node, after which every older value is outdated.
func (s *scenario) advanceMarker(node string) (marker int, committed time.Time) {
	marker, err := strconv.Atoi(strings.TrimSpace(s.runOn(node, "psql", "-XAtq", "-U", "postgres", "-h", s.publicAddr(node), "-c", overlap.AdvanceMarker)))
	s.must(err)
	return marker, time.Now()
}

// pinClientToOwner makes the lab's client keep sending to the owner, as if it missed every announcement of a virtual IP.
func (s *scenario) pinClientToOwner() (unpin func()) {
	for _, vip := range []string{cluster.VIP, dbAddress} {
		s.runOnClient("ip", "neighbour", "replace", vip, "dev", "eth0", "lladdr", netlab.MAC(s.NodeIndex(s.owner), netlab.LinkPublic))
	}
	return func() { s.runOnClient("ip", "neighbour", "flush", "dev", "eth0", "nud", "permanent") }
}

// An ownerFault deposes the owner while its machine and its services keep running.
type ownerFault struct {
	name      string
	partition netlab.Direction // "" for none
	signal    string           // for the daemon: "KILL", "STOP" or ""
}

var (
	partitionFault = ownerFault{name: "partition", partition: netlab.Both}
	killFault      = ownerFault{name: "kill", signal: "KILL"}
	freezeFault    = ownerFault{name: "freeze", signal: "STOP"}
	ownerFaults    = []ownerFault{
		partitionFault, killFault, freezeFault,
		{"partition-and-kill", netlab.Both, "KILL"},
		{"partition-and-freeze", netlab.Both, "STOP"},
		{"one-way-partition", netlab.In, ""},
	}
)

func (f ownerFault) inject(s *scenario) {
	if f.partition != "" {
		s.separateFromPeers(s.owner, f.partition)
	}
	switch f.signal {
	case "KILL":
		s.must(s.Lab.Kill(s.ctx, s.owner))
	case "STOP":
		s.must(s.Lab.PauseDaemon(s.ctx, s.owner))
	}
}
