// Package heartbeat implements the failure detector, which determines which links and peers are alive, and the
// filter that rejects replayed heartbeats.
//
// The package is pure: it opens no sockets, reads no clock and generates no random numbers. The caller supplies
// the time and the authenticated heartbeats. Its subpackages do the I/O: wire encrypts and decodes packets, udp
// sends and receives them, linkmon monitors the kernel's link events, and ping probes the ping nodes.
package heartbeat

import (
	"cmp"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Size limits. They keep an encrypted heartbeat with typical names within one Ethernet frame, and bound every
// list that is received from the network.
const (
	// MaxReport is the maximum length of Beat.Refused and of Beat.Silent.
	MaxReport = 16
	// MaxLinks is the maximum length of Beat.Links.
	MaxLinks = 64
	// MaxPaths is the maximum number of paths that a Detector monitors. It ignores further paths.
	MaxPaths = 256
)

// LinkState is the state of a link as the detector sees it.
type LinkState string

// Link states.
const (
	LinkUp   LinkState = "up"   // a heartbeat arrived within Config.Warn
	LinkLate LinkState = "late" // no heartbeat for longer than Config.Warn, or none yet
	LinkDead LinkState = "dead" // no heartbeat for longer than Config.Dead, or no carrier
)

// Config is the timing configuration of a Detector.
type Config struct {
	// Interval is the time between two heartbeats of a peer on a link.
	Interval time.Duration
	// Warn is how long a link may be silent before it is late.
	Warn time.Duration
	// Dead is how long a link may be silent before it is dead.
	Dead time.Duration
}

// Path identifies a link by its peer and its local NIC.
type Path struct {
	Peer      ids.Node
	Interface string // name of the local NIC
}

// Compare orders paths by peer, and then by interface.
func (p Path) Compare(o Path) int {
	return cmp.Or(cmp.Compare(p.Peer, o.Peer), cmp.Compare(p.Interface, o.Interface))
}

// LinkView is a snapshot of the state of one link.
type LinkView struct {
	Peer      ids.Node
	Interface string // name of the observer's NIC
	State     LinkState
	Age       time.Duration // time since the last accepted heartbeat; negative if none
	// RoutedTo is the name of the peer's NIC if the two ends share no subnet, and is empty otherwise.
	RoutedTo string
}

// IsRoutedElsewhere reports whether the view describes a routed path to another NIC of the peer than peerNIC. When a failed path
// has been replaced, the view from the end that both paths share says nothing about the failed one.
func (l LinkView) IsRoutedElsewhere(peerNIC string) bool {
	return l.RoutedTo != "" && l.RoutedTo != peerNIC
}

// Beat is a heartbeat: the validated content of one authenticated packet.
type Beat struct {
	From ids.Node
	Boot ids.Boot
	// Start is the start counter that the sender keeps in its state directory. It decreases only if that
	// directory is restored from a backup.
	Start uint64
	// Gen is the generation of the sender's incarnation. It is 0 until the sender's NodeUp entry has been
	// applied.
	Gen uint64
	// Seq is the sequence number: the sender's CLOCK_BOOTTIME (clock_gettime(2)) in nanoseconds when it built
	// the packet. It increases with every packet, and keeps increasing across restarts of the process within
	// one boot.
	Seq uint64
	// Session is a random number that identifies the sending process. Echo is the receiver's session as far as
	// the sender knows it, or 0 if it knows none.
	Session, Echo uint64
	// Applied and LastIndex are the indexes of the last Raft log entry that the sender has applied and stored,
	// respectively.
	Applied, LastIndex uint64
	// Leaving is set in the final heartbeats of a graceful shutdown.
	Leaving bool
	// DiskShort is set if the disk that holds the sender's Raft log is nearly full, and DiskFull if only the
	// log's own reserve is left. DiskFull implies DiskShort.
	DiskShort, DiskFull bool
	// Refused lists the peers whose kernel refuses the sender's TCP connections, which means that the machine
	// is up but its daemon is not. It is sorted and has at most MaxReport entries.
	Refused []ids.Node
	// Silent lists the peers from which the sender receives no heartbeats on any link. It is sorted and has at
	// most MaxReport entries.
	Silent []ids.Node
	// Links is the sender's view of its links. It has at most MaxLinks entries.
	Links []LinkView
	// Word is the sender's Raft status.
	Word
}

// Word is the Raft status that a node includes in a heartbeat. The zero value means that the heartbeat has no
// status.
//
// The sender reads its term after it reads Heard. If Heard is at least the sequence number of one of the
// receiver's heartbeats, the sender's term was therefore Term at some moment after the receiver sent that
// heartbeat.
type Word struct {
	// Term is the sender's Raft term. If it is 0, there is no status and the other fields are zero too.
	Term uint64
	// Leads is set if the sender is the leader of that term.
	Leads bool
	// Ask requests an immediate heartbeat in reply.
	Ask bool
	// Heard is the highest sequence number that the sender has accepted from the process that Beat.Echo
	// identifies, or 0 if there is none.
	Heard uint64
}

// Change is a state transition of one link.
type Change struct {
	Path
	From, To LinkState
	Age      time.Duration // time since the link's last accepted heartbeat; negative if none
}

// PeerView is a snapshot of what the detector knows about one peer.
type PeerView struct {
	Peer ids.Node
	// Ever is set if at least one heartbeat from the peer has been accepted.
	Ever bool
	// Silent is set if no link to the peer is up or late. A peer that has never sent a heartbeat is not silent
	// until Config.Dead has elapsed since the detector started.
	Silent bool
	// Age is the time since the last accepted heartbeat on any link, or negative if there has been none. Quiet
	// is Age without the time during which the observer was stalled. Use Quiet to decide whether the peer has
	// been silent for too long.
	Age, Quiet time.Duration
	// Beat is the newest accepted heartbeat.
	Beat Beat
	// Up is the number of links to the peer that are up, and Total is the number of all links to it.
	Up, Total int
}

// Verdict is the classification of a heartbeat by a ReplayFilter.
type Verdict string

// Verdicts that ReplayFilter.Check returns.
const (
	Accepted   Verdict = "accepted"   // proves that the peer is alive
	Replayed   Verdict = "replayed"   // a duplicate, too old, or from an earlier process
	RolledBack Verdict = "set back"   // recent, but from a machine restored from a memory snapshot
	Unknown    Verdict = "unknown"    // from an unknown peer or path
	Unverified Verdict = "unverified" // authentic, but possibly older than this process
)
