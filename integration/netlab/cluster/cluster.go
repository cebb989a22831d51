// Package cluster forms a picket cluster in a lab as an administrator would, by running picket's own commands
// on the nodes. It reads the cluster's state through picket's --json output and compares the Raft log with the
// commands that the BMCs received. It also implements the failure scenarios that "picket-lab demo" and the
// end-to-end tests share.
package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
)

const (
	// VIP is the default virtual IP of WebGroup, on eth0.
	VIP = "192.168.60.200"
	// WebGroup is the name of the only resource group in the default cluster configuration.
	WebGroup = "web"
	// ControlSocket is the path of the daemon's control socket on a node.
	ControlSocket = "/run/picket/picket.sock"
	// commandTimeout limits one picket command.
	commandTimeout = 20 * time.Second
	// formTimeout limits each wait while the cluster forms.
	formTimeout = 20 * time.Second
)

// Options configures a cluster.
type Options struct {
	// WitnessStore is the address of the witness store of a two-node cluster, as passed to
	// "picket init --witness".
	WitnessStore string
	// ReplicaNodes lists the nodes that join with the role replica. They must be the last ones of the lab.
	ReplicaNodes []string
	// Lab configures the lab. Its nodes default to node1, node2 and node3. The node Lab.Witness joins as a
	// witness node.
	Lab netlab.Options
	// File is the text of the cluster configuration to apply. If it is empty, Form generates one with
	// ConfigText. If it has "proof: expiry", Form sets Lab.Privileged.
	File string
	// Timing is the timing profile of the generated configuration. It is ignored if File is set.
	Timing string
	// Address returns the address of node i on a link. The default is Lab.Addr, which uses IPv4.
	Address func(i int, link string) netip.Addr
	// VIPs lists the virtual IPs of WebGroup. Outages are measured on the first one. The default is VIP.
	VIPs []netip.Addr
	// Shadow creates the cluster in shadow mode.
	Shadow bool
	// BeforeApply, if not nil, is called just before the configuration is applied. It may, for example, start
	// another cluster manager that serves the VIPs.
	BeforeApply func(ctx context.Context, c *Cluster) error
	// OnCommand, if not nil, is called with every picket command that Form runs on a node, and with its output.
	OnCommand func(node string, argv []string, out netlab.Output)
}

// Cluster is a picket cluster in a lab. It is not safe for concurrent use.
type Cluster struct {
	Lab     *netlab.Lab
	Nodes   []string
	Witness string

	opt          netlab.Options
	replicaNodes []string
	address      func(i int, link string) netip.Addr
	vips         []netip.Addr
	onCommand    func(node string, argv []string, out netlab.Output)
	lastLeader   string
	seenEvents   map[string]Event // every event that any daemon has reported so far
}

// ConfigText returns a cluster configuration for the lab's nodes. It has the fast timing profile, a BMC in
// ipmitool notation for each member, and one group with the VIP. Quarantine is off, because a lab kills its
// nodes on purpose. extra is appended to the group and must be indented like the group's keys, as in
// "    failback: true\n".
func ConfigText(nodes []string, witness, extra string) string {
	var b strings.Builder
	b.WriteString("cluster: demo\ntiming: fast\nquarantine: off\nnodes:\n")
	var members []string
	for i, n := range nodes {
		if n == witness {
			continue
		}
		members = append(members, n)
		fmt.Fprintf(&b, "  %s:\n    fence:\n      - ipmitool: -I lanplus -H %s -U %s -f /etc/picket/%s.bmc -C 17 -L OPERATOR\n",
			n, netlab.Addr(i, netlab.LinkBMC), netlab.BMCUser, n)
	}
	fmt.Fprintf(&b, "groups:\n  %s:\n    nodes: [%s]\n    resources:\n      - ip: %s/24\n        interface: eth0\n%s", WebGroup, strings.Join(members, ", "), VIP, extra)
	return b.String()
}

// WithTiming replaces the timing profile in a configuration from ConfigText. An empty timing leaves it
// unchanged.
func WithTiming(file, timing string) string {
	if timing == "" {
		return file
	}
	return strings.Replace(file, "timing: fast", "timing: "+timing, 1)
}

