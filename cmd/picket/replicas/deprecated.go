package replicas

import (
	"context"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// Looks is the former name of [Replicas.CollectProgress].
//
// Deprecated: Use [Replicas.CollectProgress] instead.
func (r *Replicas) Looks(ctx context.Context) map[ids.Node]map[ids.Resource]resources.ReplicaProgress {
	return r.CollectProgress(ctx)
}
