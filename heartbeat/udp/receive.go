package udp

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// handlePacket authenticates and validates a packet, delivers it if it is fresh, and queues a reply if one is
// needed.
func (s *Service) handlePacket(now time.Duration, l *link, from netip.Addr, packet []byte) {
	if e, ok := wire.DecodeEcho(packet); ok {
		s.handleEcho(l, e)
		return
	}
	s.mu.Lock()
	codec := s.codec
	s.mu.Unlock()
	label, beat, err := codec.Open(packet)
	if err != nil {
		cause, _ := wire.CauseOf(err)
		if cause == wire.Cluster && s.opts.OnStranger != nil {
			s.opts.OnStranger(l.Interface, from)
		}
		s.recordDrop(now, l.Interface, "", cause)
		return
	}
	if label.To != s.opts.Self || label.At != l.Interface {
		s.recordDrop(now, l.Interface, beat.From, wire.Misdirected)
		return
	}
	pair, cause := s.checkSenderLink(l, beat.From, label.From)
	if cause == wire.Misdirected {
		s.recordDrop(now, l.Interface, beat.From, cause)
		return
	}
	s.receiveMu.Lock()
	defer s.receiveMu.Unlock()
	if cause != "" {
		s.handleOffPathLocked(now, l, beat)
		return
	}
	route := l.Interface
	if pair == nil || pair.routed {
		route += ":" + label.From
	}
	verdict, reply := s.filter.Check(now, route, beat)
	onPath := false
	if pair != nil && (verdict == heartbeat.Accepted || verdict == heartbeat.Unverified) {
		var progress bool
		onPath, progress = s.recordBeatOnPair(now, l, beat.From, label, verdict == heartbeat.Accepted)
		reply = reply || progress
	}
	switch {
	case !onPath && (verdict == heartbeat.Accepted || verdict == heartbeat.Unverified):
		// Heartbeats on a pair that is not a path are part of finding the paths, so they do not count as dropped.
		if s.opts.OnOffPath != nil {
			s.opts.OnOffPath(beat)
		}
	case verdict == heartbeat.Accepted:
		s.counters.CountAccepted()
		s.opts.Deliver(now, l.Interface, beat)
		// A heartbeat that requests a reply gets one below. It is outside the leader's regular schedule, so it
		// must not set the pace.
		if beat.Leads && !beat.Ask {
			select {
			case s.leaderBeats <- beat.From:
			default:
			}
		}
	case verdict == heartbeat.Unverified: // the reply lets the sender echo our session next time
		s.recordDropLocked(now, l.Interface, beat.From, wire.Unverified)
	case verdict == heartbeat.Replayed, verdict == heartbeat.RolledBack:
		s.recordDropLocked(now, l.Interface, beat.From, wire.Replayed)
		if verdict == heartbeat.RolledBack && s.opts.OnSetBack != nil {
			s.opts.OnSetBack(beat)
		}
	default:
		s.recordDropLocked(now, l.Interface, beat.From, wire.Unknown)
	}
	if reply || (verdict == heartbeat.Accepted && beat.Ask) {
		select {
		case s.replies <- replyRequest{peer: beat.From, session: beat.Session}:
		default: // the regular heartbeats will echo the session instead
		}
	}
}

// handleOffPathLocked handles a heartbeat from a peer to which no path is known on this link, as happens when
// the peer has a new interface. It counts the packet as dropped, and passes it to OnOffPath if the filter accepts
// it or merely cannot verify it. The caller must hold s.receiveMu.
func (s *Service) handleOffPathLocked(now time.Duration, l *link, b heartbeat.Beat) {
	s.recordDropLocked(now, l.Interface, b.From, wire.Unknown)
	v, _ := s.filter.Check(now, l.Interface, b) // a reply could not reach the peer
	if (v == heartbeat.Accepted || v == heartbeat.Unverified) && s.opts.OnOffPath != nil {
		s.opts.OnOffPath(b)
	}
}

// recordBeatOnPair records a heartbeat in the pair that its label names. It reports whether that pair is a path, and whether
// the peer should get an immediate reply.
func (s *Service) recordBeatOnPair(now time.Duration, l *link, peer ids.Node, label wire.Label, fresh bool) (onPath, reply bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := findPair(s.pairs, l, peer, label.From)
	if p == nil {
		return false, false
	}
	if reply = p.recordBeat(now, s.dead, fresh && label.Receiving); reply {
		s.reviewCandidatesLocked(now)
	}
	return p.adopted, reply
}

// checkSenderLink checks that peer may send to l from its NIC named iface, and returns the pair of these two links. The pair
// is nil if only the peer regards them as one, which happens if the two ends have different prefix lengths. If the peer
// may not send, the cause is wire.Misdirected if it has other NICs in the subnet of l, and otherwise wire.Unknown.
func (s *Service) checkSenderLink(l *link, peer ids.Node, iface string) (*linkPair, wire.Cause) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := findPair(s.pairs, l, peer, iface); p != nil {
		return p, ""
	}
	hasLink := func(p Peer) bool {
		return p.Name == peer && slices.ContainsFunc(p.Links, func(k Link) bool { return k.Interface == iface })
	}
	switch {
	case slices.ContainsFunc(s.peers, hasLink):
		return nil, ""
	case slices.ContainsFunc(s.pairs, func(p *linkPair) bool { return p.local == l && p.peer == peer && !p.routed }):
		return nil, wire.Misdirected
	}
	return nil, wire.Unknown
}

func (s *Service) recordDrop(now time.Duration, iface string, from ids.Node, cause wire.Cause) {
	s.receiveMu.Lock()
	defer s.receiveMu.Unlock()
	s.recordDropLocked(now, iface, from, cause)
}

// recordDropLocked counts a dropped packet, and logs it at most once per dropLogInterval for each cause. The
// caller must hold s.receiveMu.
func (s *Service) recordDropLocked(now time.Duration, iface string, from ids.Node, cause wire.Cause) {
	n := s.counters.CountDropped(cause)
	last, logged := s.dropLoggedAt[cause]
	if logged && now-last < dropLogInterval {
		return
	}
	s.dropLoggedAt[cause] = now
	// Unverified and replayed packets are normal when a process starts or when two links differ in speed.
	level := slog.LevelWarn
	if cause == wire.Unverified || cause == wire.Replayed {
		level = slog.LevelDebug
	}
	s.log.Log(context.Background(), level, "heartbeat packet dropped",
		"code", reason.HeartbeatDropped, "interface", iface, "from", from,
		"cause", cause, "text", cause.Text(), "total", n)
}
