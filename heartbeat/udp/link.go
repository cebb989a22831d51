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

// Bounds of the delay before a socket is reopened. Refresh ends the delay early.
const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = time.Second
	// dropLogInterval is the minimum time between two log lines about packets dropped for the same cause.
	dropLogInterval = 30 * time.Second
)

// link is the configuration and state of one local link, including its socket while that is open.
type link struct {
	Link
	refresh          chan struct{}
	sent, sendErrors atomic.Uint64

	// The following fields are guarded by Service.mu.
	sock    socket
	subnet  netip.Prefix // last known subnet; kept while the interface is absent
	problem string
}

// socket is the open socket of one link.
type socket interface {
	// Read blocks until a packet arrives. n is the packet's full length, even if buf is too short for it. from
	// is the source address, which is not authenticated.
	Read(buf []byte) (n int, from netip.Addr, err error)
	// Send passes a packet to the kernel. It never blocks.
	Send(packet []byte, to netip.AddrPort) error
	Close() error
}

// system abstracts the operating system, so that tests can replace it.
type system interface {
	// Open opens the socket of a link and returns the connected subnet of the link's address. It fails unless
	// the interface exists, is up and has exactly that address.
	Open(ctx context.Context, l Link, port uint16) (socket, netip.Prefix, error)
	// Holds checks that the interface exists, is up and has the link's address. Otherwise it returns an error
	// that describes the problem.
	Holds(l Link) error
}

// serveLink reads from the link's socket until ctx is done, and reopens the socket whenever it fails.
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
		// Keep backing off if the socket failed soon after it was opened. Otherwise, a socket that opens but
		// cannot send would be reopened twenty times a second.
		if backoff = min(2*backoff, maxBackoff); s.opts.Clock()-opened > maxBackoff {
			backoff = minBackoff
		}
		if !sleep(ctx, l.refresh, backoff) {
			return
		}
	}
}

// sleep waits until d has elapsed or wakeup is signaled. It returns false if ctx is done.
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

// markOpen records the link's new socket and subnet.
func (s *Service) markOpen(l *link, sock socket, subnet netip.Prefix) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.sock, l.problem = sock, ""
	if l.subnet != subnet {
		l.subnet = subnet
		s.updatePathsLocked()
	}
	s.Kick() // let the peers know immediately that the link is back
	s.log.Info("opened a heartbeat link", "interface", l.Interface, "address", l.Addr, "subnet", subnet)
}

// markClosed records that the link has no socket, and why. It logs the error only if it differs from the
// previous one, so that retries do not flood the log.
func (s *Service) markClosed(l *link, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.sock = nil
	if err == nil || errors.Is(err, net.ErrClosed) {
		// Either the daemon is stopping, or it closed the socket in order to reopen it. Reopening reports any
		// real problem.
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

// updatePathsLocked recomputes the paths and calls OnPaths if they have changed. The caller must hold s.mu.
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

// readLoop handles packets until the socket fails or is closed. The socket is closed when ctx is done, or when
// the send loop or closeOnAddrLoss finds it unusable.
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
			continue // ICMP error for an earlier packet: the peer's daemon is down
		case err != nil:
			return err
		case n > len(buf):
			s.recordDrop(now, l.Interface, "", wire.Oversized)
			continue
		}
		s.handlePacket(now, l, from, buf[:n])
	}
}

// closeOnAddrLoss checks the link after every Refresh, and closes the socket if the interface no longer has the
// link's address. With IPv4, the next send would fail anyway. A bound IPv6 socket, however, keeps sending from
// a removed address for as long as there is a route, and receives no replies.
func (s *Service) closeOnAddrLoss(l *link, sock socket, done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case <-l.refresh:
		}
		if err := s.opts.system.Holds(l.Link); err != nil {
			_ = sock.Close() // readLoop returns, and serveLink logs why reopening fails
			return
		}
	}
}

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
		s.counters.Accept()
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
	n := s.counters.Drop(cause)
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
