package replicas

import (
	"context"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// Looks is the former name of [Replicas.CollectProgress].
//
// Deprecated: Use [Replicas.CollectProgress] instead.
func (r *Replicas) Looks(ctx context.Context) map[ids.Node]map[ids.Resource]resources.ReplicaProgress {
	return r.CollectProgress(ctx)
}

// Changed is the former name of [Replicas.NotifyClusterChanged].
//
// Deprecated: Use [Replicas.NotifyClusterChanged] instead.
func (r *Replicas) Changed() { r.NotifyClusterChanged() }

// Follow is the former name of [Replicas.RunReconcilers].
//
// Deprecated: Use [Replicas.RunReconcilers] instead.
func (r *Replicas) Follow(ctx context.Context) error { return r.RunReconcilers(ctx) }

// Leave is the former name of [Replicas.StopForShutdown].
//
// Deprecated: Use [Replicas.StopForShutdown] instead.
func (r *Replicas) Leave(ctx context.Context) { r.StopForShutdown(ctx) }

// Answer is the former name of [Replicas.AnswerLocalQuery].
//
// Deprecated: Use [Replicas.AnswerLocalQuery] instead.
func (r *Replicas) Answer(ctx context.Context, id ids.Resource, args []string) (string, int, error) {
	return r.AnswerLocalQuery(ctx, id, args)
}

// Resource is the former name of [Replicas.OwnerResource].
//
// Deprecated: Use [Replicas.OwnerResource] instead.
func (r *Replicas) Resource(c state.ResourceConfig, name string) resources.Resource {
	return r.OwnerResource(c, name)
}
