package udp

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/wait"
)

func TestNewProcessesAcceptEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 400 * time.Millisecond
		a, b := startPair(t, "0.11", interval)
		both := func() bool { return a.peer("b").Up == 1 && b.peer("a").Up == 1 }
		took := wait.Until(t, waitTimeout, "both see each other", both)
		t.Logf("the peers accepted each other after %v at an interval of %v", took, interval)
		if took > 2*interval {
			t.Errorf("the peers accepted each other after %v, want at most two intervals of %v", took, interval)
		}
		v := a.peer("b")
		if d := cmp.Diff([]ids.Node{"y", "z"}, v.Beat.Silent); d != "" || v.Beat.Applied != 7 || v.Beat.From != "b" {
			t.Errorf("content (-want +got)\n%s%+v", d, v.Beat)
		}
		if want := []heartbeat.Path{{Peer: "b", Interface: "lo"}}; !slices.Equal(a.Paths(), want) {
			t.Errorf("paths %v, want %v", a.Paths(), want)
		}
	})
}

func TestPeerRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 400 * time.Millisecond
		a, b := startPair(t, "0.12", interval)
		wait.Until(t, waitTimeout, "both see each other", func() bool { return a.peer("b").Up == 1 && b.peer("a").Up == 1 })
		b.stop()
		b = startHost(t, hostConfig{name: "b", links: b.opts.Links, port: testPort, session: 201, start: 2, interval: interval,
			system: b.opts.system})
		wait.Until(t, waitTimeout, "socket open", func() bool { return b.Status()[0].Open })
		b.setPeers(t, Peer{Name: "a", Links: a.opts.Links})
		took := wait.Until(t, waitTimeout, "both see the new process", func() bool {
			return a.peer("b").Beat.Session == 201 && b.peer("a").Up == 1
		})
		t.Logf("new process accepted after %v at an interval of %v", took, interval)
		if took > 2*interval {
			t.Errorf("the new process was accepted after %v, want at most two intervals", took)
		}
		b.stop()
		wait.Until(t, waitTimeout, "a peer that stopped is dead", func() bool { return a.peer("b").Silent })
	})
}

// TestRolledBackProcessIsNotified checks that a process restored from a memory snapshot learns from the reply
// to its first heartbeat that its boot has already sent sequence numbers ahead of its clock. The restored
// process may be the peer's latest process or an earlier one.
func TestRolledBackProcessIsNotified(t *testing.T) {
	for net, session := range map[string]uint64{"0.61": 200, "0.62": 199} {
		t.Run(fmt.Sprint(session), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b := startPair(t, net, 20*time.Second) // too long for a regular heartbeat to carry the notification
				a.term.Store(7)
				wait.Until(t, waitTimeout, "both see each other", func() bool { a.Kick(); return a.peer("b").Up == 1 && b.peer("a").Up == 1 })
				b.stop()
				rollback := boottime() / 2
				b = startHost(t, hostConfig{
					name:          "b",
					links:         b.opts.Links,
					port:          testPort,
					system:        b.opts.system,
					session:       session,
					start:         1,
					interval:      20 * time.Second,
					clockRollback: rollback,
				})
				wait.Until(t, waitTimeout, "socket open", func() bool { return b.Status()[0].Open })
				b.setPeers(t, Peer{Name: "a", Links: a.opts.Links})
				wait.Until(t, waitTimeout, "it is told", func() bool {
					return time.Duration(b.peer("a").Beat.Heard) > boottime()-rollback
				})
				if v := a.peer("b"); v.Beat.Session != 200 || time.Duration(v.Beat.Seq) <= boottime()-rollback {
					t.Errorf("a heartbeat from the rolled-back process was accepted: %+v", v.Beat)
				}
			})
		})
	}
}

