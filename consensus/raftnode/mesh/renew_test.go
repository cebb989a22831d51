package mesh

import (
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/internal/memnet"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/integration/wait"
)

// TestRenewedIdentity checks that existing connections survive a certificate renewal, that later handshakes
// present the new certificate, and that a peer with an older certificate is still accepted.
func TestRenewedIdentity(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		a, b := l.peers["node1"], l.peers["node2"]
		ln, err := b.ListenerFor(ALPNRaft)
		if err != nil {
			t.Fatal(err)
		}
		pair := func() (out, in net.Conn) {
			t.Helper()
			c, err := a.Dial(wait.Context(t, 5*time.Second), "node2", ALPNRaft)
			if err != nil {
				t.Fatal(err)
			}
			if in, err = ln.Accept(); err != nil {
				t.Fatal(err)
			}
			return c, in
		}
		checkCarriesData := func(out, in net.Conn) {
			t.Helper()
			buf := make([]byte, 4)
			if _, err := out.Write([]byte("ping")); err != nil {
				t.Fatal(err)
			}
			if _, err := in.Read(buf); err != nil || string(buf) != "ping" {
				t.Fatalf("read %q: %v", buf, err)
			}
		}
		peerKeyHash := func(c net.Conn) string {
			return pki.KeyHash(c.(*Conn).Conn.(*tls.Conn).ConnectionState().PeerCertificates[0])
		}
		out, in := pair()
		old := peerKeyHash(out)
		next := newTestIdentity(t, l.ca, "node2") // A different key makes the two certificates distinguishable.
		if err := b.SetIdentity(next); err != nil {
			t.Fatal(err)
		}
		checkCarriesData(out, in)
		out2, in2 := pair()
		checkCarriesData(out2, in2)
		if got := peerKeyHash(out2); got != next.KeyHash || got == old {
			t.Error("a new connection does not present the renewed certificate")
		}
		checkCarriesData(out, in)
		if d := b.Stats().Dropped + a.Stats().Dropped; d != 0 {
			t.Errorf("%d connections were dropped", d)
		}
		other, err := pki.NewClusterCA("lab", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range []*pki.Identity{newTestIdentity(t, l.ca, "node1"), newTestIdentity(t, other, "node2")} {
			if b.SetIdentity(id) == nil {
				t.Error("SetIdentity accepted a certificate of another node or another cluster")
			}
		}
	})
}

// TestSameNameWithOtherKeyIsRejected checks that a valid certificate with the right name but another key is
// rejected in both directions.
func TestSameNameWithOtherKeyIsRejected(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		var key atomic.Value
		key.Store("")
		l := newLab(t, network, func(o *Options) {
			if o.Self == "node1" {
				o.Admitted = func(_ ids.Node, hash string) bool { return hash == "" || key.Load() == "" || key.Load() == hash }
			}
		})
		a, b := l.peers["node1"], l.peers["node2"]
		for _, p := range []*testNode{a, b} {
			if _, err := p.ListenerFor(ALPNCall); err != nil {
				t.Fatal(err)
			}
		}
		key.Store(b.id.KeyHash)
		if c, err := a.Dial(wait.Context(t, 5*time.Second), "node2", ALPNCall); err != nil {
			t.Fatalf("dialing the admitted machine failed: %v", err)
		} else {
			c.Close()
		}
		key.Store(newTestIdentity(t, l.ca, "node2").KeyHash)
		if _, err := a.Dial(wait.Context(t, 5*time.Second), "node2", ALPNCall); !errors.Is(err, ErrNotAdmitted) {
			t.Errorf("dialing another machine with the same name returned %v, want ErrNotAdmitted", err)
		}
		before := a.Stats()
		c, err := b.Dial(wait.Context(t, 5*time.Second), "node1", ALPNCall)
		if err == nil { // In TLS 1.3, a client learns of a rejection only when it reads.
			defer c.Close()
			_ = c.SetReadDeadline(time.Now().Add(2 * time.Second))
			if _, err = c.Read(make([]byte, 1)); err == nil {
				t.Error("a connection from another machine with the same name was accepted")
			}
		}
		wait.Until(t, 10*time.Second, "the refusal is counted", func() bool { return a.Stats().Failed > before.Failed })
	})
}
