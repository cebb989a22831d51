package plan

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// baseRecoveryTime is how long a node has to be well before a group goes back there of itself that had to leave it, whatever for:
// a NIC or a machine that comes and goes moves a group once. After the second time it is twice that, and so on, until the
// node has been well for state.EvictionRetention.
const baseRecoveryTime = 10 * time.Second

// recoveryTime is how long a node has been well since a group had to leave it, and how long it has to be.
func (f Facts) recoveryTime(g *state.Group, n ids.Node) (healthyFor, required time.Duration) {
	l := g.EvictionFrom(n)
	if l == nil || l.Count == 0 {
		return 0, 0
	}
	x, _ := f.node(n)
	required = baseRecoveryTime
	for i := 1; i < l.Count && required < state.EvictionRetention; i++ {
		required *= 2
	}
	return min(x.Well, f.entryAge(l.Entry)), min(required, state.EvictionRetention)
}
