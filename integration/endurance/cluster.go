package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	// voters is the number of Raft votes: three nodes, or two nodes and the witness vote.
	voters        = 3
	metricsPort   = 6941
	dummyAgent    = "/usr/lib/ocf/resource.d/heartbeat/Dummy"
	statefulAgent = "/usr/lib/ocf/resource.d/heartbeat/Stateful"
	// replicatedGroup has a promotable agent, and clonedGroup has a service that runs on every node.
	replicatedGroup, clonedGroup = "replicated", "cloned"
)

var (
	// The daemons of measuredNodes must run for the whole test. Faults that end a daemon are injected only into
	// victim.
	measuredNodes = []string{"node1", "node2"}
	victim        = "node3"
	nodes         = []string{"node1", "node2", victim}
	// witnessStore is where a two-node cluster stores its witness vote. It is empty for three nodes.
	witnessStore string
	// Each of serviceGroups runs a process. Each of addressGroups has only a virtual IP, so it is cheap to move
	// and its moves fill the Raft log.
	serviceGroups = []string{"svc-a", "svc-b", "svc-c"}
	addressGroups = []string{cluster.WebGroup, "ip-1", "ip-2", "ip-3", "ip-4", "ip-5", "ip-6", "ip-7", "ip-8", "ip-9", "ip-10", "ip-11"}
	groups        = slices.Concat(serviceGroups, addressGroups, []string{replicatedGroup, clonedGroup})
)

// useTwoNodes selects a two-node cluster that stores its witness vote in the BMCs. Every loss of the victim then makes
// the other node take the vote. It must be called before the cluster is formed.
func useTwoNodes() {
	measuredNodes, victim, nodes, witnessStore = []string{"node1"}, "node2", []string{"node1", "node2"}, "bmc"
}

// timing tolerates slow nodes, so that a busy machine does not cause a measured daemon to be fenced. Its Raft
// timeouts are short, so that a brief pause of the leader causes an election.
const timing = `timing: {profile: cautious, drain: 1s, raft_heartbeat: 400ms, raft_election: 400ms, raft_lease: 200ms}
heartbeat: {dead: 4s}`

// serviceScript is the init script of the test services. Creating /run/NAME.fail makes the next start fail.
// Each file /run/NAME.hang* makes one health check hang.
const serviceScript = `#!/bin/sh
at=/run/${0##*/}
runs() { [ -e $at.pid ] && read pid <$at.pid && kill -0 $pid 2>/dev/null; }
case $1 in
start)
	[ -e $at.fail ] && { rm $at.fail; echo "told to fail" >&2; exit 1; }
	runs && exit 0
	sleep 1000000 </dev/null >/dev/null 2>&1 &
	echo $! >$at.pid ;;
stop)
	runs && kill $pid
	rm -f $at.pid $at.hang* ;;
status)
	for f in $at.hang*; do [ -e $f ] && { rm $f; sleep 60; }; done
	runs || exit 3 ;;
esac
exit 0
`

// clusterConfigText returns a cluster configuration with the permanent groups and one temporary group for each given
// number. Callers never reuse a number, so no name or address is used twice.
func clusterConfigText(temporary ...int) string {
	head, _, _ := strings.Cut(cluster.ConfigText(nodes, "", ""), "groups:\n")
	var b strings.Builder
	b.WriteString(strings.Replace(head, "timing: fast", timing, 1))
	b.WriteString("alerts:\n  - program: /etc/picket/scripts/alert\ngroups:\n")
	group := func(name string, i int, address string) {
		first := i % len(nodes)
		// A stop that is slow on a busy machine must not cause the node to be fenced.
		fmt.Fprintf(&b, "  %s:\n    nodes: [%s]\n    on_stop_fail: block\n    restarts: 2 in 1m\n    resources:\n",
			name, strings.Join(slices.Concat(nodes[first:], nodes[:first]), ", "))
		fmt.Fprintf(&b, "      - {ip: %s, interface: eth0}\n", address)
	}
	for i, name := range addressGroups {
		group(name, i, fmt.Sprintf("192.168.60.%d/24", 200+i))
	}
	for i, name := range serviceGroups {
		group(name, i, fmt.Sprintf("192.168.60.%d/24", 180+i))
		fmt.Fprintf(&b, "      - {script: /etc/picket/scripts/%s, monitor: {interval: 2s, timeout: 1s}}\n", name)
	}
	group(replicatedGroup, 0, "192.168.60.190/24")
	b.WriteString("      - {ocf: \"heartbeat:Stateful\", promote: true, monitor: 5s, params: {state: /run/stateful}}\n")
	fmt.Fprintf(&b, "  %s:\n    nodes: [%s]\n    resources:\n", clonedGroup, strings.Join(nodes, ", "))
	fmt.Fprintf(&b, "      - {script: /etc/picket/scripts/%s, clone: true, monitor: {interval: 2s, timeout: 1s}}\n", clonedGroup)
	for _, n := range temporary {
		name := fmt.Sprintf("passing-%d", n)
		group(name, n, fmt.Sprintf("%s/32", netip.AddrFrom4([4]byte{10, 99, byte(n / 250), byte(1 + n%250)})))
		if n%2 == 0 {
			fmt.Fprintf(&b, "      - {ocf: \"heartbeat:Dummy\", name: %s, monitor: 10s}\n", name)
		}
	}
	return b.String()
}

