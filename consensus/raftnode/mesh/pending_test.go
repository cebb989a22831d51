package mesh

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/internal/memnet"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
)

// TestSilentStrangers checks that a flood of connections that stall at any point before a complete request
// locks out neither a joining machine nor a peer, even if the flood comes from the same address. The stalled
// handshakes never time out in this test.
func TestSilentStrangers(t *testing.T) {
	// The flood must overflow both pending sets. Each connection costs a TLS handshake, so only the slow tier
	// uses the default capacities.
	floodSize, maxPeers, maxStrangers := 50, 8, 2*maxStrangerHandshakes
	if tier.Slow {
		floodSize, maxPeers, maxStrangers = 400, 0, 0
	}
	sendPartialJoin := func(c net.Conn, pin pki.Fingerprint, text string) error {
		s := tls.Client(c, pki.PinnedClientConfig(pin, ALPNJoin))
		if err := s.Handshake(); err != nil {
			return err
		}
		_, err := io.WriteString(s, text)
		return err
	}
	stallPoints := map[string]func(net.Conn, pki.Fingerprint) error{
		"no byte": func(net.Conn, pki.Fingerprint) error { return nil },
		"half a hello": func(c net.Conn, _ pki.Fingerprint) error {
			_, err := c.Write([]byte{22, 3, 1, 2, 0, 1})
			return err
		},
		"no request": func(c net.Conn, pin pki.Fingerprint) error { return sendPartialJoin(c, pin, "") },
		"half a header": func(c net.Conn, pin pki.Fingerprint) error {
			return sendPartialJoin(c, pin, "POST /join HTTP/1.1\r\nHo")
		},
		"half a body": func(c net.Conn, pin pki.Fingerprint) error {
			return sendPartialJoin(c, pin, "POST /join HTTP/1.1\r\nHost: picket\r\nContent-Length: 900\r\n\r\n{")
		},
	}
	sources := map[string]func(i int) netip.Addr{
		"the joiner's address": func(int) netip.Addr { return netip.AddrFrom4([4]byte{127, 0, 0, 1}) },
		"the peer's address":   func(int) netip.Addr { return netip.AddrFrom4([4]byte{127, 78, 0, 2}) },
		"an address each":      func(i int) netip.Addr { return netip.AddrFrom4([4]byte{127, 79, byte(i / 200), byte(1 + i%200)}) },
	}
	for stallPoint, begin := range stallPoints {
		for source, from := range sources {
			t.Run(stallPoint+" from "+source, func(t *testing.T) {
				withNetwork(t, func(t *testing.T, network *memnet.Network) {
					l := newFloodLab(t, network, maxPeers, maxStrangers)
					for i := range floodSize {
						c, err := l.dialFrom(t.Context(), from(i), l.addr("node1", 0))
						if err != nil {
							t.Fatal(err)
						}
						defer c.Close()
						if err := begin(c, l.ca.Fingerprint()); err != nil {
							t.Fatalf("stranger %d: %v", i, err)
						}
					}
					l.checkJoinAndPeerConnect(t)
				})
			})
		}
	}
}

// TestReconnectingStrangers checks that clients that reconnect as soon as they are evicted only evict each
// other.
func TestReconnectingStrangers(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newFloodLab(t, network, 0, 0)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		for i := range 400 {
			wg.Go(func() {
				for ctx.Err() == nil {
					c, err := l.dialFrom(ctx, netip.AddrFrom4([4]byte{127, 79, 0, byte(1 + i%20)}), l.addr("node1", 0))
					if err != nil {
						continue
					}
					stop := context.AfterFunc(ctx, func() { c.Close() })
					_, _ = c.Read(make([]byte, 1))
					stop()
					c.Close()
				}
			})
		}
		wait.Until(t, time.Minute, "strangers displace each other", func() bool { return l.peers["node1"].Stats().Busy > 1000 })
		l.checkJoinAndPeerConnect(t)
	})
}

// floodLab is a lab in which node1 serves joins and accepts call connections from peers.
type floodLab struct {
	*lab
	calls net.Listener
}

// newFloodLab returns a floodLab whose pending sets have the given capacities. Zero selects the default.
func newFloodLab(t *testing.T, network *memnet.Network, maxPeers, maxStrangers int) floodLab {
	t.Helper()
	l := newLab(t, network, func(o *Options) {
		o.HandshakeTimeout, o.DialTimeout, o.DeadAfter = time.Hour, time.Minute, time.Minute
		o.MaxPeers, o.MaxStrangers = maxPeers, maxStrangers
	})
	srv, err := ServeJoin(l.peers["node1"].Mesh, func(_ context.Context, _ netip.AddrPort, body []byte) ([]byte, error) {
		return fmt.Appendf(nil, "welcome %s", body), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { srv.Close() })
	calls, err := l.peers["node1"].ListenerFor(ALPNCall)
	if err != nil {
		t.Fatal(err)
	}
	return floodLab{l, calls}
}

// checkJoinAndPeerConnect checks that a join and a peer's dial both succeed on the first attempt over the
// flooded link.
func (l floodLab) checkJoinAndPeerConnect(t *testing.T) {
	t.Helper()
	ctx := wait.Context(t, time.Minute)
	out, err := l.join(ctx, "me")
	if err != nil || string(out) != "welcome me" {
		t.Errorf("join = %q, %v; want \"welcome me\"", out, err)
	}
	l.peers["node2"].SetPeers(map[ids.Node][]PeerLink{"node1": l.peerLinks["node1"][:1]})
	if _, err := l.peers["node2"].Dial(ctx, "node1", ALPNCall); err != nil {
		t.Fatalf("the peer failed to connect: %v", err)
	}
	if _, err := l.calls.Accept(); err != nil {
		t.Errorf("the peer failed to connect: %v", err)
	}
}
