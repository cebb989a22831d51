package node

import (
	"context"
	"errors"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// A leadership transfer that times out is repeated only a few times, and after a pause, because Raft accepts no
// entries during a transfer.
const transferRetries, transferRetryDelay = 2, 500 * time.Millisecond

// stepDownFunc is the type of cluster.Log.StepDown.
type stepDownFunc = func(ctx context.Context, to ids.Node) error

// stepDownWithRetries transfers leadership to any voter, and repeats a transfer that times out. It fails at once if
// there is no successor, so that the last node of a cluster stops without delay.
func stepDownWithRetries(ctx context.Context, c cluster.Cluster, stepDown stepDownFunc) error {
	err := stepDown(ctx, "")
	if errors.Is(err, raftnode.ErrUnknown) {
		return retryTransfer(ctx, c, stepDown, err)
	}
	return err
}

// retryTransfer repeats a leadership transfer that ended with err, if the successor may only have been busy. It
// returns nil once this node no longer leads.
func retryTransfer(ctx context.Context, c cluster.Cluster, stepDown stepDownFunc, err error) error {
	mayBeBusy := func(err error) bool {
		return errors.Is(err, raftnode.ErrUnknown) || errors.Is(err, raftnode.ErrTransferNotStarted)
	}
	for retries := 0; mayBeBusy(err) && retries < transferRetries && ctx.Err() == nil; retries++ {
		// Raft allows a transfer only one election timeout, which a busy successor can miss. It may still take over
		// afterward, so wait for that before trying again.
		if awaitOtherLeader(ctx, c, transferRetryDelay) || !c.Leads() {
			return nil
		}
		err = stepDown(ctx, "")
	}
	return err
}

// awaitOtherLeader reports whether another node becomes the leader within the given time.
func awaitOtherLeader(ctx context.Context, c cluster.Cluster, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		if leader := c.Leader(); leader != "" && leader != c.Self() {
			return true
		}
		if !bounded.Sleep(ctx, 10*time.Millisecond) {
			return false
		}
	}
}
