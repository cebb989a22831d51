package mesh

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/internal/memnet"
	"github.com/picket-ha/picket/integration/wait"
)

// TestCallsShareAConnection checks that concurrent calls, including canceled ones, need only one handshake in
// total.
func TestCallsShareAConnection(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		a, b := l.peers["node1"], l.peers["node2"]
		srv, err := ServeCalls(b.Mesh, func(ctx context.Context, _ ids.Node, method string, _ []byte) ([]byte, error) {
			if method == "wait" {
				<-ctx.Done()
			}
			return nil, ctx.Err()
		})
		if err != nil {
			t.Fatal(err)
		}
		defer srv.Close()
		c := NewCaller(a.Mesh)
		defer c.Close()
		var all sync.WaitGroup
		for i := range 16 {
			all.Go(func() {
				ctx, method := wait.Context(t, 5*time.Second), "quick"
				if i%2 == 0 {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, 100*time.Millisecond)
					defer cancel()
					method = "wait"
				}
				if _, err := c.Call(ctx, "node2", method, nil); (err == nil) != (method == "quick") {
					t.Errorf("%s: %v", method, err)
				}
			})
		}
		all.Wait()
		if c.http.IdleConnTimeout != 0 {
			t.Error("IdleConnTimeout is set, so net/http opens a new connection whenever it elapses, even if one is in use")
		}
		if n := a.Stats().Dialled; n != 1 {
			t.Errorf("%d connections", n)
		}
	})
}

// TestCallsAfterLostConnections checks that calls succeed again after connections are dropped at arbitrary
// points during concurrent calls.
func TestCallsAfterLostConnections(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, nil)
		a, b := l.peers["node1"], l.peers["node2"]
		srv, err := ServeCalls(b.Mesh, func(context.Context, ids.Node, string, []byte) ([]byte, error) { return nil, nil })
		if err != nil {
			t.Fatal(err)
		}
		defer srv.Close()
		c := NewCaller(a.Mesh)
		defer c.Close()
		for i := range 100 {
			var all sync.WaitGroup
			for range 4 {
				all.Go(func() { _, _ = c.Call(wait.Context(t, 5*time.Second), "node2", "quick", nil) })
				all.Go(func() { _, _ = c.CallIdempotent(wait.Context(t, 5*time.Second), "node2", "quick", nil) })
			}
			time.Sleep(time.Duration(i%20) * 250 * time.Microsecond)
			side := []*testNode{a, b}[i%2]
			for _, link := range []string{"a", "b"} {
				side.DropLink(map[*testNode]ids.Node{a: "node2", b: "node1"}[side], link)
			}
			all.Wait()
			if _, err := c.Call(wait.Context(t, 5*time.Second), "node2", "quick", nil); err != nil {
				// The other side's reset may still have been in flight.
				if _, err = c.Call(wait.Context(t, 5*time.Second), "node2", "quick", nil); err != nil {
					t.Fatalf("round %d: %v", i, err)
				}
			}
		}
	})
}

// TestRejectedNodeMayOnlyCallAskMethod checks that a node that is not admitted can call AskMethod, but can
// neither call another method nor open a Raft connection.
func TestRejectedNodeMayOnlyCallAskMethod(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		l := newLab(t, network, func(o *Options) {
			if o.Self == "node2" {
				o.Admitted = func(ids.Node, string) bool { return false }
				o.MayAsk, o.AskMethod = func(ids.Node, string) bool { return true }, "why"
			}
		})
		a, b := l.peers["node1"], l.peers["node2"]
		srv, err := ServeCalls(b.Mesh, func(context.Context, ids.Node, string, []byte) ([]byte, error) { return []byte("because"), nil })
		if err != nil {
			t.Fatal(err)
		}
		defer srv.Close()
		c := NewCaller(a.Mesh)
		defer c.Close()
		if out, err := c.Call(t.Context(), "node2", "why", nil); err != nil || string(out) != "because" {
			t.Errorf("the permitted call returned %q, %v", out, err)
		}
		if out, err := c.Call(t.Context(), "node2", "other", nil); err == nil {
			t.Errorf("another call returned %q", out)
		}
		raft, err := b.ListenerFor(ALPNRaft)
		if err != nil {
			t.Fatal(err)
		}
		defer raft.Close()
		go func() {
			if conn, err := raft.Accept(); err == nil {
				_, _ = conn.Write([]byte{1})
			}
		}()
		conn, err := a.Dial(t.Context(), "node2", ALPNRaft)
		if err == nil { // In TLS 1.3, a client learns of a rejection only when it reads.
			defer conn.Close()
			_, err = conn.Read(make([]byte, 1))
		}
		if err == nil {
			t.Error("a Raft connection was accepted")
		}
	})
}
