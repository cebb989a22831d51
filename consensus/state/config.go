package state

import (
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Config is the validated, replicated cluster configuration. Package internal/config produces it from the
// cluster file, and a ConfigSet entry carries all of it. Slices are sorted by name, except where their order is
// significant (GroupConfig.Nodes, GroupConfig.Resources, NodeConfig.Fence and Alerts).
type Config struct {
	// Cluster is the cluster's name. It must match the name with which the node was initialized.
	Cluster string `json:"cluster"`
	// Timing holds every interval on which the safety argument or the failure detector depends.
	Timing Timing `json:"timing"`
	// SingleNode is set by "single_node: accepted". It allows a group to be granted although a node that it
	// lists has not been admitted yet (consensus/DESIGN.md, rule 23).
	SingleNode bool `json:"single_node,omitempty"`
	// WatchdogEvidence is EvidenceAny if software and virtual watchdogs are also accepted as evidence that a
	// node is down, and "" otherwise.
	WatchdogEvidence string `json:"watchdog_evidence,omitempty"`
	// Connectivity configures the hosts that a node pings to determine whether it can still reach its clients.
	// If it is nil, no host is pinged.
	Connectivity *Connectivity `json:"connectivity,omitempty"`
	// Quarantine is the number of fences within a window after which a node is quarantined until an operator
	// clears it. A nil value means DefaultQuarantine, and a Count of 0 disables quarantine.
	Quarantine *Limit        `json:"quarantine,omitempty"`
	Nodes      []NodeConfig  `json:"nodes"`
	Groups     []GroupConfig `json:"groups"`
	// Alerts lists the alert targets in the order of the cluster file.
	Alerts []AlertTarget `json:"alerts,omitempty"`
	// MayCommitAlone lists the resources that give up their default standby with 'min_standbys: 0', in the order of their
	// groups (format 11).
	MayCommitAlone []ids.Resource `json:"may_commit_alone,omitempty"`
	// Source is the original text of the cluster file, kept so that `config show` preserves comments and order.
	// It is at most MaxConfigSource bytes long. It holds no passwords, which are stored in files that the
	// configuration names.
	Source string `json:"source,omitempty"`
}

// MaxConfigSource is the largest cluster file accepted, in bytes.
const MaxConfigSource = 1 << 20

// NodeConfig is the part of the cluster configuration that describes one node.
type NodeConfig struct {
	Name ids.Node `json:"name"`
	// Fence lists the node's fence devices, ordered by level.
	Fence []FenceDevice `json:"fence,omitempty"`
	// Watchdog is set if a hardware watchdog must protect the node's resources. The node then receives no group
	// until it has declared a watchdog.
	Watchdog *WatchdogConfig `json:"watchdog,omitempty"`
	// MaxGroups limits how many groups the node may own at once. The value 0 means no limit.
	MaxGroups int `json:"max_groups,omitempty"`
}

// WatchdogConfig holds the requested settings of a node's hardware watchdog.
type WatchdogConfig struct {
	// Device is the device to use. If it is "", the node chooses one (see package fencing/watchdog).
	Device string `json:"device,omitempty"`
	// Timeout is Tw in whole seconds. If it is 0, Timing.Watchdog applies.
	Timeout time.Duration `json:"timeout,omitempty"`
	// Pretimeout is how long before the reset the kernel should panic, if the device supports that. The value 0
	// disables it.
	Pretimeout time.Duration `json:"pretimeout,omitempty"`
}

// FenceDevice is a configured device that can power a node off. Exactly one of IPMI and Other is set.
type FenceDevice struct {
	// ID identifies the device within its node, such as "ipmi-1" for the first one. Applying the same list of
	// devices again yields the same IDs.
	ID string `json:"id"`
	// Level orders the devices. Lower levels are tried first, and all devices of a level must succeed.
	Level int       `json:"level"`
	IPMI  *IPMIOpts `json:"ipmi,omitempty"`
	Other *Other    `json:"other,omitempty"`
}

// IPMIOpts holds the parsed form of an option string in the style of ipmitool(1).
type IPMIOpts struct {
	Host string `json:"host"` // -H: address or name of the BMC
	Port uint16 `json:"port"` // -p: UDP port, 623 by default
	User string `json:"user"` // -U
	// PasswordFile (-f) is read on the executing node each time it is needed. PasswordEnv (-E) takes the
	// password from IPMITOOL_PASSWORD or IPMI_PASSWORD in the daemon's environment.
	PasswordFile string `json:"password_file,omitempty"`
	PasswordEnv  bool   `json:"password_env,omitempty"`
	// Privilege (-L) is USER, OPERATOR (the default) or ADMINISTRATOR.
	Privilege string `json:"privilege"`
	// Suite (-C) is the RMCP+ cipher suite: 3 or 17 (the default).
	Suite int `json:"suite"`
	// Interval (-N) is the time between retransmissions, and Retries (-R) is their number.
	Interval time.Duration `json:"interval"`
	Retries  int           `json:"retries"`
	// TrustIdentity is set by `identity: trusted`, with which the operator asserts that the BMC belongs to this
	// node even if its GUID does not match the machine's DMI UUID. The status output shows it prominently.
	TrustIdentity bool `json:"trust_identity,omitempty"`
}

// GroupConfig describes a resource group, a list of resources that run together on one node.
type GroupConfig struct {
	Name ids.Group `json:"name"`
	// Nodes lists the nodes that may own the group, in order of preference.
	Nodes []ids.Node `json:"nodes"`
	// Stopped is set by 'start: false'. It keeps Group.Stopped set for this group and for all groups that
	// depend on it.
	Stopped bool `json:"stopped,omitempty"`
	// Failback moves the group to a more preferred node when one becomes available. By default, the group stays
	// where it is.
	Failback  bool             `json:"failback,omitempty"`
	Resources []ResourceConfig `json:"resources"`
	// StopTimeout limits a graceful stop. A stop that takes longer has failed (consensus/DESIGN.md, rule 22).
	StopTimeout time.Duration `json:"stop_timeout"`
	// StartTimeout limits a start.
	StartTimeout time.Duration `json:"start_timeout"`
	// ConnectionDrain is how long a node fails the health checks of external load balancers before it begins a planned
	// stop or restart of the group. It is not part of StopTimeout.
	ConnectionDrain time.Duration `json:"connection_drain,omitempty"`
	// Parallel starts and stops the group's resources concurrently instead of in order.
	Parallel bool `json:"parallel,omitempty"`
	// With lists the groups with which this group must share a node, and Apart lists those with which it must
	// not. After lists the groups that must be running, on any node, before it starts, and that stop after it.
	// All three are sorted.
	With  []ids.Group `json:"with,omitempty"`
	Apart []ids.Group `json:"apart,omitempty"`
	After []ids.Group `json:"after,omitempty"`
	// PreferApart lists, in sorted order, the groups whose nodes this group avoids and leaves if it can. RecoverWith
	// names a group whose node this group prefers when it has failed or lost its own node.
	PreferApart []ids.Group `json:"prefer_apart,omitempty"`
	RecoverWith ids.Group   `json:"recover_with,omitempty"`
	// Beside lists the groups whose clones must be healthy on this group's node, regardless of which node owns
	// those groups. It is sorted.
	Beside []ids.Group `json:"beside,omitempty"`
	// Restarts is the number of failures within a window that lead to a restart on the same node before the
	// group moves. A nil value means DefaultRestarts, and a Count of 0 means no restarts.
	Restarts *Limit `json:"restarts,omitempty"`
	// OnStopFail is the response to a failed stop: OnStopFailFence, OnStopFailBlock, or "" for at most one
	// fence.
	OnStopFail string `json:"on_stop_fail,omitempty"`
	// KeepWithoutQuorum is set by 'on_quorum_loss: keep'. The owner then does not stop the group when its lease ends.
	KeepWithoutQuorum bool `json:"keep_without_quorum,omitempty"`
	// Connectivity is ConnectivityIgnore if the ping nodes do not affect the group's placement, and ""
	// otherwise.
	Connectivity string `json:"connectivity,omitempty"`
	// ClientCheck, if set, has the other nodes probe the group's service address.
	ClientCheck *ClientCheck `json:"client_check,omitempty"`
	// ReplicaOf, if set, places the group on a healthy replica of another group.
	ReplicaOf *ReplicaOf `json:"replica_of,omitempty"`
	// Async lists further nodes, which have replicas but never own the group.
	Async []AsyncNode `json:"async,omitempty"`
}

// MaxConnectionDrain is the largest GroupConfig.ConnectionDrain.
const MaxConnectionDrain = 10 * time.Minute

// ConnectivityIgnore is the value of GroupConfig.Connectivity for a group that never moves because of ping
// results.
const ConnectivityIgnore = "ignore"

// Limit is a number of events within a time window. The cluster file writes it as "3 in 10m".
type Limit struct {
	Count  int           `json:"count"`
	Window time.Duration `json:"window"`
}

// The defaults for GroupConfig.Restarts and Config.Quarantine.
var (
	DefaultRestarts   = Limit{Count: 3, Window: 10 * time.Minute}
	DefaultQuarantine = Limit{Count: 3, Window: time.Hour}
)

// DefaultDamping replaces Connectivity.Damping if the configuration has no ping nodes. It is then the time for
// which an interface must have had its carrier back before a group moves to that node.
const DefaultDamping = 500 * time.Millisecond

// Connectivity configures how nodes test their connection to the clients' network. Every member pings the same
// ping nodes (ICMP echo, RFC 792 and RFC 4443), and a group moves only to a node that reaches strictly more of
// them. See package heartbeat/ping.
type Connectivity struct {
	// Targets lists the ping nodes, sorted by name. A target with several addresses is reachable if any of them
	// replies.
	Targets []PingTarget `json:"targets"`
	// Interface is the network interface to ping through, such as eth0. If it is "", the routing table decides.
	Interface string `json:"interface,omitempty"`
	// Interval is the time between two pings to one address, and Timeout is how long a reply remains valid.
	Interval time.Duration `json:"interval"`
	Timeout  time.Duration `json:"timeout"`
	// Damping is how long a difference between two nodes must last before a group moves.
	Damping time.Duration `json:"damping"`
}

// PingTarget is a ping node, or a set of ping nodes of which any one suffices.
type PingTarget struct {
	Name  string       `json:"name"`
	Addrs []netip.Addr `json:"addrs"`
}

// The values of ResourceConfig.OnFail, which determines the response to a failed health check.
const (
	OnFailRestart = "restart" // the default: restart in place within GroupConfig.Restarts, then move
	OnFailMove    = "move"    // move to another node immediately
	OnFailStop    = "stop"    // stop the group until an operator's cleanup
	OnFailFence   = "fence"   // fence the node and fail over
	OnFailIgnore  = "ignore"  // report the failure and do nothing else
)

// ResourceConfig describes one resource of a group. Exactly one of IP, Filesystem, Systemd, Script, OCF and
// Other is set.
type ResourceConfig struct {
	ID ids.Resource `json:"id"`
	// Monitor is the interval between two health checks of the running resource.
	Monitor time.Duration `json:"monitor"`
	IP      *IPResource   `json:"ip,omitempty"`
	// Filesystem describes a file system on a disk that the nodes share.
	Filesystem *FilesystemResource `json:"filesystem,omitempty"`
	Systemd    *SystemdResource    `json:"systemd,omitempty"`
	Script     *ScriptResource     `json:"script,omitempty"`
	OCF        *OCFResource        `json:"ocf,omitempty"`
	Other      *Other              `json:"other,omitempty"`
	// Copies is set if each node of the group has a replica of the resource. If it is "", only the owner runs
	// the resource.
	Copies ReplicationMode `json:"copies,omitempty"`
	// MinStandbys is the value of min_standbys, from which State.RequiredStandbys derives the current minimum.
	MinStandbys int `json:"min_standbys,omitempty"`
	// MayRunTwice is the operator's assertion that the resource holds no data and may run on two nodes at once.
	MayRunTwice bool `json:"twice,omitempty"`
	// ProofLife is Timing.AddressLifetime if the resource is a synchronous primary that its standbys can fence (rule
	// 28), and otherwise 0. It limits how long the owner's health endpoint relies on one lease renewal.
	ProofLife time.Duration `json:"proof_life,omitempty"`
	// NetworkLife is Timing.AddressLifetime if the resource is a service of a group with a 'proof' key (rule 33), and
	// otherwise 0. It limits how long the service can use the network after one lease renewal.
	NetworkLife time.Duration `json:"network_life,omitempty"`
	// MayEscape is set if the operator accepts a failover although the service escapes its deadline (format 11). It is set
	// only where [NeedsCoverage] would otherwise be true.
	MayEscape bool `json:"may_escape,omitempty"`
	// Disks is set for a disk that the group reserves, and for a resource whose proof relies on those disks.
	Disks *ReservedDisks `json:"disks,omitempty"`
	// OnFail is the response to a failed health check, one of the OnFail constants. The value "" means
	// OnFailRestart.
	OnFail string `json:"on_fail,omitempty"`
	// StartTimeout, StopTimeout and MonitorTimeout each limit one operation on this resource. With the value 0,
	// the group's timeouts apply.
	StartTimeout   time.Duration `json:"start_timeout,omitempty"`
	StopTimeout    time.Duration `json:"stop_timeout,omitempty"`
	MonitorTimeout time.Duration `json:"monitor_timeout,omitempty"`
	// Deep lists additional health checks with their own depth and interval, such as OCF_CHECK_LEVEL 10 every
	// minute.
	Deep []DeepMonitor `json:"deep,omitempty"`
	// Check is set if the resource is a built-in health check.
	Check *HealthCheck `json:"check,omitempty"`
}

// DeepMonitor is a more expensive health check that runs at a longer interval (OCF 1.1, OCF_CHECK_LEVEL).
type DeepMonitor struct {
	Depth    int           `json:"depth"` // 1 to 100; depth 0 is the ordinary health check
	Interval time.Duration `json:"interval"`
	Timeout  time.Duration `json:"timeout,omitempty"`
}

// Kind returns the name of the resource's type as the cluster file spells it.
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

// NeedsDrain reports whether the resource's writes may still reach storage after its owner has gone down, so
// that a failover must wait for Timing.Drain after the power-off was read back. It is false for an IP address,
// which holds no data, and for a resource that may run on several nodes. See also [ResourceConfig.ToleratesLateWrites].
func (r ResourceConfig) NeedsDrain() bool { return r.IP == nil && !r.MayRunTwice && !r.needsNoProof() }

// needsNoProof reports whether the resource may run on a new owner regardless of what the previous one does.
func (r ResourceConfig) needsNoProof() bool {
	return r.RunsEverywhere() || r.IsCheck() || r.PausesClients()
}

// PoolKind is the resource type that pauses a connection pool.
const PoolKind = "pgbouncer"

// PausesClients reports whether the resource only pauses and resumes a connection pool, and runs nothing on its node.
func (r ResourceConfig) PausesClients() bool { return r.Other != nil && r.Other.Kind == PoolKind }

// RunsEverywhere reports whether the resource runs in the same way on every node of its group, so that the
// owner has no special role for it.
func (r ResourceConfig) RunsEverywhere() bool { return r.Copies == Cloned || r.Copies == Followed }

// IPResource describes a virtual IP address (see package resources/ip).
type IPResource struct {
	Prefix    netip.Prefix `json:"prefix"`    // address and prefix length, e.g. 192.168.60.200/24 or fd00:60::200/64
	Interface string       `json:"interface"` // e.g. eth0
	// ProbeWait is how long the duplicate-address probe waits for a reply, 40 ms by default. RFC 5227, section
	// 1.1, specifies 1 to 2 s, which is too slow for a failover.
	ProbeWait time.Duration `json:"probe_wait"`
	// Refresh is the interval between gratuitous ARP packets or neighbor advertisements, 10 s by default.
	Refresh time.Duration `json:"refresh"`
	// DAD selects the duplicate address detection that runs before the address is used: "probe" (the default),
	// "kernel" (IPv6 only) or "off". See resources/ip.DAD.
	DAD string `json:"dad,omitempty"`
	// Lifetime is the time, in whole seconds, after which the kernel removes the address unless a granted lease
	// renewal extends it. With the value 0, the address never expires.
	Lifetime time.Duration `json:"lifetime,omitempty"`
	// Source allows the node to use an IPv6 address as the source address of traffic that it originates.
	Source bool `json:"source,omitempty"`
	// Announce selects how the network learns which node has the address: "" for ARP or neighbor discovery, AnnounceBGP
	// or AnnounceNone.
	Announce string `json:"announce,omitempty"`
	// BGPSocket is the path of the routing daemon's control socket, or "" for the default paths.
	BGPSocket string `json:"bgp_socket,omitempty"`
}

// These are the values of IPResource.Announce other than the default.
const (
	// AnnounceBGP means that the node's routing daemon advertises a host route while the node has the address.
	AnnounceBGP = "bgp"
	// AnnounceNone means that the address is only added, because something else directs the traffic to the node.
	AnnounceNone = "none"
)

// AnnouncedWithARP reports whether the resource is a virtual IP that is announced with ARP or, for IPv6, with
// neighbor discovery.
func (r ResourceConfig) AnnouncedWithARP() bool { return r.IP != nil && r.IP.Announce == "" }

// AnnouncedWithBGP reports whether the resource is a virtual IP that a routing daemon advertises.
func (r ResourceConfig) AnnouncedWithBGP() bool { return r.IP != nil && r.IP.Announce == AnnounceBGP }

// FilesystemResource describes a file system on a block device (see package resources/filesystem).
type FilesystemResource struct {
	Mount  string `json:"mount"`  // the mount point, an absolute path without symbolic links, e.g. /webdata
	Device string `json:"device"` // a path below /dev, UUID=... or LABEL=...
	Type   string `json:"type"`   // as in /proc/filesystems, e.g. ext4
	// Options holds comma-separated options as for mount(8), or "" for the defaults.
	Options string `json:"options,omitempty"`
	// Fsck is "preen" if fsck -p runs before each mount, and "" otherwise.
	Fsck string `json:"fsck,omitempty"`
	// DeviceWait is how long a start waits for a missing device to appear. The value 0 selects the default of
	// package resources/filesystem.
	DeviceWait time.Duration `json:"device_wait,omitempty"`
	// Reserve places a reservation on the disk, so that it rejects writes from all other machines (see package
	// resources/reservation).
	Reserve bool `json:"reserve,omitempty"`
	// ReserveLife is Timing.AddressLifetime if the reservation serves as the proof that a former owner is
	// harmless, and 0 otherwise. The reservation itself does not expire. ReserveLife limits how long a machine
	// may still register with the disk.
	ReserveLife time.Duration `json:"reserve_life,omitempty"`
}

// SystemdResource describes a systemd unit (see package resources/systemd).
type SystemdResource struct {
	Unit string `json:"unit"` // including its suffix, e.g. nginx.service
}

// ScriptResource describes an init script or a Heartbeat resource.d script (see package resources/script).
type ScriptResource struct {
	// Path is an absolute path below one of the directories that package resources/script allows.
	Path string `json:"path"`
	// Style is StyleLSB or StyleHeartbeat.
	Style string   `json:"style"`
	Args  []string `json:"args,omitempty"` // passed before the action; StyleHeartbeat only
	// FileArgs lists the indexes of the Args that are paths of files, whose contents are passed instead (format 11).
	FileArgs []int `json:"file_args,omitempty"`
}

// The values of ScriptResource.Style.
const (
	StyleLSB       = "lsb"       // SCRIPT start|stop|status; the exit code is the result (LSB 5.0, Init Script Actions)
	StyleHeartbeat = "heartbeat" // SCRIPT ARGS... start|stop|status; the output is the status (Heartbeat 1.x)
)

// OCFResource describes an OCF agent (OCF Resource Agent API 1.1; see package resources/ocf).
type OCFResource struct {
	Provider string  `json:"provider"` // e.g. heartbeat
	Agent    string  `json:"agent"`    // e.g. apache
	Params   []Param `json:"params,omitempty"`
}

// Param is a parameter of an agent. Exactly one of Value and File is set. File names a file on the node that
// holds a secret value and is read each time the value is needed.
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

// StartDisabledBy returns the group whose 'start: false' keeps g stopped. That is g itself, or a group on which
// g depends directly or indirectly through 'with' or 'after'. It returns "" if the configuration allows g to
// run.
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

// GroupAndDependencies yields g and then, in breadth-first order, every group on which g depends through 'with'
// or 'after'.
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

// Device returns the node's fence device with the given ID, or nil.
func (n *NodeConfig) Device(id string) *FenceDevice {
	for i := range n.Fence {
		if n.Fence[i].ID == id {
			return &n.Fence[i]
		}
	}
	return nil
}
