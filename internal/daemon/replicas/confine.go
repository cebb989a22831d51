package replicas

import (
	"context"
	"errors"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// Confine implements resources.Confiner.
func (o ownerResource) Confine(ctx context.Context) (string, error) {
	return o.withConfiner(ctx, resources.Confiner.Confine)
}

// Escape implements resources.Confiner.
func (o ownerResource) Escape(ctx context.Context) (string, error) {
	return o.withConfiner(ctx, resources.Confiner.Escape)
}

func (o ownerResource) withConfiner(ctx context.Context, call func(resources.Confiner, context.Context) (string, error)) (out string, err error) {
	err = o.withReplica(ctx, func(x resources.Replica) error {
		c, ok := x.(resources.Confiner)
		if !ok {
			return errors.New("this type of replica has no cgroup")
		}
		out, err = call(c, ctx)
		return err
	})
	return out, err
}

// ClientPort returns the TCP port of this node's replica of a resource, or 0. It never waits for the replica.
func (r *Replicas) ClientPort(id ids.Resource) uint16 {
	if s, ok := r.ensureReconciler(id).snapshot().Replica.(resources.ClientServer); ok {
		return s.ClientPort()
	}
	return 0
}
