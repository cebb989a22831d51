package cluster

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Cluster is what a package needs of the cluster. One that needs less says so with an interface of its own.
type Cluster interface {
	Self() ids.Node
	// State is the newest state that this node has applied. It is never changed in place.
	State() state.State
	// Leader is who leads as far as this node knows, "" where it knows nobody; Leads reports whether it leads itself.
	Leader() ids.Node
	Leads() bool
	// Propose appends a command on this node, which must lead, and returns its log index. What the state machine
	// refuses, and no answer, are a *control.Error.
	Propose(ctx context.Context, cmd state.Command) (uint64, error)
	// ProposeOnce is Propose for the command of an operator. The log refuses an id that it has carried out before, as soon as
	// every node knows ids. An empty one names nothing.
	ProposeOnce(ctx context.Context, id string, cmd state.Command) (uint64, error)
	// CatchUp returns when State holds all that was committed before the call. This node must lead, else it is NoLeader.
	CatchUp(ctx context.Context) error
	// Call asks another node once; CallIdempotent asks again over another link where no answer comes.
	Call(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error)
	CallIdempotent(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error)
}

// NewEntry makes the entry of a command. The id is left out while a node would end on it.
func NewEntry(s state.State, at int64, id string, cmd state.Command) state.Entry {
	if !s.FormatEnabled(8) {
		id = ""
	}
	return state.Entry{At: at, Cmd: cmd, ID: id}
}

// Every does something at an interval until ctx ends, the first time after the first interval.
func Every(ctx context.Context, interval time.Duration, do func()) error {
	return RunLoop(ctx, nil, func(first bool) time.Duration {
		if !first {
			do()
		}
		return interval
	})
}

// RunLoop does something at once, then whenever it is woken, and at the latest after the pause that do returned. What waits
// for a second or longer does so until a full one on the clock: all loops then turn together, and a machine at rest is
// woken once for them and not once for each.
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

// alignToSecond moves the end of a pause to the nearest full second.
func alignToSecond(pause time.Duration, now time.Time) time.Duration {
	if pause < time.Second {
		return pause
	}
	end := now.Add(pause)
	return pause + end.Round(time.Second).Sub(end)
}

// Wake wakes a loop of When, whose channel has room for one, and never blocks.
func Wake(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
