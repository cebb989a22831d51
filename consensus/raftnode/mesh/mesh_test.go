package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/internal/memnet"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/wait"
)

type testNode struct {
	*Mesh
	id    *pki.Identity
	ranks [2]atomic.Int64
}

// lab is a test cluster of two nodes with two links each, at the addresses that linkAddr returns.
type lab struct {
	net       *memnet.Network // nil for real sockets
	ca        pki.CA
	port      uint16
	peers     map[ids.Node]*testNode
	peerLinks map[ids.Node][]PeerLink
}

func newTestIdentity(t *testing.T, ca pki.CA, name ids.Node) *pki.Identity {
	t.Helper()
	key, csr, err := pki.NewNodeKey(name)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.SignNode(csr, name, pki.RoleMember, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	id, err := pki.NewIdentity(cert, key, ca.Cert)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// newTCPLab returns a lab on real sockets. Its timeouts are so long that they expire only if the test hangs.
func newTCPLab(t *testing.T) *lab {
	t.Helper()
	return newLab(t, nil, func(o *Options) {
		o.DialTimeout, o.HandshakeTimeout, o.DeadAfter = time.Minute, time.Minute, time.Minute
	})
}

// newLab returns a lab on the given network, or on real sockets if network is nil. If tune is not nil, it
// adjusts each node's options.
func newLab(t *testing.T, network *memnet.Network, tune func(*Options)) *lab {
	t.Helper()
	ca, err := pki.NewClusterCA("lab", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	l := &lab{net: network, ca: ca, port: DefaultPort, peers: map[ids.Node]*testNode{}, peerLinks: map[ids.Node][]PeerLink{}}
	if network == nil {
		l.port = freeport.Find(t)
	}
	for i, n := range []ids.Node{"node1", "node2"} {
		p := &testNode{id: newTestIdentity(t, ca, n)}
		o := Options{Self: n, Identity: p.id, Port: l.port, LinkUp: func(_ ids.Node, link string) Rank {
			return Rank(p.ranks[strings.Index("ab", link)].Load())
		}}
		for k, name := range []string{"a", "b"} {
			addr, bits := linkAddr(k, i+1)
			o.Links = append(o.Links, Link{Interface: "lo", Addr: addr, Bits: bits, Name: name})
			l.peerLinks[n] = append(l.peerLinks[n], PeerLink{Interface: name, Addr: addr})
		}
		if network != nil {
			o.Network = network
		}
		if tune != nil {
			tune(&o)
		}
		if p.Mesh, err = New(o); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { p.Close() })
		l.peers[n] = p
		wait.Until(t, 10*time.Second, "listening", func() bool { s := p.ListenErrors(); return s["a"] == nil && s["b"] == nil })
	}
	for _, p := range l.peers {
		p.SetPeers(l.peerLinks)
	}
	return l
}

func (l *lab) addr(n ids.Node, link int) netip.AddrPort {
	return netip.AddrPortFrom(l.peerLinks[n][link].Addr, l.port)
}

// dialFrom opens a plain TCP connection from the given address.
func (l *lab) dialFrom(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	if l.net != nil {
		return l.net.Dial(ctx, from, to)
	}
	d := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))}
	return d.DialContext(ctx, "tcp", to.String())
}

// dial opens a plain TCP connection from an address that belongs to no peer.
func (l *lab) dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	if l.net != nil {
		return l.net.Dial(ctx, netip.AddrFrom4([4]byte{127, 0, 0, 1}), to)
	}
	return dialJoin(ctx, to)
}

// listen returns a plain TCP listener.
func (l *lab) listen(at netip.AddrPort) (net.Listener, error) {
	if l.net != nil {
		return l.net.Listen(at)
	}
	return net.Listen("tcp", at.String())
}

