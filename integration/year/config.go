package main

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
)

// This file defines the cluster under test: three machines, and three services that each have a virtual IP.

var nodeNames = []string{"node1", "node2", "node3"}

// stopTimeout is the stop_timeout of every group.
const stopTimeout = 12 * time.Second

// expiryGroupName is the group that fails over without fencing in a scenario with the line "expiry".
const expiryGroupName = "web"

// A groupSpec describes a resource group that consists of a service and its virtual IP.
type groupSpec struct {
	name, address string
	port          int
	nodes         []string // in order of preference
	// script is the path of the service's script relative to /etc/picket, and scriptTemplate is its text
	// without the common part. resources is the template for the group's resources in the cluster
	// configuration.
	script, scriptTemplate, resources string
	// after names the group that this one depends on.
	after    string
	failback bool
	// shutdownTime is how long the service takes to exit after SIGTERM.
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

// scriptGroups are the groups whose services are managed by the scripts in the site directory.
var scriptGroups = []groupSpec{
	{
		name: "web", address: "192.168.60.200", port: 8000, nodes: []string{"node1", "node2", "node3"},
		script: "scripts/httpd", scriptTemplate: webScript,
		resources: "ADDRESS, {script: /etc/picket/scripts/httpd, CHECKS}",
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

// allGroups is scriptGroups plus the PostgreSQL group.
var allGroups = append(slices.Clip(scriptGroups), pgGroup)

func findGroup(name string) *groupSpec {
	if i := slices.IndexFunc(allGroups, func(g groupSpec) bool { return g.name == name }); i >= 0 {
		return &allGroups[i]
	}
	return nil
}

// scriptText returns the complete text of the group's script.
func (g *groupSpec) scriptText() string {
	return strings.Replace(g.scriptTemplate, "#COMMON\n", "NAME="+g.name+"\n"+commonScript, 1)
}

// program returns the path, relative to /etc/picket, and the text of the program that the group's script
// starts.
func (g *groupSpec) program() (path, text string) {
	return "opt/" + g.name, fmt.Sprintf("#!/bin/sh\nexec %s/%sd\n", nodeBin, g.name)
}

// manualCommand returns the command line with which an administrator runs actions of the group's script
// directly.
func (g *groupSpec) manualCommand(actions ...string) string {
	return fmt.Sprintf("for a in %s; do BY_HAND=1 /etc/picket/%s $a; done", strings.Join(actions, " "), g.script)
}

// The paths at which a node sees the lab's programs and the shared directory.
const (
	nodeBin    = netlab.NodeLabDir + "/bin"
	nodeShared = netlab.NodeLabDir + "/shared"
)

// A clusterConfig holds the variable parts of the cluster configuration, which events change temporarily.
type clusterConfig struct {
	members []string
	timing  string
	comment string
	alerts  []string
	expiry  bool // as in scenario
	// pgVersion is the version of PostgreSQL, or "" if the configuration does not have that group.
	pgVersion string
	// bmc maps a node to another node whose BMC is configured in place of its own.
	bmc map[string]string
	// These map a group to a node that it may not use, to its health check settings, and to an additional
	// resource.
	excludedNode, monitor, extraResource map[string]string
	// extraGroups holds the YAML of additional groups.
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
	if len(f.alerts) > 0 {
		fmt.Fprintf(&b, "alerts: [%s]\n", strings.Join(f.alerts, ", "))
	}
	b.WriteString("groups:\n")
	for _, g := range allGroups {
		check, startTimeout := defaultMonitor, "10s"
		if g.name == pgGroupName {
			if f.pgVersion == "" {
				continue
			}
			// These are the defaults for a postgresql resource. The group can have two nodes, and must then write with one.
			check, startTimeout = "monitor: 500ms", "20s"
			g.resources = "{postgresql: " + f.pgVersion + "/main, min_standbys: 0, CHECKS}, ADDRESS"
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
		if f.expiry && g.name == expiryGroupName {
			b.WriteString("    proof: expiry\n")
		}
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
