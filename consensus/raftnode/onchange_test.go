package raftnode

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/wait"
)

// TestOnChange checks that a caller that reads the leader only in the OnChange callback learns the new leader
// and term after an election.
func TestOnChange(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		type known struct {
			leader ids.Node
			term   uint64
		}
		c := newCluster(t, 3, 1)
		c.bootstrap()
		old := c.waitForLeader()
		newest := map[*member]*atomic.Pointer[known]{}
		for _, m := range c.members {
			p, n := new(atomic.Pointer[known]), m.node
			n.OnChange(func() {
				l, term := n.Leader()
				p.Store(&known{l, term})
			})
			newest[m] = p
		}
		c.stop(old)
		wait.Until(t, 15*time.Second, "both that are left know of a new leader", func() bool {
			for _, m := range c.members {
				if m == old {
					continue
				}
				k := newest[m].Load()
				if l, term := m.node.Leader(); k == nil || l == "" || l == old.name || *k != (known{l, term}) {
					return false
				}
			}
			return true
		})
	})
}
