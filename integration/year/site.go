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

var nodes = []string{"node1", "node2", "node3"}

// stopTimeout is the time that the cluster file gives each group to stop.
const stopTimeout = 12 * time.Second

// group is a service with its address.
type group struct {
	name, address string
	port          int
	nodes         []string // the most preferred first
	// script starts it, as seen below /etc/picket; resources is how the cluster file names it and the address.
	script, text, resources string
	// after is the group that it needs.
	after    string
	failback bool
	// writesOut is how long it takes to end.
	writesOut time.Duration
}

var (
	//go:embed site/unit.sh
	unit string
	//go:embed site/common.sh
	common string
	//go:embed site/web.sh
	webScript string
	//go:embed site/db.sh
	dbScript string
	//go:embed site/app.sh
	appScript string
)

const checks = "monitor: {interval: 1s, timeout: 2s}"

var groups = []group{
	{
		name: "web", address: "192.168.60.200", port: 8000, nodes: []string{"node1", "node2", "node3"},
		script: "scripts/web", text: webScript,
		resources: "ADDRESS, {script: /etc/picket/scripts/web, CHECKS}",
	},
	{
		name: "db", address: "192.168.60.201", port: 8001, nodes: []string{"node2", "node3", "node1"},
		script: "ocf/resource.d/year/db", text: dbScript, writesOut: 1500 * time.Millisecond,
		resources: "{ocf: 'year:db', CHECKS}, ADDRESS",
	},
	{
		name: "app", address: "192.168.60.202", port: 8002, nodes: []string{"node1", "node3", "node2"},
		script: "scripts/app", text: appScript, after: "db", failback: true,
		resources: "ADDRESS, {script: /etc/picket/scripts/app, style: heartbeat, CHECKS}",
	},
}

// allGroups is groups and the PostgreSQL group.
var allGroups = append(slices.Clip(groups), pgGroup)

func groupNamed(name string) *group {
	if i := slices.IndexFunc(allGroups, func(g group) bool { return g.name == name }); i >= 0 {
		return &allGroups[i]
	}
	return nil
}

// source is the text of the group's script.
func (g *group) source() string {
	return strings.Replace(g.text, "#COMMON\n", "NAME="+g.name+"\n"+common, 1)
}

// program is what the script starts, as seen below /etc/picket, and its text.
func (g *group) program() (path, text string) {
	return "opt/" + g.name, fmt.Sprintf("#!/bin/sh\nexec %s/%sd\n", nodeBin, g.name)
}

// byHand is the command line with which a person runs actions of the group's script.
func (g *group) byHand(actions ...string) string {
	return fmt.Sprintf("for a in %s; do BY_HAND=1 /etc/picket/%s $a; done", strings.Join(actions, " "), g.script)
}

// Where a node finds what all share.
const (
	nodeBin    = netlab.NodeLabDir + "/bin"
	nodeShared = netlab.NodeLabDir + "/shared"
)

// clusterFile is what the cluster file says; edits change it for a while.
type clusterFile struct {
	members []string
	timing  string
	comment string
	alerts  string
	// pgVersion is the version of PostgreSQL, or "" if the file does not have that group.
	pgVersion string
	// bmc names the node whose BMC is written in place of a node's own.
	bmc map[string]string
	// By group: the node that it lacks, the keys of its check, one more resource.
	without, checks, more map[string]string
	// extra are further groups.
	extra []string
}

func (f clusterFile) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s\ncluster: demo\ntiming: %s\nnodes:\n", f.comment, f.timing)
	for _, n := range f.members {
		of := n
		if f.bmc[n] != "" {
			of = f.bmc[n]
		}
		fmt.Fprintf(&b, "  %s:\n    fence:\n      - ipmitool: -I lanplus -H %s-bmc -U %s -f /etc/picket/%s.bmc -C 17 -L OPERATOR\n",
			n, of, netlab.BMCUser, n)
	}
	if f.alerts != "" {
		fmt.Fprintf(&b, "alerts: %s\n", f.alerts)
	}
	b.WriteString("groups:\n")
	for _, g := range allGroups {
		check, startTimeout := checks, "10s"
		if g.name == pg {
			if f.pgVersion == "" {
				continue
			}
			// These are the defaults for a postgresql resource.
			check, startTimeout = "monitor: 500ms", "20s"
			g.resources = "{postgresql: " + f.pgVersion + "/main, max_loss: 0, CHECKS}, ADDRESS"
		}
		own := slices.DeleteFunc(slices.Clone(g.nodes), func(n string) bool {
			return !slices.Contains(f.members, n) || n == f.without[g.name]
		})
		if f.checks[g.name] != "" {
			check = f.checks[g.name]
		}
		list := strings.NewReplacer("ADDRESS", addressResource(g.address, netlab.LinkPublic), "CHECKS", check).Replace(g.resources)
		if f.more[g.name] != "" {
			list += ", " + f.more[g.name]
		}
		fmt.Fprintf(&b, "  %s:\n    nodes: [%s]\n    resources: [%s]\n    start_timeout: %s\n    stop_timeout: %s\n    failback: %t\n",
			g.name, strings.Join(own, ", "), list, startTimeout, stopTimeout, g.failback)
		if g.after != "" {
			fmt.Fprintf(&b, "    after: %s\n", g.after)
		}
	}
	for _, g := range f.extra {
		fmt.Fprintf(&b, "  %s\n", g)
	}
	return b.String()
}

func addressResource(address, nic string) string {
	return fmt.Sprintf("{ip: %s/24, interface: %s}", address, nic)
}
