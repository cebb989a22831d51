package mesh

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
)

const (
	// handshakeGrace is the head start that a link gets once TCP is connected and only the TLS handshake
	// remains. The network works at that point, so a second handshake would only waste CPU time.
	handshakeGrace = 250 * time.Millisecond
	// maxHeadStart is the longest head start that a link can get. The head start is extended while the peer's
	// kernel acknowledges what was sent, because the peer is then merely busy and would be equally slow on its
	// other links.
	maxHeadStart = time.Second
)

// pathsLocked returns the paths to a peer's known addresses. The caller must hold m.mu.
func (m *Mesh) pathsLocked(peer ids.Node) []path {
	return m.pathsTo(peer, m.peers[peer], m.routed[peer])
}

// pathsTo pairs each of a peer's addresses with the local link whose subnet contains it, or with the link that
// routed names. Only if that yields no path does it pair each address with every link of the same address family.
func (m *Mesh) pathsTo(peer ids.Node, links []PeerLink, routed []RoutedPath) []path {
	var known, others []path
	for _, l := range m.links {
		subnet := l.currentSubnet()
		for _, a := range links {
			if !a.Addr.IsValid() || a.Addr.Is4() != l.Addr.Is4() {
				continue
			}
			port := a.Port
			if port == 0 {
				port = m.opts.Port
			}
			p := path{peer: peer, link: l.Name, to: netip.AddrPortFrom(a.Addr.Unmap(), port)}
			if subnet.Contains(p.to.Addr()) || slices.Contains(routed, RoutedPath{l.Name, p.to.Addr()}) {
				known = append(known, p)
			} else {
				others = append(others, p)
			}
		}
	}
	if len(known) > 0 {
		return known
	}
	return others
}

// sortedPaths returns the paths to a peer, best first: up, unknown, and then dead, suspect or faulty paths as a
// last resort.
func (m *Mesh) sortedPaths(peer ids.Node) []path {
	ps, _ := m.rankPaths(peer)
	return ps
}

// rankPaths returns the paths to a peer, best first, and the number of them that are not dead, suspect or
// faulty.
func (m *Mesh) rankPaths(peer ids.Node) ([]path, int) {
	now := time.Now()
	m.mu.Lock()
	ps := m.pathsLocked(peer)
	suspect, bad := map[path]bool{}, map[path]bool{}
	for _, p := range ps {
		suspect[p], bad[p] = now.Before(m.suspectUntil[p]), m.health[p].isFaulty()
	}
	m.mu.Unlock()
	rank := map[path]Rank{}
	for _, p := range ps {
		rank[p] = RankUnknown
		if m.opts.LinkUp != nil {
			rank[p] = m.opts.LinkUp(peer, p.link)
		}
		if suspect[p] {
			rank[p] = RankDead
		}
		if bad[p] { // TCP fails on this path, even if heartbeats get through.
			rank[p] = rankBad
		}
	}
	slices.SortStableFunc(ps, func(a, b path) int { return cmp.Compare(rank[a], rank[b]) })
	alive := slices.IndexFunc(ps, func(p path) bool { return rank[p] >= RankDead })
	if alive < 0 {
		alive = len(ps)
	}
	return ps, alive
}

// LinksTo returns the names of the links that lead to a peer, best first, and the number of them that are not
// dead, suspect or faulty.
func (m *Mesh) LinksTo(peer ids.Node) (links []string, alive int) {
	ps, n := m.rankPaths(peer)
	for i, p := range ps {
		if !slices.Contains(links, p.link) {
			links = append(links, p.link)
			if i < n {
				alive++
			}
		}
	}
	return links, alive
}

// Dial connects to a peer with one of the mutually authenticated protocols, over the best link that responds.
// Each link gets a head start of Options.Stagger before the next one is tried in parallel. DialTimeout
// and HandshakeTimeout apply to each path, and ctx bounds the whole call. The error
// wraps ErrUnknownPeer, ErrNotAdmitted, ErrClosed, or the socket and TLS errors.
func (m *Mesh) Dial(ctx context.Context, peer ids.Node, alpn string) (net.Conn, error) {
	return m.dial(ctx, peer, alpn, m.sortedPaths(peer))
}

