package udp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// sendLoop is the sending loop: one beat per interval, answers and kicks in between. It measures
// how late it runs itself, because a process that did not run heard nothing either.
func (s *Service) sendLoop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	p := pacer{due: s.opts.Clock()}
	for {
		var leader ids.Node
		select {
		case <-ctx.Done():
			return
		case <-s.kick:
			s.sendBeat(sendRequest{})
			continue
		case <-s.askAll:
			s.sendBeat(sendRequest{replyFrom: allPeers})
			continue
		case a := <-s.replies:
			s.sendBeat(sendRequest{to: a.peer, session: a.session})
			continue
		case leader = <-s.leaderBeats:
		case <-s.timingsChanged:
		case <-timer.C:
		}
		now, interval := s.opts.Clock(), s.currentInterval()
		late, due := p.advance(now, interval, leader)
		if due {
			if s.opts.OnTurn != nil {
				s.opts.OnTurn(late)
			}
			s.reportLateness(late, interval)
			s.sendBeat(sendRequest{replyFrom: p.overdueLeader(now, interval)})
		}
		timer.Reset(p.due - s.opts.Clock())
	}
}

func (s *Service) currentInterval() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.interval
}

func (s *Service) reportLateness(by, interval time.Duration) {
	limit := max(interval/2, MinLate)
	if by <= limit {
		return
	}
	if s.opts.OnLate != nil {
		s.opts.OnLate(by)
	}
	s.log.Warn(fmt.Sprintf("heartbeat loop ran %d ms late (> %d ms)", by.Milliseconds(), limit.Milliseconds()),
		"code", reason.LoopLate, "late", by, "limit", limit)
}

// sendTarget is one packet to be sent.
type sendTarget struct {
	link *link
	sock socket
	pair linkPair
}

// sendRequest is what one beat is for.
type sendRequest struct {
	to        ids.Node // "" for everybody
	session   uint64   // to echo, with to
	replyFrom ids.Node // who is asked for a beat back
}

// allPeers asks all peers.
const allPeers ids.Node = "*"

// sendBeat sends one beat over every open path, or only to one peer with the given session echoed.
func (s *Service) sendBeat(req sendRequest) {
	targets, codec := s.openTargets(req.to)
	if len(targets) == 0 {
		return
	}
	b := s.opts.Source()
	b.From, b.Session = s.opts.Self, s.opts.Session
	b.Refused, b.Silent = sortedUnique(b.Refused), sortedUnique(b.Silent)
	var to ids.Node
	for _, t := range targets {
		// Targets come peer by peer. The echo turns with each call, so it is asked for once.
		if t.pair.peer != to {
			to = t.pair.peer
			b.Echo, b.Word = s.echoAndRaftStatus(to, req)
		}
		b.Seq = max(s.seq.Load()+1, uint64(max(s.opts.Clock(), 0)))
		s.seq.Store(b.Seq)
		s.sendPacket(t, codec, b)
	}
}

// echoAndRaftStatus returns what is echoed to a peer, and this node's word to it. The term is read after what was heard: who sent
// that then knows that it was the term afterwards.
func (s *Service) echoAndRaftStatus(to ids.Node, req sendRequest) (echo uint64, w heartbeat.Word) {
	s.receiveMu.Lock()
	if echo = req.session; req.to == "" {
		echo = s.filter.NextEcho(s.opts.Clock(), to)
	}
	heard := s.filter.HighestAccepted(to, echo)
	s.receiveMu.Unlock()
	if s.opts.Word == nil {
		return echo, w
	}
	if w.Term, w.Leads = s.opts.Word(); w.Term == 0 {
		return echo, heartbeat.Word{}
	}
	w.Heard, w.Ask = heard, req.replyFrom == to || req.replyFrom == allPeers
	return echo, w
}

// openTargets lists the open destinations, sorted by peer.
func (s *Service) openTargets(only ids.Node) ([]sendTarget, *wire.Codec) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []sendTarget
	for _, p := range pairLinks(s.localSubnetsLocked(), s.peers) {
		if only != "" && p.peer != only {
			continue
		}
		i := slices.IndexFunc(s.links, func(l *link) bool { return l.Interface == p.local })
		if l := s.links[i]; l.sock != nil {
			out = append(out, sendTarget{link: l, sock: l.sock, pair: p})
		}
	}
	slices.SortStableFunc(out, func(a, b sendTarget) int {
		return heartbeat.Path{Peer: a.pair.peer}.Compare(heartbeat.Path{Peer: b.pair.peer})
	})
	return out, s.codec
}

func (s *Service) sendPacket(t sendTarget, codec *wire.Codec, b heartbeat.Beat) {
	packet, _, err := codec.Seal(wire.Label{To: t.pair.peer, From: t.link.Interface, At: t.pair.remote.Interface}, b)
	if err == nil {
		err = t.sock.Send(packet, netip.AddrPortFrom(t.pair.remote.Addr, s.opts.Port))
	}
	if err == nil {
		t.link.sent.Add(1)
		return
	}
	if n := t.link.sendErrors.Add(1); n == 1 || n%1024 == 0 {
		s.log.Warn("failed to send a heartbeat",
			"code", reason.HeartbeatNotSent, "interface", t.link.Interface, "peer", t.pair.peer, "error", err, "total", n)
	}
	if isLinkGone(err) {
		_ = t.sock.Close() // the reader returns, and serve opens a new one when it can
	}
}

// isLinkGone says that a send failed because the socket's interface or address is away. The socket is
// of no more use then: an interface that comes back has another index (SO_BINDTODEVICE keeps the
// old one), and to keep sending would only hide that from the status.
func isLinkGone(err error) bool {
	for _, e := range []error{syscall.ENODEV, syscall.ENXIO, syscall.EADDRNOTAVAIL, syscall.EINVAL,
		syscall.ENETDOWN, syscall.ENETUNREACH, syscall.EBADF} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// sortedUnique returns the names sorted and without duplicates, as the wire format wants them.
func sortedUnique(names []ids.Node) []ids.Node {
	out := slices.Clone(names)
	slices.Sort(out)
	return slices.Compact(out)
}
