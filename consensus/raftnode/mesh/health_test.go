package mesh

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/internal/memnet"
	"github.com/picket-ha/picket/integration/wait"
)

func tcpStateOf(m *Mesh, link string) TCP {
	for _, w := range m.Ways() {
		if w.Link == link {
			return w.TCP
		}
	}
	return "no such way"
}

func startWatch(t *testing.T, m *Mesh) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	c, done := NewCaller(m), make(chan struct{})
	go func() { defer close(done); c.RunLinkChecks(ctx, nil) }()
	t.Cleanup(func() { cancel(); <-done; c.Close() })
}

// TestUnresponsiveLinkIsRankedLast checks that Watch checks every link without involving the handler, and that
// a link whose connections are accepted but never answered is dialed last, regardless of heartbeats.
func TestUnresponsiveLinkIsRankedLast(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		a, b := l.peers["node1"], l.peers["node2"]
		srv, err := ServeCalls(b.Mesh, func(context.Context, ids.Node, string, []byte) ([]byte, error) {
			t.Error("a link health check reached the call handler")
			return nil, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		startWatch(t, a.Mesh)
		wait.Until(t, 10*time.Second, "both links work", func() bool { return tcpStateOf(a.Mesh, "a") == TCPOK && tcpStateOf(a.Mesh, "b") == TCPOK })
		if links, alive := a.LinksTo("node2"); links[0] != "a" || alive != 2 {
			t.Errorf("got links %v with %d alive, want a first and 2 alive", links, alive)
		}
		srv.Close()
		b.Close()
		unresponsive, err := l.listen(l.addr("node2", 0)) // The kernel accepts connections, but nothing responds.
		if err != nil {
			t.Fatal(err)
		}
		a.CheckSoon("node2", "a")
		a.CheckSoon("node2", "b")
		wait.Until(t, 10*time.Second, "a is tried last and b refuses", func() bool {
			links, _ := a.LinksTo("node2")
			return links[0] == "b" && tcpStateOf(a.Mesh, "b") == TCPRefused
		})
		if got := tcpStateOf(a.Mesh, "a"); got != TCPOK {
			t.Errorf("link a is %s, want TCPOK because the peer's kernel acknowledges all packets", got)
		}
		if links, alive := a.LinksTo("node2"); !slices.Equal(links, []string{"b", "a"}) || alive != 1 {
			t.Errorf("got links %v with %d alive, want the unresponsive link last and 1 alive", links, alive)
		}
		unresponsive.Close()
		wait.Until(t, 10*time.Second, "a refuses too, which is no fault of the wire", func() bool { return tcpStateOf(a.Mesh, "a") == TCPRefused })
		if links, alive := a.LinksTo("node2"); links[0] != "a" || alive != 2 {
			t.Errorf("got links %v with %d alive, want a first and 2 alive", links, alive)
		}
	})
}

// TestConnectionTimeoutDemotesLink checks that a kernel timeout on an open connection demotes its link
// immediately, and that a successful check restores it.
func TestConnectionTimeoutDemotesLink(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		a, b := l.peers["node1"], l.peers["node2"]
		a.demoteLinkOnTimeout("node2", "a", net.ErrClosed)
		if tcpStateOf(a.Mesh, "a") != TCPUnknown {
			t.Error("a connection error other than a timeout counted as a link failure")
		}
		a.demoteLinkOnTimeout("node2", "a", &net.OpError{Op: "read", Err: syscall.ETIMEDOUT})
		if links, alive := a.LinksTo("node2"); links[0] != "b" || alive != 1 || tcpStateOf(a.Mesh, "a") != TCPUnknown {
			t.Errorf("after a timeout: got paths %v and links %v, want b first, 1 alive and a in state TCPUnknown", a.Ways(), links)
		}
		srv, err := ServeCalls(b.Mesh, func(context.Context, ids.Node, string, []byte) ([]byte, error) { return nil, nil })
		if err != nil {
			t.Fatal(err)
		}
		defer srv.Close()
		startWatch(t, a.Mesh)
		wait.Until(t, 10*time.Second, "a check clears it", func() bool { links, _ := a.LinksTo("node2"); return links[0] == "a" })
	})
}

// TestStuckPathDropsConnections checks that connections over a link that loses large packets are closed, so
// that the next large packet takes another link. If there is no other link, they stay open, because small
// packets still get through.
func TestStuckPathDropsConnections(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		a, b := l.peers["node1"], l.peers["node2"]
		ln, err := b.ListenerFor(ALPNRaft)
		if err != nil {
			t.Fatal(err)
		}
		open := func(link string) chan error {
			c, err := a.Dial(wait.Context(t, 5*time.Second), "node2", ALPNRaft)
			if err != nil || linkOf(t, c) != link {
				t.Fatalf("Dial did not connect over link %s: %v", link, err)
			}
			in, err := ln.Accept()
			if err != nil {
				t.Fatal(err)
			}
			ended := make(chan error, 1)
			go func() { _, err := in.Read(make([]byte, 1)); ended <- err }()
			return ended
		}
		stuck := func(i int) {
			p := a.sortedPaths("node2")[i]
			for range failureThreshold {
				if a.recordCheck(p, TCPStuck) {
					a.closeConnsIfStuck(p)
				}
			}
		}
		first := open("a")
		stuck(0)
		select {
		case <-first:
		case <-wait.Context(t, 5*time.Second).Done():
			t.Error("the connection stayed open on a link that drops large packets")
		}
		second := open("b")
		stuck(1)
		select {
		case <-second:
			t.Error("the connection on the last remaining link was closed")
		case <-time.After(100 * time.Millisecond):
		}
	})
}