// configPath returns the path in the lab directory of a file in a node's /etc/picket.
func configPath(lab, node, name string) string { return filepath.Join(lab, "nodes", node, "etc", name) }

// formCluster creates the lab and forms the cluster. It requires the OCF agents of the resource-agents package.
func formCluster(ctx context.Context, o options) (*harness.Testbed, error) {
	for _, agent := range []string{dummyAgent, statefulAgent} {
		if _, err := os.Stat(agent); err != nil {
			return nil, fmt.Errorf("%w: the package resource-agents is required: %w", netlab.ErrUnsupported, err)
		}
	}
	dir := filepath.Join(o.out, "lab")
	var failed error
	return harness.FormCluster(ctx, dir, cluster.Options{
		Lab:          netlab.Options{Picket: o.picket, Nodes: nodes, EchoEvery: 500 * time.Millisecond},
		File:         clusterConfigText(),
		WitnessStore: witnessStore,
		// Provision each node after init or join and before its daemon starts. Doing so later would require a
		// reload.
		OnCommand: func(node string, argv []string, _ netlab.Output) {
			if argv[1] == "init" || argv[1] == "join" {
				failed = errors.Join(failed, provisionNode(dir, node))
			}
		},
		BeforeApply: func(context.Context, *cluster.Cluster) error { return failed },
	})
}

func metricsAddr(node string) string {
	return fmt.Sprintf("%s:%d", netlab.Addr(slices.Index(nodes, node), netlab.LinkPublic), metricsPort)
}

// provisionNode installs the scripts on a node and enables its metrics endpoint.
func provisionNode(lab, node string) error {
	file, err := os.ReadFile(configPath(lab, node, "node.yaml"))
	if err != nil {
		return err
	}
	err = errors.Join(
		os.WriteFile(configPath(lab, node, "node.yaml"), fmt.Appendf(file, "metrics: %s\n", metricsAddr(node)), 0o644),
		os.MkdirAll(configPath(lab, node, "scripts"), 0o755),
		os.WriteFile(configPath(lab, node, "scripts/alert"), []byte("#!/bin/sh\necho \"$PICKET_alert_code\" >>/etc/picket/alerts.log\n"), 0o755))
	for _, name := range slices.Concat(serviceGroups, []string{clonedGroup}) {
		err = errors.Join(err, os.WriteFile(configPath(lab, node, "scripts/"+name), []byte(serviceScript), 0o755))
	}
	return err
}

// restoreHealth undoes the remaining effects of the steps, as an operator would, and waits until the cluster is
// healthy.
func restoreHealth(ctx context.Context, bed *harness.Testbed) error {
	var err error
	for range 4 { // Commands may be refused while a node recovers, so only the final status counts.
		_ = bed.Lab.Heal(ctx, "", "")
		_ = restartAndAwaitVictim(ctx, bed)
		_ = bed.Apply(ctx, clusterConfigText()) // An invalid configuration may have been accepted while a node was unreachable.
		for _, n := range nodes {
			_, _ = bed.PicketQuiet(ctx, measuredNodes[0], "node", "online", n)
			_, _ = bed.PicketQuiet(ctx, measuredNodes[0], "fence", "test", n)
		}
		for _, g := range groups {
			for _, verb := range []string{"manage", "unban", "cleanup", "start"} {
				_, _ = bed.PicketQuiet(ctx, measuredNodes[0], "group", verb, g)
			}
		}
		if _, err = bed.AwaitHealthy(ctx, 45*time.Second); err == nil {
			break
		}
	}
	return err
}
