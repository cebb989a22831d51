package udp

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// routedSystem is an in-memory network of /24 subnets, in which a function decides which packets arrive.
type routedSystem struct {
	memSystem
	mu     sync.Mutex
	passes func(from, to netip.Addr) bool
	sent   map[[2]netip.Addr]int
}

type routedSocket struct {
	socket
	sys  *routedSystem
	addr netip.Addr
}

func (r *routedSystem) Open(ctx context.Context, l Link, port uint16) (socket, netip.Prefix, error) {
	s, _, err := r.memSystem.Open(ctx, l, port)
	return routedSocket{s, r, l.Addr}, netip.PrefixFrom(l.Addr, 24).Masked(), err
}

func (s routedSocket) Send(packet []byte, to netip.AddrPort) error {
	s.sys.mu.Lock()
	defer s.sys.mu.Unlock()
	if s.sys.sent[[2]netip.Addr{s.addr, to.Addr()}]++; !s.sys.passes(s.addr, to.Addr()) {
		return syscall.ENETUNREACH
	}
	return s.socket.Send(packet, to)
}

// route changes the network and waits until the hosts have reacted.
func (r *routedSystem) route(passes func(from, to netip.Addr) bool) {
	r.mu.Lock()
	r.passes, r.sent = passes, map[[2]netip.Addr]int{}
	r.mu.Unlock()
	time.Sleep(5 * time.Second)
}

func newRoutedSystem() *routedSystem {
	r := &routedSystem{}
	r.route(nowhere)
	return r
}

func nowhere(_, _ netip.Addr) bool    { return false }
func everywhere(_, _ netip.Addr) bool { return true }

// withinNetwork passes packets between addresses that have the same first two bytes.
func withinNetwork(from, to netip.Addr) bool { return netip.PrefixFrom(from, 16).Contains(to) }

// except is like passes, but drops the packets from and to one address.
func except(addr string, passes func(from, to netip.Addr) bool) func(from, to netip.Addr) bool {
	return func(from, to netip.Addr) bool {
		return from.String() != addr && to.String() != addr && passes(from, to)
	}
}

// parseLinks parses a list such as "eth0=10.1.1.1 eth1=10.2.1.1".
func parseLinks(list string) (out []Link) {
	for word := range strings.FieldsSeq(list) {
		name, addr, _ := strings.Cut(word, "=")
		out = append(out, Link{name, netip.MustParseAddr(addr)})
	}
	return out
}

func (r *routedSystem) start(t *testing.T, c hostConfig, links string, peer ids.Node, peerLinks string) *testHost {
	c.links, c.port, c.interval, c.system = parseLinks(links), testPort, 100*time.Millisecond, r
	h := startHost(t, c)
	h.setPeers(t, Peer{peer, parseLinks(peerLinks)})
	return h
}

func (r *routedSystem) startPair(t *testing.T, linksA, linksB string) (a, b *testHost) {
	return r.start(t, hostConfig{name: "a", session: 100, start: 1}, linksA, "b", linksB),
		r.start(t, hostConfig{name: "b", session: 200, start: 1}, linksB, "a", linksA)
}

// expectPaths checks a host's paths, which are written as in "eth0-ens0:up eth1-ens1:dead".
func (h *testHost) expectPaths(t *testing.T, want string) {
	t.Helper()
	var got []string
	for _, d := range h.Destinations() {
		got = append(got, fmt.Sprintf("%s-%s:%s", d.Interface, d.Far.Interface, h.linkState(d.Peer, d.Interface)))
	}
	if strings.Join(got, " ") != want {
		t.Errorf("%s has the paths %v, want [%s]", h.opts.Self, got, want)
	}
}

const (
	twoLinksA = "eth0=10.1.1.1 eth1=10.2.1.1"
	twoLinksB = "eth0=10.1.2.1 eth1=10.2.2.1"
	bothUp    = "eth0-eth0:up eth1-eth1:up"
)

