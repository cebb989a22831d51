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
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
)

const (
	// handshakeGrace is the head start that a link keeps once TCP is connected and only TLS is left: the
	// wire is good then, and a second handshake would only cost processor time.
	handshakeGrace = 250 * time.Millisecond
	// maxHeadStart is the longest head start. It lasts while the peer's kernel acknowledges what was sent: then the peer is busy, on
	// all of its links.
	maxHeadStart = time.Second
)

// pathsLocked returns the ways to a peer at its known addresses.
func (m *Mesh) pathsLocked(peer ids.Node) []path { return m.pathsTo(peer, m.peers[peer]) }

// pathsTo returns the ways to a peer: each of its addresses from the NIC whose subnet it lies
// in. Only where no NIC shares a subnet with the peer at all (a witness behind a router) every NIC
// of the same address family is tried.
func (m *Mesh) pathsTo(peer ids.Node, links []PeerLink) []path {
	var sameSubnet, routed []path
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
			if subnet.IsValid() && subnet.Contains(a.Addr.Unmap()) {
				sameSubnet = append(sameSubnet, p)
			} else {
				routed = append(routed, p)
			}
		}
	}
	if len(sameSubnet) > 0 {
		return sameSubnet
	}
	return routed
}

// sortedPaths returns the ways to a peer, best first: up, unknown, then dead or suspect as a last resort.
func (m *Mesh) sortedPaths(peer ids.Node) []path {
	ps, _ := m.rankPaths(peer)
	return ps
}