// join sends a join request to node1's first link over the lab's network.
func (l *lab) join(ctx context.Context, body string) ([]byte, error) {
	conf := pki.PinnedClientConfig(l.ca.Fingerprint(), ALPNJoin)
	return callJoinEndpoint(ctx, l.dial, []netip.AddrPort{l.addr("node1", 0)}, conf, []byte(body), time.Time{})
}

func linkOf(t *testing.T, c net.Conn) string {
	t.Helper()
	_, link, ok := PeerOf(c)
	if !ok {
		t.Fatal("not a mesh connection")
	}
	return link
}

func TestDialPrefersLiveLinksAndDropLinkCloses(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		a, b := l.peers["node1"], l.peers["node2"]
		ln, err := b.ListenerFor(ALPNRaft)
		if err != nil {
			t.Fatal(err)
		}
		c, err := a.Dial(wait.Context(t, 5*time.Second), "node2", ALPNRaft)
		if err != nil {
			t.Fatal(err)
		}
		if got := linkOf(t, c); got != "a" {
			t.Errorf("Dial used link %s, want a", got)
		}
		in, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if p, link, _ := PeerOf(in); p != "node1" || link != "a" {
			t.Errorf("got an inbound connection from %s over %s, want node1 over a", p, link)
		}
		ended := make(chan error, 1)
		go func() { _, err := in.Read(make([]byte, 1)); ended <- err }()
		a.ranks[0].Store(int64(RankDead))
		a.DropLink("node2", "a")
		if err := <-ended; err == nil {
			t.Error("the connection is still open after DropLink")
		}
		c2, err := a.Dial(wait.Context(t, 5*time.Second), "node2", ALPNRaft)
		if err != nil || linkOf(t, c2) != "b" {
			t.Errorf("redial: %v", err)
		}
		a.ranks[1].Store(int64(RankDead)) // Dead links are still tried as a last resort.
		if c, err := a.Dial(wait.Context(t, 5*time.Second), "node2", ALPNRaft); err != nil {
			t.Error(err)
		} else {
			c.Close()
		}
		a.ranks[0].Store(0)
		a.ranks[1].Store(0)
		a.Suspect("node2", "a")
		if c, err := a.Dial(wait.Context(t, 5*time.Second), "node2", ALPNRaft); err != nil || linkOf(t, c) != "b" {
			t.Errorf("a suspect link was preferred: %v", err)
		}
	})
}

func TestHandshakeRejections(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		var admitted atomic.Bool
		admitted.Store(true)
		l := newLab(t, network, func(o *Options) { o.Admitted = func(ids.Node, string) bool { return admitted.Load() } })
		a := l.peers["node1"]
		if _, err := a.ListenerFor(ALPNRaft); err != nil {
			t.Fatal(err)
		}
		other, err := pki.NewClusterCA("lab", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		try := func(cfg *tls.Config) error {
			raw, err := l.dial(t.Context(), l.addr("node1", 0))
			if err != nil {
				return err
			}
			defer raw.Close()
			_ = raw.SetDeadline(time.Now().Add(300 * time.Millisecond))
			c := tls.Client(raw, cfg)
			if err := c.Handshake(); err != nil {
				return err
			}
			_, err = c.Read(make([]byte, 1))
			var ne net.Error
			if errors.As(err, &ne) && ne.Timeout() {
				return nil // The server accepted the connection and has nothing to send.
			}
			return err
		}
		good := func() *tls.Config { return newTestIdentity(t, l.ca, "node2").ClientConfig("node1", ALPNRaft) }
		if err := try(good()); err != nil {
			t.Errorf("a valid peer was rejected: %v", err)
		}
		bare, old := good(), good()
		bare.Certificates = nil
		old.MinVersion, old.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
		foreign := good()
		foreign.Certificates = newTestIdentity(t, other, "node2").ClientConfig("node1", ALPNRaft).Certificates
		for name, cfg := range map[string]*tls.Config{"no certificate": bare, "TLS 1.2": old, "another CA": foreign} {
			if err := try(cfg); err == nil {
				t.Errorf("%s: the handshake succeeded, want a rejection", name)
			}
		}
		if err := try(newTestIdentity(t, l.ca, "node2").ClientConfig("node3", ALPNRaft)); !errors.Is(err, pki.ErrWrongName) {
			t.Errorf("dialing node1 as node3 returned %v, want ErrWrongName", err)
		}
		admitted.Store(false)
		if err := try(good()); err == nil {
			t.Error("a node that is not admitted completed the handshake")
		}
		if _, err := a.Dial(wait.Context(t, 5*time.Second), "node2", ALPNRaft); !errors.Is(err, ErrNotAdmitted) {
			t.Errorf("dial: %v", err)
		}
		admitted.Store(true)
		if _, err := a.Dial(wait.Context(t, 5*time.Second), "node7", ALPNRaft); !errors.Is(err, ErrUnknownPeer) {
			t.Errorf("dial: %v", err)
		}
	})
}

