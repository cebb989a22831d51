package core

import (
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
)

// nodeBoot identifies one boot of a node.
type nodeBoot struct {
	node ids.Node
	boot ids.Boot
}

// offPathBeat holds the sequence number and arrival time of a heartbeat that arrived outside any known path.
type offPathBeat struct {
	seq uint64
	at  time.Duration
}

// handleOffPathBeat records a heartbeat that did not arrive on a known link. It does not make the sender reachable,
// but it contradicts any claim that the sender is silent. Only relevant boots are tracked, and only a higher
// sequence number counts, so that a replayed packet is not a sign of life.
func (p *peers) handleOffPathBeat(e OffPath) {
	k := nodeBoot{e.From, e.Boot}
	maps.DeleteFunc(p.offPathBeats, func(k nodeBoot, _ offPathBeat) bool { return !p.isRelevantBoot(k) })
	if p.isRelevantBoot(k) && e.Seq > p.offPathBeats[k].seq {
		p.offPathBeats[k] = offPathBeat{e.Seq, p.now}
	}
}

// isRelevantBoot reports whether a boot is the newest one of its node or is the target of an open fence.
func (p *peers) isRelevantBoot(k nodeBoot) bool {
	n := p.st.Node(k.node)
	return n != nil && (n.Up.Boot == k.boot || p.st.OpenFence(k.node, k.boot) != nil)
}

// hasRecentOffPathBeat reports whether an off-path heartbeat from node n has arrived within Timing.Dead.
func (p *peers) hasRecentOffPathBeat(n ids.Node) bool {
	for k, s := range p.offPathBeats {
		if k.node == n && !p.exceededOrWake(s.at, p.timing.Dead) {
			return true
		}
	}
	return false
}

// silentNodes returns the sorted list of nodes that this node's heartbeats report as silent. These are the
// nodes that are silent on every link, and those to which this node has had no path for Timing.Dead. Other
// nodes treat any node that is missing from the list as alive, which blocks the confirmation of its fence (rule
// 11).
func (p *peers) silentNodes() []ids.Node {
	var out []ids.Node
	for _, peer := range p.detector.Peers(p.now) {
		if peer.Silent {
			out = append(out, peer.Peer)
		}
	}
	for i := range p.st.Nodes {
		n := p.st.Nodes[i].Name
		if n == p.opt.Self || p.hasPath[n] {
			delete(p.noPathSince, n)
		} else if p.exceededOrWake(p.now-ageOrStartTimer(p.noPathSince, n, p.now), p.timing.Dead) && !slices.Contains(out, n) {
			out = append(out, n)
		}
	}
	out = slices.DeleteFunc(out, p.hasRecentOffPathBeat)
	slices.Sort(out)
	return out
}

// discountPauseFromPaths shifts the path timestamps by the time in which this process did not run.
func (p *peers) discountPauseFromPaths(shift func(time.Duration) time.Duration) {
	for n, at := range p.noPathSince {
		p.noPathSince[n] = shift(at)
	}
	for k, s := range p.offPathBeats {
		p.offPathBeats[k] = offPathBeat{s.seq, shift(s.at)}
	}
}

// receivesHeartbeatsFrom reports whether the sender of b has received a heartbeat from node n within the given time. The list of
// silent nodes alone does not show that, because an overloaded sender adds to it late, and a stalled sender omits it.
func receivesHeartbeatsFrom(b heartbeat.Beat, n ids.Node, within time.Duration) bool {
	isRecent := func(l heartbeat.LinkView) bool { return l.Peer == n && l.Age >= 0 && l.Age <= within }
	return !slices.Contains(b.Silent, n) && (len(b.Links) == 0 || slices.ContainsFunc(b.Links, isRecent))
}

// hasLinkTo reports whether the sender of a heartbeat has a link to the given node. Only then does its report
// that the node is silent count as evidence. If the heartbeat lists no links because they did not fit, the
// sender is assumed to have one.
func hasLinkTo(b heartbeat.Beat, to ids.Node) bool {
	return len(b.Links) == 0 || slices.ContainsFunc(b.Links, func(l heartbeat.LinkView) bool { return l.Peer == to })
}
