package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Options configures a simulated cluster and its faults. The zero value describes three members and two groups
// with the fast timing profile, for which Run injects faults of ClassAll.
type Options struct {
	// Witness makes the third node a witness node instead of a member.
	Witness bool
	// Pair is the address of the witness vote of a two-node cluster. If it is empty, the cluster has three
	// nodes.
	Pair string
	// Routed puts every link into a subnet of its own, and numbers the subnets so that the most similar address of a peer
	// can belong to its other NIC.
	Routed bool
	// Changes lets the operator move a pair's witness vote to other addresses, and lets a third node join and
	// leave.
	Changes bool
	// Profile is the name of the timing profile. The default is "fast".
	Profile string
	// Groups is the number of groups, up to four. The default is two. Group i prefers the members in order,
	// starting with member i.
	Groups int
	// Stop is the stop timeout of every group. The default is one second.
	Stop time.Duration
	// ConnectionDrain is the connection_drain of every regular group.
	ConnectionDrain time.Duration
	// Balancers gives every node a health endpoint that clients depend on.
	Balancers bool
	// Inspects makes a failback wait for core.Connectivity and core.Inspected events, which the test must deliver.
	Inspects bool
	// Failback enables failback for every group.
	Failback bool
	// Grow starts the first node as the only voter. The other nodes become voters during the run.
	Grow bool
	// Duration is the simulated time during which Run injects faults (default 90 s). Settle is the time that
	// the cluster then has to recover (default 200 s).
	Duration, Settle time.Duration
	// Relay lets a third node forward messages between two nodes that cannot reach each other. The other three
	// options add faults to the classes that are not gentle: Disk adds faults of the disk that holds the Raft
	// log, Reconfigure adds configuration changes, and Log adds nodes that send heartbeats but do not store the
	// log.
	Relay, Disk, Reconfigure, Log bool
	// BMC adds hibernating machines and restarting BMCs to the classes that are not gentle.
	BMC bool
	// Outlets gives every machine two power supplies on separate outlets, both of which a fence must switch
	// off.
	Outlets bool
	// Virtual makes the machines virtual machines, which can be migrated and suspended, and their fence devices
	// hypervisors.
	Virtual bool
	// Hangs adds stalled cores and blocked log output to every class.
	Hangs bool
	// Disks gives each group a shared disk, and lets operators reassign the disks to other groups, mount points
	// and device names.
	Disks bool
	// Watchdog gives every machine a watchdog. Soft makes it a software or virtual watchdog, and Any accepts
	// such watchdogs as evidence. NoWayOut makes it impossible to disarm, and Kept makes PID 1 hold a duplicate
	// of its descriptor.
	Watchdog, Soft, Any, NoWayOut, Kept bool
	// Twice makes watchdogs reset the machine only at their second timeout. picket knows that from the driver
	// or, with Drilled, from a drill that used a different timeout.
	Twice, Drilled bool
	// Latest makes every watchdog reset, address extension and address expiry happen as late as it can.
	Latest bool
	// Longer names a node whose watchdog timeout is 10 s.
	Longer ids.Node
	// Reserved gives the shared disks persistent reservations, so that they reject a previous owner. It
	// requires Expiry.
	Reserved bool
	// Expiry enables failover by address expiry for groups that consist of addresses and reserved disks.
	// NoFence also removes all fence devices.
	Expiry, NoFence bool
	// Deadline gives the kernels the packet filter of rule 29, and makes Raft report earlier rounds (rule 30). It requires Expiry.
	Deadline bool
	// Orders adds operator commands that expire automatically: standby, maintenance mode, moves, bans and
	// unmanaged groups. It also leaves quarantine enabled.
	Orders bool
	// Policies selects the constraints between the groups: noPolicies, colocatedPolicies or chainedPolicies.
	Policies int
	// Older simulates a rolling upgrade. Every node starts with the previous release, and
	// runs the current version after its first restart.
	Older bool
	// Ways adds misconfigured routes and fence devices, which are corrected later. NoUUID prevents machines
	// from reading their UUID, so the operator marks the fence devices as trusted.
	Ways, NoUUID bool
	// Many is the number of extra groups. Each has one address and prefers the first member.
	Many int
	// Effort is the time that each disk write and each resource operation takes. A machine performs them one at
	// a time, and its core handles no events during a resource operation. If Effort is set, a lost lease is a
	// violation.
	Effort time.Duration
	// Early sends each core many more ticks than it has asked for, and requires that they have no effect.
	Early bool
	// Unaided shortens the restart and quarantine windows so that they pass within a run. The operator then
	// does not clear failures or quarantines after the faults have ended, so the cluster must recover
	// automatically.
	Unaided bool
	// Sound keeps all wall clocks correct. Otherwise Run makes them jump.
	Sound bool
	// Replicas adds a replicated database to the first group, with clients that write to it. Its replication is
	// synchronous unless Async is set.
	Replicas, Async bool
	// Durability makes primaries record their stop position. In a lasting world, it also lets the operator restore snapshots and
	// change min_standbys.
	Durability bool
	// Silences lets the daemon cut a primary off from its clients, and checks that it does so in time (rule 34).
	Silences bool
	// SecondSite adds a distant node with the role replica, which is an asynchronous node of the database. In a lasting world, it also
	// lets the operator make members asynchronous. Run does not support it.
	SecondSite bool
	// Detach gives the database's group 'proof: replication'. It requires Replicas and Expiry, and excludes Async.
	Detach bool
	// DRBD makes the standby detach only under the conditions of a DRBD secondary. It requires Detach.
	DRBD bool
	// Operator adds an operator who follows the advice of status, and who also uses the dangerous commands.
	Operator bool
	// Confirm adds configurations that are rolled back unless the operator confirms them in time.
	Confirm bool
	// ClientChecks gives every group a client check, and adds faults that make services unreachable from outside.
	ClientChecks bool
	// Unfinalized starts the cluster with the log format of the previous release, until the operator finalizes the upgrade.
	Unfinalized bool
	// SkippedFormat, if not 0, starts the cluster with a log format that needs a migration, and with programs that support no other.
	SkippedFormat int
	// Adjust, if not nil, changes the cluster configuration that follows from the other options. The groups are in the
	// order of their numbers.
	Adjust func(*state.Config)
	// Class selects the kinds of random faults.
	Class Class
}
