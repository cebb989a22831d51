package mesh

import (
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/internal/memnet"
)

// routedAddr returns the address of a node's link in a lab in which no two links share a subnet.
func routedAddr(node ids.Node, link int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(link), node[len(node)-1] - '0', 1})
}

// connectRouted starts such a lab, and connects node1's link a to node2's link a. It returns both ends of the connection.
func connectRouted(t *testing.T, network *memnet.Network) (a, b *testNode, out, in net.Conn) {
	l := newLab(t, network, func(o *Options) {
		for i := range o.Links {
			o.Links[i].Addr, o.Links[i].Bits = routedAddr(o.Self, i), 24
		}
	})
	for n, links := range l.peerLinks {
		for i := range links {
			links[i].Addr = routedAddr(n, i)
		}
	}
	a, b = l.peers["node1"], l.peers["node2"]
	a.SetPeers(l.peerLinks)
	b.SetPeers(l.peerLinks)
	ln, err := b.ListenerFor(ALPNRaft)
	if err != nil {
		t.Fatal(err)
	}
	if out, err = a.Dial(t.Context(), "node2", ALPNRaft); err != nil {
		t.Fatal(err)
	}
	if in, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	return a, b, out, in
}

// TestRoutedPathsReplaceGuesses checks that the mesh uses only the paths that heartbeats have found, and closes a connection
// that contradicts them.
func TestRoutedPathsReplaceGuesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, out, _ := connectRouted(t, memnet.New())
		if n := len(a.Ways()); n != 4 {
			t.Errorf("%d paths before any is known, want all 4 combinations", n)
		}
		a.SetRoutedPaths(map[ids.Node][]RoutedPath{"node2": {{"b", routedAddr("node2", 1)}}})
		if _, err := out.Write([]byte{1}); err != nil {
			t.Errorf("a path on the other link closed the connection: %v", err)
		}
		want := []RoutedPath{{"a", routedAddr("node2", 1)}, {"b", routedAddr("node2", 0)}}
		a.SetRoutedPaths(map[ids.Node][]RoutedPath{"node2": want})
		if !slices.EqualFunc(a.Ways(), want, func(w PathStatus, p RoutedPath) bool { return p == RoutedPath{w.Link, w.At} }) {
			t.Errorf("the paths are %v, want %v", a.Ways(), want)
		}
		if _, err := out.Write([]byte{1}); err == nil {
			t.Error("the connection between the ends of two different paths is still open")
		}
	})
}

// TestRoutedRefusalNeedsOrderlyClose checks that resets alone, which a firewall can send, are no evidence that a machine
// behind a router is up.
func TestRoutedRefusalNeedsOrderlyClose(t *testing.T) {
	for name, c := range map[string]struct {
		closes bool
		after  time.Duration
		want   bool
	}{
		"the daemon exits":          {true, 0, true},
		"a firewall sends resets":   {false, 0, false},
		"resets long after a close": {true, time.Minute, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b, out, in := connectRouted(t, memnet.New())
				go func() { _, _ = io.Copy(io.Discard, out); out.Close() }()
				if c.closes {
					in.Close()
				}
				time.Sleep(time.Second + c.after)
				b.Close()
				for range 3 {
					time.Sleep(closeWindow / 2)
					probed, err := a.ProbeForRefusal(t.Context(), "node2")
					if refused, _ := a.Refused("node2"); err != nil || probed != c.want || refused != c.want {
						t.Fatalf("ProbeForRefusal = %v, %v and Refused = %v, want %v", probed, err, refused, c.want)
					}
				}
			})
		})
	}
}

// TestRoutedRefusalSurvivesPacketLoss checks that a machine whose daemon was seen to exit still counts as running after a
// probe has gone unanswered. Otherwise an operator could confirm that it is off.
func TestRoutedRefusalSurvivesPacketLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a, b, out, in := connectRouted(t, network)
		go func() { _, _ = io.Copy(io.Discard, out); out.Close() }()
		in.Close()
		time.Sleep(time.Second)
		b.Close()
		for i, reachable := range []bool{true, false, true} {
			if network.Restore(); !reachable {
				network.Cut(routedAddr("node2", 0))
				network.Cut(routedAddr("node2", 1))
			}
			probed, err := a.ProbeForRefusal(t.Context(), "node2")
			if refused, _ := a.Refused("node2"); err != nil || probed != reachable || refused != reachable {
				t.Fatalf("probe %d: ProbeForRefusal = %v, %v and Refused = %v, want %v", i, probed, err, refused, reachable)
			}
			time.Sleep(2 * closeWindow)
		}
	})
}
