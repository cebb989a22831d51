package driver

import (
	"context"
	"errors"
	"fmt"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// CommitReplicaCommand commits a command on behalf of one of this node's replicas (see core.ReplicaRequest), and
// returns when this node has applied it. After an error other than a refusal, the command may still be
// committed.
func (d *Driver) CommitReplicaCommand(ctx context.Context, cmd state.Command, after uint64) error {
	return d.requestForReplica(ctx, cmd, after, func(token uint64) core.Event { return core.ReplicaAbandoned{Token: token} })
}

// TryReplicaCommand is like CommitReplicaCommand, but withdraws the request when ctx ends (see core.ReplicaWithdrawn).
func (d *Driver) TryReplicaCommand(ctx context.Context, cmd state.Command, after uint64) error {
	return d.requestForReplica(ctx, cmd, after, func(token uint64) core.Event { return core.ReplicaWithdrawn{Token: token} })
}

func (d *Driver) requestForReplica(ctx context.Context, cmd state.Command, after uint64, onCancel func(token uint64) core.Event) error {
	answer := make(chan reason.Reason, 1)
	d.mu.Lock()
	d.lastToken++
	token := d.lastToken
	d.replicaWaiters[token] = answer
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		delete(d.replicaWaiters, token)
		d.mu.Unlock()
	}()
	d.post(core.ReplicaRequest{Token: token, Cmd: cmd, After: after})
	select {
	case why := <-answer:
		if !why.IsZero() {
			return errors.New(why.Text())
		}
		return nil
	case <-ctx.Done():
		d.post(onCancel(token))
		return fmt.Errorf("the cluster did not commit the change in time: %w", ctx.Err())
	case <-d.ctx.Done():
		return d.ctx.Err()
	}
}

func (d *Driver) answerReplicaRequest(a core.ReplicaAnswer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if answer := d.replicaWaiters[a.Token]; answer != nil {
		delete(d.replicaWaiters, a.Token)
		answer <- a.Refused // The channel has room for the one answer.
	}
}