// TestRolledBackPeerIsReported checks that a restored process that keeps running is passed to OnSetBack, and
// that its heartbeats do not count as signs of life.
func TestRolledBackPeerIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := startPair(t, "0.63", 20*time.Millisecond)
		wait.Until(t, waitTimeout, "both see each other", func() bool { return a.peer("b").Up == 1 && b.peer("a").Up == 1 })
		b.stop()
		b = startHost(t, hostConfig{
			name:          "b",
			links:         b.opts.Links,
			port:          testPort,
			system:        b.opts.system,
			session:       200,
			start:         1,
			interval:      20 * time.Millisecond,
			clockRollback: boottime() / 2,
		})
		b.term.Store(7)
		b.setPeers(t, Peer{Name: "a", Links: a.opts.Links})
		wait.Until(t, waitTimeout, "it is told of", func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return len(a.rolledBack) > 0 && a.rolledBack[0].From == "b"
		})
		wait.Until(t, waitTimeout, "it is silent", func() bool { return a.peer("b").Silent })
	})
}

func TestKick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := startPair(t, "0.13", 5*time.Second)
		wait.Until(t, waitTimeout, "both see each other", func() bool { a.Kick(); return a.peer("b").Up == 1 && b.peer("a").Up == 1 })
		before := b.peer("a").Beat.Seq
		a.Kick()
		if took := wait.Until(t, waitTimeout, "the kicked beat", func() bool { return b.peer("a").Beat.Seq > before }); took > time.Second {
			t.Errorf("the heartbeat arrived %v after Kick, want at most 1s", took)
		}
	})
}

// TestAsk checks that Ask gets an immediate reply that acknowledges the request and carries the peer's current
// term, and that a node without a term sends no Raft status.
func TestAsk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 5 * time.Second
		a, b := startPair(t, "0.14", interval)
		wait.Until(t, waitTimeout, "both see each other", func() bool { a.Kick(); return a.peer("b").Up == 1 && b.peer("a").Up == 1 })
		if w := a.peer("b").Beat.Word; w != (heartbeat.Word{}) {
			t.Errorf("a node without a term sent the Raft status %+v, want none", w)
		}
		for i := range uint64(20) {
			a.term.Store(1)
			b.term.Store(i + 1)
			mark := a.Mark()
			a.Ask()
			wait.Until(t, waitTimeout, "the answer", func() bool { return a.peer("b").Beat.Heard > mark })
			if w := a.peer("b").Beat.Word; w.Term != i+1 || w.Ask || w.Leads || w.Heard > a.Mark() {
				t.Fatalf("mark %d: the reply has the wrong Raft status %+v", mark, w)
			}
		}
	})
}

// packetCase is a packet to send to a node, together with the expected outcome.
type packetCase struct {
	name   string
	packet []byte
	want   wire.Cause // empty if the packet must be accepted
}

