// Package udp sends and receives the heartbeats of one node. It uses one UDP socket per local link, bound to
// the link's address and NIC.
package udp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// Limits of a Service.
const (
	// MaxLinks is the maximum number of links per node, for this node as well as for each peer.
	MaxLinks = 8
	// MaxPeers is the maximum number of peers.
	MaxPeers = 32
	// MinLate is the threshold up to which lateness of the send loop is never reported to OnLate.
	MinLate = 50 * time.Millisecond
)

// Link is a NIC together with the address that heartbeats use on it.
type Link struct {
	Interface string
	Addr      netip.Addr
}

// Peer is another node and its links, as recorded by the cluster. Each Link.Interface must be the name that the
// NIC has on the peer.
type Peer struct {
	Name  ids.Node
	Links []Link
}

// Options configures a Service. All fields are required unless they are marked as optional or have a default.
type Options struct {
	Self      ids.Node
	Links     []Link        // local links; at most MaxLinks, each on a different interface
	Port      uint16        // UDP port, which is the same on every node
	Interval  time.Duration // time between heartbeats on a link
	Dead      time.Duration // how far a heartbeat may lag the newest; default five intervals
	Keys      []wire.Key    // the first key encrypts; any of them decrypts
	ClusterID string
	Session   uint64 // random nonzero ID, generated when the process starts
	Logger    *slog.Logger
	// RoutedPaths is the result of Service.RoutedPaths in the previous process. These paths exist as soon as their links
	// are known, even if they are down. It is optional.
	RoutedPaths []RoutedPath

	// Clock returns CLOCK_BOOTTIME (clock_gettime(2)), which includes time during which the machine was
	// suspended.
	Clock func() time.Duration
	// Source returns the content of the next heartbeat. It is called once per interval, per Kick or Ask, and
	// per reply. The Service fills in From, Session, Seq, Echo and Word. Source must not block.
	Source func() heartbeat.Beat
	// Word returns the node's Raft term and whether it is the leader of that term. A term of 0 omits the Raft
	// status from the heartbeat. Word is called for each peer, after the highest sequence number accepted from
	// that peer has been read. It must not block. It is optional.
	Word func() (term uint64, leads bool)
	// Deliver is called with each heartbeat that proves its sender to be alive, which means that it is
	// authentic, fresh and addressed to this link. now is the time at which it was read. Calls are serialized
	// and must not block.
	Deliver func(now time.Duration, iface string, b heartbeat.Beat)
	// OnLate is called when the send loop has run late by more than half an interval and more than MinLate,
	// before the late heartbeat is sent. It must not block. It is optional.
	OnLate func(by time.Duration)
	// OnTurn is called before every regular heartbeat with the time by which that heartbeat is late. It must
	// not block. It is optional.
	OnTurn func(by time.Duration)
	// OnStranger is called when a heartbeat of another cluster arrives on a link. The source address is not
	// authenticated. OnStranger must not block. It is optional.
	OnStranger func(iface string, from netip.Addr)
	// OnOffPath is called with an authentic heartbeat that arrived on a link that has no known path to its
	// sender. Such a heartbeat shows that the sender's boot is alive, but brings no link up. OnOffPath must not
	// block. It is optional.
	OnOffPath func(heartbeat.Beat)
	// OnSetBack is called with each heartbeat from a machine that was restored from a memory snapshot and has
	// kept running. It must not block. It is optional.
	OnSetBack func(heartbeat.Beat)
	// OnPaths is called with the new set of paths whenever that changes: because of SetPeers, because the subnet of
	// a NIC has become known or has changed, or because a routed path has been found. It must not block or call the
	// Service. It is optional.
	OnPaths func([]heartbeat.Path)
	// OnDestinations is like OnPaths, but is also called when only the peer's end of a path changes.
	OnDestinations func([]Destination)

	system system // replaced by tests, for example to use other namespaces
}

// Service sends one heartbeat per interval on each path, and delivers the heartbeats of the peers. A local NIC has a path
// to each peer address in its connected subnet, and also finds paths across routers. A Service is safe
// for concurrent use.
type Service struct {
	opts     Options
	log      *slog.Logger
	counters wire.Counters
	kick     chan struct{}
	askAll   chan struct{}
	replies  chan replyRequest
	// leaderBeats notifies the send loop that a heartbeat from the named leader has just arrived.
	leaderBeats chan ids.Node
	// seq is the sequence number of the newest packet. Only the send loop writes it, and does so before it
	// sends the packet.
	seq atomic.Uint64
	// timingsChanged wakes the send loop after SetTimings.
	timingsChanged chan struct{}

	mu           sync.Mutex
	codec        *wire.Codec
	interval     time.Duration
	links        []*link // in the order of Options.Links
	peers        []Peer  // sorted by name
	dead         time.Duration
	pairs        []*linkPair  // sorted by peer, and then as by pairLinks
	remembered   []RoutedPath // the entries of Options.RoutedPaths whose links are not known yet
	destinations []Destination
	paths        []heartbeat.Path
	echoTests    map[wire.EchoNonce]*echoTest

	// receiveMu guards filter and dropLoggedAt, and serializes calls to Deliver. If both locks are needed,
	// receiveMu must be acquired before mu.
	receiveMu    sync.Mutex
	filter       *heartbeat.ReplayFilter
	dropLoggedAt map[wire.Cause]time.Duration // when each cause was last logged
}

