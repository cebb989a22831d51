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

// send is the sending loop: one beat per interval, answers and kicks in between. It measures
// how late it runs itself, because a process that did not run heard nothing either.
func (s *Service) send(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	p := pace{due: s.opts.Clock()}
	for {
		var leader ids.Node
		select {
		case <-ctx.Done():
			return
		case <-s.kick:
			s.beat(order{})
			continue
		case <-s.asks:
			s.beat(order{ask: everybody})
			continue
		case a := <-s.answers:
			s.beat(order{to: a.peer, session: a.session})
			continue
		case leader = <-s.led:
		case <-s.timings:
		case <-timer.C:
		}
		now, interval := s.opts.Clock(), s.currentInterval()
		late, turn := p.turn(now, interval, leader)
		if turn {
			if s.opts.OnTurn != nil {
				s.opts.OnTurn(late)
			}
			s.late(late, interval)
			s.beat(order{ask: p.miss(now, interval)})
		}
		timer.Reset(p.due - s.opts.Clock())
	}
}

func (s *Service) currentInterval() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.interval
}

func (s *Service) late(by, interval time.Duration) {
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

// target is one packet to be sent.
type target struct {
	link *link
	sock socket
	pair pair
}

// order is what one beat is for.
type order struct {
	to      ids.Node // "" for everybody
	session uint64   // to echo, with to
	ask     ids.Node // who is asked for a beat back
}

// everybody asks all peers.
const everybody ids.Node = "*"

// beat sends one beat over every open path, or only to one peer with the given session echoed.
func (s *Service) beat(o order) {
	targets, codec := s.targets(o.to)
	if len(targets) == 0 {
		return
	}
	b := s.opts.Source()
	b.From, b.Session = s.opts.Self, s.opts.Session
	b.Refused, b.Silent = tidy(b.Refused), tidy(b.Silent)
	var to ids.Node
	for _, t := range targets {
		// Targets come peer by peer. The echo turns with each call, so it is asked for once.
		if t.pair.peer != to {
			to = t.pair.peer
			b.Echo, b.Word = s.say(to, o)
		}
		b.Seq = max(s.seq.Load()+1, uint64(max(s.opts.Clock(), 0)))
		s.seq.Store(b.Seq)
		s.emit(t, codec, b)
	}
}

// say returns what is echoed to a peer, and this node's word to it. The term is read after what was heard: who sent
// that then knows that it was the term afterwards.
func (s *Service) say(to ids.Node, o order) (echo uint64, w heartbeat.Word) {
	s.hear.Lock()
	if echo = o.session; o.to == "" {
		echo = s.judge.NextEcho(s.opts.Clock(), to)
	}
	heard := s.judge.HighestAccepted(to, echo)
	s.hear.Unlock()
	if s.opts.Word == nil {
		return echo, w
	}
	if w.Term, w.Leads = s.opts.Word(); w.Term == 0 {
		return echo, heartbeat.Word{}
	}
	w.Heard, w.Ask = heard, o.ask == to || o.ask == everybody
	return echo, w
}

// targets lists the open destinations, sorted by peer.
func (s *Service) targets(only ids.Node) ([]target, *wire.Codec) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []target
	for _, p := range pairs(s.localsLocked(), s.peers) {
		if only != "" && p.peer != only {
			continue
		}
		i := slices.IndexFunc(s.links, func(l *link) bool { return l.Interface == p.local })
		if l := s.links[i]; l.sock != nil {
			out = append(out, target{link: l, sock: l.sock, pair: p})
		}
	}
	slices.SortStableFunc(out, func(a, b target) int {
		return heartbeat.Path{Peer: a.pair.peer}.Compare(heartbeat.Path{Peer: b.pair.peer})
	})
	return out, s.codec
}

func (s *Service) emit(t target, codec *wire.Codec, b heartbeat.Beat) {
	packet, _, err := codec.Seal(wire.Label{To: t.pair.peer, From: t.link.Interface, At: t.pair.link.Interface}, b)
	if err == nil {
		err = t.sock.Send(packet, netip.AddrPortFrom(t.pair.link.Addr, s.opts.Port))
	}
	if err == nil {
		t.link.sent.Add(1)
		return
	}
	if n := t.link.sendErrors.Add(1); n == 1 || n%1024 == 0 {
		s.log.Warn("failed to send a heartbeat",
			"code", reason.HeartbeatNotSent, "interface", t.link.Interface, "peer", t.pair.peer, "error", err, "total", n)
	}
	if gone(err) {
		_ = t.sock.Close() // the reader returns, and serve opens a new one when it can
	}
}

// gone says that a send failed because the socket's interface or address is away. The socket is
// of no more use then: an interface that comes back has another index (SO_BINDTODEVICE keeps the
// old one), and to keep sending would only hide that from the status.
func gone(err error) bool {
	for _, e := range []error{syscall.ENODEV, syscall.ENXIO, syscall.EADDRNOTAVAIL, syscall.EINVAL,
		syscall.ENETDOWN, syscall.ENETUNREACH, syscall.EBADF} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// tidy returns the names sorted and without duplicates, as the wire format wants them.
func tidy(names []ids.Node) []ids.Node {
	out := slices.Clone(names)
	slices.Sort(out)
	return slices.Compact(out)
}
