package control

import (
	"time"
)

// Local holds diagnostic information about the responding node's machine, for "picket doctor" and "picket
// support". It is the response of GET /v1/local, and it contains no secrets.
type Local struct {
	// Node is the name of the responding node.
	Node string `json:"node"`
	// Version is the picket version of its daemon.
	Version string `json:"version"`
	// PID is the daemon's process ID.
	PID int `json:"pid"`
	// AsOf is when the response was produced, by the node's clock.
	AsOf time.Time `json:"as_of"`
	// UUID is true if the daemon could read the machine's DMI UUID.
	UUID bool `json:"uuid"`
	// CertFrom is when the node's certificate becomes valid.
	CertFrom time.Time `json:"cert_from"`
	// CertUntil is when the node's certificate expires.
	CertUntil time.Time `json:"cert_until"`
	// Sockets lists the heartbeat sockets, one for each of the node's links.
	Sockets []LocalSocket `json:"sockets"`
	// Paths lists the links to the other nodes.
	Paths []LocalPath `json:"paths"`
	// Peers holds the results of querying the other nodes for this request.
	Peers []LocalPeer `json:"peers"`
	// Dropped counts, by cause, the packets that arrived at the heartbeat port and were dropped.
	Dropped map[string]uint64 `json:"dropped"`
	// Passwords lists the BMC password files that this node needs and cannot use.
	Passwords []LocalPassword `json:"passwords"`
	// FenceCautions describes the fence agents on this node whose version picket does not know.
	FenceCautions []string `json:"fence_cautions,omitempty"`
	// Twins describes nodes that a disk reservation cannot tell apart. Each element is a sentence that includes
	// the remedy.
	Twins []string `json:"twins,omitempty"`
	// Realtime describes the daemon's scheduling and memory locking.
	Realtime LocalRealtime `json:"realtime"`
	// Watchdog describes the machine's watchdog.
	Watchdog LocalWatchdog `json:"watchdog"`
	// HealthEndpoint describes the listener for load balancers. It is absent if the node configuration disables it.
	HealthEndpoint *LocalHealthEndpoint `json:"health_endpoint,omitempty"`
}

// LocalHealthEndpoint describes the listener that answers the health checks of load balancers.
type LocalHealthEndpoint struct {
	// Addr is the configured address and port.
	Addr string `json:"addr"`
	// Problem explains why the listener is not open. It is absent if the listener is open.
	Problem string `json:"problem,omitempty"`
	// Serving lists the groups that this node serves under a valid lease.
	Serving []string `json:"serving"`
	// RootGroup is the group to which paths such as /primary refer, if there is one.
	RootGroup string `json:"root_group,omitempty"`
}

// LocalSocket describes the heartbeat socket of one link.
type LocalSocket struct {
	// Interface is the link's network interface.
	Interface string `json:"interface"`
	// Addr is the node's address on the link.
	Addr string `json:"addr"`
	// Open is true if the socket is open.
	Open bool `json:"open"`
	// Problem explains why the socket is not open.
	Problem string `json:"problem,omitempty"`
	// Sent counts the heartbeats that were sent.
	Sent uint64 `json:"sent"`
	// SendErrors counts the sends that failed.
	SendErrors uint64 `json:"send_errors"`
	// MTU is the MTU of the interface in bytes, or 0 if it is unknown.
	MTU int `json:"mtu"`
}

// LocalPath describes one link to another node, as seen from both ends.
type LocalPath struct {
	// Peer is the node at the other end.
	Peer string `json:"peer"`
	// Interface is the network interface of the responding node.
	Interface string `json:"interface"`
	// State is "up", "late" or "dead", depending on whether the peer's heartbeats arrive on this link.
	State string `json:"state"`
	// AgeMS is the age of the peer's newest heartbeat in milliseconds, or -1 if none has arrived.
	AgeMS int64 `json:"age_ms"`
	// PeerInterface is the peer's network interface.
	PeerInterface string `json:"peer_interface"`
	// PeerAddr is the peer's address on the link.
	PeerAddr string `json:"peer_addr"`
	// Back is the state of the opposite direction as the peer reports it: "up", "late" or "dead". It is empty
	// if the peer's report is missing, or is older than the time after which a link counts as lost.
	Back string `json:"back"`
	// MTU is the MTU of the peer's interface, or 0 if it is unknown.
	MTU int `json:"peer_mtu"`
}

