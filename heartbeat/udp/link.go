package udp

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// Pauses before a socket is opened again. Refresh cuts them short.
const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = time.Second
	// dropLogInterval spaces the log lines about dropped packets of one cause.
	dropLogInterval = 30 * time.Second
)

// link is one local link: configuration, and the socket while there is one.
type link struct {
	Link
	refresh          chan struct{}
	sent, sendErrors atomic.Uint64

	// Guarded by Service.mu.
	sock    socket
	subnet  netip.Prefix // last known; kept while the interface is away
	problem string
}

// socket is an open socket of one link.
type socket interface {
	// Read blocks for one packet. n is the packet's true length even if buf was too short, from its sender's
	// address, which anybody can forge.
	Read(buf []byte) (n int, from netip.Addr, err error)
	// Send hands over one packet without ever blocking.
	Send(packet []byte, to netip.AddrPort) error
	Close() error
}

// system is the interface to the operating system.
type system interface {
	// Open opens the socket of a link and returns the connected subnet of its address. It
	// fails unless the interface exists, is up and holds exactly that address.
	Open(ctx context.Context, l Link, port uint16) (socket, netip.Prefix, error)
	// Holds returns nil while the interface exists, is up and holds the link's address, or says
	// what is missing.
	Holds(l Link) error
}

// serveLink keeps one link's socket open and reads from it until ctx ends.
func (s *Service) serveLink(ctx context.Context, l *link) {
	backoff := minBackoff
	for ctx.Err() == nil {
		sock, subnet, err := s.opts.system.Open(ctx, l.Link, s.opts.Port)
		if err != nil {
			s.markClosed(l, err)
			if !sleep(ctx, l.refresh, backoff) {
				return
			}
			backoff = min(2*backoff, maxBackoff)
			continue
		}
		opened := s.opts.Clock()
		s.markOpen(l, sock, subnet)
		err = s.readLoop(ctx, l, sock)
		s.markClosed(l, err)
		_ = sock.Close()
		// A socket that opens but cannot send must not be opened twenty times a second.
		if backoff = min(2*backoff, maxBackoff); s.opts.Clock()-opened > maxBackoff {
			backoff = minBackoff
		}
		if !sleep(ctx, l.refresh, backoff) {
			return
		}
	}
}

// sleep waits for d or a wake-up; false means that ctx ended.
func sleep(ctx context.Context, wakeup <-chan struct{}, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-wakeup:
	case <-t.C:
	}
	return ctx.Err() == nil
}

func (s *Service) markOpen(l *link, sock socket, subnet netip.Prefix) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.sock, l.problem = sock, ""
	if l.subnet != subnet {
		l.subnet = subnet
		s.updatePathsLocked()
	}
	s.Kick() // the peers learn at once that the link is back
	s.log.Info("opened a heartbeat link", "interface", l.Interface, "address", l.Addr, "subnet", subnet)
}

// markClosed notes why a link has no socket. The reason is logged when it changes, not at every try.
func (s *Service) markClosed(l *link, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.sock = nil
	if err == nil || errors.Is(err, net.ErrClosed) {
		// The daemon is stopping, or it closed the socket in order to open it again, which reports any real problem.
		l.problem = "closed"
		return
	}
	text := err.Error()
	if l.problem == text {
		return
	}
	l.problem = text
	s.log.Warn("cannot open a heartbeat link; will retry",
		"code", reason.LinkUnusable, "interface", l.Interface, "address", l.Addr, "reason", text)
}

// updatePathsLocked recomputes the paths and tells if they changed. s.mu is held.
func (s *Service) updatePathsLocked() {
	paths := Pair(s.localSubnetsLocked(), s.peers)
	if slices.Equal(paths, s.paths) {
		return
	}
	s.paths = paths
	if s.opts.OnPaths != nil {
		s.opts.OnPaths(slices.Clone(paths))
	}
}

func (s *Service) localSubnetsLocked() []LocalSubnet {
	var out []LocalSubnet
	for _, l := range s.links {
		out = append(out, LocalSubnet{Interface: l.Interface, Subnet: l.subnet})
	}
	return out
}

// readLoop takes packets until the socket fails or is closed, which ctx and the sending loop do.
func (s *Service) readLoop(ctx context.Context, l *link, sock socket) error {
	stop := context.AfterFunc(ctx, func() { _ = sock.Close() })
	defer stop()
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { s.closeOnAddrLoss(l, sock, done) })
	defer wg.Wait()
	defer close(done)
	buf := make([]byte, wire.MaxPacket+1)
	for {
		n, from, err := sock.Read(buf)
		now := s.opts.Clock()
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			continue // an ICMP answer to an earlier packet: the peer's daemon is away
		case err != nil:
			return err
		case n > len(buf):
			s.recordDrop(now, l.Interface, "", wire.Oversized)
			continue
		}
		s.handlePacket(now, l, from, buf[:n])
	}
}

// closeOnAddrLoss closes the socket when a change of its interface took the link's address away. With IPv4 the kernel reports
// that at the next send; a bound IPv6 socket goes on sending from an address that is gone as long as there is a route,
// and nothing can be answered.
func (s *Service) closeOnAddrLoss(l *link, sock socket, done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case <-l.refresh:
		}
		if err := s.opts.system.Holds(l.Link); err != nil {
			_ = sock.Close() // the reader returns, and serve says why when it tries to open anew
			return
		}
	}
}

// handlePacket judges one packet.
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
		s.counters.Accept()
		s.opts.Deliver(now, l.Interface, beat)
		if beat.Leads && !beat.Ask { // that one has an answer, and does not come at its time
			select {
			case s.leaderBeats <- beat.From:
			default:
			}
		}
	case heartbeat.Unverified: // its sender is answered, so that the next one proves something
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
		default: // the regular beats will echo it
		}
	}
}

// handleOffPathLocked tells of a peer that sends where no path to it is known, as when this end has a wrong netmask. s.hear is
// held.
func (s *Service) handleOffPathLocked(now time.Duration, l *link, b heartbeat.Beat) {
	s.recordDropLocked(now, l.Interface, b.From, wire.Unknown)
	v, _ := s.filter.Check(now, l.Interface, b) // no answer would reach it
	if (v == heartbeat.Accepted || v == heartbeat.Unverified) && s.opts.OnOffPath != nil {
		s.opts.OnOffPath(b)
	}
}

// checkSenderLink says whether the peer has a NIC of that name on the link, or why the packet is dropped.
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

// recordDropLocked counts a dropped packet, and says so now and then. s.hear is held.
func (s *Service) recordDropLocked(now time.Duration, iface string, from ids.Node, cause wire.Cause) {
	n := s.counters.Drop(cause)
	last, logged := s.dropLoggedAt[cause]
	if logged && now-last < dropLogInterval {
		return
	}
	s.dropLoggedAt[cause] = now
	// Both happen whenever a process starts or two links differ in speed: no cause for alarm.
	level := slog.LevelWarn
	if cause == wire.Unverified || cause == wire.Replayed {
		level = slog.LevelDebug
	}
	s.log.Log(context.Background(), level, "heartbeat packet dropped",
		"code", reason.HeartbeatDropped, "interface", iface, "from", from,
		"cause", cause, "text", cause.Text(), "total", n)
}