// rankPaths returns the ways to a peer, best first, and how many of them are not dead or suspect.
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
		if bad[p] { // heartbeats may pass on it: TCP does not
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

// LinksTo returns the names of the links that lead to a peer, best first, and how many of them are
// neither dead nor suspect.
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

// Dial connects to a peer with one of the mutual protocols over the best link that answers. Each
// link gets a head start of Stagger before the next is tried beside it; a path has DialTimeout to connect and then HandshakeTimeout, and all
// of it ends with ctx. Errors wrap ErrUnknownPeer, ErrNotAdmitted, ErrClosed, or the socket's and TLS's.
func (m *Mesh) Dial(ctx context.Context, peer ids.Node, alpn string) (net.Conn, error) {
	return m.dial(ctx, peer, alpn, m.sortedPaths(peer))
}

// DialLink is Dial over one link and no other.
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

// dialPaths returns the first connection over one of the paths that authenticates.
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

// dialEvent is news of one attempt of a race.
type dialEvent struct {
	conn      *Conn
	err       error
	connected bool // TCP is up, TLS goes on
}

// racePaths starts the paths in order, each Stagger after the one before or as soon as that failed, and
// returns the first connection that authenticated. A handshake on a wire that works keeps its head start longer.
func (m *Mesh) racePaths(ctx context.Context, cancel func(), ps []path, alpn string) (*Conn, error) {
	events := make(chan dialEvent, 2*len(ps))
	timer := time.NewTimer(0)
	defer timer.Stop()
	started, inFlight := 0, 0
	var lastStart time.Time // when the newest path was started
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

// closeRaceLosers closes the connections of attempts that lost the race.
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

// attemptPath dials one path; it always sends one step that is not `connected`.
func (m *Mesh) attemptPath(ctx context.Context, p path, alpn string, events chan<- dialEvent) {
	c, err := m.connect(ctx, p, alpn, func() { events <- dialEvent{connected: true} })
	if err != nil {
		events <- dialEvent{err: fmt.Errorf("link %s to %s: %w", p.link, p.to, err)}
		return
	}
	events <- dialEvent{conn: c}
}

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
	m.trackHandshake(raw, path{peer: p.peer, link: p.link})
	defer m.untrackHandshake(raw)
	// A handshake that is given up has cost both sides its work, and is begun anew at once: with a short limit two busy machines do nothing else.
	handshakeCtx, cancel := context.WithTimeout(ctx, m.opts.HandshakeTimeout)
	defer cancel()
	id := m.creds.Load().id
	conf := id.ClientConfig(p.peer, alpn)
	if p.peer == anyPeer {
		conf = id.AnyPeerConfig(alpn)
	}
	t := tls.Client(raw, conf)
	if err := t.HandshakeContext(handshakeCtx); err != nil {
		raw.Close()
		m.recordTimeout(p.peer, p.link, err)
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

// recordDial remembers how a connect ended, for Refused and Lived. A race that was won elsewhere says nothing.
func (m *Mesh) recordDial(ctx context.Context, p path, err error) {
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.peers[p.peer] == nil {
		return
	}
	o := dialResult{at: time.Now(), connected: err == nil, refused: errors.Is(err, syscall.ECONNREFUSED), lastResponse: m.dialResults[p].lastResponse}
	if o.connected || o.refused {
		o.lastResponse = o.at
	}
	m.dialResults[p] = o
}

// SinceKernelResponse returns how long ago the peer's kernel last took a connection, or refused it, on any link; below zero: never.
func (m *Mesh) SinceKernelResponse(peer ids.Node) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	age := time.Duration(-1)
	for p, o := range m.dialResults {
		if d := time.Since(o.lastResponse); p.peer == peer && !o.lastResponse.IsZero() && (age < 0 || d < age) {
			age = d
		}
	}
	return age
}

// Refused reports whether, as far as the dials of the last 3 s tell, the peer's kernel answers and
// nobody listens: at least one link refused, none connected, and no connection is open. Links that
// did not answer at all are left out. age is how old the newest refusal is.
func (m *Mesh) Refused(peer ids.Node) (refused bool, age time.Duration) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.connCount[peer] > 0 {
		return false, 0
	}
	for _, p := range m.pathsLocked(peer) {
		o, ok := m.dialResults[p]
		if !ok || now.Sub(o.at) > dialResultTTL {
			continue
		}
		if o.connected {
			return false, 0
		}
		if o.refused && (!refused || now.Sub(o.at) < age) {
			refused, age = true, now.Sub(o.at)
		}
	}
	return refused, age
}

// Probe makes a bare TCP connect to the peer on every link at once and reports whether at least one
// was refused and none connected. It feeds Refused. The error wraps ErrUnknownPeer.
func (m *Mesh) Probe(ctx context.Context, peer ids.Node) (refused bool, err error) {
	list, err := m.ProbeLinks(ctx, peer)
	for _, a := range list {
		if a.Connected {
			return false, nil
		}
		refused = refused || a.Refused
	}
	return refused, err
}

// ProbeResult is what the kernel at the other end of one link made of a bare TCP connect, just now.
type ProbeResult struct {
	Link string // this node's name of it
	// Connected: it took the connection, as it does for a daemon that hangs or is stopped, too. Refused: nothing
	// listens there, but the machine is up. Neither: no answer.
	Connected, Refused bool
}

// ProbeLinks makes a bare TCP connect to the peer on every link at once and reports what became of each. It feeds
// Refused. The error wraps ErrUnknownPeer.
func (m *Mesh) ProbeLinks(ctx context.Context, peer ids.Node) ([]ProbeResult, error) {
	ps := m.sortedPaths(peer)
	if len(ps) == 0 {
		return nil, fmt.Errorf("probe %s: %w", peer, ErrUnknownPeer)
	}
	ctx, cancel := context.WithTimeout(ctx, m.opts.DialTimeout)
	defer cancel()
	results := make(chan ProbeResult, len(ps))
	for _, p := range ps {
		ok := m.spawn(func() {
			i := slices.IndexFunc(m.opts.Links, func(l Link) bool { return l.Name == p.link })
			raw, err := m.dialTCP(ctx, m.opts.Links[i], p.to)
			m.recordDial(ctx, p, err)
			if err == nil {
				raw.Close()
			}
			results <- ProbeResult{Link: p.link, Connected: err == nil, Refused: errors.Is(err, syscall.ECONNREFUSED)}
		})
		if !ok {
			return nil, fmt.Errorf("probe %s: %w", peer, ErrClosed)
		}
	}
	var out []ProbeResult
	for range ps {
		out = append(out, <-results)
	}
	slices.SortFunc(out, func(a, b ProbeResult) int { return cmp.Compare(a.Link, b.Link) })
	return out, nil
}