func TestRefusedMeansDaemonDead(t *testing.T) {
	l := newTCPLab(t)
	a, b := l.peers["node1"], l.peers["node2"]
	if age := a.SinceKernelResponse("node2"); age >= 0 {
		t.Errorf("SinceKernelResponse = %v before any probe, want a negative value", age)
	}
	if refused, err := a.ProbeForRefusal(wait.Context(t, 5*time.Second), "node2"); refused || err != nil {
		t.Errorf("alive: %v %v", refused, err)
	}
	b.Close()
	probed := time.Now()
	if refused, err := a.ProbeForRefusal(wait.Context(t, 5*time.Second), "node2"); !refused || err != nil {
		t.Errorf("Probe with the daemon down = %v, %v; want true, nil", refused, err)
	}
	if refused, age := a.Refused("node2"); !refused || age > time.Since(probed) {
		t.Errorf("Refused: %v %v", refused, age)
	}
	if a.SinceKernelResponse("node2") < 0 || a.SinceKernelResponse("node3") >= 0 {
		t.Errorf("SinceKernelResponse = %v for a node that refused and %v for an unprobed node, want only the second to be negative", a.SinceKernelResponse("node2"), a.SinceKernelResponse("node3"))
	}
}

// TestListenLater checks that connections are refused until Listen is called, so that a daemon that is not
// ready looks like one that is still starting.
func TestListenLater(t *testing.T) {
	l := newTCPLab(t)
	a, b := l.peers["node1"], l.peers["node2"]
	b.Close()
	o := b.opts
	o.ListenLater = true
	m, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if refused, err := a.ProbeForRefusal(wait.Context(t, 5*time.Second), "node2"); !refused || err != nil {
		t.Errorf("Probe before Listen = %v, %v; want true, nil", refused, err)
	}
	m.Listen()
	if refused, err := a.ProbeForRefusal(wait.Context(t, 5*time.Second), "node2"); refused || err != nil {
		t.Errorf("Probe after Listen = %v, %v; want false, nil", refused, err)
	}
}

func TestHandshakesAreBounded(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, func(o *Options) { o.MaxStrangers = 2; o.HandshakeTimeout = 500 * time.Millisecond })
		a := l.peers["node1"]
		for range 6 { // These come from 127.0.0.1, which belongs to no peer.
			c, err := l.dial(t.Context(), l.addr("node1", 0))
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
		}
		wait.Until(t, 10*time.Second, "four closed, two timed out", func() bool { s := a.Stats(); return s.Busy == 4 && s.Failed == 2 })
		ln, err := a.ListenerFor(ALPNCall) // Peers can still connect.
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.peers["node2"].Dial(wait.Context(t, 5*time.Second), "node1", ALPNCall); err != nil {
			t.Error(err)
		}
		if _, err := ln.Accept(); err != nil {
			t.Error(err)
		}
	})
}

