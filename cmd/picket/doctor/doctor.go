// Package doctor diagnoses one machine and creates support bundles.
//
// [GatherFacts] gathers facts from the machine and its daemon. It changes nothing, except that it writes a temporary
// file to measure fsync latency. [EvaluateFacts] is a pure function from those facts to findings, and reports a check
// as skipped if its facts are unavailable. [WriteSupportBundle] collects diagnostic files and removes secrets
// from them.
package doctor

import (
	"net/netip"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/heartbeat/ping"
	"github.com/picket-ha/picket/internal/daemon/unitfiles"
)

// Level is the severity of a finding.
type Level string

// The levels, in order of increasing severity.
const (
	OK      Level = "ok"
	Skipped Level = "skipped" // the check could not run; Finding.Text gives the reason
	Warn    Level = "warn"    // works now, but may cause problems later
	Bad     Level = "bad"     // does not work, or will fail when it is needed
)

// Finding is the result of one check for one subject.
type Finding struct {
	// Check is the name of the check, from a fixed set. Subject is the affected link, node or file, and may be
	// empty.
	Check   string `json:"check"`
	Subject string `json:"subject,omitempty"`
	Level   Level  `json:"level"`
	// Text describes the finding in one sentence. Mend is the recommended fix, or "" if no action is needed.
	Text string `json:"text"`
	Mend string `json:"mend,omitempty"`
}

// Report holds the findings of all checks, which always appear in the same order.
type Report struct {
	Node     string    `json:"node,omitempty"`
	Version  string    `json:"version"`
	AsOf     time.Time `json:"as_of"`
	Daemon   bool      `json:"daemon"` // whether the daemon responded
	Findings []Finding `json:"findings"`
}

// Worst returns the most severe level among the findings, or OK if there are none.
func (r Report) Worst() Level {
	worst := OK
	for _, f := range r.Findings {
		if levelRank(f.Level) > levelRank(worst) {
			worst = f.Level
		}
	}
	return worst
}

func levelRank(l Level) int { return map[Level]int{OK: 0, Skipped: 1, Warn: 2, Bad: 3}[l] }

// Facts holds the results of [GatherFacts]. Unavailable facts are marked by a nil pointer, or by a non-empty
// explanation in a field such as NoDisk or Why.
type Facts struct {
	Now time.Time
	// Daemon and Status are nil if the daemon did not answer the corresponding query. If Daemon is nil,
	// NoDaemon gives the reason.
	Daemon   *control.Local
	Status   *control.Status
	NoDaemon string
	// NodeFile is the error from reading node.yaml, or "" if the file is valid.
	NodeFile string
	// NoNode is true if node.yaml does not exist.
	NoNode bool
	// HasBootstrapFile is true if the machine has a bootstrap configuration.
	HasBootstrapFile bool
	// from node.yaml, or the default port
	Port  int
	Links []LinkFacts
	// Service lists the interfaces that can receive virtual IPs on this node. If they are unknown, NoService
	// gives the reason.
	Service   []ServiceNIC
	NoService string
	TCP       []TCPFacts
	Timing    *state.Timing // from the cluster configuration
	Clock     *ClockFacts
	Unit      UnitFacts
	Sleep     SleepFacts
	Disk      *DiskFacts
	NoDisk    string
	Fence     []FenceFacts
	NoFence   string                              // the reason why Fence is unknown
	Deadlines map[string]control.DeadlineCoverage // by group; unknown if NoFence is set
	Watchdog  WatchdogFacts
	UUID      bool // whether this process can read the DMI UUID; Daemon.UUID takes precedence
	// Inbound holds the results of the other nodes' test packets. If the daemon could not provide them, NoInbound gives the reason.
	Inbound   control.Inbound
	NoInbound string
	// FirewallCommand is "firewall-cmd" or "ufw" if that program is installed. It only selects the advice.
	FirewallCommand string
	// WithoutClientCheck lists the enabled groups that have no client check. It is unknown if NoService is set.
	WithoutClientCheck []string
	HasPingTargets     bool // unknown if NoService is set
	// LacksAlertTargets is set if the cluster configuration is known to have none.
	LacksAlertTargets bool
}

