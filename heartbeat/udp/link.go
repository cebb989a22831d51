package udp

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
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
	// CheckLinkAddr checks that the interface exists, is up and has the link's address. Otherwise it returns an error
	// that describes the problem.
	CheckLinkAddr(l Link) error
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
		s.rebuildPairsLocked()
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
		if err := s.opts.system.CheckLinkAddr(l.Link); err != nil {
			_ = sock.Close() // readLoop returns, and serveLink logs why reopening fails
			return
		}
	}
}