func TestAbsentAddressIsRetried(t *testing.T) {
	l := newTCPLab(t)
	id := newTestIdentity(t, l.ca, "node3")
	blocker, err := net.Listen("tcp", netip.AddrPortFrom(netip.MustParseAddr("127.78.0.3"), l.port).String())
	if err != nil {
		t.Fatal(err)
	}
	m, err := New(Options{Self: "node3", Identity: id, Port: l.port, Links: []Link{
		{Interface: "nosuch0", Addr: netip.MustParseAddr("127.78.1.3")}, {Interface: "lo", Addr: netip.MustParseAddr("127.78.0.3"), Bits: 24}}})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	wait.Until(t, 10*time.Second, "both links fail", func() bool {
		s := m.ListenErrors()
		return s["nosuch0"] != nil && s["nosuch0"] != errStarting && s["lo"] != nil && s["lo"] != errStarting
	})
	blocker.Close()
	m.RecheckNICs()
	wait.Until(t, 10*time.Second, "lo listens once it can", func() bool { return m.ListenErrors()["lo"] == nil })
	if m.ListenErrors()["nosuch0"] == nil {
		t.Error("a link whose interface does not exist is reported as listening")
	}
}

func TestCalls(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		a, b := l.peers["node1"], l.peers["node2"]
		var ran atomic.Int64
		block := make(chan struct{})
		srv, err := ServeCalls(b.Mesh, func(ctx context.Context, from ids.Node, method string, body []byte) ([]byte, error) {
			ran.Add(1)
			switch method {
			case "echo":
				return fmt.Appendf(nil, "%s %s", from, body), nil
			case "no":
				return nil, &RemoteError{"REFUSED_STALE", "not the newest"}
			case "wait":
				select {
				case <-block:
				case <-ctx.Done():
				}
				return nil, errors.New("waited")
			}
			return make([]byte, MaxBody+1), nil
		})
		if err != nil {
			t.Fatal(err)
		}
		defer srv.Close()
		c := NewCaller(a.Mesh)
		defer c.Close()
		for range 20 {
			if out, err := c.Call(wait.Context(t, 5*time.Second), "node2", "echo", []byte("hi")); err != nil || string(out) != "node1 hi" {
				t.Fatalf("%q %v", out, err)
			}
		}
		if n := a.Stats().Dialled; n != 1 {
			t.Errorf("got %d connections for 20 calls, want 1", n)
		}
		if out, err := c.CallIdempotent(wait.Context(t, 5*time.Second), "node2", "echo", []byte("hi")); err != nil || string(out) != "node1 hi" {
			t.Errorf("%q %v", out, err)
		}
		var re *RemoteError
		if _, err := c.Call(wait.Context(t, 5*time.Second), "node2", "no", nil); !errors.As(err, &re) || re.Code != "REFUSED_STALE" || re.Msg != "not the newest" {
			t.Errorf("got %v", err)
		}
		if _, err := c.Call(wait.Context(t, 5*time.Second), "node2", "big", nil); !errors.As(err, &re) || re.Code != CodeTooLarge {
			t.Errorf("got %v", err)
		}
		var ce *CallError
		if _, err := c.Call(wait.Context(t, 5*time.Second), "node2", "echo", make([]byte, MaxBody+1)); !errors.As(err, &ce) || ce.MayHaveRun {
			t.Errorf("an oversized call returned %v, want a CallError without MayHaveRun", err)
		}
		before := ran.Load()
		res := make(chan error, 1)
		go func() { _, err := c.Call(wait.Context(t, 5*time.Second), "node2", "wait", nil); res <- err }()
		wait.Until(t, 10*time.Second, "the call runs", func() bool { return ran.Load() > before })
		a.DropLink("node2", "a")
		a.DropLink("node2", "b")
		if err := <-res; !errors.As(err, &ce) || !ce.MayHaveRun {
			t.Errorf("dropped: %v", err)
		}
		close(block)
		if out, err := c.Call(wait.Context(t, 5*time.Second), "node2", "echo", nil); err != nil { // This call redials.
			t.Errorf("%q %v", out, err)
		}
		srv.Close()
		b.Close()
		// The first call may pick a pooled connection that is about to close, and then cannot tell whether it
		// was delivered.
		wait.Until(t, 10*time.Second, "calls know that they were not delivered", func() bool {
			_, err := c.Call(wait.Context(t, 5*time.Second), "node2", "echo", nil)
			return errors.As(err, &ce) && !ce.MayHaveRun
		})
	})
}

