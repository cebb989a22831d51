package main

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
)

// The site that lives through the year: three machines, and three services with an address each.

var nodeNames = []string{"node1", "node2", "node3"}

// stopTimeout is the time that the cluster file gives each group to stop.
const stopTimeout = 12 * time.Second

// groupSpec is a service with its address.
type groupSpec struct {
	name, address string
	port          int
	nodes         []string // the most preferred first
	// script starts it, as seen below /etc/picket; resources is how the cluster file names it and the address.
	script, scriptTemplate, resources string
	// after is the group that it needs.
	after    string
	failback bool
	// shutdownTime is how long it takes to end.
	shutdownTime time.Duration
}

var (
	//go:embed site/unit.sh
	unitScript string
	//go:embed site/common.sh
	commonScript string
	//go:embed site/web.sh
	webScript string
	//go:embed site/db.sh
	dbScript string
	//go:embed site/app.sh
	appScript string
)

const defaultMonitor = "monitor: {interval: 1s, timeout: 2s}"

var scriptGroups = []groupSpec{
	{
		name: "web", address: "192.168.60.200", port: 8000, nodes: []string{"node1", "node2", "node3"},
		script: "scripts/web", scriptTemplate: webScript,
		resources: "ADDRESS, {script: /etc/picket/scripts/web, CHECKS}",
	},
	{
		name: "db", address: "192.168.60.201", port: 8001, nodes: []string{"node2", "node3", "node1"},
		script: "ocf/resource.d/year/db", scriptTemplate: dbScript, shutdownTime: 1500 * time.Millisecond,
		resources: "{ocf: 'year:db', CHECKS}, ADDRESS",
	},
	{
		name: "app", address: "192.168.60.202", port: 8002, nodes: []string{"node1", "node3", "node2"},
		script: "scripts/app", scriptTemplate: appScript, after: "db", failback: true,
		resources: "ADDRESS, {script: /etc/picket/scripts/app, style: heartbeat, CHECKS}",
	},
}

// allGroups is groups and the PostgreSQL group.
var allGroups = append(slices.Clip(scriptGroups), pgGroup)

func findGroup(name string) *groupSpec {
	if i := slices.IndexFunc(allGroups, func(g groupSpec) bool { return g.name == name }); i >= 0 {
		return &allGroups[i]
	}
	return nil
}

// scriptText is the text of the group's script.
func (g *groupSpec) scriptText() string {
	return strings.Replace(g.scriptTemplate, "#COMMON\n", "NAME="+g.name+"\n"+commonScript, 1)
}

// program is what the script starts, as seen below /etc/picket, and its text.
func (g *groupSpec) program() (path, text string) {
	return "opt/" + g.name, fmt.Sprintf("#!/bin/sh\nexec %s/%sd\n", nodeBin, g.name)
}

// manualCommand is the command line with which a person runs actions of the group's script.
func (g *groupSpec) manualCommand(actions ...string) string {
	return fmt.Sprintf("for a in %s; do BY_HAND=1 /etc/picket/%s $a; done", strings.Join(actions, " "), g.script)
}

// Where a node finds what all share.
const (
	nodeBin    = netlab.NodeLabDir + "/bin"
	nodeShared = netlab.NodeLabDir + "/shared"
)

// clusterConfig is what the cluster file says; edits change it for a while.
type clusterConfig struct {
	members []string
	timing  string
	comment string
	alerts  string
	// pgVersion is the version of PostgreSQL, or "" if the file does not have that group.
	pgVersion string
	// bmc names the node whose BMC is written in place of a node's own.
	bmc map[string]string
	// By group: the node that it lacks, the keys of its check, one more resource.
	excludedNode, monitor, extraResource map[string]string
	// extraGroups are further groups.
	extraGroups []string
}

func (f clusterConfig) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s\ncluster: demo\ntiming: %s\nnodes:\n", f.comment, f.timing)
	for _, n := range f.members {
		bmcNode := n
		if f.bmc[n] != "" {
			bmcNode = f.bmc[n]
		}
		fmt.Fprintf(&b, "  %s:\n    fence:\n      - ipmitool: -I lanplus -H %s-bmc -U %s -f /etc/picket/%s.bmc -C 17 -L OPERATOR\n",
			n, bmcNode, netlab.BMCUser, n)
	}
	if f.alerts != "" {
		fmt.Fprintf(&b, "alerts: %s\n", f.alerts)
	}
	b.WriteString("groups:\n")
	for _, g := range allGroups {
		check, startTimeout := defaultMonitor, "10s"
		if g.name == pgGroupName {
			if f.pgVersion == "" {
				continue
			}
			// These are the defaults for a postgresql resource.
			check, startTimeout = "monitor: 500ms", "20s"
			g.resources = "{postgresql: " + f.pgVersion + "/main, max_loss: 0, CHECKS}, ADDRESS"
		}
		allowed := slices.DeleteFunc(slices.Clone(g.nodes), func(n string) bool {
			return !slices.Contains(f.members, n) || n == f.excludedNode[g.name]
		})
		if f.monitor[g.name] != "" {
			check = f.monitor[g.name]
		}
		list := strings.NewReplacer("ADDRESS", addressResource(g.address, netlab.LinkPublic), "CHECKS", check).Replace(g.resources)
		if f.extraResource[g.name] != "" {
			list += ", " + f.extraResource[g.name]
		}
		fmt.Fprintf(&b, "  %s:\n    nodes: [%s]\n    resources: [%s]\n    start_timeout: %s\n    stop_timeout: %s\n    failback: %t\n",
			g.name, strings.Join(allowed, ", "), list, startTimeout, stopTimeout, g.failback)
		if g.after != "" {
			fmt.Fprintf(&b, "    after: %s\n", g.after)
		}
	}
	for _, g := range f.extraGroups {
		fmt.Fprintf(&b, "  %s\n", g)
	}
	return b.String()
}

func addressResource(address, nic string) string {
	return fmt.Sprintf("{ip: %s/24, interface: %s}", address, nic)
}
