package shadow

import (
	"context"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/machine"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kinds"
)

// Inspector checks whether a shadow node meets the requirements of a cluster configuration.
type Inspector struct{ *machine.Inspector }

// Examine returns what would prevent the resource from starting on this node, or nil. It returns nil for a
// resource that is already running here. For a script, it runs only the status check.
//
// An obstacle is never marked as Sure, so it does not block applying the configuration, because shadow mode
// starts nothing. It must still be removed before picket takes over the services.
func (e Inspector) Examine(ctx context.Context, c state.ResourceConfig) *resources.Obstacle {
	running, err := e.Running(ctx, c)
	if k, _ := kinds.Lookup(c.Kind()); running || k.Programs && ctx.Err() != nil {
		return nil
	}
	if c.Script != nil {
		if err == nil {
			return nil
		}
		return &resources.Obstacle{Text: err.Error()}
	}
	o := e.Inspector.Examine(ctx, c)
	if o != nil {
		o.Sure = false
	}
	return o
}
