package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
)

const (
	maxConnsPerPeer = 128             // inbound and outbound combined
	acceptQueueLen  = 16              // authenticated connections waiting for Accept
	dialResultTTL   = 3 * time.Second // how long Refused uses the result of a dial
	suspectDuration = time.Second     // how long a suspect link is tried last
)

// Mesh holds the listeners and connections of one node. It is safe for concurrent use.
type Mesh struct {
	opts  Options
	log   *slog.Logger
	links []*localLink
	creds atomic.Pointer[credentials]
	start time.Time

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	pendingPeers, pendingStrangers pendingSet
	handshakeSlots                 chan struct{} // semaphore for handshakes from unknown addresses
	peerHandshakeSlot              chan struct{} // semaphore for all other handshakes
	counts                         counters
	warnLimiter                    logLimiter

	mu            sync.Mutex
	closed        bool
	peers         map[ids.Node][]PeerLink
	peerAddrs     map[netip.Addr]bool
	routed        map[ids.Node][]RoutedPath // see SetRoutedPaths
	closedAt      map[ids.Node]time.Time    // when each peer last closed a connection
	conns         map[*Conn]struct{}
	handshakes    map[socket]path // outbound handshakes in progress; path.to is unset
	connCount     map[ids.Node]int
	listeners     map[string]*protocolListener
	dialResults   map[path]dialResult
	suspectUntil  map[path]time.Time
	investigating map[path]bool // links that Suspect is examining; path.to is unset
	health        map[path]*pathHealth
	checkWake     chan struct{} // signals to Watch that a check is due

	handshakeQueues map[path]*handshakeQueue // path.peer is unset
}

// path is a route to a peer, identified by the name of the local link and the peer's address.
type path struct {
	peer ids.Node
	link string
	to   netip.AddrPort
}

// dialResult is the result of the latest TCP connect over a path.
type dialResult struct {
	at           time.Time
	refused      bool // ECONNREFUSED
	daemonDown   bool // the refusal shows that the kernel is up but nothing is listening
	sawExit      bool // daemonDown has been set since the last successful connect
	connected    bool
	lastResponse time.Time // when a connect was last accepted or refused
}

type counters struct {
	accepted, evicted, failed, dialled, dropped atomic.Uint64
}

// Stats holds counters that start at zero in New.
type Stats struct {
	Accepted uint64 // inbound connections that authenticated
	Busy     uint64 // unauthenticated inbound connections evicted to admit newer ones
	Failed   uint64 // inbound handshakes that failed
	Dialled  uint64 // outbound connections that authenticated
	Dropped  uint64 // connections closed by DropLink
}

// New validates the options and, unless ListenLater is set, starts listening on every link. A NIC or address
// that does not exist yet is not an error. The link logs the problem once and keeps retrying on the same NIC
// and address.
func New(o Options) (*Mesh, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &Mesh{opts: o, log: o.Logger, ctx: ctx, cancel: cancel, start: time.Now(),
		pendingPeers: pendingSet{capacity: o.MaxPeers}, pendingStrangers: pendingSet{capacity: o.MaxStrangers}, handshakeSlots: make(chan struct{}, maxStrangerHandshakes),
		peerHandshakeSlot: make(chan struct{}, 1), handshakeQueues: map[path]*handshakeQueue{},
		peers: map[ids.Node][]PeerLink{}, peerAddrs: map[netip.Addr]bool{}, conns: map[*Conn]struct{}{}, handshakes: map[socket]path{},
		connCount: map[ids.Node]int{}, closedAt: map[ids.Node]time.Time{}, listeners: map[string]*protocolListener{},
		dialResults: map[path]dialResult{}, suspectUntil: map[path]time.Time{}, investigating: map[path]bool{}, health: map[path]*pathHealth{}, checkWake: make(chan struct{}, 1)}
	m.storeCredentials(o.Identity)
	for _, l := range o.Links {
		m.links = append(m.links, &localLink{Link: l, wake: make(chan struct{}, 1)})
	}
	if !o.ListenLater {
		m.Listen()
	}
	return m, nil
}

// credentials holds the identity that this node presents in handshakes and the server configuration derived
// from it.
type credentials struct {
	id     *pki.Identity
	server *tls.Config
}

func (m *Mesh) storeCredentials(id *pki.Identity) {
	id = id.WithKnownKeys(m.opts.Known)
	m.creds.Store(&credentials{id, id.ServerConfig([]string{ALPNRaft, ALPNCall}, []string{ALPNJoin}, m.mayAcceptPeer)})
}

