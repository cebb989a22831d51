// Package doctor examines one machine. Probe gathers facts from the machine and its daemon, and changes nothing but a
// scratch file that measures fsync. Judge is a pure function of the facts. What could not be looked at is reported as
// skipped.
package doctor

import (
	"net/netip"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/unitfiles"
	"github.com/picket-ha/picket/heartbeat/linkmon"
)

// Level is how good a finding is.
type Level string

// The levels, the mildest first.
const (
	OK      Level = "ok"
	Skipped Level = "skipped" // it could not be looked at; Text says why
	Warn    Level = "warn"    // it works, and may cost something one day
	Bad     Level = "bad"     // it does not work, or will not when it is needed
)

// Finding is the result of one check of one subject.
type Finding struct {
	// Check is the check's name, one of a closed set (checks); Subject the link, node or file concerned, or "".
	Check   string `json:"check"`
	Subject string `json:"subject,omitempty"`
	Level   Level  `json:"level"`
	// Text is one sentence. Mend is what to do about it, "" where nothing is to be done.
	Text string `json:"text"`
	Mend string `json:"mend,omitempty"`
}

// Report is everything found, in a fixed order of checks.
type Report struct {
	Node     string    `json:"node,omitempty"`
	Version  string    `json:"version"`
	AsOf     time.Time `json:"as_of"`
	Daemon   bool      `json:"daemon"` // it answered
	Findings []Finding `json:"findings"`
}

// Worst is the worst level of the findings, OK where there is none.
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

// Facts is what Probe found. A nil pointer, or a Why beside it, says that it could not be looked at.
type Facts struct {
	Now time.Time
	// Daemon: nil where none answered, and NoDaemon says why. Status likewise.
	Daemon   *control.Local
	Status   *control.Status
	NoDaemon string
	// NodeFile is what is wrong with node.yaml, "" for nothing. Port is its port.
	NodeFile string
	// NoNode says that there is no node.yaml.
	NoNode bool
	Port   int
	Links  []LinkFacts
	// Service are the NICs that service addresses may come to here; NoService is why they are not known.
	Service   []ServiceNIC
	NoService string
	TCP       []TCPFacts
	Clock     *ClockFacts
	Firewall  FirewallFacts
	Unit      UnitFacts
	Sleep     SleepFacts
	Disk      *DiskFacts
	NoDisk    string
	Fence     []FenceFacts
	NoFence   string // why Fence is not known
	Watchdog  WatchdogFacts
	UUID      bool // read by this process; a daemon's word goes before it
}

// LinkFacts is one own link as the kernel has it.
type LinkFacts struct {
	Interface string
	Prefix    netip.Prefix // its address and subnet; invalid: the address is not there
	There     bool         // the interface exists
	Up        bool         // administratively
	Carrier   bool
	MTU       int    // bytes
	Parent    string // the NIC below a VLAN, "" for none
	RPFilter  int    // rp_filter in force: 0 off, 1 strict, 2 loose (kernel: the maximum of all and the interface's)
	LRO       bool   // large receive offload
	RxDelay   int    // rx-usecs of interrupt coalescing, in microseconds; below zero: not known
}

// ServiceNIC is a NIC for service addresses, and who else configures it.
type ServiceNIC struct {
	Interface string
	Manager   linkmon.Manager
}

// TCPFacts is one try to connect to a peer's port over one link.
type TCPFacts struct {
	Peer, Interface, Addr string
	Err                   string // "" when it connected
}

// ClockFacts is the kernel's word on its clock (adjtimex(2)).
type ClockFacts struct {
	Synchronised bool
	MaxError     time.Duration
}

// FirewallFacts is what the packet filter's rules say of our port.
type FirewallFacts struct {
	Why   string // why it could not be read
	Tool  string // nft or iptables-save
	Drops []string
	// Policy lists input or output chains that drop by default and have no rule that names our port.
	Policy []string
}

// UnitFacts is systemd's word on picket.service.
type UnitFacts struct {
	Why   string // why it could not be asked
	Props map[string]string
	// Launcher is the LoadState of picket-launcher.service; empty where picket.service does not have it used.
	Launcher string
	// ServiceLimits are the properties of that unit which services inherit.
	ServiceLimits map[string]string
	// Needrestart: needrestart is installed, and nothing keeps it from restarting picket.
	Needrestart bool
	// Files says where the unit files differ from those of this program.
	Files unitfiles.Plan
}

// SleepFacts says whether this machine can be suspended.
type SleepFacts struct {
	Why  string
	Can  bool     // the kernel offers suspend or hibernation
	Open []string // sleep targets that are not masked
}

// DiskFacts is the file system of the state directory.
type DiskFacts struct {
	Path       string
	Kind       string // ext4, tmpfs, nfs, ...
	Free       uint64 // bytes for root
	Fsync      []time.Duration
	FsyncError string
}

// FenceFacts is one member of the cluster file and its fence devices.
type FenceFacts struct {
	Node string
	Owns bool // it may own a group
	// Held are those of its groups that wait until it is proven dead: all without proof: expiry.
	Held     []string
	Watchdog bool // the cluster file gives it one
	Devices  []FenceDevice
}

// FenceDevice is one fence device. State is what the leader knows: ok, failed, unproven; "" for unknown.
type FenceDevice struct {
	ID, Host, State, Text string
	InlineEnv             bool // the password comes from the environment
}