// DialLink is like Dial, but uses only the given link.
func (m *Mesh) DialLink(ctx context.Context, peer ids.Node, link, alpn string) (net.Conn, error) {
	ps := slices.DeleteFunc(m.sortedPaths(peer), func(p path) bool { return p.link != link })
	return m.dial(ctx, peer, alpn, ps)
}

func (m *Mesh) dial(ctx context.Context, peer ids.Node, alpn string, ps []path) (net.Conn, error) {
	if !m.isAdmitted(peer) {
		return nil, fmt.Errorf("dial %s: %w", peer, ErrNotAdmitted)
	}
	if len(ps) == 0 {
		return nil, fmt.Errorf("dial %s: %w", peer, ErrUnknownPeer)
	}
	c, err := m.dialPaths(ctx, ps, alpn)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", peer, err)
	}
	return c, nil
}

// dialPaths returns the first connection over any of the paths that authenticates.
func (m *Mesh) dialPaths(ctx context.Context, ps []path, alpn string) (*Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(m.ctx, cancel)
	defer stop()
	c, err := m.racePaths(ctx, cancel, ps, alpn)
	if err != nil {
		if m.ctx.Err() != nil {
			err = ErrClosed
		}
		return nil, err
	}
	m.counts.dialled.Add(1)
	return c, nil
}

// dialEvent reports the progress or the result of one attempt in racePaths.
type dialEvent struct {
	conn      *Conn
	err       error
	connected bool // TCP is connected and the TLS handshake is in progress
}

// racePaths dials the paths in order and returns the first connection that authenticates. It starts each
// attempt Options.Stagger after the previous one, or as soon as an attempt fails. An attempt whose handshake is
// making progress keeps its head start for longer.
func (m *Mesh) racePaths(ctx context.Context, cancel func(), ps []path, alpn string) (*Conn, error) {
	events := make(chan dialEvent, 2*len(ps))
	timer := time.NewTimer(0)
	defer timer.Stop()
	started, inFlight := 0, 0
	var lastStart time.Time // when the latest attempt was started
	var errs []error
	for {
		if inFlight == 0 && started == len(ps) {
			return nil, errors.Join(errs...)
		}
		select {
		case <-timer.C:
			if started > 0 && time.Since(lastStart) < maxHeadStart && m.isHandshakeProgressing(ps[started-1]) {
				timer.Reset(handshakeGrace)
				continue
			}
		case s := <-events:
			if s.connected {
				timer.Reset(handshakeGrace)
				continue
			}
			inFlight--
			if s.err == nil {
				cancel()
				m.closeRaceLosers(events, inFlight)
				return s.conn, nil
			}
			errs = append(errs, s.err)
		}
		if started == len(ps) {
			continue
		}
		p := ps[started]
		started++
		inFlight++
		lastStart = time.Now()
		timer.Reset(m.opts.Stagger)
		if !m.spawn(func() { m.attemptPath(ctx, p, alpn, events) }) {
			m.closeRaceLosers(events, inFlight-1)
			return nil, ErrClosed
		}
	}
}

// closeRaceLosers waits for the attempts that are still in flight, in the background if the mesh is open, and
// closes any connections that they establish.
func (m *Mesh) closeRaceLosers(events chan dialEvent, inFlight int) {
	if inFlight == 0 {
		return
	}
	f := func() {
		for inFlight > 0 {
			if s := <-events; !s.connected {
				inFlight--
				if s.conn != nil {
					_ = s.conn.Close()
				}
			}
		}
	}
	if !m.spawn(f) {
		f()
	}
}

// attemptPath dials one path. It always ends by sending exactly one event in which connected is false.
func (m *Mesh) attemptPath(ctx context.Context, p path, alpn string, events chan<- dialEvent) {
	c, err := m.connect(ctx, p, alpn, func() { events <- dialEvent{connected: true} })
	if err != nil {
		events <- dialEvent{err: fmt.Errorf("link %s to %s: %w", p.link, p.to, err)}
		return
	}
	events <- dialEvent{conn: c}
}

