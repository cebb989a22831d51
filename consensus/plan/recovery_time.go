package plan

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// baseRecoveryTime is how long a node must be healthy before a group that had to leave it, for any reason,
// returns automatically. This keeps a flapping NIC or machine from moving a group repeatedly. The time doubles
// with each further eviction, and resets once the node has been healthy for state.EvictionRetention.
const baseRecoveryTime = 10 * time.Second

// healthyTimeSinceEviction returns how long node n has been healthy since group g had to leave it, and how long it must be
// before the group returns. Both are 0 if no eviction is recorded.
func (f Facts) healthyTimeSinceEviction(g *state.Group, n ids.Node) (healthyFor, required time.Duration) {
	l := g.EvictionFrom(n)
	if l == nil || l.Count == 0 {
		return 0, 0
	}
	x, _ := f.node(n)
	required = baseRecoveryTime
	for i := 1; i < l.Count && required < state.EvictionRetention; i++ {
		required *= 2
	}
	return min(x.Well, f.pendingExpiryAge(l.Entry)), min(required, state.EvictionRetention)
}
