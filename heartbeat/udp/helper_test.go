package udp

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/integration/testlog"
	"github.com/picket-ha/picket/integration/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// boottime substitutes for CLOCK_BOOTTIME. It is derived from time.Now so that it follows the clock of a
// synctest bubble, which starts in the year 2000.
func boottime() time.Duration {
	if now := time.Now(); now.Before(started) {
		return now.Sub(time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC))
	}
	return 24*time.Hour + time.Since(started)
}

var started = time.Now()

// waitTimeout limits how long a test waits for a condition. It is not a timing guarantee of the product.
const waitTimeout = 10 * time.Second

func testKey() wire.Key { return wire.Key{ID: 1, Secret: [wire.KeySize]byte{1, 2, 3}} }

// testHost is a node under test: a Service and the Detector to which it delivers.
type testHost struct {
	*Service
	log        *testlog.Log
	mu         sync.Mutex
	det        *heartbeat.Detector
	accepted   []heartbeat.Beat
	stalls     []time.Duration
	offPath    []heartbeat.Beat // heartbeats passed to OnOffPath
	rolledBack []heartbeat.Beat // heartbeats passed to OnSetBack
	stop       func()
	// term and leads are the Raft status that the host sends. It sends none while term is 0.
	term  atomic.Uint64
	leads atomic.Bool
}

type hostConfig struct {
	name          ids.Node
	links         []Link
	port          uint16
	session       uint64
	start         uint64
	interval      time.Duration
	clockRollback time.Duration // how far the host's clock is behind
	system        system
	source        func()
	routedPaths   []RoutedPath
}

func startHost(t *testing.T, c hostConfig) *testHost {
	t.Helper()
	h := &testHost{log: &testlog.Log{}}
	h.det = heartbeat.NewDetector(heartbeat.Config{Interval: c.interval, Warn: 5 * c.interval / 2, Dead: 5 * c.interval},
		boottime(), nil)
	var err error
	h.Service, err = New(Options{
		Self:        c.name,
		Links:       c.links,
		Port:        c.port,
		Interval:    c.interval,
		Keys:        []wire.Key{testKey()},
		ClusterID:   "c1",
		Session:     c.session,
		RoutedPaths: c.routedPaths,
		Clock:       func() time.Duration { return boottime() - c.clockRollback },
		system:      c.system,
		Word:        func() (uint64, bool) { return h.term.Load(), h.leads.Load() },
		Logger:      slog.New(slog.NewTextHandler(h.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Source: func() heartbeat.Beat {
			if c.source != nil {
				c.source()
			}
			return heartbeat.Beat{Boot: "boot", Start: c.start, Applied: 7, Silent: []ids.Node{"z", "y", "z"}}
		},
		Deliver: func(now time.Duration, iface string, b heartbeat.Beat) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.det.RecordBeat(now, iface, b)
			if len(h.accepted) < 10000 {
				h.accepted = append(h.accepted, b)
			}
		},
		OnOffPath: func(b heartbeat.Beat) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.offPath = append(h.offPath, b)
		},
		OnSetBack: func(b heartbeat.Beat) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.rolledBack = append(h.rolledBack, b)
		},
		OnLate: func(by time.Duration) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.stalls = append(h.stalls, by)
			h.det.DiscountStall(boottime(), by)
		},
		OnPaths: func(p []heartbeat.Path) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.det.SetPaths(boottime(), p)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- h.Run(ctx) }()
	var once sync.Once
	h.stop = func() {
		once.Do(func() {
			cancel()
			select {
			case err := <-done:
				if err != nil {
					t.Error(err)
				}
			case <-time.After(5 * time.Second):
				t.Error("the service did not stop within 5s")
			}
		})
	}
	t.Cleanup(func() {
		h.stop()
		if t.Failed() {
			t.Logf("%s:\n%s", c.name, h.log)
		}
	})
	return h
}

// peer returns the detector's view of a peer.
func (h *testHost) peer(name ids.Node) heartbeat.PeerView {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.det.Peer(boottime(), name)
}

// linkState returns the state of one link, or "" if there is no such path.
func (h *testHost) linkState(name ids.Node, iface string) heartbeat.LinkState {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.det.Links(boottime()) {
		if l.Peer == name && l.Interface == iface {
			return l.State
		}
	}
	return ""
}

func (h *testHost) setPeers(t *testing.T, peers ...Peer) {
	t.Helper()
	if err := h.SetPeers(peers); err != nil {
		t.Fatal(err)
	}
}

func loopbackLink(addr string) Link { return Link{Interface: "lo", Addr: netip.MustParseAddr(addr)} }

// testPort is the port of hosts on a memSystem.
const testPort = 6940

// startPair starts two nodes that are peers of each other on a new memSystem. It must be called in a synctest
// bubble.
func startPair(t *testing.T, subnet string, interval time.Duration) (a, b *testHost) {
	t.Helper()
	return startPairOn(t, &memSystem{}, testPort, subnet, interval)
}

// startPairOn starts two nodes that are peers of each other on the loopback interface of sys.
func startPairOn(t *testing.T, sys system, port uint16, subnet string, interval time.Duration) (a, b *testHost) {
	t.Helper()
	la, lb := loopbackLink("127."+subnet+".1"), loopbackLink("127."+subnet+".2")
	a = startHost(t, hostConfig{name: "a", links: []Link{la}, port: port, session: 100, start: 1, interval: interval, system: sys})
	b = startHost(t, hostConfig{name: "b", links: []Link{lb}, port: port, session: 200, start: 1, interval: interval, system: sys})
	for _, h := range []*testHost{a, b} {
		wait.Until(t, waitTimeout, "socket open", func() bool { return h.Status()[0].Open })
	}
	a.setPeers(t, Peer{Name: "b", Links: []Link{lb}})
	b.setPeers(t, Peer{Name: "a", Links: []Link{la}})
	return a, b
}

// memSystem is an in-memory loopback interface. A goroutine that reads a real socket would stop the clock of a
// synctest bubble.
type memSystem struct {
	sockets sync.Map // maps netip.AddrPort to *memSocket
}

type memSocket struct {
	sys    *memSystem
	addr   netip.Addr
	queue  chan datagram
	closed chan struct{}
	once   sync.Once
}

type datagram struct {
	from netip.Addr
	data []byte
}

func (m *memSystem) Open(_ context.Context, l Link, port uint16) (socket, netip.Prefix, error) {
	s := &memSocket{sys: m, addr: l.Addr, queue: make(chan datagram, 256), closed: make(chan struct{})}
	m.sockets.Store(netip.AddrPortFrom(l.Addr, port), s)
	return s, netip.MustParsePrefix("127.0.0.0/8"), nil
}

func (*memSystem) CheckLinkAddr(Link) error { return nil }

func (s *memSocket) Read(buf []byte) (int, netip.Addr, error) {
	select {
	case d := <-s.queue:
		copy(buf, d.data)
		return len(d.data), d.from, nil
	case <-s.closed:
		return 0, netip.Addr{}, net.ErrClosed
	}
}

func (s *memSocket) Send(packet []byte, to netip.AddrPort) error {
	if peer, ok := s.sys.sockets.Load(to); ok {
		select {
		case peer.(*memSocket).queue <- datagram{s.addr, bytes.Clone(packet)}:
		default: // a full queue drops the packet
		}
	}
	return nil
}

func (s *memSocket) Close() error {
	s.once.Do(func() { close(s.closed) })
	return nil
}
