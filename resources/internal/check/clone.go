package check

import (
	"context"
	"errors"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// clone is this node's instance of a check that runs on every node of its group. It implements resources.Replica,
// so the planner places the group only on a node where the check passes.
type clone struct {
	check *check
	wake  func()

	// status changes only after rise or fall probes in a row, because each change is written to the Raft log.
	status              resources.ReplicaStatus
	successes, failures int
	nextProbeAt         time.Time
}

// undecided is the status of a check that has neither risen nor fallen yet.
var undecided = resources.ReplicaStatus{Is: state.CopyBusy, Why: "the check has not passed yet"}

// Tend makes a probe if one is due. A probe changes nothing, so it is also made while picket may not manage the node.
func (c *clone) Tend(ctx context.Context, _ resources.View) resources.ReplicaStatus {
	if wait := time.Until(c.nextProbeAt); wait > 0 { // A change in the cluster has caused this call.
		time.AfterFunc(wait, c.wake)
		return c.status
	}
	err := c.check.Monitor(ctx)
	if errors.Is(ctx.Err(), context.Canceled) {
		return c.status
	}
	c.nextProbeAt = time.Now().Add(c.check.conf.Monitor)
	switch {
	case err == nil:
		if c.successes, c.failures = c.successes+1, 0; c.successes >= c.check.conf.Check.Rise {
			c.status = resources.ReplicaStatus{Is: state.CopyReady}
		}
	case errors.Is(err, resources.ErrNotAsked) && c.status.Is == state.CopyReady:
		c.status.Why = err.Error()
	default:
		if c.successes, c.failures = 0, c.failures+1; c.failures == c.check.conf.Check.Fall && c.status.Is != state.CopyFailed {
			c.status = resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
		}
	}
	return c.status
}

// Halt forgets the results of earlier probes.
func (c *clone) Halt(context.Context) error {
	*c = clone{check: c.check, wake: c.wake, status: undecided}
	return nil
}

// Start does nothing, because the group is assigned only to a node where the check passes.
func (c *clone) Start(context.Context, ids.Epoch, bool) error { return nil }

// Stop does nothing, because the probes continue when the group leaves the node.
func (c *clone) Stop(context.Context) error { return nil }

// Monitor does nothing, because Tend makes the probes.
func (c *clone) Monitor(context.Context) error { return nil }

// Describe returns the name of the check.
func (c *clone) Describe() string { return c.check.Describe() }