// mayAcceptPeer reports whether an inbound handshake from the node with the given key hash may complete.
func (m *Mesh) mayAcceptPeer(n ids.Node, key string) bool {
	return m.opts.Admitted == nil || m.opts.Admitted(n, key) || m.opts.MayAsk != nil && m.opts.MayAsk(n, key)
}

// SetIdentity installs a renewed certificate. Later handshakes present it, and existing connections stay open.
// It fails if the certificate belongs to another node or cluster.
func (m *Mesh) SetIdentity(id *pki.Identity) error {
	if id.Node != m.opts.Self || id.ClusterID() != m.creds.Load().id.ClusterID() {
		return fmt.Errorf("mesh: the new certificate is for node %s instead of %s, or for another cluster", id.Node, m.opts.Self)
	}
	m.storeCredentials(id)
	return nil
}

// reportForeignCluster calls OnStranger if a handshake failed because the other side belongs to another
// cluster.
func (m *Mesh) reportForeignCluster(at netip.AddrPort, err error) {
	if m.opts.OnStranger != nil && errors.Is(err, pki.ErrWrongCluster) {
		m.opts.OnStranger(at)
	}
}

// Self returns the name of this node.
func (m *Mesh) Self() ids.Node { return m.opts.Self }

// Close closes all listeners and connections and waits for the mesh's goroutines to exit.
func (m *Mesh) Close() error {
	m.mu.Lock()
	m.closed = true
	m.cancel()
	conns := make([]*Conn, 0, len(m.conns))
	for c := range m.conns {
		conns = append(conns, c)
	}
	serving := make([]*protocolListener, 0, len(m.listeners))
	for _, s := range m.listeners {
		serving = append(serving, s)
	}
	m.mu.Unlock()
	for _, s := range serving {
		_ = s.Close()
	}
	for _, c := range conns {
		c.abort()
	}
	m.wg.Wait()
	return nil
}

// spawn runs f in a goroutine that Close waits for. If the mesh is closed, it returns false without running f.
func (m *Mesh) spawn(f func()) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	m.wg.Go(f)
	return true
}

// SetPeers replaces the known peers and their addresses. Call it at startup and whenever the Raft log changes
// them. It closes the connections of nodes that are no longer admitted or whose key has changed. It keeps at
// most 64 peers.
func (m *Mesh) SetPeers(peers map[ids.Node][]PeerLink) {
	m.mu.Lock()
	m.peers, m.peerAddrs = map[ids.Node][]PeerLink{}, map[netip.Addr]bool{}
	for n, ls := range peers {
		if n == m.opts.Self || len(m.peers) >= maxPeers {
			continue
		}
		m.peers[n] = slices.Clone(ls[:min(len(ls), maxLinks)])
		for _, l := range m.peers[n] {
			m.peerAddrs[l.Addr.Unmap()] = true
		}
	}
	for p := range m.dialResults {
		if m.peers[p.peer] == nil {
			delete(m.dialResults, p)
		}
	}
	maps.DeleteFunc(m.closedAt, func(n ids.Node, _ time.Time) bool { return m.peers[n] == nil })
	for p := range m.suspectUntil {
		if m.peers[p.peer] == nil {
			delete(m.suspectUntil, p)
		}
	}
	for p := range m.health {
		if !slices.ContainsFunc(m.peers[p.peer], func(l PeerLink) bool { return l.Addr.Unmap() == p.to.Addr() }) {
			delete(m.health, p)
		}
	}
	m.mu.Unlock()
	m.abortConns(func(c *Conn) bool {
		return c.peer != "" && (!m.isKnownPeer(c.peer) && !m.isAdmitted(c.peer) || !m.hasAdmittedKey(c))
	})
}

func (m *Mesh) isKnownPeer(n ids.Node) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.peers[n] != nil
}

func (m *Mesh) isAdmitted(n ids.Node) bool { return m.opts.Admitted == nil || m.opts.Admitted(n, "") }

// hasAdmittedKey reports whether the key that c's peer presented is still admitted. Another machine may have
// joined under the same name since the handshake.
func (m *Mesh) hasAdmittedKey(c *Conn) bool {
	return m.opts.Admitted == nil || c.keyHash == "" || m.opts.Admitted(c.peer, c.keyHash)
}

