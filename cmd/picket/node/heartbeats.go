package node

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/linkmon"
)

// heartbeatContent is what the next heartbeats carry.
func (n *Node) heartbeatContent() heartbeat.Beat {
	b := n.driver.HeartbeatContent()
	b.LastIndex = n.raft.LastIndex()
	return b
}

// advertisedTerm is what heartbeats say of raft. A leader of 0.1.0 takes the word of a follower for an answer to raft's own
// heartbeats, and sends none: so nothing is said before every node has a later version.
func (n *Node) advertisedTerm() (term uint64, leads bool) {
	if s := n.replica.State(); !s.FormatEnabled(8) {
		return 0, false
	}
	return n.raft.AdvertisedTerm()
}

// handleHeartbeat takes in a heartbeat.
func (n *Node) handleHeartbeat(now time.Duration, iface string, b heartbeat.Beat) {
	if n.resetIfRolledBack(b) {
		return
	}
	n.raft.RecordHeartbeatAck(b.From, b.Heard)
	s := n.replica.State()
	n.meters.ObserveHeartbeat(now, n.timing(s).Interval, iface, b)
	if x := s.Node(b.From); x != nil {
		n.peerStores.ObserveHeartbeat(x.Admitted, x.Key, b) // it echoes this process: it was not recorded before our time
	}
	n.links.RecordHeartbeat(now, b)
	n.driver.Beat(core.Beat{Interface: iface, Beat: b})
	n.earlyElection.ObserveHeartbeat(b)
}

// resetIfRolledBack reports whether this machine was set back to a snapshot with its memory, and resets it then: what runs here,
// what is owned and what was promised are those of the snapshot. A peer's beat shows it, for it names the newest that the
// peer has heard of this process: nobody hears what was not sent. The clock is asked as well as the mark, since the
// processes of one boot share it, and one that ends may still send when the next has begun.
func (n *Node) resetIfRolledBack(b heartbeat.Beat) bool {
	ahead := time.Duration(b.Heard) - max(time.Duration(n.udp.Mark()), BootClock())
	if ahead <= 0 {
		return false
	}
	n.raft.MarkRolledBack()
	n.rollbackReset.Do(func() {
		go n.Reset(reason.New(reason.MemorySetBack, "node", string(n.self), "by", string(b.From), "ahead", ahead.String()))
	})
	return true
}

// handleRolledBackHeartbeat takes in a heartbeat of a machine that was set back.
func (n *Node) handleRolledBackHeartbeat(b heartbeat.Beat) {
	if s := n.replica.State(); s.Node(b.From) != nil {
		n.peerStores.ObserveRolledBackHeartbeat(s.Node(b.From).Admitted, b)
	}
}

// handleOffPathHeartbeat takes in a heartbeat that came another way than over a link.
func (n *Node) handleOffPathHeartbeat(b heartbeat.Beat) {
	n.driver.Offer(core.OffPath{From: b.From, Boot: b.Boot, Seq: b.Seq})
}

// handlePaths takes in which ways to other nodes there are.
func (n *Node) handlePaths(list []heartbeat.Path) {
	n.meters.RetainPaths(list)
	n.driver.Post(core.Paths{Paths: list})
}

// handleLinkEvent passes on what the kernel says of a NIC.
func (n *Node) handleLinkEvent(e linkmon.Event) {
	n.links.RecordNICEvent(e)
	n.driver.Post(core.Carrier{Interface: e.Interface, Up: e.Carrier})
	n.links.ReportDuplicateAddress(e)
	n.udp.Refresh(e.Interface)
	n.mesh.Recheck()
	if e.Carrier {
		n.resources.Announce(e.Interface)
		n.fences.RecheckFailedDevices()
	}
}
