package sim

import (
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/resources"
)

// connectionPool is a pooler outside the cluster, through which clients reach a group.
type connectionPool struct {
	paused bool
	pauses int
	// busy makes a pause wait for a long transaction.
	busy bool
	// interrupted is set once a running resource has been stopped while clients could reach it.
	interrupted bool
}

// applyOp records the effect of an operation on the pool and its clients. running is set if the resource is running.
func (p *connectionPool) applyOp(a core.Run, running bool) {
	switch {
	case !a.Resource.PausesClients():
		p.interrupted = p.interrupted || a.Request.Op == resources.OpStop && running && !p.paused
	case a.Request.Op == resources.OpStart:
		p.paused = false
	case a.Request.Handover:
		p.paused = true
		p.pauses++
	}
}
