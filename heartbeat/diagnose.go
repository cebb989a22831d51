package heartbeat

import (
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NICFacts is the kernel's view of a local NIC that carries a link.
type NICFacts struct {
	// Known is false until the kernel has been queried. Until then, the other fields are ignored.
	Known                bool
	Present, Up, Carrier bool
	// HasAddr is set if the link's address is currently assigned to the NIC.
	HasAddr bool
	// Conflict is the MAC address of another machine that recently used the link's address, or empty if there
	// is none.
	Conflict string
}

// Values of LinkFacts.TCP.
const (
	TCPPasses  = "ok"      // requests of several segments pass in both directions
	TCPBlocked = "blocked" // connections cannot be established
	TCPStuck   = "stuck"   // connections are established, but their data is lost
)

// maxBeatDelay is how long after its due time a heartbeat may still arrive.
const maxBeatDelay = 400 * time.Millisecond

// LinkFacts is everything that a node knows about one of its links to a peer.
type LinkFacts struct {
	Self, Peer ids.Node
	Interface  string
	Addr       string // local address of the link
	Port       int
	Interval   time.Duration // time between heartbeats
	NIC        NICFacts
	// Hear is the state of the link as this node sees it. HearAge is the time since the peer's last heartbeat
	// on the link, or negative if there has been none.
	Hear    LinkState
	HearAge time.Duration
	// There is the state of the link as the peer reports it from the other end, or empty if there is no recent
	// report.
	There LinkState
	// TCP is TCPPasses, TCPBlocked or TCPStuck, or empty if unknown. TCPAge is the time since a request last
	// succeeded, or negative if none has.
	TCP    string
	TCPAge time.Duration
	// Narrow is set if frames as large as the NIC's MTU are lost on the way to the peer. picket's own packets
	// are smaller.
	Narrow bool
	// PeerSilent is set if the peer's heartbeats arrive on no link. The problem is then reported for the node
	// rather than for each link.
	PeerSilent bool
}

// DiagnoseNIC checks the local NIC of a link, independently of the peer. If the NIC has a problem, it returns
// the reason and true.
func DiagnoseNIC(f LinkFacts) (reason.Reason, bool) {
	node, nic := string(f.Self), f.Interface
	switch {
	case !f.NIC.Known:
		return reason.Reason{}, false
	case !f.NIC.Present:
		return reason.New(reason.LinkNoNIC, "node", node, "interface", nic), true
	case !f.NIC.Up:
		return reason.New(reason.LinkDown, "node", node, "interface", nic), true
	case !f.NIC.Carrier:
		return reason.New(reason.LinkNoCarrier, "node", node, "interface", nic), true
	case !f.NIC.HasAddr:
		return reason.New(reason.LinkNoAddress, "node", node, "interface", nic, "address", f.Addr), true
	case f.NIC.Conflict != "":
		return reason.New(reason.LinkConflict, "node", node, "interface", nic, "address", f.Addr, "mac", f.NIC.Conflict), true
	}
	return reason.Reason{}, false
}

// DiagnoseLink checks a link to a peer. If the link has a problem, it returns false and a reason that names the
// direction and the protocol that fail. A link that is merely late is ok, and so is a link to a peer that is
// entirely unreachable. Problems of the local NIC are left to DiagnoseNIC.
func DiagnoseLink(f LinkFacts) (r reason.Reason, ok bool) {
	args := []string{"self", string(f.Self), "node", string(f.Peer), "interface", f.Interface}
	argsWithPort := append(args[:len(args):len(args)], "port", strconv.Itoa(f.Port))
	switch f.Hear {
	case LinkDead:
		// A TCP request that succeeded well after the last heartbeat proves that the network works in both
		// directions. A request that succeeded before the next heartbeat was due proves nothing, because it may
		// have been the last action of a daemon that then hung.
		tcpOutlivedBeats := f.TCP == TCPPasses && f.TCPAge >= 0 && (f.HearAge < 0 || f.TCPAge+f.Interval+maxBeatDelay < f.HearAge)
		switch {
		case tcpOutlivedBeats:
			return reason.New(reason.LinkUDPBlocked, argsWithPort...), false
		case f.PeerSilent:
			return reason.Reason{}, true
		case f.There == LinkUp:
			return reason.New(reason.LinkDeaf, args...), false
		}
		return reason.New(reason.LinkDead, "node", string(f.Peer), "interface", f.Interface), false
	case LinkUp:
		switch {
		case f.There == LinkDead && f.TCP == TCPPasses:
			return reason.New(reason.LinkUDPBlocked, argsWithPort...), false
		case f.There == LinkDead:
			return reason.New(reason.LinkMute, args...), false
		case f.TCP == TCPStuck, f.Narrow:
			return reason.New(reason.LinkMTU, args...), false
		case f.TCP == TCPBlocked:
			return reason.New(reason.LinkTCPBlocked, argsWithPort...), false
		}
	}
	return reason.Reason{}, true
}