// TestRoutedPathsAreFound checks that both ends agree on the paths, that each link has at most one, and that pairs which
// cannot work are neither paths nor the cause of warnings.
func TestRoutedPathsAreFound(t *testing.T) {
	for name, c := range map[string]struct {
		a, b         string
		passes       func(from, to netip.Addr) bool
		wantA, wantB string
	}{
		"two networks":            {twoLinksA, twoLinksB, withinNetwork, bothUp, bothUp},
		"everything is reachable": {twoLinksA, twoLinksB, everywhere, bothUp, bothUp},
		"other names":             {twoLinksA, "x=10.2.2.1 y=10.1.2.1", everywhere, "eth0-y:up eth1-x:up", "x-eth1:up y-eth0:up"},
		"misleading names":        {twoLinksA, "eth0=10.2.2.1 eth1=10.1.2.1", withinNetwork, "eth0-eth1:up eth1-eth0:up", "eth0-eth1:up eth1-eth0:up"},
		"a witness with one link": {twoLinksA, "eth0=10.2.2.1", withinNetwork, "eth1-eth0:up", "eth0-eth1:up"},
		"one link in a subnet":    {twoLinksA, "eth0=10.1.1.2 eth1=10.2.2.1", everywhere, bothUp, bothUp},
		"separate networks":       {twoLinksA, "eth0=10.1.2.1 eth1=10.3.2.1", withinNetwork, "eth0-eth0:up", "eth0-eth0:up"},
		"the best pair is one-way": {twoLinksA, "eth0=10.1.2.1", func(from, _ netip.Addr) bool { return from.String() != "10.1.1.1" },
			"eth1-eth0:up", "eth0-eth1:up"},
		"no route": {twoLinksA, twoLinksB, nowhere, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRoutedSystem()
				a, b := r.startPair(t, c.a, c.b)
				for _, h := range []*testHost{a, b} {
					synctest.Wait()
					if slices.ContainsFunc(h.Destinations(), func(d Destination) bool { return d.Routed }) {
						t.Errorf("%s has a routed path before any route exists", h.opts.Self)
					}
				}
				warnings := strings.Count(a.log.String()+b.log.String(), "level=WARN")
				r.route(c.passes)
				a.expectPaths(t, c.wantA)
				b.expectPaths(t, c.wantB)
				if strings.Count(a.log.String()+b.log.String(), "level=WARN") != warnings {
					t.Error("finding the paths caused a warning")
				}
			})
		})
	}
}

// TestRoutedLinksFailIndependently checks that the failure of one link is reported although the peer's other link is
// reachable from it, also by a daemon that starts during the failure.
func TestRoutedLinksFailIndependently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedSystem()
		a, b := r.startPair(t, twoLinksA, twoLinksB)
		r.route(everywhere)
		r.route(except("10.2.2.1", everywhere))
		const oneDead = "eth0-eth0:up eth1-eth1:dead"
		a.expectPaths(t, oneDead)
		b.expectPaths(t, oneDead)
		if strings.Count(a.log.String(), "opened a heartbeat link") != 2 {
			t.Error("a missing route closed a socket")
		}
		r.mu.Lock()
		if n := r.sent[[2]netip.Addr{netip.MustParseAddr("10.2.1.1"), netip.MustParseAddr("10.1.2.1")}]; n != 0 {
			t.Errorf("a sent %d packets from its second link to b's first", n)
		}
		r.mu.Unlock()
		a.stop()
		a = r.start(t, hostConfig{name: "a", session: 101, start: 2, routedPaths: a.RoutedPaths()}, twoLinksA, "b", twoLinksB)
		time.Sleep(time.Second)
		a.expectPaths(t, oneDead)
		r.route(everywhere)
		a.expectPaths(t, bothUp)
	})
}