// ListenerFor returns the listener for one protocol. A protocol can have only one listener at a time. While it has
// none, its connections are closed after the handshake.
func (m *Mesh) ListenerFor(alpn string) (net.Listener, error) {
	if alpn != ALPNRaft && alpn != ALPNCall && alpn != ALPNJoin {
		return nil, fmt.Errorf("mesh: unknown protocol %q", alpn)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, ErrClosed
	}
	if m.listeners[alpn] != nil {
		return nil, fmt.Errorf("mesh: protocol %s already has a listener", alpn)
	}
	s := &protocolListener{alpn: alpn, queue: make(chan net.Conn, acceptQueueLen), done: make(chan struct{}),
		addr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(m.opts.Links[0].Addr, m.opts.Port)),
		unregister: func(s *protocolListener) {
			m.mu.Lock()
			defer m.mu.Unlock()
			if m.listeners[s.alpn] == s {
				delete(m.listeners, s.alpn)
			}
		}}
	m.listeners[alpn] = s
	return s, nil
}

// register tracks a connection so that DropLink and Close can close it. It fails if the mesh is closed or the
// peer has too many connections.
func (m *Mesh) register(c *Conn) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return ErrClosed
	}
	if c.peer != "" && m.connCount[c.peer] >= maxConnsPerPeer { // The pending sets bound join connections.
		return fmt.Errorf("%s already has %d open connections", c.peer, maxConnsPerPeer)
	}
	m.conns[c] = struct{}{}
	m.connCount[c.peer]++
	return nil
}

// hasConn reports whether a connection with the given protocol is open to target's peer over target's link.
func (m *Mesh) hasConn(target path, alpn string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := range m.conns {
		if c.peer == target.peer && c.link == target.link && c.alpn == alpn {
			return true
		}
	}
	return false
}

func (m *Mesh) unregister(c *Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.conns[c]; !ok {
		return
	}
	delete(m.conns, c)
	if m.connCount[c.peer]--; m.connCount[c.peer] <= 0 {
		delete(m.connCount, c.peer)
	}
}

// abortConns aborts the connections that satisfy match and returns their number. It calls match without holding
// m.mu.
func (m *Mesh) abortConns(match func(*Conn) bool) int {
	m.mu.Lock()
	all := make([]*Conn, 0, len(m.conns))
	for c := range m.conns {
		all = append(all, c)
	}
	m.mu.Unlock()
	n := 0
	for _, c := range all {
		if match(c) {
			c.abort()
			n++
		}
	}
	return n
}

// DropLink immediately closes all connections to and from peer over the link, so that their users redial over
// another link. Call it when heartbeats show that the link is dead.
func (m *Mesh) DropLink(peer ids.Node, link string) {
	n := m.abortConns(func(c *Conn) bool { return c.peer == peer && c.link == link })
	if n > 0 {
		m.counts.dropped.Add(uint64(n))
		m.log.Info("closed the connections over a faulty link", "peer", string(peer), "link", link, "connections", n)
	}
}

// RecheckNICs makes every link check its NIC now, for example after a netlink event. Otherwise, links check once a
// minute.
func (m *Mesh) RecheckNICs() {
	for _, l := range m.links {
		select {
		case l.wake <- struct{}{}:
		default:
		}
	}
}

// logLimiter allows one log message per period and counts the suppressed ones.
type logLimiter struct {
	mu      sync.Mutex
	next    time.Time
	skipped int
}

// allow reports whether a message may be logged now and, if so, how many were suppressed since the previous
// one.
func (l *logLimiter) allow(now time.Time, period time.Duration) (bool, int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Before(l.next) {
		l.skipped++
		return false, 0
	}
	n := l.skipped
	l.next, l.skipped = now.Add(period), 0
	return true, n
}

// ListenErrors returns the status of each link by name: nil if the link is listening, and otherwise the reason why
// it is not.
func (m *Mesh) ListenErrors() map[string]error {
	out := map[string]error{}
	for _, l := range m.links {
		out[l.Name] = l.listenError()
	}
	return out
}

// Stats returns the counters.
func (m *Mesh) Stats() Stats {
	return Stats{Accepted: m.counts.accepted.Load(), Busy: m.counts.evicted.Load(), Failed: m.counts.failed.Load(),
		Dialled: m.counts.dialled.Load(), Dropped: m.counts.dropped.Load()}
}
