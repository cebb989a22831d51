// Package netlab runs the machines of a cluster on one Linux host, for tests and for the picket-lab command.
// Each node has its own network, pid, mount, UTS and IPC namespaces and a small init process. It has interfaces
// on a public, a heartbeat and a management network, and a simulated BMC that really kills and boots it. A
// client and an observer are attached to the public network as well.
//
// Everything belongs to one supervisor process, which is pid 1 of a pid namespace, by default inside a user
// namespace. However the supervisor exits, the kernel removes the whole lab with it. Nothing that the lab does
// affects the host's network, mounts or processes.
package netlab

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"regexp"
	"slices"
	"time"
)

// ErrUnsupported is wrapped by errors that explain why this host cannot run a lab. Tests that get it skip and
// print the reason.
var ErrUnsupported = errors.New("this machine cannot run the lab")

// Limits and defaults.
const (
	// MaxNodes is the largest number of nodes in a lab. It keeps a typing mistake from overloading the host.
	MaxNodes = 9
	// DefaultBootDelay is the default time from power-on to the start of a node's daemon.
	DefaultBootDelay = 300 * time.Millisecond
)

// Names of machines that are not nodes but that some methods accept in place of a node name.
const (
	// Client is the host on the public network that uses the service (192.168.60.250).
	Client = "client"
	// Router is the machine that connects the subnets of a routed lab.
	Router = "router"
)

// Links of a node.
const (
	// LinkPublic is the interface on the public network, 192.168.60.0/24 and fd00:60::/64.
	LinkPublic = "eth0"
	// LinkHeartbeat is the interface on the heartbeat network, 10.10.10.0/24 and fd00:10::/64.
	LinkHeartbeat = "eth1"
	// LinkMgmt is the interface on the management network, 10.20.30.0/24, which carries only BMC traffic.
	LinkMgmt = "mgmt0"
	// LinkBMC is the interface of the node's BMC on the management network.
	LinkBMC = "bmc"
)

// Direction selects the packets that a link fault affects, from the node's point of view.
type Direction string

// Directions of a link fault.
const (
	// Both affects incoming and outgoing packets.
	Both Direction = "both"
	// In affects the packets that are sent to the node.
	In Direction = "in"
	// Out affects the packets that the node sends.
	Out Direction = "out"
)

// Credentials of every BMC in the lab. Every node also has the password in /etc/picket/NODE.bmc, with mode 0600
// and without a trailing newline.
const (
	BMCUser     = "admin"
	BMCPassword = "lab-secret"
)