// Form starts a lab and forms a cluster of its nodes. It runs "picket init" on the first node, "picket token
// create" and "picket join" for each other node, and then "picket apply". It returns when the cluster is
// healthy and the group is running.
//
// On failure, Form closes the lab but keeps its directory, and appends the last lines of the daemons' logs to
// the error.
func Form(ctx context.Context, o Options) (*Cluster, error) {
	o.Lab.Privileged = o.Lab.Privileged || strings.Contains(o.File, "proof: expiry")
	c, err := StartUnformed(ctx, o)
	if err != nil {
		return nil, err
	}
	c.replicaNodes = o.ReplicaNodes
	if o.File == "" {
		o.File = WithTiming(ConfigText(c.votingNodes(), c.Witness, ""), o.Timing)
	}
	c.onCommand = o.OnCommand
	if err := c.form(ctx, o); err != nil {
		if ctx.Err() == nil {
			err = fmt.Errorf("%w\n%s", err, c.Logs(20))
		}
		_ = c.Lab.Close() // the first error is more useful
		return nil, err
	}
	return c, nil
}

func (c *Cluster) votingNodes() []string { return c.Nodes[:len(c.Nodes)-len(c.replicaNodes)] }

// AddSecondSite gives a three-node cluster the replica node node4, behind a router and with the given round-trip time.
func (o *Options) AddSecondSite(roundTrip time.Duration) {
	nodes := []string{"node1", "node2", "node3", "node4"}
	o.Lab.Nodes, o.Lab.SharedSubnet, o.ReplicaNodes = nodes, nodes[:3], nodes[3:]
	o.Lab.Routed, o.Lab.Delay = true, roundTrip/2
}

// WithNode adds a node without a fence device to a configuration from ConfigText.
func WithNode(file, node string) string {
	return strings.Replace(file, "\ngroups:", "\n  "+node+": {}\ngroups:", 1)
}

var tokenPattern = regexp.MustCompile(`picket1\.[a-z0-9]+\.[a-z0-9]+`)

func (c *Cluster) form(ctx context.Context, o Options) error {
	links := func(i int) []string {
		var args []string
		for _, l := range c.opt.LinksOf(c.Nodes[i]) {
			if l != netlab.LinkMgmt {
				args = append(args, "--link", l+"="+c.address(i, l).String())
			}
		}
		return append(args, "--no-start")
	}
	firstNode := c.Nodes[0]
	initArgs := append([]string{"init", "--name", firstNode, "--cluster", "demo"}, links(0)...)
	if o.WitnessStore != "" {
		initArgs = append(initArgs, "--witness", o.WitnessStore)
	}
	if o.Shadow {
		initArgs = append(initArgs, "--shadow")
	}
	if _, err := c.PicketChecked(ctx, firstNode, initArgs...); err != nil {
		return err
	}
	if err := c.Lab.StartDaemon(ctx, firstNode); err != nil {
		return err
	}
	hasLeader := func(s Status) string { return describeIfFalse(s.Leader != "" && s.Quorum.OK, "a leader") }
	if _, err := c.Await(ctx, formTimeout, hasLeader); err != nil {
		return err
	}
	for i, n := range c.Nodes[1:] {
		out, err := c.PicketChecked(ctx, firstNode, "token", "create")
		if err != nil {
			return err
		}
		t := tokenPattern.FindString(out.Stdout)
		args := []string{"join", c.address(0, netlab.LinkPublic).String() + "," + c.address(0, netlab.LinkHeartbeat).String(), "--token", t, "--name", n}
		if n == c.Witness {
			args = append(args, "--role", "witness")
		} else if slices.Contains(c.replicaNodes, n) {
			args = append(args, "--role", "replica")
		}
		if _, err := c.PicketChecked(ctx, n, append(args, links(i+1)...)...); err != nil {
			return err
		}
		if err := c.Lab.StartDaemon(ctx, n); err != nil {
			return err
		}
	}
	allJoined := func(s Status) string {
		if o.WitnessStore != "" { // a witness store on the BMCs cannot vote until the configuration names them
			return describeIfFalse(s.NodeNamed(c.Nodes[1]).State == "online", "both are online")
		}
		return describeIfFalse(s.Quorum.Voters == len(c.votingNodes()) && s.Quorum.Reachable == s.Quorum.Voters, "every node votes")
	}
	if _, err := c.Await(ctx, formTimeout, allJoined); err != nil {
		return err
	}
	if o.BeforeApply != nil {
		if err := o.BeforeApply(ctx, c); err != nil {
			return err
		}
	}
	if err := c.Apply(ctx, o.File); err != nil {
		return err
	}
	c.onCommand = nil
	_, err := c.AwaitHealthy(ctx, formTimeout)
	return err
}

