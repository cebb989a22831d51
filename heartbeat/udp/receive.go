package udp

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// handlePacket authenticates and validates a packet, delivers it if it is fresh, and queues a reply if one is
// needed.
func (s *Service) handlePacket(now time.Duration, l *link, from netip.Addr, packet []byte) {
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
	cause := s.checkSenderLink(l, beat.From, label.From)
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
	verdict, reply := s.filter.Check(now, l.Interface, beat)
	switch verdict {
	case heartbeat.Accepted:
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
	case heartbeat.Unverified: // the reply lets the sender echo our session next time
		s.recordDropLocked(now, l.Interface, beat.From, wire.Unverified)
	case heartbeat.Replayed, heartbeat.RolledBack:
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
// the local netmask is wrong. It counts the packet as dropped, and passes it to OnOffPath if the filter accepts
// it or merely cannot verify it. The caller must hold s.receiveMu.
func (s *Service) handleOffPathLocked(now time.Duration, l *link, b heartbeat.Beat) {
	s.recordDropLocked(now, l.Interface, b.From, wire.Unknown)
	v, _ := s.filter.Check(now, l.Interface, b) // a reply could not reach the peer
	if (v == heartbeat.Accepted || v == heartbeat.Unverified) && s.opts.OnOffPath != nil {
		s.opts.OnOffPath(b)
	}
}

// checkSenderLink checks that peer has a NIC named iface in the subnet of l. It returns "" if so,
// wire.Misdirected if the peer has only other NICs in that subnet, and wire.Unknown if it has none.
func (s *Service) checkSenderLink(l *link, peer ids.Node, iface string) wire.Cause {
	s.mu.Lock()
	defer s.mu.Unlock()
	cause := wire.Unknown
	for _, p := range s.peers {
		if p.Name != peer {
			continue
		}
		for _, k := range p.Links {
			if !l.subnet.Contains(k.Addr) {
				continue
			}
			if k.Interface == iface {
				return ""
			}
			cause = wire.Misdirected
		}
	}
	return cause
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
