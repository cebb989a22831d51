package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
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

// Call is an incoming RPC from another node.
type Call struct {
	From ids.Node
	// Arg is the part of the method name after the slash, such as "node2" in "relay/node2".
	Arg  string
	Body []byte
}

// CallHandler handles an incoming RPC and returns the body of the response.
type CallHandler func(ctx context.Context, c Call) ([]byte, error)

// CallMux routes incoming RPCs to handlers by method name. It has no lock, so every package must register its
// handlers before the first RPC arrives.
type CallMux map[string]CallHandler

// Handle registers the handler for a method. A method that ends in a slash requires an argument after the
// slash. Handle panics if the method already has a handler.
func (t CallMux) Handle(method string, f CallHandler) {
	if t[method] != nil {
		panic("duplicate handler for RPC method " + method)
	}
	t[method] = f
}

// CodeUnknownMethod is the error code for an RPC that has no handler, normally because a later version
// introduced it.
const CodeUnknownMethod = "UNKNOWN_METHOD"

// Dispatch calls the handler that is registered for method. If there is none, it returns a *mesh.RemoteError
// with the code CodeUnknownMethod.
func (t CallMux) Dispatch(ctx context.Context, from ids.Node, method string, body []byte) ([]byte, error) {
	name, arg, hasArg := strings.Cut(method, "/")
	if hasArg {
		name += "/"
	}
	if f := t[name]; f != nil && hasArg == (arg != "") {
		return f(ctx, Call{From: from, Arg: arg, Body: body})
	}
	return nil, &mesh.RemoteError{
		Code: CodeUnknownMethod,
		Msg:  fmt.Sprintf("this version does not support the RPC method %s: upgrade picket on this node", method),
	}
}

// Every calls do once per interval until ctx ends, and then returns nil. The first call happens after the first
// interval. Intervals are aligned as in RunLoop.
func Every(ctx context.Context, interval time.Duration, do func()) error {
	return RunLoop(ctx, nil, func(first bool) time.Duration {
		if !first {
			do()
		}
		return interval
	})
}

// RunLoop calls do immediately, and then again whenever wake receives a value or the pause that do returned has
// elapsed. It returns nil when ctx ends.
//
// A pause of a second or more is adjusted to end on a full second of the clock. All loops then run at the same
// moment, so that an idle machine wakes up once for all of them instead of once for each.
func RunLoop(ctx context.Context, wake <-chan struct{}, do func(first bool) time.Duration) error {
	t := time.NewTimer(0)
	defer t.Stop()
	for first := true; ; first = false {
		t.Reset(alignToSecond(do(first), time.Now()))
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		case <-wake:
		}
	}
}

// alignToSecond adjusts a pause that begins now so that it ends on the nearest full second. It does not change
// a pause of less than a second.
func alignToSecond(pause time.Duration, now time.Time) time.Duration {
	if pause < time.Second {
		return pause
	}
	end := now.Add(pause)
	return pause + end.Round(time.Second).Sub(end)
}

// Wake wakes a RunLoop without blocking. The channel must have a capacity of one.
func Wake(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