// TestFailureThreshold checks that a path's state changes after two consecutive failed checks, but not after
// one.
func TestFailureThreshold(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		a := l.peers["node1"].Mesh
		p := a.sortedPaths("node2")[0]
		for i, c := range []struct {
			is   TCP
			want TCP
		}{{TCPOK, TCPOK}, {TCPBlocked, TCPOK}, {TCPOK, TCPOK}, {TCPStuck, TCPOK}, {TCPBlocked, TCPBlocked}, {TCPStuck, TCPStuck}, {TCPOK, TCPOK}, {TCPUnknown, TCPOK}, {TCPUnknown, TCPOK}} {
			a.recordCheck(p, c.is)
			if got := tcpStateOf(a, p.link); got != c.want {
				t.Errorf("step %d: got state %q, want %q", i, got, c.want)
			}
		}
		if a.recordCheck(path{peer: "node9"}, TCPOK) || time.Since(a.Ways()[0].OK) > time.Minute {
			t.Error("a check of an unknown peer was recorded, or a successful check has no timestamp")
		}
	})
}

// TestBusyPeerDelaysSecondHandshake checks that the second link is not dialed for a second while the peer's
// kernel acknowledges data and only its daemon is slow. The daemon would be just as slow on the other link.
func TestBusyPeerDelaysSecondHandshake(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		a := l.peers["node1"]
		l.peers["node2"].Close()
		secondLinkDialled := make(chan time.Time, 8)
		for i := range 2 {
			unresponsive, err := l.listen(l.addr("node2", i))
			if err != nil {
				t.Fatal(err)
			}
			defer unresponsive.Close()
			go func() {
				for {
					c, err := unresponsive.Accept()
					if err != nil {
						return
					}
					defer c.Close()
					if i == 1 {
						secondLinkDialled <- time.Now()
					}
				}
			}()
		}
		for name, dial := range map[string]func(context.Context) error{
			"Dial": func(ctx context.Context) error {
				c, err := a.Dial(ctx, "node2", ALPNRaft)
				if err == nil {
					c.Close()
				}
				return err
			},
			"CallIdempotent": func(ctx context.Context) error {
				c := NewCaller(a.Mesh)
				defer c.Close()
				_, err := c.CallIdempotent(ctx, "node2", "x", nil)
				return err
			},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 2*maxHeadStart)
			began := time.Now()
			if dial(ctx) == nil {
				t.Errorf("%s: dialing an unresponsive peer succeeded", name)
			}
			cancel()
			select {
			case at := <-secondLinkDialled:
				if d := at.Sub(began); d < maxHeadStart*9/10 {
					t.Errorf("%s: the second link was dialed after %v, want about maxHeadStart or later", name, d)
				}
			default:
				t.Errorf("%s: the second link is never tried", name)
			}
		}
	})
}

// blackhole makes connects to an address go unanswered, as behind a firewall that drops packets. On real
// sockets, it listens without accepting and fills the accept queue, after which the kernel stops responding.
func (l *lab) blackhole(t *testing.T, at netip.AddrPort) {
	t.Helper()
	if l.net != nil {
		l.net.Cut(at.Addr())
		return
	}
	family, sock := syscall.AF_INET, syscall.Sockaddr(nil)
	if at.Addr().Is4() {
		sock = &syscall.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())}
	} else {
		family, sock = syscall.AF_INET6, &syscall.SockaddrInet6{Addr: at.Addr().As16(), Port: int(at.Port())}
	}
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { syscall.Close(fd) })
	_ = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	if err := errors.Join(syscall.Bind(fd, sock), syscall.Listen(fd, 0)); err != nil {
		t.Fatal(err)
	}
	for range 8 {
		c, err := net.DialTimeout("tcp", at.String(), 100*time.Millisecond)
		if err != nil {
			return
		}
		t.Cleanup(func() { c.Close() })
	}
	t.Fatal("the listen backlog never filled up")
}

// TestBlockedWhileOthersDial checks that a link that drops all connects is reported as blocked even while other
// calls use it. A check that starts during another call's dial waits for that dial, and has little time left
// for its own.
func TestBlockedWhileOthersDial(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		a := l.peers["node1"]
		l.peers["node2"].Close()
		l.blackhole(t, l.addr("node2", 0))
		c := NewCaller(a.Mesh)
		defer c.Close()
		p := a.sortedPaths("node2")[0]
		for i := range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			other := make(chan error, 1)
			go func() { _, err := c.call(ctx, "node2", "node2:1000", "x", nil); other <- err }()
			time.Sleep(time.Duration(i) * 300 * time.Millisecond)
			if is := c.checkPath(t.Context(), p); is != TCPBlocked {
				t.Errorf("%d ms after a concurrent dial began: got state %q, want TCPBlocked", 300*i, is)
			}
			cancel()
			<-other
		}
	})
}

// TestCheckRequestedDuringCheck checks that the result of a check does not cancel a later request for another.
func TestCheckRequestedDuringCheck(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		a := newLab(t, network, nil).peers["node1"]
		a.claimDueChecks(time.Now())
		running := a.claimDueChecks(time.Now().Add(2 * firstCheckDelay))
		a.CheckSoon("node2", "a")
		for _, p := range running {
			a.recordCheck(p, TCPOK)
		}
		if due := a.claimDueChecks(time.Now()); len(running) != 2 || len(due) != 1 || due[0].link != "a" {
			t.Errorf("after the checks %v, the checks %v are due, want only link a", running, due)
		}
	})
}
