package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
)

// Member implements Cluster with a node's Raft log and mesh. The node sets Raft and Caller once it has opened
// them.
type Member struct {
	*mesh.Caller
	Name    ids.Node
	Replica *StateMachine
	Raft    *raftnode.Node
	Now     func() time.Time // returns the wall-clock time
}

var _ Cluster = (*Member)(nil)

// Self returns the name of this node.
func (c *Member) Self() ids.Node { return c.Name }

// State returns the latest state that this node has applied.
func (c *Member) State() state.State { return c.Replica.State() }

// Leads reports whether this node is the leader.
func (c *Member) Leads() bool { return c.Raft.IsLeader() }

// Leader returns the known leader, or "" if there is none.
func (c *Member) Leader() ids.Node {
	leader, _ := c.Raft.Leader()
	return leader
}

// Propose appends a command to the Raft log and returns its index. This node must be the leader.
func (c *Member) Propose(ctx context.Context, cmd state.Command) (uint64, error) {
	return c.ProposeOnce(ctx, "", cmd)
}

// ProposeOnce is like Propose, with the ID that deduplicates an operator's command.
func (c *Member) ProposeOnce(ctx context.Context, id string, cmd state.Command) (uint64, error) {
	b, err := state.Encode(state.Entry{At: c.Now().UnixMilli(), Cmd: cmd, ID: id})
	if err != nil {
		return 0, err
	}
	done, err := c.Replica.Precheck(b)
	var refused *driver.RefusedError
	switch {
	case errors.As(err, &refused):
		return 0, RefusalError(refused.Why)
	case err != nil:
		return 0, err
	}
	defer done()
	index, res, err := c.Raft.Propose(ctx, b)
	if err != nil {
		return 0, ProposalError(err)
	}
	if r, ok := res.(state.Result); ok && !r.OK() {
		return 0, RefusalError(r.Refused)
	}
	c.Raft.Nudge()
	return index, nil
}

// CatchUp waits until a Raft barrier, an entry that changes nothing, has been applied. Unlike a round of
// leadership verification, a barrier succeeds whenever a command would, and it is ordered after the entries in
// flight.
func (c *Member) CatchUp(ctx context.Context) error {
	if c.Raft.Barrier(ctx) != nil || c.Replica.needsMigration() {
		return NoLeaderError()
	}
	return nil
}