// packetCases returns packets for node a, whose session is 100, that claim to come from its peer c.
func packetCases(t *testing.T) []packetCase {
	t.Helper()
	other := testKey()
	other.Secret[9]++
	codec := func(cluster string, k wire.Key) *wire.Codec {
		c, err := wire.NewCodec(cluster, k)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	ours, alien, forger := codec("c1", testKey()), codec("c2", testKey()), codec("c1", other)
	seq := uint64(boottime())
	seal := func(c *wire.Codec, l wire.Label, edit func(*heartbeat.Beat)) []byte {
		seq++
		b := heartbeat.Beat{From: "c", Boot: "cboot", Start: 1, Session: 300, Echo: 100, Seq: seq}
		if edit != nil {
			edit(&b)
		}
		p, _, err := c.Seal(l, b)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	label := wire.Label{To: "a", From: "lo", At: "lo"}
	good := seal(ours, label, nil)
	bad := func(i int) []byte { p := bytes.Clone(good); p[i] ^= 1; return p }
	return []packetCase{
		{"empty", []byte{}, wire.Short},
		{"one byte", []byte{1}, wire.Short},
		{"oversized", make([]byte, 1401), wire.Oversized},
		{"far oversized", make([]byte, 60000), wire.Oversized},
		{"magic", bad(0), wire.Magic},
		{"version", bad(4), wire.BadVersion},
		{"cross-cluster", seal(alien, label, nil), wire.Cluster},
		{"forged", seal(forger, label, nil), wire.Forged},
		{"truncated", good[:len(good)-3], wire.Forged},
		{"bit changed", bad(len(good) / 2), wire.Forged},
		{"for another node", seal(ours, wire.Label{To: "x", From: "lo", At: "lo"}, nil), wire.Misdirected},
		{"for another NIC", seal(ours, wire.Label{To: "a", From: "lo", At: "eth1"}, nil), wire.Misdirected},
		{"from another NIC", seal(ours, wire.Label{To: "a", From: "eth1", At: "lo"}, nil), wire.Misdirected},
		{"from a stranger", seal(ours, label, func(b *heartbeat.Beat) { b.From = "d" }), wire.Unknown},
		{"unverified", seal(ours, label, func(b *heartbeat.Beat) { b.Echo = 99 }), wire.Unverified},
		{"good", good, ""},
		{"replayed", good, wire.Replayed},
		{"before the replayed", seal(ours, label, func(b *heartbeat.Beat) { b.Seq -= 1e6 }), wire.Replayed},
	}
}

// TestBadPacketsAreDropped sends invalid packets to a node's socket, and checks that each is dropped and
// counted under the right cause.
func TestBadPacketsAreDropped(t *testing.T) {
	port := freeport.Find(t)
	a, _ := startPairOn(t, linuxSystem{}, port, "0.14", 50*time.Millisecond)
	wait.Until(t, waitTimeout, "b is heard", func() bool { return a.peer("b").Up == 1 })
	// Peer c has no service. The test sends its packets.
	a.setPeers(t, Peer{Name: "b", Links: []Link{loopbackLink("127.0.14.2")}}, Peer{Name: "c", Links: []Link{loopbackLink("127.0.14.3")}})
	conn, err := net.DialUDP("udp4", net.UDPAddrFromAddrPort(netip.MustParseAddrPort("127.0.14.3:0")),
		net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr("127.0.14.1"), port)))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, tc := range packetCases(t) {
		before, accepted := a.Counters().DroppedFor(tc.want), a.peer("c").Beat.Seq
		if _, err := conn.Write(tc.packet); err != nil {
			t.Fatalf("%s: %v", tc.name, err)
		}
		wait.Until(t, waitTimeout, tc.name, func() bool {
			if tc.want == "" {
				return a.peer("c").Beat.Seq > accepted
			}
			return a.Counters().DroppedFor(tc.want) > before
		})
		if tc.want != "" && a.peer("c").Beat.Seq != accepted {
			t.Errorf("%s: the bad packet reached the detector", tc.name)
		}
	}
	last := a.peer("b").Beat.Seq
	wait.Until(t, waitTimeout, "b is still heard", func() bool { v := a.peer("b"); return v.Up == 1 && v.Beat.Seq > last })
	if !strings.Contains(a.log.String(), "cause=forged") {
		t.Error("the forged packet was not logged")
	}
}

// mutedSystem is a system whose sockets silently discard outgoing packets while mute is set.
type mutedSystem struct {
	system
	mute *atomic.Bool
}

type mutedSocket struct {
	socket
	mute *atomic.Bool
}

func (m mutedSystem) Open(ctx context.Context, l Link, port uint16) (socket, netip.Prefix, error) {
	s, p, err := m.system.Open(ctx, l, port)
	if err != nil {
		return nil, p, err
	}
	return mutedSocket{s, m.mute}, p, nil
}

func (m mutedSocket) Send(packet []byte, to netip.AddrPort) error {
	if m.mute.Load() {
		return nil
	}
	return m.socket.Send(packet, to)
}