// Options configures a lab.
type Options struct {
	// Dir is the directory for the nodes' state, the logs, the records and the control socket. Start creates
	// it. The default is DefaultDir.
	Dir string `json:"dir"`
	// Nodes lists the node names. The default is node1, node2 and node3.
	Nodes []string `json:"nodes"`
	// Witness names the node that is intended as the witness. The lab treats it like any other node and only
	// marks it in Status, for the code that builds the cluster.
	Witness string `json:"witness,omitempty"`
	// SingleNIC lists the nodes that have only LinkPublic, like a small witness in another room. They can reach
	// neither the heartbeat network nor the BMCs.
	SingleNIC []string `json:"single_nic,omitempty"`
	// Routed gives each node a subnet of its own on the public and the heartbeat network, and adds the machine
	// Router, which forwards packets between all of these subnets and the client's. Use Options.Addr for the
	// nodes' addresses.
	Routed bool `json:"routed,omitempty"`
	// SharedSubnet lists the nodes of a routed lab that stay in the client's subnet.
	SharedSubnet []string `json:"shared_subnet,omitempty"`
	// Delay is added to every packet that reaches the router, so the round-trip time between two subnets is
	// twice as long.
	Delay time.Duration `json:"delay,omitempty"`
	// HostPrefix gives the nodes of a routed lab /32 and /128 addresses, as some hosting providers do.
	HostPrefix bool `json:"host_prefix,omitempty"`
	// Picket is the path of the picket binary, if any. Start copies it into a directory that is in the PATH of
	// every node.
	Picket string `json:"picket,omitempty"`
	// Daemon is the command line of a node's daemon. The default is "picket daemon".
	Daemon []string `json:"daemon"`
	// Env holds NAME=VALUE entries that are added to the environment of every program on a node.
	Env []string `json:"env,omitempty"`
	// Autostart enables the daemon from the first boot. Otherwise a node's daemon first runs when StartDaemon
	// is called, and then at every later boot.
	Autostart bool `json:"autostart,omitempty"`
	// BootDelay is the time from power-on to the start of the daemon. The default is DefaultBootDelay.
	BootDelay time.Duration `json:"boot_delay"`
	// RestartDaemon is the delay after which a daemon that exited unexpectedly is restarted, as a service
	// manager would do. Zero disables restarts.
	RestartDaemon time.Duration `json:"restart_daemon,omitempty"`
	// DiskMiB, if positive, gives every node a file system of that size for /var/lib/picket, so that a test can
	// fill it. Otherwise the nodes use the host's disk.
	DiskMiB int `json:"disk_mib,omitempty"`
	// VIPs lists the IPv4 or IPv6 addresses that the neighbour and echo probers watch from the start. Lab.WatchVIP
	// adds more.
	VIPs []netip.Addr `json:"vips,omitempty"`
	// EchoEvery is how often the client pings each watched address, and how often the agent on the active node
	// checks that the address is still present. The default is check.DefaultEchoInterval.
	EchoEvery time.Duration `json:"echo_every,omitempty"`
	// Own lists host directories that each machine sees replaced by a private, initially empty directory that
	// persists across boots. If the list is not empty, the machines get all of the host's users, for services
	// that refuse to run as root. Only root can start such a lab.
	Own []string `json:"own,omitempty"`
	// Rootless requires a user namespace. Without this option the lab still uses one if the kernel allows it,
	// but root may fall back to running without one.
	Rootless bool `json:"rootless,omitempty"`
	// Privileged runs the lab without a user namespace, so that the daemons can load eBPF programs for the address
	// deadline. A user other than root, or Rootless, still gets the user namespace, as Status.UserNS shows.
	Privileged bool `json:"privileged,omitempty"`
	// Cgroups gives each boot of a node its own cgroup v2 hierarchy at /sys/fs/cgroup. It requires Privileged. If the
	// host does not allow it, the lab starts without cgroups, and Status.CgroupError gives the reason.
	Cgroups bool `json:"cgroups,omitempty"`
	// Detach lets the lab outlive the process that started it, as "picket-lab up" requires. Otherwise the lab
	// stops when that process exits, even if the process is killed.
	Detach bool `json:"detach,omitempty"`
	// Echo, if not nil, receives every ip and nft command, prefixed with its namespace.
	Echo io.Writer `json:"-"`
}

var nodeNamePattern = regexp.MustCompile(`^[a-z][a-z0-9-]{0,8}$`)

func (o Options) withDefaults() (Options, error) {
	if len(o.Nodes) == 0 {
		o.Nodes = []string{"node1", "node2", "node3"}
	}
	if len(o.Nodes) > MaxNodes {
		return o, fmt.Errorf("a lab has at most %d nodes, not %d", MaxNodes, len(o.Nodes))
	}
	seen := make(map[string]bool)
	for _, n := range o.Nodes {
		// Switch ports are named NODE-LINK, and an interface name is limited to 15 bytes (IFNAMSIZ).
		if !nodeNamePattern.MatchString(n) || n == Client || n == Router || n == "observer" {
			return o, fmt.Errorf("%q is not a valid lab node name: use a lower-case letter followed by up to eight letters, digits or dashes", n)
		}
		if seen[n] {
			return o, fmt.Errorf("two nodes are named %q", n)
		}
		seen[n] = true
	}
	if o.Witness != "" && !seen[o.Witness] {
		return o, fmt.Errorf("the witness %q is not one of the nodes", o.Witness)
	}
	for _, n := range o.SingleNIC {
		if !seen[n] {
			return o, fmt.Errorf("the single-interface node %q is not one of the nodes", n)
		}
	}
	if err := o.validateRouting(); err != nil {
		return o, err
	}
	if o.Dir == "" {
		o.Dir = DefaultDir()
	}
	if len(o.Daemon) == 0 {
		o.Daemon = []string{"picket", "daemon"}
	}
	if o.BootDelay == 0 {
		o.BootDelay = DefaultBootDelay
	}
	return o, nil
}

// LinksOf returns the links of a node in the order in which they are connected.
func (o Options) LinksOf(node string) []string {
	if slices.Contains(o.SingleNIC, node) {
		return []string{LinkPublic}
	}
	return []string{LinkPublic, LinkHeartbeat, LinkMgmt}
}
