package raftnode

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/integration/wait"
)

// TestSilentLinkFailureInVirtualTime checks that the default profile survives the silent loss of either of the leader's links
// without an election. TestSilentLinkFailure does the same with the kernel's TCP.
func TestSilentLinkFailureInVirtualTime(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 2)
		testSilentLinkFailure(t, c, c.net, []int{0, 1, 0, 1}, 3*time.Second)
	})
}

// A packetDropper drops packets silently, without a reset or an error.
type packetDropper interface {
	// Cut drops every packet from or to an address.
	Cut(netip.Addr)
	// Restore ends all cuts.
	Restore()
}

// testSilentLinkFailure cuts the given links of the leader in turn. The heartbeat detector reports a cut only after a second,
// so the transport itself must keep the leadership and commit every entry within the limit.
func testSilentLinkFailure(t *testing.T, c *cluster, network packetDropper, links []int, limit time.Duration) {
	c.bootstrap()
	lead := c.waitForLeader()
	term := lead.node.Term()
	total := 0
	for round, link := range links {
		network.Cut(lead.addrs[link])
		cutAt, worst := time.Now(), time.Duration(0)
		n := 0
		for ; time.Since(cutAt) < 3*time.Second || n < 10; n++ {
			if time.Since(cutAt) > time.Second { // By now, the heartbeat detector would have reported the link as dead.
				for _, m := range c.members {
					m.setRank(linkNames[link], mesh.RankDead)
				}
			}
			start := time.Now()
			if _, _, err := lead.node.Propose(wait.Context(t, limit), fmt.Appendf(nil, "%d-%d", round, n)); err != nil {
				t.Fatalf("round %d: Propose failed %v after the link was cut: %v", round, time.Since(cutAt), err)
			}
			worst = max(worst, time.Since(start))
			time.Sleep(50 * time.Millisecond) // Each entry costs several real fsyncs.
		}
		total += n
		t.Logf("cut %s: %d entries, the slowest took %v", linkNames[link], n, worst)
		if !lead.node.IsLeader() || lead.node.Term() != term {
			t.Fatalf("round %d: leadership changed: term %d, was %d", round, lead.node.Term(), term)
		}
		network.Restore()
		for _, m := range c.members {
			m.setRank(linkNames[link], mesh.RankUp)
		}
	}
	c.waitForAgreement(total)
}