// replyRequest asks the send loop for an immediate heartbeat to peer that echoes the given session.
type replyRequest struct {
	peer    ids.Node
	session uint64
}

// New validates the options and returns a Service. Call Run to start it.
func New(o Options) (*Service, error) {
	if err := checkOptions(o); err != nil {
		return nil, err
	}
	codec, err := wire.NewCodec(o.ClusterID, o.Keys...)
	if err != nil {
		return nil, err
	}
	if o.Dead == 0 {
		o.Dead = 5 * o.Interval
	}
	if o.system == nil {
		o.system = linuxSystem{}
	}
	o.Links = slices.Clone(o.Links)
	s := &Service{
		opts:           o,
		log:            o.Logger,
		kick:           make(chan struct{}, 1),
		timingsChanged: make(chan struct{}, 1),
		askAll:         make(chan struct{}, 1),
		replies:        make(chan replyRequest, 4*MaxPeers),
		leaderBeats:    make(chan ids.Node, 1),
		codec:          codec,
		interval:       o.Interval,
		dead:           o.Dead,
		remembered:     slices.Clone(o.RoutedPaths),
		echoTests:      map[wire.EchoNonce]*echoTest{},
		filter:         heartbeat.NewReplayFilter(o.Session, o.Interval, o.Dead),
		dropLoggedAt:   map[wire.Cause]time.Duration{},
	}
	for _, l := range o.Links {
		s.links = append(s.links, &link{Link: l, refresh: make(chan struct{}, 1)})
	}
	return s, nil
}

func checkOptions(o Options) error {
	errs := []error{ids.CheckName("node name", string(o.Self))}
	if len(o.Links) == 0 || len(o.Links) > MaxLinks {
		errs = append(errs, fmt.Errorf("heartbeat: %d links given, but there must be 1 to %d", len(o.Links), MaxLinks))
	}
	for i, l := range o.Links {
		errs = append(errs, checkLink(l))
		// Each NIC has one path per peer, so a second link on the same NIC would only be another name for the
		// same cable.
		if slices.ContainsFunc(o.Links[:i], func(k Link) bool { return k.Interface == l.Interface }) {
			errs = append(errs, fmt.Errorf("heartbeat: interface %s is given twice: list each interface once", l.Interface))
		}
	}
	errs = append(errs, checkTimings(o.Interval, o.Dead))
	switch {
	case o.Port == 0:
		errs = append(errs, errors.New("heartbeat: port 0 is invalid: specify the port that all nodes use"))
	case o.Session == 0:
		errs = append(errs, errors.New("heartbeat: session 0 is invalid: generate a random session ID at startup"))
	case o.Logger == nil || o.Clock == nil || o.Source == nil || o.Deliver == nil:
		errs = append(errs, errors.New("heartbeat: Logger, Clock, Source and Deliver must be set"))
	}
	return errors.Join(errs...)
}

func checkTimings(interval, dead time.Duration) error {
	if interval < 5*time.Millisecond || interval > time.Minute {
		return fmt.Errorf("heartbeat: interval %v is out of range: use 5 ms to 1 min", interval)
	}
	if dead < 0 || (dead > 0 && dead < interval) {
		return fmt.Errorf("heartbeat: the dead time %v is shorter than the interval %v: increase the dead time", dead, interval)
	}
	return nil
}

func checkLink(l Link) error {
	if err := wire.CheckInterface(l.Interface); err != nil {
		return fmt.Errorf("heartbeat: %w", err)
	}
	a := l.Addr
	if !a.IsValid() || a.IsUnspecified() || a.IsMulticast() || a.Is4In6() {
		return fmt.Errorf("heartbeat: link %s has the invalid address %v: use a unicast address of that interface", l.Interface, a)
	}
	return nil
}

// Run sends and receives heartbeats until ctx is done, and then closes all sockets and returns nil. If an
// interface or address is missing, Run waits for it instead of failing. Run may be called only once.
func (s *Service) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	for _, l := range s.links {
		wg.Go(func() { s.serveLink(ctx, l) })
	}
	s.sendLoop(ctx)
	wg.Wait()
	return nil
}

