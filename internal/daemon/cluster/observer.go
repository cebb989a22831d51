package cluster

import (
	"context"

	"github.com/picket-ha/picket/consensus/core"
)

// Observer provides this node's current view of the cluster. *status.Observer implements it.
type Observer interface {
	View(context.Context) (core.View, error)
}
