// Package clustertest is a cluster without nodes for tests: what is proposed is applied at once.
package clustertest

import (
	"context"
	"errors"
	"sync"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Cluster is a cluster.Cluster for tests. The zero value leads nothing and reaches nobody.
type Cluster struct {
	Name ids.Node
	// Led is who leads; Answer answers the calls to other nodes.
	Led    ids.Node
	Answer func(to ids.Node, method string, body []byte) ([]byte, error)
	// At is the wall clock of the entries, in milliseconds.
	At int64

	mu    sync.Mutex
	state state.State
	cmds  []state.Command
}

var _ cluster.Cluster = (*Cluster)(nil)

// Self returns the node's name.
func (c *Cluster) Self() ids.Node { return c.Name }

// Leader returns who leads.
func (c *Cluster) Leader() ids.Node { return c.Led }

// Leads reports whether this node does.
func (c *Cluster) Leads() bool { return c.Led == c.Name }

// State returns what was applied.
func (c *Cluster) State() state.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// SetState puts a state in place of what was applied.
func (c *Cluster) SetState(s state.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state = s
}

// Proposed lists the commands that were proposed, refused ones included.
func (c *Cluster) Proposed() []state.Command {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cmds
}

// Propose applies a command, where this node leads.
func (c *Cluster) Propose(ctx context.Context, cmd state.Command) (uint64, error) {
	return c.ProposeOnce(ctx, "", cmd)
}

// CatchUp has nothing to wait for, where this node leads.
func (c *Cluster) CatchUp(context.Context) error {
	if !c.Leads() {
		return cluster.NoLeader()
	}
	return nil
}

// ProposeOnce is Propose with an id.
func (c *Cluster) ProposeOnce(_ context.Context, id string, cmd state.Command) (uint64, error) {
	if !c.Leads() {
		return 0, cluster.NoLeader()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cmds = append(c.cmds, cmd)
	next, res := state.Apply(c.state, c.state.Index+1, cluster.NewEntry(c.state, c.At, id, cmd))
	c.state = next
	if !res.OK() {
		return 0, cluster.Refusal(res.Refused)
	}
	return next.Index, nil
}

// Call asks Answer.
func (c *Cluster) Call(_ context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
	if c.Answer == nil {
		return nil, errors.New("nobody answers")
	}
	return c.Answer(to, method, body)
}

// CallIdempotent asks Answer.
func (c *Cluster) CallIdempotent(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
	return c.Call(ctx, to, method, body)
}
