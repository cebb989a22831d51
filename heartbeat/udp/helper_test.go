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

// boottime stands in for CLOCK_BOOTTIME. It is derived from time.Now so that it follows the clock of a synctest bubble,
// which starts in the year 2000.
func boottime() time.Duration {
	if now := time.Now(); now.Before(started) {
		return now.Sub(time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC))
	}
	return 24*time.Hour + time.Since(started)
}

var started = time.Now()

// patience bounds what is to happen; no bound of the product.
const patience = 10 * time.Second

func testKey() wire.Key { return wire.Key{ID: 1, Secret: [wire.KeySize]byte{1, 2, 3}} }

// host is one node under test: a Service and the detector that hears it.
type host struct {
	*Service
	log  *testlog.Log
	mu   sync.Mutex
	det  *heartbeat.Detector
	got  []heartbeat.Beat
	late []time.Duration
	off  []heartbeat.Beat // off every path
	past []heartbeat.Beat // of a machine that was set back
	stop func()
	// Its word; no term: none.
	term  atomic.Uint64
	leads atomic.Bool
}

type hostConfig struct {
	name     ids.Node
	links    []Link
	port     uint16
	session  uint64
	start    uint64
	interval time.Duration
	back     time.Duration // by how much its clock is behind
	system   system
	source   func()
}

func startHost(t *testing.T, c hostConfig) *host {
	t.Helper()
	h := &host{log: &testlog.Log{}}
	h.det = heartbeat.NewDetector(heartbeat.Config{Interval: c.interval, Warn: 5 * c.interval / 2, Dead: 5 * c.interval},
		boottime(), nil)
	var err error
	h.Service, err = New(Options{
		Self:      c.name,
		Links:     c.links,
		Port:      c.port,
		Interval:  c.interval,
		Keys:      []wire.Key{testKey()},
		ClusterID: "c1",
		Session:   c.session,
		Clock:     func() time.Duration { return boottime() - c.back },
		system:    c.system,
		Word:      func() (uint64, bool) { return h.term.Load(), h.leads.Load() },
		Logger:    slog.New(slog.NewTextHandler(h.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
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
			if len(h.got) < 10000 {
				h.got = append(h.got, b)
			}
		},
		OnOffPath: func(b heartbeat.Beat) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.off = append(h.off, b)
		},
		OnSetBack: func(b heartbeat.Beat) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.past = append(h.past, b)
		},
		OnLate: func(by time.Duration) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.late = append(h.late, by)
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
				t.Error("the service does not stop")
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

// peer reads the detector; state returns one link's state, "" if there is no such path.
func (h *host) peer(name ids.Node) heartbeat.PeerView {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.det.Peer(boottime(), name)
}

func (h *host) state(name ids.Node, iface string) heartbeat.LinkState {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.det.Links(boottime()) {
		if l.Peer == name && l.Interface == iface {
			return l.State
		}
	}
	return ""
}

func (h *host) setPeers(t *testing.T, peers ...Peer) {
	t.Helper()
	if err := h.SetPeers(peers); err != nil {
		t.Fatal(err)
	}
}

func lo(addr string) Link { return Link{Interface: "lo", Addr: netip.MustParseAddr(addr)} }

// testPort is the port of hosts on a memSystem.
const testPort = 6940

// duo starts two nodes that know each other on a new memSystem. It must be called in a synctest bubble.
func duo(t *testing.T, net string, interval time.Duration) (a, b *host) {
	t.Helper()
	return duoOn(t, &memSystem{}, testPort, net, interval)
}

// duoOn starts two nodes that know each other on the loopback interface of a system.
func duoOn(t *testing.T, sys system, port uint16, net string, interval time.Duration) (a, b *host) {
	t.Helper()
	la, lb := lo("127."+net+".1"), lo("127."+net+".2")
	a = startHost(t, hostConfig{name: "a", links: []Link{la}, port: port, session: 100, start: 1, interval: interval, system: sys})
	b = startHost(t, hostConfig{name: "b", links: []Link{lb}, port: port, session: 200, start: 1, interval: interval, system: sys})
	for _, h := range []*host{a, b} {
		wait.Until(t, patience, "socket open", func() bool { return h.Status()[0].Open })
	}
	a.setPeers(t, Peer{Name: "b", Links: []Link{lb}})
	b.setPeers(t, Peer{Name: "a", Links: []Link{la}})
	return a, b
}

// memSystem is an in-memory loopback interface. A goroutine that reads a real socket would stop the clock of a synctest
// bubble.
type memSystem struct {
	sockets sync.Map // netip.AddrPort to *memSocket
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

func (*memSystem) Holds(Link) error { return nil }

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