func TestJoin(t *testing.T) {
	l := newTCPLab(t)
	a := l.peers["node1"]
	srv, err := ServeJoin(a.Mesh, func(_ context.Context, remote netip.AddrPort, body []byte) ([]byte, error) {
		if string(body) == "bad" {
			return nil, &RemoteError{"REFUSED_TOKEN", "the join token has expired"}
		}
		return fmt.Appendf(nil, "welcome %s %s", remote.Addr(), body), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Close()
	tok, err := pki.NewToken(l.ca.Fingerprint(), time.Hour, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	unusedAddr := netip.AddrPortFrom(netip.MustParseAddr("127.78.9.9"), l.port)
	from := "127.0.0.1" // the source address that the kernel chooses on loopback
	if l.addr("node1", 0).Addr().Is6() {
		from = l.addr("node1", 0).Addr().String()
	}
	out, err := JoinCall(wait.Context(t, 5*time.Second), []netip.AddrPort{unusedAddr, l.addr("node1", 0)}, tok, []byte("me"), time.Time{})
	if err != nil || string(out) != "welcome "+from+" me" {
		t.Errorf("%q %v", out, err)
	}
	var re *RemoteError
	if _, err := JoinCall(wait.Context(t, 5*time.Second), []netip.AddrPort{l.addr("node1", 0)}, tok, []byte("bad"), time.Now()); !errors.As(err, &re) || re.Code != "REFUSED_TOKEN" {
		t.Errorf("got %v", err)
	}
	if _, err := JoinCall(wait.Context(t, 5*time.Second), []netip.AddrPort{unusedAddr}, tok, nil, time.Time{}); !errors.Is(err, ErrUnreachable) {
		t.Errorf("got %v", err)
	}
	wrong := tok
	wrong.CA[0] ^= 1
	if _, err := JoinCall(wait.Context(t, 5*time.Second), []netip.AddrPort{l.addr("node1", 0)}, wrong, nil, time.Now()); !errors.Is(err, pki.ErrWrongCluster) || !strings.Contains(err.Error(), "fingerprint") {
		t.Errorf("got %v", err)
	}
	web, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer web.Close()
	go func() {
		for c, err := web.Accept(); err == nil; c, err = web.Accept() {
			fmt.Fprint(c, "HTTP/1.0 400 Bad Request\r\n\r\n")
			c.Close()
		}
	}()
	at := web.Addr().(*net.TCPAddr).AddrPort()
	if _, err := JoinCall(wait.Context(t, 5*time.Second), []netip.AddrPort{at}, tok, nil, time.Time{}); !errors.Is(err, ErrNotPicket) {
		t.Errorf("got %v", err)
	}
}

func TestJoinRateIsLimited(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		srv, err := ServeJoin(l.peers["node1"].Mesh, func(context.Context, netip.AddrPort, []byte) ([]byte, error) { return nil, nil })
		if err != nil {
			t.Fatal(err)
		}
		defer srv.Close()
		busy := 0
		for range 30 {
			var re *RemoteError
			if _, err := l.join(wait.Context(t, 5*time.Second), "me"); errors.As(err, &re) && re.Code == CodeBusy {
				busy++
			}
		}
		if busy == 0 {
			t.Error("none of 30 concurrent joins was rate limited")
		}
	})
}