// TestOneWayPartition checks both nodes' views while packets from a to b are lost, after a restarts during the
// partition, and after the partition heals.
func TestOneWayPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 50 * time.Millisecond
		var mute atomic.Bool
		sys := &memSystem{}
		la, lb := []Link{loopbackLink("127.0.16.1")}, []Link{loopbackLink("127.0.16.2")}
		ca := hostConfig{name: "a", links: la, port: testPort, session: 100, start: 1, interval: interval, system: mutedSystem{sys, &mute}}
		a := startHost(t, ca)
		b := startHost(t, hostConfig{name: "b", links: lb, port: testPort, session: 200, start: 1, interval: interval, system: sys})
		wait.Until(t, waitTimeout, "sockets open", func() bool { return a.Status()[0].Open && b.Status()[0].Open })
		a.setPeers(t, Peer{"b", lb})
		b.setPeers(t, Peer{"a", la})
		wait.Until(t, waitTimeout, "both see each other", func() bool { return a.peer("b").Up == 1 && b.peer("a").Up == 1 })

		mute.Store(true)
		wait.Until(t, waitTimeout, "b no longer hears a", func() bool { return b.peer("a").Silent })
		if v := a.peer("b"); v.Up != 1 {
			t.Errorf("a's view of b = %+v, want 1 link up because b's heartbeats still arrive", v)
		}
		a.stop()
		ca.session, ca.start = 101, 2
		a = startHost(t, ca)
		a.setPeers(t, Peer{"b", lb})
		wait.Until(t, waitTimeout, "b's beats prove nothing to the new process", func() bool {
			return a.Counters().DroppedFor(wire.Unverified) > 10 && a.peer("b").Silent
		})
		if a.peer("b").Ever {
			t.Error("a beat that echoes an earlier process was accepted")
		}
		mute.Store(false)
		wait.Until(t, waitTimeout, "both see each other again", func() bool { return a.peer("b").Up == 1 && b.peer("a").Beat.Session == 101 })
	})
}

// TestLateSendLoopIsReported checks that a stall of the send loop is passed to OnLate and logged.
func TestLateSendLoopIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hold atomic.Bool
		a := startHost(t, hostConfig{
			name:     "a",
			links:    []Link{loopbackLink("127.0.15.1")},
			port:     testPort,
			system:   &memSystem{},
			session:  1,
			interval: 20 * time.Millisecond,
			source: func() {
				if hold.CompareAndSwap(true, false) {
					<-time.After(150 * time.Millisecond)
				}
			},
		})
		wait.Until(t, waitTimeout, "socket open", func() bool { return a.Status()[0].Open })
		a.setPeers(t, Peer{Name: "b", Links: []Link{loopbackLink("127.0.15.2")}})
		hold.Store(true)
		wait.Until(t, waitTimeout, "lateness is told", func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return slices.ContainsFunc(a.stalls, func(by time.Duration) bool { return by > 100*time.Millisecond })
		})
		wait.Until(t, waitTimeout, "lateness is logged", func() bool {
			log := a.log.String()
			return strings.Contains(log, "heartbeat loop ran 1") && strings.Contains(log, "ms late (> 50 ms)")
		})
	})
}

func TestAbsentInterface(t *testing.T) {
	port := freeport.Find(t)
	a := startHost(t, hostConfig{
		name:     "a",
		port:     port,
		session:  1,
		interval: 20 * time.Millisecond,
		links:    []Link{{"hbnone0", netip.MustParseAddr("192.0.2.1")}, {"lo", netip.MustParseAddr("192.0.2.2")}},
	})
	a.setPeers(t, Peer{Name: "b", Links: []Link{{"eth0", netip.MustParseAddr("192.0.2.9")}}})
	wait.Until(t, waitTimeout, "both links say why they wait", func() bool {
		s := a.Status()
		return strings.Contains(s[0].Problem, "interface hbnone0 does not exist") && strings.Contains(s[1].Problem, "does not have the address 192.0.2.2")
	})
	a.NotifyInterfaceChanged("hbnone0")
	if len(a.Paths()) != 0 {
		t.Errorf("Paths() = %v without a subnet, want none", a.Paths())
	}
}

