// Package convert makes a cluster file of what another cluster manager was configured with. Each cluster manager has a
// reader in a package below this one, which fills a Result; the cluster file and the steps from the one cluster to the
// other are written here. All of it is pure: texts in, texts out.
package convert

import (
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// Result is what becomes of another cluster manager's configuration. It holds no secret.
type Result struct {
	Manager string // the other cluster manager, as it calls itself
	Source  string // what was read, as the first line of the cluster file names it
	Cluster string
	Nodes   []Node
	Links   []string // the NICs of the heartbeats, as far as they are known

	Timing      string        // the profile, "" for the default
	InitialDead time.Duration // 0 for that of the profile
	Pings       []Ping
	Damping     time.Duration // of connectivity, 0 for the default

	Groups  []Group
	Alerts  [][]Pair
	LeftOut []string // resources that the cluster file lacks

	// Fencing says that a node without a fence device lacks one. It does not where all that a lost node has expires.
	Fencing bool
	// Stop says how to end the other cluster manager for good. It is "" if picket takes over nothing.
	Stop string
	// Disable lists the systemd units that ran on every node and that picket starts from now on.
	Disable []string
	// Unserved are replicated services that ran, and that the cluster file does not run: the other cluster manager has
	// to stay.
	Unserved []string
	// Findings are sorted by grade, file and line.
	Findings []Finding
}

// HasLosses reports whether the cluster file lacks something that matters.
func (r Result) HasLosses() bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Grade == Lost })
}

// Node is a machine of the other cluster.
type Node struct {
	Host  string // as it is called there
	Name  string // in picket
	Fence [][]Pair
}

// hasBMC reports whether a fence device of the node reads its password from PasswordFile.
func (n Node) hasBMC() bool {
	return slices.ContainsFunc(n.Fence, func(keys []Pair) bool { return keys[0].Key == ipmitoolKey })
}

// Group is a group of the cluster file.
type Group struct {
	Was      []string // comments above it: what it was before
	Name     string
	Nodes    []string // the most preferred first
	Failback bool
	Stopped  string // why it has 'start: false'; "" if it starts

	With, Apart, After, Beside []string // other groups

	Settings  []Pair // all other keys
	Resources []Resource
}

// Ping is a host that nodes ping to find out whether they are connected, or several of which any will do.
type Ping struct {
	Name  string // the address if it is one host
	Addrs []netip.Addr
}

// PingHost makes a Ping of one host.
func PingHost(a netip.Addr) Ping { return Ping{Name: a.String(), Addrs: []netip.Addr{a}} }

// IsSingleHost reports whether it is one host.
func (p Ping) IsSingleHost() bool { return len(p.Addrs) == 1 && p.Name == p.Addrs[0].String() }

// Pingable reports whether an address can be that of another machine, as the reader of cluster files asks for.
func Pingable(a netip.Addr) bool {
	return state.CheckConnectivity(&state.Connectivity{
		Targets:  []state.PingTarget{{Name: a.String(), Addrs: []netip.Addr{a}}},
		Interval: state.MinPingInterval,
		Timeout:  state.MaxPingTimeout,
	}) == nil
}