// Apply writes a cluster configuration to the first node whose daemon is running and applies it there.
func (c *Cluster) Apply(ctx context.Context, file string) error {
	up, err := c.NodesWithRunningDaemon(ctx)
	if err != nil || len(up) == 0 {
		return fmt.Errorf("apply the cluster file: no daemon runs: %w", err)
	}
	if err := os.WriteFile(filepath.Join(c.Lab.Dir(), "nodes", up[0], "etc", "cluster.yaml"), []byte(file), 0o600); err != nil {
		return fmt.Errorf("write the cluster file: %w", err)
	}
	_, err = c.PicketChecked(ctx, up[0], "apply", "/etc/picket/cluster.yaml")
	return err
}

// Picket runs a picket command on a node. While the cluster is forming, it also reports the command to
// Options.OnCommand. A nonzero exit code is not an error.
func (c *Cluster) Picket(ctx context.Context, node string, args ...string) (netlab.Output, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	argv := append([]string{"picket"}, args...)
	out, err := c.Lab.Run(ctx, node, argv...)
	if err == nil && c.onCommand != nil {
		c.onCommand(node, argv, out)
	}
	return out, err
}

// PicketChecked is like Picket but returns an error if the exit code is not zero.
func (c *Cluster) PicketChecked(ctx context.Context, node string, args ...string) (netlab.Output, error) {
	out, err := c.Picket(ctx, node, args...)
	if err == nil && out.Code != 0 {
		err = fmt.Errorf("picket %s on %s: exit code %d: %s", args[0], node, out.Code, firstNonEmpty(out.Stderr, out.Stdout, "no output"))
	}
	return out, err
}

// PicketQuiet is like Picket but never calls Options.OnCommand.
func (c *Cluster) PicketQuiet(ctx context.Context, node string, args ...string) (netlab.Output, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return c.Lab.Run(ctx, node, append([]string{"picket"}, args...)...)
}

// NodeIndex returns the index of a node in the lab, or -1 if there is no such node.
func (c *Cluster) NodeIndex(node string) int { return slices.Index(c.Nodes, node) }

// Logs returns up to the last n lines of each daemon's log.
func (c *Cluster) Logs(n int) string {
	var b strings.Builder
	for _, node := range c.Nodes {
		raw, err := os.ReadFile(filepath.Join(c.Lab.Dir(), "nodes", node, "daemon.log"))
		if err != nil {
			fmt.Fprintf(&b, "%s: %v\n", node, err)
			continue
		}
		lines := strings.Split(strings.TrimRight(string(raw), "\n"), "\n")
		fmt.Fprintf(&b, "last lines of the daemon's log on %s:\n  %s\n", node, strings.Join(lines[max(0, len(lines)-n):], "\n  "))
	}
	return b.String()
}

// StartUnformed starts a lab for a cluster that the caller forms, for example with "picket bootstrap". It uses only
// the fields Lab, Address and VIPs of o.
func StartUnformed(ctx context.Context, o Options) (*Cluster, error) {
	if len(o.Lab.Nodes) == 0 {
		o.Lab.Nodes = []string{"node1", "node2", "node3"}
	}
	if len(o.VIPs) == 0 {
		o.VIPs = []netip.Addr{netip.MustParseAddr(VIP)}
	}
	if o.Address == nil {
		o.Address = o.Lab.Addr
	}
	o.Lab.VIPs = o.VIPs
	lab, err := netlab.Start(ctx, o.Lab)
	if err != nil {
		return nil, err
	}
	return &Cluster{Lab: lab, Nodes: slices.Clone(o.Lab.Nodes), Witness: o.Lab.Witness, opt: o.Lab, address: o.Address, vips: o.VIPs}, nil
}