// TestRoutesMoveToAnotherLink checks that a failed path is replaced if another pair works, and used again when it recovers.
func TestRoutesMoveToAnotherLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedSystem()
		a, b := r.startPair(t, twoLinksA, "eth0=10.1.2.1")
		r.route(everywhere)
		r.route(except("10.1.1.1", everywhere))
		a.expectPaths(t, "eth0-eth0:dead eth1-eth0:up")
		b.expectPaths(t, "eth0-eth1:up")
		if got, want := a.RoutedPaths(), []RoutedPath{{"b", netip.MustParseAddr("10.2.1.1"), netip.MustParseAddr("10.1.2.1")}}; !slices.Equal(got, want) {
			t.Errorf("RoutedPaths() = %v, want %v", got, want)
		}
		r.route(everywhere)
		a.expectPaths(t, "eth0-eth0:up")
		b.expectPaths(t, "eth0-eth0:up")
	})
}

// TestPathSurvivesNewAddress checks that a peer that moves to another subnet keeps its path, unless the path
// never works there.
func TestPathSurvivesNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedSystem()
		a, b := r.startPair(t, "eth0=10.1.1.1", "eth0=10.1.1.2")
		r.route(everywhere)
		b.stop()
		a.setPeers(t, Peer{"b", parseLinks("eth0=10.1.2.1")})
		a.expectPaths(t, "eth0-eth0:up")
		b = r.start(t, hostConfig{name: "b", session: 201, start: 2}, "eth0=10.1.2.1", "a", "eth0=10.1.1.1")
		time.Sleep(time.Second)
		b.stop()
		time.Sleep(2 * moveGrace)
		a.expectPaths(t, "eth0-eth0:dead")
		a.setPeers(t, Peer{"b", parseLinks("eth0=10.9.2.1")})
		time.Sleep(2 * moveGrace)
		a.expectPaths(t, "")
	})
}

// TestEchoTest checks that a pair counts as answered only if packets pass in both directions and the nonce is right.
func TestEchoTest(t *testing.T) {
	oneWay := func(from, to netip.Addr) bool { return from.String() != "10.2.2.1" && withinNetwork(from, to) }
	for name, c := range map[string]struct {
		passes        func(from, to netip.Addr) bool
		nonce         wire.EchoNonce
		want, senders int
	}{
		"two networks":     {withinNetwork, wire.EchoNonce{1}, 2, 2},
		"replies are lost": {oneWay, wire.EchoNonce{1}, 1, 2},
		"another nonce":    {everywhere, wire.EchoNonce{2}, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRoutedSystem()
				a := r.start(t, hostConfig{name: "a", session: 100}, twoLinksA, "c", "")
				r.route(c.passes)
				responder, err := newEchoResponder(t.Context(), r, parseLinks(twoLinksB), testPort, c.nonce)
				if err != nil {
					t.Fatal(err)
				}
				defer responder.Close()
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				answered := slices.DeleteFunc(a.TestEcho(ctx, wire.EchoNonce{1}, parseLinks(twoLinksB)), func(r EchoResult) bool { return !r.Answered })
				if len(answered) != c.want || len(responder.Senders()) != c.senders || (ctx.Err() == nil) != (c.want == 2) {
					t.Errorf("answered: %v; requests arrived from %v; context: %v", answered, responder.Senders(), ctx.Err())
				}
			})
		})
	}
}

// TestOneWayCandidateContradictsSilence checks that a node which hears a peer only on a candidate never goes without a
// heartbeat for the dead time, after which it would report the peer as silent.
func TestOneWayCandidateContradictsSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoutedSystem()
		a, _ := r.startPair(t, "eth0=10.1.1.1", "eth0=10.1.2.1")
		r.route(func(from, _ netip.Addr) bool { return from.String() == "10.1.2.1" })
		a.mu.Lock()
		defer a.mu.Unlock()
		if len(a.offPath) < 2 {
			t.Fatalf("%d heartbeats arrived", len(a.offPath))
		}
		for i, b := range a.offPath[1:] {
			if gap := time.Duration(b.Seq - a.offPath[i].Seq); gap > a.opts.Dead-a.opts.Interval {
				t.Fatalf("two heartbeats are %v apart, and the dead time is %v", gap, a.opts.Dead)
			}
		}
	})
}
