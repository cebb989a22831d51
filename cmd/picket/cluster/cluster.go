package cluster

import (
	"context"
	"time"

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
	// ProposeOnce is like Propose for an operator's command. Once every node supports command IDs, the state
	// machine refuses an id that it has already executed. An empty id disables this check.
	ProposeOnce(ctx context.Context, id string, cmd state.Command) (uint64, error)
	// CatchUp waits until State reflects every entry that was committed before the call. It returns NoLeader if
	// this node is not the leader.
	CatchUp(ctx context.Context) error
	// Call sends an RPC to another node once. If no response arrives, the request may still have taken effect.
	Call(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error)
	// CallIdempotent is like Call, but resends the request over another link if no response arrives.
	CallIdempotent(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error)
}

// NewEntry returns the log entry for a command that is proposed at the given time, in Unix milliseconds. It
// omits id until the cluster has enabled the log format that has IDs, because an older node would exit on such
// an entry.
func NewEntry(s state.State, at int64, id string, cmd state.Command) state.Entry {
	if !s.FormatEnabled(8) {
		id = ""
	}
	return state.Entry{At: at, Cmd: cmd, ID: id}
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