func TestPair(t *testing.T) {
	pre, addr := netip.MustParsePrefix, netip.MustParseAddr
	locals := []LocalSubnet{{"eth0", pre("192.168.60.0/24")}, {"eth1", pre("10.10.10.0/24")}, {"eth2", netip.Prefix{}}, {"eth3", pre("fd00:1::/64")}}
	peers := []Peer{
		{"n2", []Link{{"ens1", addr("10.10.10.12")}, {"ens0", addr("192.168.60.12")}}},
		{"n3", []Link{{"eth0", addr("192.168.60.13")}}}, // a witness with one NIC
		{"n4", []Link{{"eth0", addr("172.16.0.4")}}},    // no common subnet
		{"n5", []Link{{"a", addr("10.10.10.15")}, {"b", addr("10.10.10.16")}, {"c", addr("fd00:1::5")}}},
	}
	want := []heartbeat.Path{{Peer: "n2", Interface: "eth0"}, {Peer: "n2", Interface: "eth1"}, {Peer: "n3", Interface: "eth0"},
		{Peer: "n5", Interface: "eth1"}, {Peer: "n5", Interface: "eth3"}}
	if d := cmp.Diff(want, PathsBetween(locals, peers)); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
}

func TestBadOptions(t *testing.T) {
	good := Options{
		Self:      "a",
		Links:     []Link{loopbackLink("127.0.0.1")},
		Port:      1,
		Interval:  time.Second,
		Keys:      []wire.Key{testKey()},
		ClusterID: "c",
		Session:   1,
		Logger:    slog.New(slog.DiscardHandler),
		Clock:     boottime,
		Source:    func() heartbeat.Beat { return heartbeat.Beat{} },
		Deliver:   func(time.Duration, string, heartbeat.Beat) {},
	}
	s, err := New(good)
	if err != nil {
		t.Fatal(err)
	}
	for name, edit := range map[string]func(*Options){
		"name":      func(o *Options) { o.Self = "A" },
		"no links":  func(o *Options) { o.Links = nil },
		"nine":      func(o *Options) { o.Links = make([]Link, 9) },
		"twice":     func(o *Options) { o.Links = []Link{loopbackLink("127.0.0.1"), loopbackLink("127.0.0.2")} },
		"wildcard":  func(o *Options) { o.Links = []Link{loopbackLink("0.0.0.0")} },
		"multicast": func(o *Options) { o.Links = []Link{loopbackLink("224.0.0.1")} },
		"interface": func(o *Options) { o.Links = []Link{{"a/b", netip.MustParseAddr("10.0.0.1")}} },
		"port":      func(o *Options) { o.Port = 0 },
		"interval":  func(o *Options) { o.Interval = 0 },
		"dead":      func(o *Options) { o.Dead = time.Millisecond },
		"session":   func(o *Options) { o.Session = 0 },
		"keys":      func(o *Options) { o.Keys = nil },
		"cluster":   func(o *Options) { o.ClusterID = "" },
		"clock":     func(o *Options) { o.Clock = nil },
	} {
		o := good
		edit(&o)
		if _, err := New(o); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	many := make([]Peer, MaxPeers+1)
	for i := range many {
		many[i] = Peer{Name: ids.Node(fmt.Sprintf("p%d", i))}
	}
	for name, peers := range map[string][]Peer{
		"self":      {{Name: "a"}},
		"twice":     {{Name: "b"}, {Name: "b"}},
		"bad name":  {{Name: "B"}},
		"bad link":  {{Name: "b", Links: []Link{{"eth0", netip.Addr{}}}}},
		"many":      many,
		"nine NICs": {{Name: "b", Links: make([]Link, 9)}},
	} {
		if err := s.SetPeers(peers); err == nil {
			t.Errorf("%s: SetPeers accepted invalid peers", name)
		}
	}
	if err := s.SetTimings(time.Second, time.Millisecond); err == nil {
		t.Error("SetTimings accepted a dead time shorter than the interval")
	}
	if err := s.SetTimings(100*time.Millisecond, 0); err != nil {
		t.Error(err)
	}
	if err := s.SetKeys(); err == nil {
		t.Error("SetKeys accepted an empty key list")
	}
	if err := s.SetKeys(testKey()); err != nil {
		t.Error(err)
	}
}
