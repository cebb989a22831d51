package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
)

const (
	retryMin = 100 * time.Millisecond
	retryMax = 2 * time.Second
	// nicPollInterval is how often a link checks its NIC without a call to Recheck, in case a kernel
	// notification was lost.
	nicPollInterval = time.Minute
	warnPeriod      = 10 * time.Second
)

// errStarting is a link's status before its first attempt to listen.
var errStarting = errors.New("not listening yet")

// localLink is a configured link together with the state of its listener.
type localLink struct {
	Link
	wake chan struct{}

	mu          sync.Mutex
	attempted   bool
	err         error
	subnet      netip.Prefix
	refreshedAt time.Time
}

// listenError returns nil if the link is listening, and otherwise the reason why it is not.
func (l *localLink) listenError() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.attempted && l.err == nil {
		return errStarting
	}
	return l.err
}

// setListenError records the result of an attempt to listen, and reports whether the status has changed.
func (l *localLink) setListenError(err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	prev := l.err
	changed := (prev == nil) != (err == nil) || !l.attempted || (err != nil && prev.Error() != err.Error())
	l.attempted, l.err = true, err
	return changed
}

// refreshNIC updates the cached subnet and returns the NIC's index, or 0 if the lookup fails.
func (l *localLink) refreshNIC() int {
	index, subnet, err := lookupNIC(l.Link)
	if err != nil {
		index, subnet = 0, netip.Prefix{}
	}
	l.mu.Lock()
	l.subnet, l.refreshedAt = subnet, time.Now()
	l.mu.Unlock()
	return index
}

// currentSubnet returns the subnet of the link's address. The result is invalid while the NIC does not have
// that address, in which case the kernel is queried again at most once per retryMin.
func (l *localLink) currentSubnet() netip.Prefix {
	l.mu.Lock()
	stale := !l.subnet.IsValid() && time.Since(l.refreshedAt) > retryMin
	l.mu.Unlock()
	if stale {
		l.refreshNIC()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.subnet
}

// Listen starts listening on every link. It returns once each link has made its first attempt.
func (m *Mesh) Listen() {
	for _, l := range m.links {
		tried := make(chan struct{})
		m.spawn(func() { m.serveLink(l, sync.OnceFunc(func() { close(tried) })) })
		select {
		case <-tried:
		case <-m.ctx.Done():
		}
	}
}

// serveLink listens on one link until the mesh is closed. It retries indefinitely and never falls back to
// another address. It calls tried after each attempt to listen.
func (m *Mesh) serveLink(l *localLink, tried func()) {
	wait := retryMin
	for m.ctx.Err() == nil {
		ln, index, err := m.listenTCP(l.Link)
		if l.setListenError(err) && m.ctx.Err() == nil {
			if err != nil {
				m.log.Warn("cannot listen on a cluster link; will retry",
					"code", reason.LinkUnusable, "link", l.Name, "address", l.Addr.String(), "error", err)
			} else {
				m.log.Info("listening", "link", l.Name, "address", l.Addr.String(), "port", m.opts.Port)
			}
		}
		tried()
		if err != nil {
			m.sleepUntilWoken(l, wait)
			wait = min(2*wait, retryMax)
			continue
		}
		wait = retryMin
		l.refreshNIC()
		m.acceptLoop(l, ln, index)
	}
}

// sleepUntilWoken waits for d to pass, for a call to Recheck, or for the mesh to close.
func (m *Mesh) sleepUntilWoken(l *localLink, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-l.wake:
	case <-m.ctx.Done():
	}
}

// acceptLoop accepts connections until the listener is closed, the NIC disappears or is replaced by another of
// the same name, or the mesh is closed.
func (m *Mesh) acceptLoop(l *localLink, ln net.Listener, index int) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		defer ln.Close()
		t := time.NewTicker(nicPollInterval)
		defer t.Stop()
		for {
			select {
			case <-done:
				return
			case <-m.ctx.Done():
				return
			case <-t.C:
			case <-l.wake:
			}
			if l.refreshNIC() != index {
				return
			}
		}
	})
	defer wg.Wait()
	defer close(done)
	for {
		c, err := ln.Accept()
		if err != nil {
			if m.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			// The process is out of file descriptors, or the peer reset the connection before it was accepted.
			// The listener is still usable.
			m.warnThrottled("failed to accept a connection", reason.ConnectionFailed, "link", l.Name, "error", err)
			m.sleepUntilWoken(l, retryMin)
			continue
		}
		m.handleInbound(l, asSocket(c))
	}
}

