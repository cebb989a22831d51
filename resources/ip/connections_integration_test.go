//go:build integration

package ip

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"
)

// waitingClient is a connection to a virtual IP on the first node of a lab, whose server does not answer.
type waitingClient struct {
	*lab
	opt            Options
	address        *Address
	client, server net.Conn
}

// forEachFamily runs test for IPv4, for IPv4 on an IPv6 socket, and for IPv6.
func forEachFamily(t *testing.T, test func(*testing.T, waitingClient)) {
	forEachFamilyFrom(t, func(l *lab) *testNode { return l.client }, test)
}

func forEachFamilyFrom(t *testing.T, client func(*lab) *testNode, test func(*testing.T, waitingClient)) {
	for _, c := range [][2]string{{"tcp4", "192.168.60.200/24"}, {"tcp", "192.168.60.200/24"}, {"tcp6", "fd00:60::200/64"}} {
		t.Run(c[0], func(t *testing.T) {
			w := waitingClient{lab: newLab6(t), opt: Options{Prefix: netip.MustParsePrefix(c[1])}}
			w.address = w.n1.newAddress(w.opt)
			w.n1.must(w.address.Start(t.Context(), 1, false))
			var l net.Listener
			w.n1.runInside(func() (err error) { l, err = net.Listen(c[0], ":5432"); return err })
			defer l.Close()
			client(w.lab).runInside(func() (err error) {
				w.client, err = (&net.Dialer{KeepAlive: -1}).Dial("tcp", netip.AddrPortFrom(w.opt.Prefix.Addr(), 5432).String())
				return err
			})
			defer w.client.Close()
			var err error
			w.server, err = l.Accept()
			w.n1.must(err)
			defer w.server.Close()
			test(t, w)
		})
	}
}

func read(c net.Conn, limit time.Duration) error {
	_ = c.SetReadDeadline(time.Now().Add(limit)) // A failure shows in the read.
	_, err := c.Read(make([]byte, 1))
	return err
}

func (r *testNode) openClients() *Clients {
	c := new(Clients)
	r.runInside(c.Open)
	r.t.Cleanup(func() { r.must(c.Close()) })
	return c
}

// wakeUntilReset calls Wake as the daemon does, and reports whether the client is reset.
func (w waitingClient) wakeUntilReset(c *Clients) bool {
	for range wakeRounds {
		w.n1.must(c.Wake())
		if err := read(w.client, 600*time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
			return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.ECONNABORTED) // The latter if it is on the same node.
		}
	}
	return false
}

func TestLeaveResetsConnections(t *testing.T) {
	forEachFamily(t, func(t *testing.T, w waitingClient) {
		w.n1.must(w.address.Leave(t.Context()))
		if err := read(w.server, time.Minute); !errors.Is(err, syscall.ECONNABORTED) {
			t.Errorf("the server's read: %v", err)
		}
		// On a busy machine, the address may go before the reset. The next node then tells the client.
		w.address.background.Wait()
		list, err := w.n1.openClients().List()
		if err != nil || len(list) != 1 {
			t.Fatalf("the departed connections are %v; error %v", list, err)
		}
		next := w.n2.openClients()
		if err := read(w.client, time.Second); !errors.Is(err, syscall.ECONNRESET) {
			next.Learn("node1", list)
			if w.n2.must(w.n2.newAddress(w.opt).Start(t.Context(), 2, false)); !w.wakeUntilReset(next) {
				t.Error("the client still waits")
			}
			t.Logf("the client was not reset by the first node: %v", err)
		}
	})
}

func TestFailoverWakesClients(t *testing.T) {
	test := func(t *testing.T, w waitingClient) {
		list, err := w.n1.openClients().List()
		w.n1.must(err)
		next := w.n2.openClients()
		next.Learn("node1", list)
		w.sw.down("p1")
		w.n2.must(w.n2.newAddress(w.opt).Start(t.Context(), 2, false))
		if !w.wakeUntilReset(next) {
			t.Errorf("the client of %v still waits", list)
		}
	}
	t.Run("other machine", func(t *testing.T) { forEachFamily(t, test) })
	t.Run("next node", func(t *testing.T) {
		forEachFamilyFrom(t, func(l *lab) *testNode { l.n2.addAddr("eth0", "192.168.60.12/24", ""); return l.n2 }, test)
	})
}

// TestRestartKeepsConnections also checks that waking a client does not harm a connection that works.
func TestRestartKeepsConnections(t *testing.T) {
	forEachFamily(t, func(t *testing.T, w waitingClient) {
		c := w.n1.openClients()
		list, err := c.List()
		w.n1.must(err)
		c.Learn("node2", list)
		w.n1.must(w.address.Stop(t.Context()))
		w.n1.must(w.address.Start(t.Context(), 1, false))
		w.n1.must(c.Wake())
		_, err = w.server.Write([]byte("x"))
		if err = errors.Join(err, read(w.client, time.Minute)); err != nil || len(list) != 1 {
			t.Errorf("connections %v: %v", list, err)
		}
	})
}
