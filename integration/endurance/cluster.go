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
	// voters counts three nodes, or two nodes and the witness vote.
	voters        = 3
	metricsPort   = 6941
	dummyAgent    = "/usr/lib/ocf/resource.d/heartbeat/Dummy"
	statefulAgent = "/usr/lib/ocf/resource.d/heartbeat/Stateful"
	// replicatedGroup is a group with a promotable agent, and cloned is a group with a service that runs on every node.
	replicatedGroup, clonedGroup = "replicated", "cloned"
)

var (
	// The daemons of the lasting nodes are measured. The victim takes the faults that end a daemon.
	measuredNodes = []string{"node1", "node2"}
	victim        = "node3"
	nodes         = []string{"node1", "node2", victim}
	// witnessStore is where a two-node cluster stores its witness vote. It is empty for three nodes.
	witnessStore string
	// serviceGroups are groups with a process. addresses are groups that cost little to move, and so fill the log.
	serviceGroups = []string{"svc-a", "svc-b", "svc-c"}
	addressGroups = []string{cluster.WebGroup, "ip-1", "ip-2", "ip-3", "ip-4", "ip-5", "ip-6", "ip-7", "ip-8", "ip-9", "ip-10", "ip-11"}
	groups        = slices.Concat(serviceGroups, addressGroups, []string{replicatedGroup, clonedGroup})
)

// useTwoNodes selects a two-node cluster that stores its witness vote in the BMCs. Every loss of the victim then makes
// the other node take the vote. It must be called before the cluster is formed.
func useTwoNodes() {
	measuredNodes, victim, nodes, witnessStore = []string{"node1"}, "node2", []string{"node1", "node2"}, "bmc"
}

// timing is patient with a node, so that a busy machine does not end a daemon that has to last, and impatient with a
// leader, so that a short pause brings another one.
const timing = `timing: {profile: cautious, drain: 1s, raft_heartbeat: 400ms, raft_election: 400ms, raft_lease: 200ms}
heartbeat: {dead: 4s}`

// serviceScript is an init script. A file NAME.fail makes its next start fail, NAME.hang its next three checks hang.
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

// clusterFile has the groups that stay, and passing ones of those numbers: no number comes twice, so neither does a
// name or an address.
func clusterFile(temporary ...int) string {
	head, _, _ := strings.Cut(cluster.ConfigFile(nodes, "", ""), "groups:\n")
	var b strings.Builder
	b.WriteString(strings.Replace(head, "timing: fast", timing, 1))
	b.WriteString("alerts:\n  - program: /etc/picket/scripts/alert\ngroups:\n")
	group := func(name string, i int, address string) {
		first := i % len(nodes)
		// A stop that is late on a busy machine must not cost a node its power.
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

// configPath is where a file of a node's /etc/picket lies in a lab.
func configPath(lab, node, name string) string { return filepath.Join(lab, "nodes", node, "etc", name) }

func formCluster(ctx context.Context, o options) (*harness.Testbed, error) {
	for _, agent := range []string{dummyAgent, statefulAgent} {
		if _, err := os.Stat(agent); err != nil {
			return nil, fmt.Errorf("%w: the package resource-agents is required: %w", netlab.ErrUnsupported, err)
		}
	}
	dir := filepath.Join(o.out, "lab")
	var failed error
	return harness.Form(ctx, dir, cluster.Options{
		Lab:          netlab.Options{Picket: o.picket, Nodes: nodes, EchoEvery: 500 * time.Millisecond},
		File:         clusterFile(),
		WitnessStore: witnessStore,
		// Between init or join and the daemon's start: later it would take a reload.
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

// provisionNode gives a node its scripts, and has it serve metrics.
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

// restoreHealth takes back what the churn has left, as an operator would, and waits until all is well.
func restoreHealth(ctx context.Context, bed *harness.Testbed) error {
	var err error
	for range 4 { // an order may be refused while a node comes back: the status at the end decides
		_ = bed.Lab.Heal(ctx, "", "")
		_ = recoverVictim(ctx, bed)
		_ = bed.Apply(ctx, clusterFile()) // a file that should be refused is taken while a node cannot be asked
		for _, n := range nodes {
			_, _ = bed.PicketQuiet(ctx, measuredNodes[0], "node", "online", n)
			_, _ = bed.PicketQuiet(ctx, measuredNodes[0], "fence", "test", n)
		}
		for _, g := range groups {
			for _, verb := range []string{"manage", "unban", "cleanup", "start"} {
				_, _ = bed.PicketQuiet(ctx, measuredNodes[0], "group", verb, g)
			}
		}
		if _, err = bed.AwaitOK(ctx, 45*time.Second); err == nil {
			break
		}
	}
	return err
}
