package cluster

import (
	"context"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Ask is the former name of [CallFunc].
//
// Deprecated: Use [CallFunc] instead.
type Ask = CallFunc

// AskLeader is the former name of [CallLeader].
//
// Deprecated: Use [CallLeader] instead.
func AskLeader(ctx context.Context, c Cluster, call CallFunc, method string, body []byte) ([]byte, ids.Node, error) {
	return CallLeader(ctx, c, call, method, body)
}

// AskAll is the former name of [CallAll].
//
// Deprecated: Use [CallAll] instead.
func AskAll(ctx context.Context, nodes []ids.Node, call CallFunc, method string, body []byte) []Reply {
	return CallAll(ctx, nodes, call, method, body)
}

// Others is the former name of [ReachableCandidates].
//
// Deprecated: Use [ReachableCandidates] instead.
func Others(s state.State, except ...ids.Node) []ids.Node { return ReachableCandidates(s, except...) }
