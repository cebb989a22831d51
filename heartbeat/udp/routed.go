package udp

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// This file finds the paths between links that share no subnet. The design is described under "Paths across routers" in
// heartbeat/DESIGN.md.

// maxProbeInterval is the longest time between two heartbeats on a candidate on which none arrive.
const maxProbeInterval = time.Second

// moveGrace is how long a path remains one after an end has moved to an address at which it has not worked yet. The new address
// may be in a separate network, in which case there is no failure to report.
const moveGrace = time.Minute

// RoutedPath identifies a path between two links that share no subnet.
type RoutedPath struct {
	Peer     ids.Node   `json:"peer"`
	Addr     netip.Addr `json:"addr"` // of the local link
	PeerAddr netip.Addr `json:"peer_addr"`
}

// RoutedPaths returns the value that Options.RoutedPaths should have in the next process. It omits a failed path that
// another one has replaced, so that a restart forgets the path if the routes have changed for good.
func (s *Service) RoutedPaths() []RoutedPath {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []RoutedPath
	for i, p := range s.pairs {
		replaces := func(q *linkPair) bool { return q.adopted && q.sharesLinkWith(p) }
		if p.routed && p.adopted && !slices.ContainsFunc(s.pairs[i+1:], replaces) {
			out = append(out, p.addresses())
		}
	}
	return out
}

// rankCandidates sorts the routed pairs with one peer, best first, and marks the preferred ones. Both nodes must arrive at
// the same order, so it depends only on properties that are the same from either end.
func rankCandidates(list []*linkPair) {
	slices.SortFunc(list, func(p, q *linkPair) int {
		pLow, pHigh := orderedEnds(p)
		qLow, qHigh := orderedEnds(q)
		return cmp.Or(cmp.Compare(similarity(q), similarity(p)), pLow.Addr.Compare(qLow.Addr), pHigh.Addr.Compare(qHigh.Addr))
	})
	for i, p := range list {
		p.preferred = !slices.ContainsFunc(list[:i], func(q *linkPair) bool { return q.preferred && q.sharesLinkWith(p) })
	}
}

// similarity estimates how likely the two ends of a pair are to be on the same network. Equal interface names count for
// more than any common prefix of the addresses.
func similarity(p *linkPair) int {
	n := p.local.Addr.BitLen()
	for n > 0 && !netip.PrefixFrom(p.local.Addr, n).Contains(p.remote.Addr) {
		n--
	}
	if p.local.Interface == p.remote.Interface {
		n += 128
	}
	return n
}

func orderedEnds(p *linkPair) (low, high Link) {
	if p.remote.Addr.Less(p.local.Addr) {
		return p.remote, p.local.Link
	}
	return p.local.Link, p.remote
}

// reviewCandidatesLocked adopts the candidates on which heartbeats pass in both directions, and gives up those that have a
// link in common with a better working path. A path that merely fails stays adopted, so that it is reported. The caller
// must hold s.mu.
func (s *Service) reviewCandidatesLocked(now time.Duration) {
	var working []*linkPair
	changed := false
	for _, p := range s.pairs {
		if !p.routed {
			continue
		}
		twoWay := now-p.twoWayAt <= s.dead
		p.blocked = slices.ContainsFunc(working, p.sharesLinkWith)
		switch {
		case p.blocked && p.adopted:
			p.adopted, changed = false, true
			s.logPair("gave up a routed path for a better one", p)
		case p.adopted && p.twoWayAt < p.movedAt && now-p.movedAt > moveGrace:
			p.adopted, changed = false, true
			s.logPair("gave up a path that does not work at its new address", p)
		// A candidate that is not preferred waits for an interval, in which a better one can respond.
		case !p.blocked && !p.adopted && twoWay && (p.preferred || p.twoWayAt-p.twoWaySince >= s.interval):
			p.adopted, changed = true, true
			s.logPair("found a routed path", p)
		}
		if p.adopted && twoWay {
			working = append(working, p)
		}
	}
	if changed {
		s.publishPathsLocked()
	}
}

func (s *Service) logPair(msg string, p *linkPair) {
	s.log.Info(msg, "interface", p.local.Interface, "peer", p.peer, "peer_interface", p.remote.Interface, "peer_address", p.remote.Addr)
}

// claimSend reports whether a heartbeat should be sent on the pair now. A candidate on which none arrive is only probed
// occasionally, because it may lead nowhere. It may also work in this direction only, so the probes must be frequent enough
// to keep the peer from reporting this node as silent.
func (p *linkPair) claimSend(now, dead time.Duration) bool {
	switch {
	case p.blocked:
		return false
	case p.adopted, now-p.heardAt <= dead:
		return true
	case now-p.probedAt < min(dead/2, maxProbeInterval):
		return false
	}
	p.probedAt = now
	return true
}

// recordBeat notes the arrival of a heartbeat. twoWay is set if that heartbeat confirms the opposite direction. It reports
// whether the pair has made progress toward becoming a path, of which the peer should learn immediately.
func (p *linkPair) recordBeat(now, dead time.Duration, twoWay bool) (progress bool) {
	progress = now-p.heardAt > dead
	p.heardAt = now
	if twoWay {
		if now-p.twoWayAt > dead {
			p.twoWaySince, progress = now, true
		}
		p.twoWayAt = now
	}
	return progress && p.routed && !p.blocked
}
