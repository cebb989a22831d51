package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
)

// This file fetches heartbeats over TCP where a firewall drops the UDP packets. A leader and a follower that still exchange Raft
// messages could otherwise form a quorum that grants nothing. The links remain dead, so the status keeps reporting the firewall.

// Poll asks a node for its heartbeat, and is returned with it. Sent is on the clock of the process Session.
type Poll struct {
	Session uint64          `json:"session"`
	Sent    time.Duration   `json:"sent"`
	Beat    *heartbeat.Beat `json:"beat,omitempty"` // set in the answer
}

// polledBeat is the newest answer to a Poll. Its age counts from the request, so that a delayed answer does not seem recent.
type polledBeat struct {
	beat heartbeat.Beat
	// quietSince is when the answer arrived, shifted by the delays of this process.
	sentAt, quietSince, roundTrip time.Duration
}

// pollBlockedPeers polls the leader, or the followers that respond to Raft, while their heartbeats are late on every link.
func (p *peers) pollBlockedPeers() {
	for _, s := range p.servers {
		if n := s.Name; n == p.opt.Self || n != p.leader && !(p.isLeader() && p.isResponsive(n)) {
			continue
		} else if udp := p.detector.Peer(p.now, n); udp.Up == 0 && udp.Total > 0 && (udp.Ever || udp.Silent) {
			p.poll(n, p.timing.Interval)
		}
	}
}

// poll sends a Poll to node n unless one was sent less than interval ago.
func (p *peers) poll(n ids.Node, interval time.Duration) {
	if at, ok := p.polledAt[n]; ok && !p.elapsedOrWake(at, interval) {
		return
	}
	p.polledAt[n] = p.now
	p.wakeAt(p.now + interval)
	p.emit(Send{n, Message{Poll: &Poll{Session: p.opt.Session, Sent: p.now}}})
}

func (c *Core) handlePoll(from ids.Node, x Poll) {
	if x.Beat == nil {
		x.Beat = new(c.Heartbeat(c.now))
		c.emit(Send{from, Message{Poll: &x}})
	} else if c.peers.recordPolledBeat(from, x) {
		c.lead.recordHeardBoot(from, x.Beat.Boot)
	}
}

// recordPolledBeat stores the answer to a Poll, and reports whether it is this node's newest news of the sender.
func (p *peers) recordPolledBeat(from ids.Node, x Poll) bool {
	if x.Session != p.opt.Session || x.Beat.From != from || x.Sent > p.now || x.Sent <= p.polled[from].sentAt {
		return false
	}
	was := p.view(from)
	p.polled[from] = polledBeat{beat: *x.Beat, sentAt: x.Sent, quietSince: p.now, roundTrip: p.now - x.Sent}
	if was.Ever && was.Age <= p.now-x.Sent {
		return false
	}
	p.noteBeat(was, *x.Beat)
	return true
}

// withPolledBeat returns the failure detector's view v, completed by a newer heartbeat that was fetched over TCP.
func (p *peers) withPolledBeat(v heartbeat.PeerView) heartbeat.PeerView {
	x, ok := p.polled[v.Peer]
	if !ok || v.Ever && v.Age <= p.now-x.sentAt {
		return v
	}
	v.Ever, v.Age, v.Quiet, v.Beat = true, p.now-x.sentAt, p.now-x.quietSince, x.beat
	v.Silent = v.Silent && p.exceededOrWake(x.quietSince, p.timing.Dead)
	return v
}

// roundTrip returns how long the latest answer to a Poll of node n took, or 0 if the node is silent or has answered none.
func (p *peers) roundTrip(n ids.Node) time.Duration {
	if p.isSilent(n) {
		return 0
	}
	return p.polled[n].roundTrip
}
