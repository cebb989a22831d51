package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"
)

// Defaults for settings that flags or the node configuration can override. DefaultPort carries all traffic
// between nodes: heartbeats over UDP, and everything else over TCP.
const (
	DefaultConfigPath = "/etc/picket/node.yaml"
	DefaultStateDir   = "/var/lib/picket"
	DefaultSocket     = "/run/picket/picket.sock"
	DefaultPort       = 6940
	// DefaultMetricsPort is the port that examples suggest for metrics. The daemon serves metrics only if the
	// node configuration enables them.
	DefaultMetricsPort = 6941
	// DefaultWebPort is the port of the web UI if the node configuration gives an address without a port.
	DefaultWebPort = 6942
	// DefaultHealthPort is the port of the health endpoint if the node configuration gives an address without a port.
	DefaultHealthPort = 6943
	DefaultGroup      = "picket"
	DefaultOperators  = "picket-operators"
	DefaultTokenTTL   = time.Hour
)

// Values of [Node.Role].
const (
	RoleMember  = "member"  // votes and can run groups
	RoleWitness = "witness" // votes but never runs groups
	RoleReplica = "replica" // only holds asynchronous replicas
)

// Paths holds the three file system locations that every command accepts.
type Paths struct {
	ConfigPath string // the node configuration; normally DefaultConfigPath
	StateDir   string // keys, certificates and the Raft log; normally DefaultStateDir
	Socket     string // the control socket; normally DefaultSocket
}

// RejoinInstructions returns instructions for an operator to discard this node's local state and join the
// cluster again under the same name.
func (p Paths) RejoinInstructions(node string) string {
	return fmt.Sprintf("on %s, run systemctl stop picket, move %s and %s away, and join it again as %s; to get the join command, run picket token create on another node",
		node, p.StateDir, p.ConfigPath, node)
}

// Names of the files in the state directory that preserve events across daemon restarts. EventsFile holds the
// newest events, and OldEventsFile the ones before them.
const (
	EventsFile    = "events.ndjson"
	OldEventsFile = "events.old.ndjson"
)

// InitOptions are the options of "picket init". Name, Cluster and Links have already been validated.
type InitOptions struct {
	Paths
	Name    string
	Cluster string // defaults to "picket"
	Links   []Link // if empty, the machine's only address is used
	// Confirmed lists the addresses in Links that the user has confirmed with --allow-missing. They are accepted even
	// if no interface has them yet.
	Confirmed []netip.Addr
	Port      int  // 1 to 65535
	NoStart   bool // do not install, enable or start the systemd unit
	// Watchdog is written to the node configuration. It is a device path, WatchdogAuto or WatchdogOff; "" means
	// WatchdogAuto.
	Watchdog string
	// Health is written to the node configuration as Node.Health.
	Health netip.AddrPort
	// NoToken omits the first join token, and with it InitResult.JoinCommand.
	NoToken bool
	// Shadow creates the cluster in shadow mode, in which it makes decisions but changes nothing.
	Shadow bool
	// Witness is the address of the witness store for a two-node cluster, in the form that the Raft log
	// records. It is empty if there is none.
	Witness string
	// Omitted lists the settings among "name", "port", "watchdog" and "witness" that the user did not specify.
	// On a machine that is already a node, their defaults are not compared with the node's settings.
	Omitted []string
}

// InitResult describes the cluster that "picket init" created.
type InitResult struct {
	ClusterID string
	// Fingerprint is the SHA-256 fingerprint of the cluster CA, in hexadecimal.
	Fingerprint string
	// JoinCommand is the complete command to run on the next node. It is empty if Repeat is set.
	JoinCommand string
	// Notes are messages for the operator, in display order.
	Notes []string
	// Repeat is set if the machine already was a node.
	Repeat *Repeat
}

// JoinOptions are the options of "picket join".
type JoinOptions struct {
	Paths
	// Addrs are addresses of existing nodes, which are tried in order. There must be at least one.
	Addrs []netip.AddrPort
	Token string
	Name  string
	Role  string // RoleMember, RoleWitness or RoleReplica
	Links []Link // if empty, the machine's addresses that lead to Addrs are used
	// Confirmed lists the addresses in Links that the user has confirmed with --allow-missing. They are accepted even
	// if no interface has them yet.
	Confirmed []netip.Addr
	Port      int // this node's own port, 1 to 65535
	NoStart   bool
	// Watchdog, Health and Omitted have the same meaning as in InitOptions.
	Watchdog string
	Health   netip.AddrPort
	Omitted  []string
	// Now returns the wall-clock time. If it is nil, time.Now is used.
	Now func() time.Time `json:"-"`
}

// JoinResult describes the outcome of a successful "picket join".
type JoinResult struct {
	Cluster   string
	ClusterID string
	// Voter is false if the node is still waiting to be promoted to a voter.
	Voter bool
	// Shadow is true if the cluster is in shadow mode.
	Shadow bool
	// Nodes is the number of nodes in the cluster, including this one.
	Nodes int
	Notes []string
	// Repeat is set if the machine already was a node.
	Repeat *Repeat
}

// DaemonOptions are the options of "picket daemon".
type DaemonOptions struct {
	Paths
	// LogLevel is debug, info, warn or error. If it is empty, the node configuration determines the level.
	LogLevel string
}

// ErrNotANode means that this machine has none of a node's files.
var ErrNotANode = errors.New("this machine is not a node")

// Repeat describes "picket init" or "picket join" on a machine that already was the requested node.
type Repeat struct {
	// Node is the name of the node.
	Node string
	// Resumed is true if the command completed a step that an earlier run had left undone, such as starting
	// the service.
	Resumed bool
}

// Difference is a setting in which "picket init" or "picket join" contradicts the node that this machine is.
type Difference struct {
	// Setting is cluster, name, role, links, port, watchdog, witness or shadow.
	Setting   string `json:"setting"`
	Current   string `json:"current"`
	Requested string `json:"requested"`
	// Action explains how to change the setting.
	Action string `json:"action"`
}

// ConflictError is the error of "picket init" or "picket join" on a machine that is already a node with
// different settings.
type ConflictError struct {
	// Node is a sentence that identifies the node.
	Node        string
	Differences []Difference
}

// Error names both values of each setting in one line.
func (e *ConflictError) Error() string {
	var all []string
	for _, d := range e.Differences {
		all = append(all, fmt.Sprintf("%s is %s, not %s", d.Setting, d.Current, d.Requested))
	}
	return e.Node + ", with different settings: " + strings.Join(all, "; ")
}

// Advice explains how to change each setting, one on each line.
func (e *ConflictError) Advice() string {
	var b strings.Builder
	b.WriteString("Nothing was changed. Correct the command, or change the settings as follows:")
	for _, d := range e.Differences {
		fmt.Fprintf(&b, "\n  %s: %s", d.Setting, d.Action)
	}
	return b.String()
}
