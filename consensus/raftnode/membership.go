package raftnode

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// AddNonvoter adds a server that receives the log but does not vote. An existing server keeps its current role.
// The node must be the leader. Errors are as for Propose.
func (n *Node) AddNonvoter(ctx context.Context, name ids.Node) error {
	return n.runServerOp(ctx, "add non-voter", name, func(id raft.ServerID, a raft.ServerAddress) raft.Future {
		return n.raft.AddNonvoter(id, a, 0, enqueueTimeoutFor(ctx))
	})
}

// AddVoter adds a voter or promotes a non-voter. The caller is responsible for checking that the server has
// caught up; see Followers.
func (n *Node) AddVoter(ctx context.Context, name ids.Node) error {
	return n.runServerOp(ctx, "add voter", name, func(id raft.ServerID, a raft.ServerAddress) raft.Future {
		return n.raft.AddVoter(id, a, 0, enqueueTimeoutFor(ctx))
	})
}

// RemoveServer removes a server from the configuration. A leader that removes itself steps down and shuts down
// its Raft instance once the change is committed.
func (n *Node) RemoveServer(ctx context.Context, name ids.Node) error {
	return n.runServerOp(ctx, "remove", name, func(id raft.ServerID, _ raft.ServerAddress) raft.Future {
		return n.raft.RemoveServer(id, 0, enqueueTimeoutFor(ctx))
	})
}

// runServerOp validates a server's name and runs the Raft call f for that server. op describes the call in
// error messages.
func (n *Node) runServerOp(ctx context.Context, op string, name ids.Node, f func(raft.ServerID, raft.ServerAddress) raft.Future) error {
	if err := ids.CheckName("node name", string(name)); err != nil {
		return err
	}
	err := n.runLeaderCall(ctx, func() raft.Future { return f(raft.ServerID(name), raft.ServerAddress(name)) })
	if err != nil {
		return fmt.Errorf("%s %s: %w", op, name, err)
	}
	return nil
}
