package udp

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/integration/wait"
)

// TestOffPath checks that heartbeats from an interface of a peer that this node does not know of
// are passed to OnOffPath and create no link.
func TestOffPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := startPair(t, "0.17", 50*time.Millisecond)
		wait.Until(t, waitTimeout, "b is heard", func() bool { return a.peer("b").Up == 1 })
		a.setPeers(t, Peer{Name: "b", Links: []Link{{Interface: "eth9", Addr: netip.MustParseAddr("192.0.2.2")}}})
		newest := func() uint64 {
			a.mu.Lock()
			defer a.mu.Unlock()
			if len(a.offPath) == 0 {
				return 0
			}
			return a.offPath[len(a.offPath)-1].Seq
		}
		wait.Until(t, waitTimeout, "b is told of", func() bool { return newest() > 0 })
		before := newest()
		wait.Until(t, waitTimeout, "b is told of again", func() bool { return newest() > before })
		if a.peer("b").Total != 0 || a.Counters().DroppedFor(wire.Unknown) == 0 {
			t.Errorf("a has %d links to b, want 0 and b's packets dropped as unknown", a.peer("b").Total)
		}
	})
}
