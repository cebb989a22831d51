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

// Member is room.Cluster over a node's log and mesh. Raft and Caller are set when those are open.
type Member struct {
	*mesh.Caller
	Name    ids.Node
	Replica *StateMachine
	Raft    *raftnode.Node
	Now     func() time.Time // the wall clock
}

var _ Cluster = (*Member)(nil)

// Self is the node's name.
func (c *Member) Self() ids.Node { return c.Name }

// State is the newest that was applied.
func (c *Member) State() state.State { return c.Replica.State() }

// Leads reports whether this node leads.
func (c *Member) Leads() bool { return c.Raft.IsLeader() }

// Leader is who leads, "" where nobody is known.
func (c *Member) Leader() ids.Node {
	leader, _ := c.Raft.Leader()
	return leader
}

// Propose appends a command on this node, which must lead.
func (c *Member) Propose(ctx context.Context, cmd state.Command) (uint64, error) {
	return c.ProposeOnce(ctx, "", cmd)
}

// ProposeOnce is Propose with the id of an operator's command.
func (c *Member) ProposeOnce(ctx context.Context, id string, cmd state.Command) (uint64, error) {
	b, err := state.Encode(NewEntry(c.State(), c.Now().UnixMilli(), id, cmd))
	if err != nil {
		return 0, err
	}
	done, err := c.Replica.Precheck(b)
	var refused *driver.RefusedError
	switch {
	case errors.As(err, &refused):
		return 0, Refusal(refused.Why)
	case err != nil:
		return 0, err
	}
	defer done()
	index, res, err := c.Raft.Propose(ctx, b)
	if err != nil {
		return 0, ProposalError(err)
	}
	if r, ok := res.(state.Result); ok && !r.OK() {
		return 0, Refusal(r.Refused)
	}
	c.Raft.Nudge()
	return index, nil
}

// CatchUp waits for an entry that changes nothing. Unlike a round it succeeds wherever a command would, and it comes behind
// the entries that are under way.
func (c *Member) CatchUp(ctx context.Context) error {
	if c.Raft.Barrier(ctx) != nil {
		return NoLeader()
	}
	return nil
}