// handleInbound starts the handshake of an inbound connection. Connections from unknown addresses have their
// own pendingSet, so that a flood from outside the cluster cannot evict a peer.
func (m *Mesh) handleInbound(l *localLink, raw socket) {
	from := addrOf(raw.RemoteAddr())
	m.mu.Lock()
	known := m.peerAddrs[from.Addr()]
	m.mu.Unlock()
	pending, slots, timeout := &m.pendingStrangers, m.handshakeSlots, m.opts.HandshakeTimeout
	if known {
		pending, slots, timeout = &m.pendingPeers, m.peerHandshakeSlot, m.peerHandshakeTimeout()
	}
	ctx, cancel := context.WithTimeout(m.ctx, timeout)
	entry := &pendingConn{from: from, close: func() { cancel(); raw.Close() }}
	if evicted := pending.add(entry); evicted != nil {
		evicted.close()
		m.counts.evicted.Add(1)
		m.warnThrottled("closed a connection because too many connections have not authenticated", reason.ConnectionRejected, "from", evicted.from.String())
	}
	ok := m.spawn(func() {
		defer cancel()
		c := &Conn{raw: raw, mesh: m, link: l.Name, leavePending: func() { pending.remove(entry) }}
		if err := m.serverHandshake(ctx, c, slots); err != nil {
			raw.Close()
			if !pending.remove(entry) { // The connection was evicted, which has already been counted.
				return
			}
			m.counts.failed.Add(1)
			m.reportForeignCluster(from, err)
			if !isEarlyClose(err) {
				m.warnThrottled("refused a connection", reason.ConnectionRejected, "link", l.Name, "from", from.String(), "error", err)
			}
			return
		}
		if c.alpn != ALPNJoin {
			c.leavePending()
		}
		m.counts.accepted.Add(1)
		m.deliverToListener(c)
	})
	if !ok {
		pending.remove(entry)
		entry.close()
	}
}

// isEarlyClose reports whether a handshake failed only because the connection was closed, as probes and port
// checks do without sending anything.
func isEarlyClose(err error) bool {
	return errors.Is(err, net.ErrClosed) || err.Error() == "EOF"
}

// serverHandshake authenticates and registers an inbound connection. The handshake uses
// the CPU only while it holds one of the slots.
func (m *Mesh) serverHandshake(ctx context.Context, c *Conn, slots chan struct{}) error {
	if err := c.raw.SetUserTimeout(m.opts.DeadAfter); err != nil {
		return err
	}
	creds := m.creds.Load()
	paced := &throttledConn{Conn: c.raw, ctx: ctx, slots: slots}
	t := tls.Server(paced, creds.server)
	err := t.HandshakeContext(ctx)
	paced.stopThrottling()
	if err != nil {
		return err
	}
	cs := t.ConnectionState()
	c.Conn, c.alpn = t, cs.NegotiatedProtocol
	if c.alpn != ALPNJoin {
		peer, err := creds.id.PeerName(cs)
		if err != nil {
			return err
		}
		c.peer, c.keyHash = peer, pki.KeyHash(cs.PeerCertificates[0])
		if c.alpn != ALPNCall && !m.hasAdmittedKey(c) {
			return fmt.Errorf("%s: %w", peer, ErrNotAdmitted)
		}
	}
	return m.register(c)
}

// deliverToListener passes a connection to the listener of its protocol. It closes the connection if there is no listener
// or the listener does not accept it in time.
func (m *Mesh) deliverToListener(c *Conn) {
	m.mu.Lock()
	s := m.listeners[c.alpn]
	m.mu.Unlock()
	if s == nil {
		c.Close()
		return
	}
	t := time.NewTimer(m.opts.HandshakeTimeout)
	defer t.Stop()
	select {
	case s.queue <- c:
		select {
		case <-s.done: // The listener was closed meanwhile, so nothing reads the queue.
			c.Close()
		default:
		}
	case <-s.done:
		c.Close()
	case <-m.ctx.Done():
		c.Close()
	case <-t.C:
		c.Close()
		m.warnThrottled("closed a connection because its protocol handler did not accept it in time", reason.ConnectionFailed, "protocol", s.alpn)
	}
}

// warnThrottled logs a warning that hosts outside the cluster can trigger. It logs at most one such warning
// every 10 s.
func (m *Mesh) warnThrottled(msg string, reasonCode reason.Code, args ...any) {
	if ok, skipped := m.warnLimiter.allow(time.Now(), warnPeriod); ok {
		m.log.With(args...).Warn(msg, "code", reasonCode, "more_since", skipped)
	}
}

func addrOf(a net.Addr) netip.AddrPort {
	t, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	p := t.AddrPort()
	return netip.AddrPortFrom(p.Addr().Unmap(), p.Port())
}