// LocalPeer is the result of querying another node while serving GET /v1/local.
type LocalPeer struct {
	// Name is the name of the peer.
	Name string `json:"name"`
	// Answered is true if the peer responded.
	Answered bool `json:"answered"`
	// Version is the peer's picket version.
	Version string `json:"version,omitempty"`
	// OffsetMS is the peer's clock minus the responding node's clock, in milliseconds.
	OffsetMS int64 `json:"offset_ms"`
	// ErrorMS is the uncertainty of OffsetMS, in milliseconds.
	ErrorMS int64 `json:"error_ms"`
	// Passwords lists the BMC password files that the peer reports it needs and cannot use.
	Passwords []LocalPassword `json:"passwords"`
}

// LocalPassword describes a BMC password that a node may need and cannot read.
type LocalPassword struct {
	// Node is the node that the fence device powers off.
	Node string `json:"node"`
	// Device is the name of the fence device.
	Device string `json:"device"`
	// Problem explains the failure. It never includes any of the file's content.
	Problem string `json:"problem"`
}

// LocalWatchdog describes the machine's watchdog as the daemon sees it. All durations are in milliseconds.
type LocalWatchdog struct {
	// Configured is true if the cluster configuration gives this node a watchdog.
	Configured bool `json:"configured"`
	// Wanted is true if, in addition, the node configuration does not turn the watchdog off.
	Wanted bool `json:"wanted"`
	// Device is the path of the watchdog device.
	Device string `json:"device,omitempty"`
	// Identity is the name that the driver reports.
	Identity string `json:"identity,omitempty"`
	// Open is true if the daemon has the device open.
	Open bool `json:"open"`
	// Mode is "granted" while the daemon feeds the watchdog only when its lease is renewed. It is "free" while
	// the daemon feeds it unconditionally, because the node runs nothing and the watchdog cannot be disarmed.
	// Otherwise it is "off".
	Mode string `json:"mode"`
	// AskedMS is the timeout that the daemon requested.
	AskedMS int64 `json:"asked_ms"`
	// TimeoutMS is the timeout that the daemon read back from the driver.
	TimeoutMS int64 `json:"timeout_ms"`
	// LongestMS is the longest time from a feed until the machine stops that picket allows for.
	LongestMS int64 `json:"longest_ms"`
	// MeasuredMS is that time as measured by the latest watchdog test with this timeout, or 0 if there has been
	// none.
	MeasuredMS int64 `json:"measured_ms"`
	// BoundMS is how long after this node's last lease the other nodes may assume that its watchdog has reset
	// it. It is 0 while the node has not declared a watchdog to the cluster.
	BoundMS int64 `json:"bound_ms"`
	// Nowayout is true if the watchdog cannot be disarmed once it is running.
	Nowayout bool `json:"nowayout"`
	// Held is true if PID 1 keeps a duplicate of the device's file descriptor.
	Held bool `json:"held"`
	// FedMS is the time since the last feed, or 0 while the device is not open.
	FedMS int64 `json:"fed_ms"`
	// Feeds counts how often the watchdog has been fed.
	Feeds uint64 `json:"feeds"`
	// Failures counts the writes to the device that failed.
	Failures uint64 `json:"failures"`
	// SlowestMS is the duration of the slowest write to the device.
	SlowestMS int64 `json:"slowest_ms"`
	// Error explains why the watchdog cannot be used.
	Error string `json:"error,omitempty"`
	// Doubts lists the reason codes for not accepting the watchdog as evidence that the node is down.
	Doubts []string `json:"doubts"`
}

// LocalRealtime describes how the kernel schedules the daemon and whether the daemon's memory is locked.
type LocalRealtime struct {
	// Wanted is true if the node configuration has "realtime: auto".
	Wanted bool `json:"wanted"`
	// Threads is the number of the daemon's threads.
	Threads int `json:"threads"`
	// Urgent is the number of threads that have real-time scheduling.
	Urgent int `json:"urgent"`
	// Nice is the daemon's nice value.
	Nice int `json:"nice"`
	// Locked is true if the daemon's memory is locked.
	Locked bool `json:"locked"`
	// RTPrioLimit is the daemon's RLIMIT_RTPRIO.
	RTPrioLimit uint64 `json:"rtprio_limit"`
	// MemlockLimit is the daemon's RLIMIT_MEMLOCK, in bytes.
	MemlockLimit uint64 `json:"memlock_limit"`
}
