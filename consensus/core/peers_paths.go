package core

import (
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
)

type nodeBoot struct {
	node ids.Node
	boot ids.Boot
}

type offPathBeat struct {
	seq uint64
	at  time.Duration
}

// handleOffPath takes in a sign of life that no link brought: it lifts no silence, and contradicts every word of it. Only
// boots that matter are remembered, by their newest sequence: a recording is no sign.
func (p *peers) handleOffPath(e OffPath) {
	k := nodeBoot{e.From, e.Boot}
	maps.DeleteFunc(p.offPathBeats, func(k nodeBoot, _ offPathBeat) bool { return !p.isRelevantBoot(k) })
	if p.isRelevantBoot(k) && e.Seq > p.offPathBeats[k].seq {
		p.offPathBeats[k] = offPathBeat{e.Seq, p.now}
	}
}

// isRelevantBoot reports whether a boot is its node's newest, or waits for a proof of death.
func (p *peers) isRelevantBoot(k nodeBoot) bool {
	n := p.st.Node(k.node)
	return n != nil && (n.Up.Boot == k.boot || p.st.OpenFence(k.node, k.boot) != nil)
}

// hasRecentOffPathBeat reports whether such a sign of a node came within Dead.
func (p *peers) hasRecentOffPathBeat(n ids.Node) bool {
	for k, s := range p.offPathBeats {
		if k.node == n && !p.hasExceeded(s.at, p.timing.Dead) {
			return true
		}
	}
	return false
}

// silentNodes lists the nodes that this one does not hear, sorted: those that are silent on every link, and those to which
// it has had no link for as long. Whoever is not in the list is heard, and that is a word which holds a proof of death
// back.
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
		} else if p.hasExceeded(p.now-ageOrStart(p.noPathSince, n, p.now), p.timing.Dead) && !slices.Contains(out, n) {
			out = append(out, n)
		}
	}
	out = slices.DeleteFunc(out, p.hasRecentOffPathBeat)
	slices.Sort(out)
	return out
}

// discountPathDelay takes the time out in which this process did not run.
func (p *peers) discountPathDelay(shift func(time.Duration) time.Duration) {
	for n, at := range p.noPathSince {
		p.noPathSince[n] = shift(at)
	}
	for k, s := range p.offPathBeats {
		p.offPathBeats[k] = offPathBeat{s.seq, shift(s.at)}
	}
}

// lacksPath reports whether no path has led to a node for so long that it counts as not heard.
func (p *peers) lacksPath(n ids.Node) bool {
	at, ok := p.noPathSince[n]
	return ok && p.hasExceeded(at, p.timing.Dead)
}

// hasLinkTo reports whether the sender of a heartbeat has a link to a node: only then is its silence a word. Where the
// heartbeat had no room for its links, it has one.
func hasLinkTo(b heartbeat.Beat, to ids.Node) bool {
	return len(b.Links) == 0 || slices.ContainsFunc(b.Links, func(l heartbeat.LinkView) bool { return l.Peer == to })
}
