package shadow

import (
	"context"

	"github.com/picket-ha/picket/cmd/picket/machine"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kinds"
)

// Inspector examines cluster files for a node of a shadow cluster.
type Inspector struct{ *machine.Inspector }

// Examine finds no obstacle for what already runs here. Other obstacles do not hinder an apply, since nothing is
// started; they have to be removed before picket takes over. A script is only asked for its status.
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