// LinkFacts is the kernel's view of one of this node's links.
type LinkFacts struct {
	Interface string
	Prefix    netip.Prefix // the link's address and subnet; invalid if the interface lacks the address
	There     bool         // whether the interface exists
	Up        bool         // whether it is administratively up
	Carrier   bool
	MTU       int    // in bytes
	Parent    string // the parent interface of a VLAN, otherwise ""
	BondPorts int    // the number of ports with a carrier, if the interface or its parent is a bond or team
	NoARP     bool   // whether it lacks a hardware address, as a TUN or WireGuard interface does
	// RPFilter is the effective rp_filter setting: 0 is off, 1 is strict and 2 is loose. The kernel uses the
	// maximum of the "all" setting and the interface's own.
	RPFilter int
	LRO      bool // whether large receive offload is enabled
	RxDelay  int  // interrupt coalescing delay (rx-usecs) in microseconds; negative if unknown
}

// ServiceNIC is an interface that can receive virtual IPs, together with the network manager that also
// configures it.
type ServiceNIC struct {
	Interface string
	Manager   linkmon.Manager
}

// TCPFacts is the result of connecting to a peer's TCP port over one link, and of measuring that path.
type TCPFacts struct {
	Peer, Interface, Addr string
	Err                   string // empty if the connection succeeded; otherwise nothing was measured
	// RouteInterface is the interface of the best route from the link's address to Addr. It is set only together with Err.
	RouteInterface string
	// NoRoute is true if no route leads through Interface to Addr. It is also set only together with Err.
	NoRoute bool
	// RoundTrip is the median round-trip time.
	RoundTrip time.Duration
	// MTU is the path MTU. If it could not be measured, NoMTU gives the reason.
	MTU   ping.PathMTU
	NoMTU string
}

// ClockFacts is the state of the system clock as reported by adjtimex(2).
type ClockFacts struct {
	Synchronised bool
	MaxError     time.Duration
}

// UnitFacts describes picket.service as reported by systemd.
type UnitFacts struct {
	Why string // the reason why systemd could not be queried
	// properties from "systemctl show"
	Props map[string]string
	// Launcher is the load state of picket-launcher.service. It is empty if picket.service is not configured to
	// use the launcher.
	Launcher string
	// ServiceLimits holds the resource limits of the launcher's unit, which managed services inherit.
	ServiceLimits map[string]string
	// Needrestart is true if needrestart is installed and is not configured to skip picket.
	Needrestart bool
	// Files describes how the installed unit files differ from the ones built into this program.
	Files unitfiles.Plan
}

// SleepFacts describes whether this machine can be suspended.
type SleepFacts struct {
	// the reason why the sleep targets could not be checked
	Why  string
	Can  bool     // whether the kernel supports suspend or hibernation
	Open []string // the systemd sleep targets that are not masked
}

// DiskFacts describes the file system that holds the state directory.
type DiskFacts struct {
	Path string
	Kind string // file system type, such as ext4, tmpfs or nfs
	Free uint64 // bytes available to root
	// the duration of each test write
	Fsync      []time.Duration
	FsyncError string
	// RefusesWrites is true if the disk is the cause of FsyncError.
	RefusesWrites bool
}

// FenceFacts describes how one node in the cluster configuration can be fenced.
type FenceFacts struct {
	Node string
	Owns bool // whether any group can run on the node
	// Held lists the node's groups that cannot fail over until the node is fenced, which are those without
	// a "proof" key.
	Held     []string
	Watchdog bool // whether the cluster configuration gives the node a watchdog
	Devices  []FenceDevice
	// AddressDeadline is nil if the node has no use for one, or if the cluster configuration disables it.
	AddressDeadline *control.AddressDeadlineStatus
}

// FenceDevice describes one fence device. State is its state according to the leader: "ok", "failed",
// "unproven", or "" if unknown.
type FenceDevice struct {
	ID, Host, State, Text string
	InlineEnv             bool // whether the password comes from the daemon's environment
}
