package mesh

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/internal/memnet"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
)

// TestCallAddress checks that the certificate decides who has answered at an address, and that only an admitted node
// receives the request.
func TestCallAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, memnet.New(), func(o *Options) {
			o.Admitted = func(n ids.Node, _ string) bool { return n != "removed" }
		})
		otherCA, err := pki.NewClusterCA("other", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		var requests atomic.Int32
		start := func(id *pki.Identity, host int) netip.Addr {
			addr, bits := linkAddr(0, host)
			m, err := New(Options{Self: id.Node, Identity: id, Network: l.net, Links: []Link{{Interface: "lo", Addr: addr, Bits: bits}}})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { m.Close() })
			srv, err := ServeCalls(m, func(_ context.Context, from ids.Node, _ string, _ []byte) ([]byte, error) {
				requests.Add(1)
				return []byte(from), nil
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { srv.Close() })
			synctest.Wait()
			return addr
		}
		caller := NewCaller(l.peers["node1"].Mesh)
		defer caller.Close()

		for at, want := range map[netip.Addr]error{
			start(newTestIdentity(t, otherCA, "node2"), 11): pki.ErrWrongCluster,
			start(newTestIdentity(t, l.ca, "removed"), 12):  ErrNotAdmitted,
			start(newTestIdentity(t, l.ca, "node1"), 13):    pki.ErrWrongName,
		} {
			if name, _, err := caller.CallAddress(t.Context(), at, "hello", nil); name != "" || !errors.Is(err, want) {
				t.Errorf("%s: node %q, error %v, want %v", at, name, err, want)
			}
		}
		if n := requests.Load(); n != 0 {
			t.Errorf("%d requests reached machines that are not peers", n)
		}

		name, reply, err := caller.CallAddress(t.Context(), start(newTestIdentity(t, l.ca, "node3"), 14), "hello", nil)
		if name != "node3" || string(reply) != "node1" || err != nil {
			t.Errorf("node %q, reply %q, error %v", name, reply, err)
		}
		if l.peers["node1"].hasConn(path{peer: "node3", link: "a"}, ALPNCall) {
			t.Error("the connection is still open")
		}
	})
}