// Kick sends an additional heartbeat to all peers immediately. Use it for information that cannot wait for the
// next interval, such as Beat.Leaving. Calls that are made before the heartbeat is sent are coalesced.
func (s *Service) Kick() { wake(s.kick) }

// Ask is like Kick, but also requests an immediate reply from every peer. The request is part of the Raft
// status, so it is sent only if Options.Word returns a nonzero term.
func (s *Service) Ask() { wake(s.askAll) }

// Mark returns the current sequence number, which only packets sent after the call exceed. A peer whose
// Beat.Heard is higher has therefore received a heartbeat that was sent after the call.
func (s *Service) Mark() uint64 { return s.seq.Load() }

// NotifyInterfaceChanged notifies the Service that the kernel has reported a change of an interface. If the link is waiting
// for its interface or address, it retries immediately. If its socket is open, the link checks that it still
// has its address.
func (s *Service) NotifyInterfaceChanged(iface string) {
	for _, l := range s.links {
		if l.Interface == iface {
			wake(l.refresh)
		}
	}
}

// wake signals c without blocking.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// SetPeers replaces the set of peers. Peers that remain keep their state.
func (s *Service) SetPeers(peers []Peer) error {
	if len(peers) > MaxPeers {
		return fmt.Errorf("heartbeat: %d peers given, but the limit is %d", len(peers), MaxPeers)
	}
	clean := make([]Peer, 0, len(peers))
	names := make([]ids.Node, 0, len(peers))
	for _, p := range peers {
		if err := s.checkPeer(p); err != nil {
			return err
		}
		p.Links = slices.Clone(p.Links)
		clean = append(clean, p)
		names = append(names, p.Name)
	}
	slices.SortFunc(clean, func(a, b Peer) int { return cmp.Compare(a.Name, b.Name) })
	for i := 1; i < len(clean); i++ {
		if clean[i].Name == clean[i-1].Name {
			return fmt.Errorf("heartbeat: peer %s is given twice", clean[i].Name)
		}
	}
	s.receiveMu.Lock()
	defer s.receiveMu.Unlock()
	s.filter.SetPeers(names)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peers = clean
	s.rebuildPairsLocked()
	s.Kick() // so that a new peer need not wait for the next interval
	return nil
}

func (s *Service) checkPeer(p Peer) error {
	if err := ids.CheckName("peer", string(p.Name)); err != nil {
		return fmt.Errorf("heartbeat: %w", err)
	}
	if p.Name == s.opts.Self {
		return fmt.Errorf("heartbeat: %s is this node and cannot be its own peer", p.Name)
	}
	if len(p.Links) > MaxLinks {
		return fmt.Errorf("heartbeat: peer %s has %d links, but the limit is %d", p.Name, len(p.Links), MaxLinks)
	}
	for _, l := range p.Links {
		if err := checkLink(l); err != nil {
			return fmt.Errorf("peer %s: %w", p.Name, err)
		}
	}
	return nil
}

// SetTimings replaces Options.Interval and Options.Dead, starting with the next heartbeat. A dead time of 0
// means five intervals.
func (s *Service) SetTimings(interval, dead time.Duration) error {
	if err := checkTimings(interval, dead); err != nil {
		return err
	}
	if dead == 0 {
		dead = 5 * interval
	}
	s.receiveMu.Lock()
	s.filter.SetTimings(interval, dead)
	s.receiveMu.Unlock()
	s.mu.Lock()
	s.interval, s.dead = interval, dead
	s.mu.Unlock()
	wake(s.timingsChanged)
	return nil
}

// SetKeys replaces the keys. From then on, the first key encrypts, and any of them decrypts.
func (s *Service) SetKeys(keys ...wire.Key) error {
	codec, err := wire.NewCodec(s.opts.ClusterID, keys...)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.codec = codec
	s.mu.Unlock()
	return nil
}

// Counters returns the counters of received packets, which the Service keeps updating.
func (s *Service) Counters() *wire.Counters { return &s.counters }

// LinkStatus is the state of the socket of one local link.
type LinkStatus struct {
	Link
	Open       bool
	Problem    string // why the socket is not open; empty if it is open
	Sent       uint64 // packets that the kernel accepted
	SendErrors uint64 // packets that could not be sent
}

// Status returns the state of every local link, in the order of Options.Links.
func (s *Service) Status() []LinkStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]LinkStatus, 0, len(s.links))
	for _, l := range s.links {
		out = append(out, LinkStatus{
			Link:       l.Link,
			Open:       l.sock != nil,
			Problem:    l.problem,
			Sent:       l.sent.Load(),
			SendErrors: l.sendErrors.Load(),
		})
	}
	return out
}
