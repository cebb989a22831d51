// Package clustertest provides a fake cluster.Cluster that applies each proposed command immediately, without
// Raft or a network, and a few assertions for the tests of the daemon's packages.
package clustertest

import (
	"context"
	"errors"
	"sync"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// Cluster is a fake cluster.Cluster. With only Name set, it knows no leader and cannot reach other nodes.
type Cluster struct {
	// Name is the name of the local node.
	Name ids.Node
	// Led is the name of the leader, or "" if there is none.
	Led ids.Node
	// Answer handles the RPCs to other nodes. If it is nil, they fail.
	Answer func(to ids.Node, method string, body []byte) ([]byte, error)
	// At is the timestamp of proposed entries, in Unix milliseconds.
	At int64

	mu    sync.Mutex
	state state.State
	cmds  []state.Command
}

var _ cluster.Cluster = (*Cluster)(nil)

// Self returns c.Name.
func (c *Cluster) Self() ids.Node { return c.Name }

// Leader returns c.Led.
func (c *Cluster) Leader() ids.Node { return c.Led }

// Leads reports whether the local node is the leader.
func (c *Cluster) Leads() bool { return c.Led == c.Name }

// State returns the current state.
func (c *Cluster) State() state.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// SetState replaces the current state.
func (c *Cluster) SetState(s state.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state = s
}

// Proposed returns the commands that the local node has proposed as the leader, including those that the state
// machine refused.
func (c *Cluster) Proposed() []state.Command {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cmds
}

// Propose applies a command immediately. It returns cluster.NoLeaderError if the local node is not the leader.
func (c *Cluster) Propose(ctx context.Context, cmd state.Command) (uint64, error) {
	return c.ProposeOnce(ctx, "", cmd)
}

// CatchUp returns immediately. It returns cluster.NoLeaderError if the local node is not the leader.
func (c *Cluster) CatchUp(context.Context) error {
	if !c.Leads() {
		return cluster.NoLeaderError()
	}
	return nil
}

// ProposeOnce is like Propose, with the ID that deduplicates an operator's command.
func (c *Cluster) ProposeOnce(_ context.Context, id string, cmd state.Command) (uint64, error) {
	if !c.Leads() {
		return 0, cluster.NoLeaderError()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cmds = append(c.cmds, cmd)
	next, res := state.Apply(c.state, c.state.Index+1, state.Entry{At: c.At, Cmd: cmd, ID: id})
	c.state = next
	if !res.OK() {
		return 0, cluster.RefusalError(res.Refused)
	}
	return next.Index, nil
}

// Call passes the RPC to c.Answer.
func (c *Cluster) Call(_ context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
	if c.Answer == nil {
		return nil, errors.New("nobody answers")
	}
	return c.Answer(to, method, body)
}

// CallIdempotent is the same as Call.
func (c *Cluster) CallIdempotent(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
	return c.Call(ctx, to, method, body)
}

// ObserverFunc is a cluster.Observer that calls a function.
type ObserverFunc func(context.Context) (core.View, error)

// View returns the result of f.
func (f ObserverFunc) View(ctx context.Context) (core.View, error) { return f(ctx) }
