package state

import (
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Config is the clean, replicated cluster configuration. It is produced by cmd/picket/config from
// the cluster file and travels whole in a ConfigSet entry. Slices are sorted by name, except where
// order carries meaning (GroupConfig.Nodes, GroupConfig.Resources, NodeConfig.Fence).
type Config struct {
	// Cluster is the cluster's name; it must match the one the node was initialised with.
	Cluster string `json:"cluster"`
	// Timing holds every interval that the safety argument or the detector uses.
	Timing Timing `json:"timing"`
	// SingleNode is "accepted" where the operator allows grants while a node named in a group is not
	// admitted yet (consensus/DESIGN.md, rule 23: "single_node: accepted").
	SingleNode bool `json:"single_node,omitempty"`
	// WatchdogEvidence is EvidenceAny where software and virtual watchdogs count as evidence of death, too;
	// otherwise "".
	WatchdogEvidence string `json:"watchdog_evidence,omitempty"`
	// Connectivity says which hosts tell whether a node still reaches its clients; nil: nothing is asked.
	Connectivity *Connectivity `json:"connectivity,omitempty"`
	// Quarantine is how many fences of one node within a window end its right to own anything until it is cleared;
	// nil stands for DefaultQuarantine, a Count of 0 for never.
	Quarantine *Limit        `json:"quarantine,omitempty"`
	Nodes      []NodeConfig  `json:"nodes"`
	Groups     []GroupConfig `json:"groups"`
	// Alerts are those who are told what is wrong, in the order of the file.
	Alerts []AlertTarget `json:"alerts,omitempty"`
	// Source is the text of the cluster file as the operator wrote it, kept so that `config show`
	// gives back comments and order. At most MaxConfigSource bytes. Never holds a secret: passwords
	// live in files that the config names.
	Source string `json:"source,omitempty"`
}

// MaxConfigSource is the largest cluster file accepted, in bytes.
const MaxConfigSource = 1 << 20

// NodeConfig is what the cluster file says of one node.
type NodeConfig struct {
	Name ids.Node `json:"name"`
	// Fence holds the node's fence devices in the order of their levels.
	Fence []FenceDevice `json:"fence,omitempty"`
	// Watchdog is set where whatever the node runs is guarded by a hardware watchdog: then it gets no group before it
	// has declared one.
	Watchdog *WatchdogConfig `json:"watchdog,omitempty"`
	// MaxGroups is how many groups the node may own at a time; 0: as many as there are.
	MaxGroups int `json:"max_groups,omitempty"`
}

// WatchdogConfig is what the cluster file asks of a node's hardware watchdog.
type WatchdogConfig struct {
	// Device is the device to use; "" lets the node choose (fencing/watchdog).
	Device string `json:"device,omitempty"`
	// Timeout is Tw in whole seconds, where it is not the profile's.
	Timeout time.Duration `json:"timeout,omitempty"`
	// Pretimeout is how long before the reset the kernel is told to panic, where the device offers it; 0 asks for none.
	Pretimeout time.Duration `json:"pretimeout,omitempty"`
}

// FenceDevice is one configured way to make a node provably dead. Exactly one of the kinds is set.
type FenceDevice struct {
	// ID names the device within its node: "ipmi-1" is the first. Stable across applies of the same list.
	ID string `json:"id"`
	// Level orders devices: lower levels are tried first, all devices of a level must succeed.
	Level int       `json:"level"`
	IPMI  *IPMIOpts `json:"ipmi,omitempty"`
	Other *Other    `json:"other,omitempty"`
}

// IPMIOpts is the clean form of an ipmitool-style option string (ipmitool(1)).
type IPMIOpts struct {
	Host string `json:"host"` // -H: address or name of the BMC
	Port uint16 `json:"port"` // -p: UDP port, 623 unless given
	User string `json:"user"` // -U
	// PasswordFile (-f) is read on the node that executes, at the moment of use. PasswordEnv (-E) takes
	// the password from IPMITOOL_PASSWORD or IPMI_PASSWORD of the daemon's environment.
	PasswordFile string `json:"password_file,omitempty"`
	PasswordEnv  bool   `json:"password_env,omitempty"`
	// Privilege (-L) is USER, OPERATOR or ADMINISTRATOR; OPERATOR unless given.
	Privilege string `json:"privilege"`
	// Suite (-C) is the RMCP+ cipher suite: 3 or 17; 17 unless given.
	Suite int `json:"suite"`
	// Interval (-N) is the time between retransmissions and Retries (-R) their number.
	Interval time.Duration `json:"interval"`
	Retries  int           `json:"retries"`
	// TrustIdentity is the operator's word (`identity: trusted`) that this BMC belongs to this node,
	// where its GUID does not match the machine's DMI uuid. Loud in status.
	TrustIdentity bool `json:"trust_identity,omitempty"`
}

// GroupConfig is one group: resources that live together on one node.
type GroupConfig struct {
	Name ids.Group `json:"name"`
	// Nodes is the preference order; only these may own the group.
	Nodes []ids.Node `json:"nodes"`
	// Stopped is 'start: false': the file keeps Group.Stopped set, of this group and of all that need it.
	Stopped bool `json:"stopped,omitempty"`
	// Failback moves the group to a more preferred node when one is free; the default is to stay.
	Failback  bool             `json:"failback,omitempty"`
	Resources []ResourceConfig `json:"resources"`
	// StopTimeout bounds an orderly stop; past it the stop has failed (consensus/DESIGN.md, rule 22).
	StopTimeout time.Duration `json:"stop_timeout"`
	// StartTimeout bounds a start.
	StartTimeout time.Duration `json:"start_timeout"`
	// Parallel starts and stops the resources of the group side by side instead of one after the other.
	Parallel bool `json:"parallel,omitempty"`
	// With names groups on whose node this one has to run; Apart those on whose node it never runs; After those that must
	// run, wherever, before it starts, and that stop after it. Sorted.
	With  []ids.Group `json:"with,omitempty"`
	Apart []ids.Group `json:"apart,omitempty"`
	After []ids.Group `json:"after,omitempty"`
	// Beside names groups whose clones have to be well on its node, whoever owns those. Sorted.
	Beside []ids.Group `json:"beside,omitempty"`
	// Restarts is how many failures within a window are answered by a restart on the same node, before the group moves; nil stands
	// for DefaultRestarts, a Count of 0 for none.
	Restarts *Limit `json:"restarts,omitempty"`
	// OnStopFail is what a stop that failed comes to, one of the OnStopFail constants; "" stands for one fence at most.
	OnStopFail string `json:"on_stop_fail,omitempty"`
	// Connectivity is ConnectivityIgnore where ping nodes do not decide where the group lives; otherwise "".
	Connectivity string `json:"connectivity,omitempty"`
}

// ConnectivityIgnore is GroupConfig.Connectivity of a group that stays wherever it is, whatever the ping nodes say.
const ConnectivityIgnore = "ignore"

// Limit is a number of events within a window of time, written "3 in 10m".
type Limit struct {
	Count  int           `json:"count"`
	Window time.Duration `json:"window"`
}

// Defaults of the limits.
var (
	DefaultRestarts   = Limit{Count: 3, Window: 10 * time.Minute}
	DefaultQuarantine = Limit{Count: 3, Window: time.Hour}
)

// DefaultDamping is Connectivity.Damping where the cluster file names no ping nodes: then it is for how long a carrier must
// have been back before a group follows.
const DefaultDamping = 500 * time.Millisecond

// Connectivity is the cluster's view of its clients' network: every member asks the same ping nodes (ICMP echo, RFC 792 and
// RFC 4443) and a group moves only to a node that reaches strictly more of them (heartbeat/ping).
type Connectivity struct {
	// Targets are the ping nodes, sorted by name. One with several addresses counts as reached when any of them answers.
	Targets []PingTarget `json:"targets"`
	// Interface is the NIC through which they are asked, e.g. eth0; "" leaves it to the routing table.
	Interface string `json:"interface,omitempty"`
	// Interval is the time between two questions to one address, Timeout how long an answer counts.
	Interval time.Duration `json:"interval"`
	Timeout  time.Duration `json:"timeout"`
	// Damping is how long a difference between two nodes must last before anything moves.
	Damping time.Duration `json:"damping"`
}

// PingTarget is one ping node, or a group of them of which any will do.
type PingTarget struct {
	Name  string       `json:"name"`
	Addrs []netip.Addr `json:"addrs"`
}

// The answers to a failed monitor, ResourceConfig.OnFail.
const (
	OnFailRestart = "restart" // also "": restart here, within GroupConfig.Restarts, then move
	OnFailMove    = "move"    // to another node at once
	OnFailStop    = "stop"    // stop the group and leave it stopped until an operator's cleanup
	OnFailFence   = "fence"   // the node is fenced, and another takes over
	OnFailIgnore  = "ignore"  // tell, and do nothing
)

// ResourceConfig is one resource of a group. Exactly one of the kinds is set.
type ResourceConfig struct {
	ID ids.Resource `json:"id"`
	// Monitor is the interval between two checks of a running resource.
	Monitor time.Duration `json:"monitor"`
	IP      *IPResource   `json:"ip,omitempty"`
	// Filesystem is a file system of a disk that the nodes share.
	Filesystem *FilesystemResource `json:"filesystem,omitempty"`
	Systemd    *SystemdResource    `json:"systemd,omitempty"`
	Script     *ScriptResource     `json:"script,omitempty"`
	OCF        *OCFResource        `json:"ocf,omitempty"`
	Other      *Other              `json:"other,omitempty"`
	// Copies says that each node of the group has a copy of it; "": only the owner runs it.
	Copies ReplicationMode `json:"copies,omitempty"`
	// Twice is the operator's word that it may run on two nodes at once: it holds no data.
	Twice bool `json:"twice,omitempty"`
	// OnFail is what a failed monitor comes to, one of the OnFail constants; "" is OnFailRestart.
	OnFail string `json:"on_fail,omitempty"`
	// StartTimeout, StopTimeout and MonitorTimeout bound one operation of this resource; 0 leaves them to the group's.
	StartTimeout   time.Duration `json:"start_timeout,omitempty"`
	StopTimeout    time.Duration `json:"stop_timeout,omitempty"`
	MonitorTimeout time.Duration `json:"monitor_timeout,omitempty"`
	// Deep are further monitors with a depth and an interval of their own, e.g. OCF_CHECK_LEVEL 10 every minute.
	Deep []DeepMonitor `json:"deep,omitempty"`
}

// DeepMonitor is a costlier check at a longer interval (OCF 1.1, OCF_CHECK_LEVEL).
type DeepMonitor struct {
	Depth    int           `json:"depth"` // 1 to 100; 0 is the plain monitor
	Interval time.Duration `json:"interval"`
	Timeout  time.Duration `json:"timeout,omitempty"`
}

// Kind names the resource's kind as users write it.
func (r ResourceConfig) Kind() string {
	switch {
	case r.IP != nil:
		return "ip"
	case r.Filesystem != nil:
		return "filesystem"
	case r.Systemd != nil:
		return "systemd"
	case r.Script != nil:
		return "script"
	case r.OCF != nil:
		return "ocf"
	case r.Other != nil:
		return r.Other.Kind
	}
	return "unknown"
}

// NeedsDrain reports whether writes of a dead owner may still land after its death, so that a takeover
// must wait Timing.Drain after a power-off was read back. An address holds no data: it does not.
func (r ResourceConfig) NeedsDrain() bool { return r.IP == nil && !r.Twice && !r.RunsEverywhere() }

// RunsEverywhere reports whether the owner has nothing of the resource that the other nodes of its group have not.
func (r ResourceConfig) RunsEverywhere() bool { return r.Copies == Cloned || r.Copies == Followed }

// IPResource is a service address (resources/ip).
type IPResource struct {
	Prefix    netip.Prefix `json:"prefix"`    // address and prefix length, e.g. 192.168.60.200/24 or fd00:60::200/64
	Interface string       `json:"interface"` // e.g. eth0
	// ProbeWait is how long the duplicate-address probe waits for an answer; 40 ms unless given. RFC
	// 5227 1.1 asks for 1-2 s, which no failover can afford.
	ProbeWait time.Duration `json:"probe_wait"`
	// Refresh is the interval of the periodic gratuitous ARP or neighbour advertisements; 10 s unless given.
	Refresh time.Duration `json:"refresh"`
	// DAD is who asks for duplicates before the address is used: probe (also where it is empty),
	// kernel (IPv6) or off; resources/ip.DAD.
	DAD string `json:"dad,omitempty"`
	// Lifetime is after how many seconds the kernel removes the address unless a granted renewal extends it; 0: never.
	Lifetime time.Duration `json:"lifetime,omitempty"`
	// Source lets the node use an IPv6 address as the source of what it sends by itself.
	Source bool `json:"source,omitempty"`
}

// FilesystemResource is a file system on a block device (resources/filesystem).
type FilesystemResource struct {
	Mount  string `json:"mount"`  // the mount point, an absolute path without symbolic links, e.g. /webdata
	Device string `json:"device"` // a path below /dev, UUID=... or LABEL=...
	Type   string `json:"type"`   // as in /proc/filesystems, e.g. ext4
	// Options are those of mount(8), with commas between them; empty for the defaults.
	Options string `json:"options,omitempty"`
	// Fsck is "preen" where fsck -p runs before each mount; otherwise "" (resources/filesystem).
	Fsck string `json:"fsck,omitempty"`
	// DeviceWait is how long a start waits for a device that is not there yet; 0: as long as resources/filesystem does by itself.
	DeviceWait time.Duration `json:"device_wait,omitempty"`
	// Reserve has the disk refuse all other machines (resources/reservation).
	Reserve bool `json:"reserve,omitempty"`
	// ReserveLife is Timing.AddressLifetime where the reservation is what proves an owner harmless, and 0 elsewhere.
	// Nothing expires on the disk: it is how long a machine may still register with it.
	ReserveLife time.Duration `json:"reserve_life,omitempty"`
}

// SystemdResource is a unit of systemd (resources/systemd).
type SystemdResource struct {
	Unit string `json:"unit"` // with its type, e.g. nginx.service
}

// ScriptResource is an init script or a Heartbeat resource.d script (resources/script).
type ScriptResource struct {
	// Path is absolute, below one of resources/script's directories.
	Path string `json:"path"`
	// Style is StyleLSB or StyleHeartbeat.
	Style string   `json:"style"`
	Args  []string `json:"args,omitempty"` // before the action, as Heartbeat passes them; Heartbeat style only
}

// The styles of scripts.
const (
	StyleLSB       = "lsb"       // SCRIPT start|stop|status, judged by exit codes (LSB 5.0, Init Script Actions)
	StyleHeartbeat = "heartbeat" // SCRIPT ARGS... start|stop|status, status judged by its text (Heartbeat 1.x)
)

// OCFResource is an OCF agent (OCF Resource Agent API 1.1; resources/ocf).
type OCFResource struct {
	Provider string  `json:"provider"` // e.g. heartbeat
	Agent    string  `json:"agent"`    // e.g. apache
	Params   []Param `json:"params,omitempty"`
}

// Param is one parameter of an agent. Exactly one of Value and File is set; File names a file of the node, read at the moment of
// use, whose text is a secret.
type Param struct {
	Name  string `json:"name"`
	Value string `json:"value,omitempty"`
	File  string `json:"file,omitempty"`
}

// Node returns the configuration of a node, or nil.
func (c *Config) Node(n ids.Node) *NodeConfig {
	for i := range c.Nodes {
		if c.Nodes[i].Name == n {
			return &c.Nodes[i]
		}
	}
	return nil
}

// Group returns the configuration of a group, or nil.
func (c *Config) Group(g ids.Group) *GroupConfig {
	if i := searchByName(len(c.Groups), string(g), func(i int) string { return string(c.Groups[i].Name) }); i >= 0 {
		return &c.Groups[i]
	}
	for i := range c.Groups {
		if c.Groups[i].Name == g {
			return &c.Groups[i]
		}
	}
	return nil
}

// StartDisabledBy names the group whose 'start: false' keeps a group stopped: the group itself, or one that it needs by
// 'with' or 'after', however indirectly. It is "" for a group that the file lets run.
func (c *Config) StartDisabledBy(g ids.Group) ids.Group {
	if !slices.ContainsFunc(c.Groups, func(gc GroupConfig) bool { return gc.Stopped }) {
		return ""
	}
	for gc := range c.GroupAndDependencies(g) {
		if gc.Stopped {
			return gc.Name
		}
	}
	return ""
}

// GroupAndDependencies yields a group, and then all groups without which it does not run ('with', 'after'), the nearest first.
func (c *Config) GroupAndDependencies(g ids.Group) iter.Seq[*GroupConfig] {
	return func(yield func(*GroupConfig) bool) {
		seen := map[ids.Group]bool{g: true}
		for queue := []ids.Group{g}; len(queue) > 0; queue = queue[1:] {
			gc := c.Group(queue[0])
			if gc == nil {
				continue
			}
			if !yield(gc) {
				return
			}
			for _, n := range slices.Concat(gc.With, gc.After) {
				if !seen[n] {
					seen[n], queue = true, append(queue, n)
				}
			}
		}
	}
}

// Device returns a node's fence device by id, or nil.
func (n *NodeConfig) Device(id string) *FenceDevice {
	for i := range n.Fence {
		if n.Fence[i].ID == id {
			return &n.Fence[i]
		}
	}
	return nil
}
