//go:build integration

package check

import (
	"net/netip"
	"testing"
	"time"

	"github.com/mdlayher/packet"

	"github.com/picket-ha/picket/integration/testns"
	"github.com/picket-ha/picket/integration/wait"
)

// TestLateProberReadsItsReplies checks that a prober that was not scheduled until after its window still collects the reply.
// The reply would otherwise count for the next probe, which another node may answer.
func TestLateProberReadsItsReplies(t *testing.T) {
	node, observer := testns.New(t), testns.New(t)
	testns.Veth(t, node, "eth0", "10.0.0.1/24", observer, "eth0", "10.0.0.2/24")
	var p *NeighbourProber
	if err := observer.Do(func() (err error) {
		p, err = NewNeighbourProber("eth0", netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.1"), nil)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer p.conn.Close()
	wait.Until(t, 10*time.Second, "a reply is collected after the window has ended", func() bool {
		_, _ = p.conn.WriteTo(p.probe.request(), &packet.Addr{HardwareAddr: p.probe.destination()}) // The link may not be up yet.
		macs, err := p.collectReplies(time.Now().Add(-time.Second))
		return err == nil && len(macs) == 1
	})
}
