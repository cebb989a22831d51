package config

import (
	"fmt"
	"net/netip"
	"time"
)

// Where things are unless flags say otherwise, and the one port picket uses (UDP heartbeats, TCP
// everything else).
const (
	DefaultConfigPath = "/etc/picket/node.yaml"
	DefaultStateDir   = "/var/lib/picket"
	DefaultSocket     = "/run/picket/picket.sock"
	DefaultPort       = 6940
	// DefaultMetricsPort is the port that is proposed for metrics; nothing listens unless node.yaml says so.
	DefaultMetricsPort = 6941
	// DefaultWebPort is where the page is served where node.yaml names an address only.
	DefaultWebPort   = 6942
	DefaultGroup     = "picket"
	DefaultOperators = "picket-operators"
	DefaultTokenTTL  = time.Hour
)

// Roles of a node.
const (
	RoleMember  = "member"  // votes and may own groups
	RoleWitness = "witness" // votes and never owns
)

// Paths are the three places every command knows.
type Paths struct {
	ConfigPath string // the local node file, DefaultConfigPath
	StateDir   string // keys, certificates and the log, DefaultStateDir
	Socket     string // the control socket, DefaultSocket
}

// RejoinInstructions tells an operator how to join this machine again from scratch, under its old name.
func (p Paths) RejoinInstructions(node string) string {
	return fmt.Sprintf("on %s, run systemctl stop picket, move %s and %s away, and join it again as %s; to get the join command, run picket token create on another node",
		node, p.StateDir, p.ConfigPath, node)
}

// The events of earlier daemons, in the state directory: the newest in one file, those before in another.
const (
	EventsFile    = "events.ndjson"
	OldEventsFile = "events.old.ndjson"
)

// InitOptions are what `picket init` was asked for. Name, Cluster and Links have been checked.
type InitOptions struct {
	Paths
	Name    string
	Cluster string // "picket" unless given
	Links   []Link // none: the machine's only address
	// Confirmed are addresses of Links that may be on no NIC yet.
	Confirmed []netip.Addr
	Port      int  // 1 to 65535
	NoStart   bool // do not install, enable or start the systemd unit
	// Watchdog goes into the node file: a path, WatchdogAuto or WatchdogOff; "" is WatchdogAuto.
	Watchdog string
	// Shadow makes a shadow cluster, which decides and touches nothing.
	Shadow bool
	// Witness is where two nodes will have their third vote, as it goes into the log; "" for nowhere.
	Witness string
}

// InitResult is what init made.
type InitResult struct {
	ClusterID string
	// Fingerprint is the SHA-256 of the cluster CA, in hex.
	Fingerprint string
	// JoinCommand is the exact command for the next node.
	JoinCommand string
	// Notes are sentences for the operator, in order.
	Notes []string
}

// JoinOptions are what `picket join` was asked for.
type JoinOptions struct {
	Paths
	// Addrs are the addresses of nodes of the cluster, tried in order. At least one.
	Addrs []netip.AddrPort
	Token string
	Name  string
	Role  string // RoleMember or RoleWitness
	Links []Link // none: the machine's addresses in the subnets of Addrs
	// Confirmed are addresses of Links that may be on no NIC yet.
	Confirmed []netip.Addr
	Port      int // 1 to 65535: this node's own port
	NoStart   bool
	// Watchdog goes into the node file, as in InitOptions.
	Watchdog string
	// Now is the machine's wall clock; nil is time.Now.
	Now func() time.Time `json:"-"`
}

// JoinResult is what a join made.
type JoinResult struct {
	Cluster   string
	ClusterID string
	// Voter is false while the node waits to be promoted.
	Voter bool
	// Shadow says that it is a shadow cluster.
	Shadow bool
	// Nodes is how many the cluster has, with this one.
	Nodes int
	Notes []string
}

// DaemonOptions are what `picket daemon` was asked for.
type DaemonOptions struct {
	Paths
	// LogLevel is debug, info, warn or error; "" takes it from the node file.
	LogLevel string
}
