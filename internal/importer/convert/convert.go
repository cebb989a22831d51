// Package convert holds the code shared by the importers that translate another cluster manager's configuration
// into a picket cluster configuration.
//
// Each importer is a subpackage that fills in a [Result]. This package renders the cluster configuration and
// the migration steps from that result, and collects the findings that the importers report. Neither this
// package nor the importers perform I/O.
package convert

import (
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// Result is the outcome of importing another cluster manager's configuration. It never contains a secret.
type Result struct {
	Manager string // name of the old cluster manager
	Source  string // description of the input, for the header comment
	Cluster string
	Nodes   []Node
	Links   []string // network interfaces for heartbeats, if known

	Timing      string        // timing profile, or "" for the default
	InitialDead time.Duration // 0 to use the profile's value
	Pings       []Ping
	Damping     time.Duration // connectivity damping, or 0 for the default

	Groups  []Group
	Alerts  [][]Pair
	LeftOut []string // IDs of resources that were not imported

	// Fencing is true if failover requires every node to have a fence device. It is false if all groups fail
	// over by address expiry.
	Fencing bool
	// Stop is the migration step that permanently stops the old cluster manager. It is "" if there is nothing
	// for picket to take over.
	Stop string
	// Disable lists the systemd units that ran on every node and that picket starts from now on.
	Disable []string
	// Unserved lists the replicated services that the old cluster ran but the generated configuration does not.
	// If it is not empty, the old cluster manager must keep running.
	Unserved []string
	// Findings are sorted by grade, file and line.
	Findings []Finding
}

// HasLosses reports whether any finding has the grade [NoteLost], which means that the generated configuration is
// incomplete.
func (r Result) HasLosses() bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Grade == Lost })
}

// Node is a node of the imported cluster.
type Node struct {
	Host string // host name in the original configuration
	Name string // node name in picket
	// Fence has the YAML keys of each fence device.
	Fence [][]Pair
}

// hasBMC reports whether the node has an IPMI fence device, whose password must be stored in BMCPasswordPath.
func (n Node) hasBMC() bool {
	return slices.ContainsFunc(n.Fence, func(keys []Pair) bool { return keys[0].Key == ipmitoolKey })
}

// Group is a resource group of the generated configuration.
type Group struct {
	Was      []string // comment lines that describe the group's origin
	Name     string
	Nodes    []string // in order of preference
	Failback bool
	Stopped  string // reason for 'start: false', or "" if the group starts

	With, Apart, After, Beside []string // names of other groups, by constraint

	Settings  []Pair // all remaining keys of the group
	Resources []Resource
	Checks    []Resource // the entries of 'checks'
}

// Ping is a target of the connectivity check: either one host, or a named set of hosts of which at least one
// must answer.
type Ping struct {
	Name  string // for a single host, its address
	Addrs []netip.Addr
}

// SingleHostPing returns a Ping for the single host a.
func SingleHostPing(a netip.Addr) Ping { return Ping{Name: a.String(), Addrs: []netip.Addr{a}} }

// IsSingleHost reports whether p is a single host rather than a named set.
func (p Ping) IsSingleHost() bool { return len(p.Addrs) == 1 && p.Name == p.Addrs[0].String() }

// IsValidPingTarget reports whether a cluster configuration accepts a as a ping target, that is, whether a can be the
// address of another machine.
func IsValidPingTarget(a netip.Addr) bool {
	return state.CheckConnectivity(&state.Connectivity{
		Targets:  []state.PingTarget{{Name: a.String(), Addrs: []netip.Addr{a}}},
		Interval: state.MinPingInterval,
		Timeout:  state.MaxPingTimeout,
	}) == nil
}
