package mesh

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/internal/memnet"
	"github.com/picket-ha/picket/integration/wait"
)

// TestReplacedMachine checks that a machine's calls are no longer served after another machine has joined under
// its name, even if the peer applies the removal and the new admission in one step.
func TestReplacedMachine(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		var key atomic.Value
		key.Store("")
		l := newLab(t, network, func(o *Options) {
			if o.Self == "node1" {
				o.Admitted = func(_ ids.Node, hash string) bool { return hash == "" || key.Load() == "" || key.Load() == hash }
			}
		})
		s, err := ServeCalls(l.peers["node1"].Mesh,
			func(_ context.Context, from ids.Node, _ string, _ []byte) ([]byte, error) { return []byte(from), nil })
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		old := NewCaller(l.peers["node2"].Mesh)
		defer old.Close()
		if out, err := old.Call(wait.Context(t, 5*time.Second), "node1", "x", nil); err != nil || string(out) != "node2" {
			t.Fatalf("%q, %v", out, err)
		}
		key.Store(newTestIdentity(t, l.ca, "node2").KeyHash) // the new machine's key
		l.peers["node1"].SetPeers(l.peerLinks)
		if out, err := old.Call(wait.Context(t, 5*time.Second), "node1", "x", nil); err == nil {
			t.Errorf("a call from the replaced machine succeeded: %q", out)
		}
	})
}
