package cluster

import (
	"context"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Cluster gives a package of the daemon access to the Raft log and to the other nodes. A package that needs
// fewer methods should declare a smaller interface of its own.
type Cluster interface {
	// Self returns the name of this node.
	Self() ids.Node
	// State returns the latest state that this node has applied. The returned state is never modified in place.
	State() state.State
	// Leader returns the leader as far as this node knows, or "" if it knows none.
	Leader() ids.Node
	// Leads reports whether this node is the leader.
	Leads() bool
	// Propose appends a command to the Raft log and returns its index. This node must be the leader. If the
	// state machine refuses the command or the proposal fails, the error is a *control.Error.
	Propose(ctx context.Context, cmd state.Command) (uint64, error)
	// ProposeOnce is like Propose for an operator's command. The state machine refuses an id that it has already
	// executed. An empty id disables this check.
	ProposeOnce(ctx context.Context, id string, cmd state.Command) (uint64, error)
	// CatchUp waits until State reflects every entry that was committed before the call. It returns NoLeaderError if
	// this node is not the leader.
	CatchUp(ctx context.Context) error
	// Call sends an RPC to another node once. If no response arrives, the request may still have taken effect.
	Call(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error)
	// CallIdempotent is like Call, but resends the request over another link if no response arrives.
	CallIdempotent(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error)
}
