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
	// nicPoll is how often a link looks at its NIC though nobody called Recheck: the kernel's news may have been lost.
	nicPoll    = time.Minute
	warnPeriod = 10 * time.Second
)

// errStarting is a link's status before its first attempt to listen.
var errStarting = errors.New("not listening yet")

// link is one local link with the state of its listener.
type link struct {
	Link
	wake chan struct{}

	mu     sync.Mutex
	ready  bool
	err    error
	subnet netip.Prefix
	looked time.Time
}

func (l *link) status() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ready && l.err == nil {
		return errStarting
	}
	return l.err
}

// set records whether the link listens and reports whether that is news.
func (l *link) set(err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.err
	news := (was == nil) != (err == nil) || !l.ready || (err != nil && was.Error() != err.Error())
	l.ready, l.err = true, err
	return news
}

// look refreshes what is known of the NIC; 0 where it does not exist.
func (l *link) look() int {
	index, subnet, err := nic(l.Link)
	if err != nil {
		index, subnet = 0, netip.Prefix{}
	}
	l.mu.Lock()
	l.subnet, l.looked = subnet, time.Now()
	l.mu.Unlock()
	return index
}

// net returns the subnet of the link's address; invalid while the NIC does not carry it. The kernel
// is asked at most every retryMin.
func (l *link) net() netip.Prefix {
	l.mu.Lock()
	stale := !l.subnet.IsValid() && time.Since(l.looked) > retryMin
	l.mu.Unlock()
	if stale {
		l.look()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.subnet
}

// Listen has every link listen from now on. It returns when each has tried it once.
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

// serveLink listens on one link until Close: never on another address, never giving up.
func (m *Mesh) serveLink(l *link, tried func()) {
	wait := retryMin
	for m.ctx.Err() == nil {
		ln, index, err := m.listenTCP(l.Link)
		if l.set(err) && m.ctx.Err() == nil {
			if err != nil {
				m.log.Warn("cannot listen on a cluster link; will retry",
					"code", reason.LinkUnusable, "link", l.Name, "address", l.Addr.String(), "error", err)
			} else {
				m.log.Info("listening", "link", l.Name, "address", l.Addr.String(), "port", m.o.Port)
			}
		}
		tried()
		if err != nil {
			m.pause(l, wait)
			wait = min(2*wait, retryMax)
			continue
		}
		wait = retryMin
		l.look()
		m.acceptOn(l, ln, index)
	}
}

func (m *Mesh) pause(l *link, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-l.wake:
	case <-m.ctx.Done():
	}
}

// acceptOn accepts until the listener fails, the NIC is replaced by another of the same name, or Close.
func (m *Mesh) acceptOn(l *link, ln net.Listener, index int) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		defer ln.Close()
		t := time.NewTicker(nicPoll)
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
			if l.look() != index {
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
			// Out of file descriptors, or a peer that reset before accept: the listener is still good.
			m.warnThrottled("failed to accept a connection", reason.ConnectionFailed, "link", l.Name, "error", err)
			m.pause(l, retryMin)
			continue
		}
		m.admit(l, asSocket(c))
	}
}

// admit starts the handshake of an inbound connection. Strangers have a lobby of their own, so that a flood from
// outside displaces no peer.
func (m *Mesh) admit(l *link, raw socket) {
	from := addrOf(raw.RemoteAddr())
	m.mu.Lock()
	known := m.addrs[from.Addr()]
	m.mu.Unlock()
	room, turns := &m.lobbyStrangers, m.turns
	if known {
		room, turns = &m.lobbyPeers, nil
	}
	ctx, cancel := context.WithTimeout(m.ctx, m.o.HandshakeTimeout)
	g := &guest{from: from, end: func() { cancel(); raw.Close() }}
	if out := room.enter(g); out != nil {
		out.end()
		m.counts.busy.Add(1)
		m.warnThrottled("closed a connection because too many connections have not authenticated", reason.ConnectionRejected, "from", out.from.String())
	}
	ok := m.spawn(func() {
		defer cancel()
		c := &Conn{raw: raw, mesh: m, link: l.Name, leaveLobby: func() { room.leave(g) }}
		if err := m.handshake(ctx, c, turns); err != nil {
			raw.Close()
			if !room.leave(g) { // it has made room for another
				return
			}
			m.counts.failed.Add(1)
			m.strange(from, err)
			if !quiet(err) {
				m.warnThrottled("refused a connection", reason.ConnectionRejected, "link", l.Name, "from", from.String(), "error", err)
			}
			return
		}
		if c.alpn != ALPNJoin {
			c.leaveLobby()
		}
		m.counts.accepted.Add(1)
		m.deliver(c)
	})
	if !ok {
		room.leave(g)
		g.end()
	}
}

// quiet is true for connections that ended before they said anything: probes and port checks.
func quiet(err error) bool {
	return errors.Is(err, net.ErrClosed) || err.Error() == "EOF"
}

// handshake completes an inbound connection. Where turns are given, it computes only while it has one.
func (m *Mesh) handshake(ctx context.Context, c *Conn, turns chan struct{}) error {
	if err := c.raw.SetUserTimeout(m.o.DeadAfter); err != nil {
		return err
	}
	prove := m.proof.Load()
	paced := &turnTaker{Conn: c.raw, ctx: ctx, turns: turns}
	t := tls.Server(paced, prove.server)
	err := t.HandshakeContext(ctx)
	paced.done()
	if err != nil {
		return err
	}
	cs := t.ConnectionState()
	c.Conn, c.alpn = t, cs.NegotiatedProtocol
	if c.alpn != ALPNJoin {
		peer, err := prove.id.PeerName(cs)
		if err != nil {
			return err
		}
		c.peer, c.key = peer, pki.KeyHash(cs.PeerCertificates[0])
		if c.alpn != ALPNCall && !m.trusts(c) {
			return fmt.Errorf("%s: %w", peer, ErrNotAdmitted)
		}
	}
	return m.register(c)
}

// deliver hands a connection to the listener of its protocol, or closes it.
func (m *Mesh) deliver(c *Conn) {
	m.mu.Lock()
	s := m.serving[c.alpn]
	m.mu.Unlock()
	if s == nil {
		c.Close()
		return
	}
	t := time.NewTimer(m.o.HandshakeTimeout)
	defer t.Stop()
	select {
	case s.ch <- c:
		select {
		case <-s.done: // closed meanwhile: nobody reads the queue any more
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

// warnThrottled logs a warning that outsiders can cause, at most every 10 s.
func (m *Mesh) warnThrottled(msg string, reasonCode reason.Code, args ...any) {
	if ok, skipped := m.moan.allow(time.Now(), warnPeriod); ok {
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
