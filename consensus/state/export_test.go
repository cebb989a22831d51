package state

import (
	"github.com/picket-ha/picket/consensus/ids"
)

// StopsClonesOn reports whether the drain keeps the clones on node n stopped. A node that has returned starts
// them again, because the lock is not released until they are ready.
func (d Drain) StopsClonesOn(n ids.Node) bool { return d.Excludes(n) && !d.Returned }