// connect establishes and registers an authenticated connection over one path. It calls onConnected between the
// TCP connect and the TLS handshake.
func (m *Mesh) connect(ctx context.Context, p path, alpn string, onConnected func()) (*Conn, error) {
	i := slices.IndexFunc(m.opts.Links, func(l Link) bool { return l.Name == p.link })
	dialCtx, cancel := context.WithTimeout(ctx, m.opts.DialTimeout)
	defer cancel()
	raw, err := m.dialTCP(dialCtx, m.opts.Links[i], p.to)
	m.recordDial(ctx, p, err)
	if err != nil {
		return nil, err
	}
	onConnected()
	endTurn, err := m.awaitHandshakeTurn(ctx, p)
	if err != nil {
		raw.Close()
		return nil, err
	}
	defer endTurn()
	m.trackHandshake(raw, path{peer: p.peer, link: p.link})
	defer m.untrackHandshake(raw)
	handshakeCtx, cancel := context.WithTimeout(ctx, m.peerHandshakeTimeout())
	defer cancel()
	id := m.creds.Load().id
	conf := id.ClientConfig(p.peer, alpn)
	if p.peer == anyPeer {
		conf = id.AnyPeerConfig(alpn)
	}
	paced := &throttledConn{Conn: raw, ctx: handshakeCtx, slots: m.peerHandshakeSlot}
	t := tls.Client(paced, conf)
	err = t.HandshakeContext(handshakeCtx)
	paced.stopThrottling()
	if err != nil {
		raw.Close()
		m.demoteLinkOnTimeout(p.peer, p.link, err)
		m.reportForeignCluster(p.to, err)
		return nil, err
	}
	peer, key := p.peer, pki.KeyHash(t.ConnectionState().PeerCertificates[0])
	if peer == anyPeer {
		if peer, err = id.PeerName(t.ConnectionState()); err != nil {
			raw.Close()
			return nil, err
		}
	}
	if m.opts.Admitted != nil && !m.opts.Admitted(peer, key) {
		raw.Close()
		return nil, fmt.Errorf("%w: %s presented the key of another machine", ErrNotAdmitted, peer)
	}
	c := &Conn{Conn: t, alpn: alpn, raw: raw, mesh: m, peer: peer, keyHash: key, link: p.link}
	if err := m.register(c); err != nil {
		raw.Close()
		return nil, err
	}
	return c, nil
}

// This file keeps handshakes between peers from overloading a slow machine. See "Busy peers" in DESIGN.md.

// peerTimeoutFactor is the ratio of the time limit of a handshake with a peer to Options.HandshakeTimeout.
const peerTimeoutFactor = 4

// peerHandshakeTimeout returns the time limit of a handshake with a peer. It is long, because an abandoned handshake
// wastes the work of both sides and is retried at once. The kernel detects a failed link or machine much sooner.
func (m *Mesh) peerHandshakeTimeout() time.Duration {
	return peerTimeoutFactor * m.opts.HandshakeTimeout
}

// awaitHandshakeTurn waits until no other outbound handshake is in progress over a path, for at most
// Options.HandshakeTimeout. Unless it fails, the caller must call endTurn when its handshake has ended.
func (m *Mesh) awaitHandshakeTurn(ctx context.Context, p path) (endTurn func(), err error) {
	p.peer = anyPeer // CallAddress reaches the same machine.
	m.mu.Lock()
	q := m.handshakeQueues[p]
	if q == nil {
		q = &handshakeQueue{turn: make(chan struct{}, 1)}
		m.handshakeQueues[p] = q
	}
	q.dials++
	m.mu.Unlock()
	leave := func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		q.dials--
		if q.dials == 0 {
			delete(m.handshakeQueues, p)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, m.opts.HandshakeTimeout)
	defer cancel()
	select {
	case q.turn <- struct{}{}:
		return func() { <-q.turn; leave() }, nil
	case <-ctx.Done():
		leave()
		return nil, fmt.Errorf("the peer has not completed an earlier handshake: %w", ctx.Err())
	}
}

// handshakeQueue orders the outbound handshakes over one path.
type handshakeQueue struct {
	turn  chan struct{} // full while a handshake is in progress
	dials int           // dials that have the turn or wait for it; guarded by Mesh.mu
}
