package node

import (
	"net/netip"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/linkmon"
)

// heartbeatContent returns the content of this node's next heartbeats.
func (n *Node) heartbeatContent() heartbeat.Beat {
	b := n.driver.HeartbeatContent()
	b.LastIndex = n.raft.LastIndex()
	return b
}

// handleHeartbeat passes an accepted heartbeat to the components that use it.
func (n *Node) handleHeartbeat(now time.Duration, iface string, b heartbeat.Beat) {
	if n.resetMachineIfRolledBack(b) {
		return
	}
	n.raft.RecordHeartbeatAck(b.From, b.Heard)
	s := n.replica.State()
	n.meters.ObserveHeartbeat(now, n.timing(s).Interval, iface, b)
	if x := s.Node(b.From); x != nil {
		// The heartbeat echoes this process's session, so it is not a replay from before this process started.
		n.peerStores.ObserveHeartbeat(x.Admitted, x.Key, b)
	}
	n.links.RecordHeartbeat(now, b)
	n.driver.PostHeartbeat(core.Beat{Interface: iface, Beat: b})
	n.earlyElection.ObserveHeartbeat(b)
}

// resetMachineIfRolledBack reports whether b shows that this machine was restored from a snapshot together with its
// memory. If so, it resets the machine, because the running resources, the owned groups and the promises made
// to peers all date from the snapshot.
//
// A peer's heartbeat contains the sequence number of the newest heartbeat that the peer has received from this
// process. A number that this process has not reached yet can only come from before a rollback. The number is
// compared with the boot clock as well as with this process's own sequence number, because all processes of one
// boot derive their numbers from that clock, and an exiting process may still send after its successor has
// started.
func (n *Node) resetMachineIfRolledBack(b heartbeat.Beat) bool {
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

// handleRolledBackHeartbeat handles a heartbeat from a peer that was restored from a snapshot together with its
// memory.
func (n *Node) handleRolledBackHeartbeat(b heartbeat.Beat) {
	if s := n.replica.State(); s.Node(b.From) != nil {
		n.peerStores.ObserveRolledBackHeartbeat(s.Node(b.From).Admitted, b)
	}
}

// handleOffPathHeartbeat handles a heartbeat that arrived by a route other than a configured link.
func (n *Node) handleOffPathHeartbeat(b heartbeat.Beat) {
	n.driver.TryPost(core.OffPath{From: b.From, Boot: b.Boot, Seq: b.Seq})
}

// handleLinkEvent passes a kernel event about a network interface to the components that depend on the
// interface.
func (n *Node) handleLinkEvent(e linkmon.Event) {
	previous := n.links.LatestNICEvent(e.Interface)
	n.links.RecordNICEvent(e)
	n.driver.Post(core.Carrier{Interface: e.Interface, Up: e.Carrier})
	n.links.ReportDuplicateAddress(e)
	n.udp.NotifyInterfaceChanged(e.Interface)
	// The start or stop of one virtual IP is no reason to list or to broadcast all the others.
	if !e.EqualExcept(previous, configuredVirtualIPs(n.replica.State().Config)) {
		n.mesh.RecheckNICs()
		if e.Carrier {
			n.resources.Announce(e.Interface)
		}
	}
	if e.Carrier {
		n.fences.RecheckFailedDevices()
	}
}

func configuredVirtualIPs(c state.Config) map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for i := range c.Groups {
		for j := range c.Groups[i].Resources {
			if ip := c.Groups[i].Resources[j].IP; ip != nil {
				out[ip.Prefix.Addr()] = true
			}
		}
	}
	return out
}
