package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
)

// CallFunc sends an RPC to another node. It is normally the Call or CallIdempotent method of a Cluster.
type CallFunc = func(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error)

// CallLeader sends an RPC to the leader with call, and returns the response and the leader's name. If this node
// is the leader, CallLeader sends nothing and returns a nil response and a nil error, and the caller must
// handle the request itself.
//
// The error is a *mesh.RemoteError if the leader returned one, and NoLeaderError if the request certainly had no
// effect. After any other error, the outcome is unknown.
func CallLeader(ctx context.Context, c Cluster, call CallFunc, method string, body []byte) (response []byte, leader ids.Node, err error) {
	switch leader = c.Leader(); leader {
	case "":
		return nil, "", NoLeaderError()
	case c.Self():
		return nil, leader, nil
	}
	response, err = call(ctx, leader, method, body)
	var ce *mesh.CallError
	if errors.As(err, &ce) && !ce.MayHaveRun {
		err = NoLeaderError()
	}
	return response, leader, err
}

// AnnouncedNodesExcept returns the nodes that have announced themselves and have not left, and so may respond to an RPC.
// It omits the nodes in except. It includes the local node unless that is in except.
func AnnouncedNodesExcept(s state.State, except ...ids.Node) []ids.Node {
	var out []ids.Node
	for _, x := range s.Nodes {
		if !x.Up.IsZero() && !x.Left && !slices.Contains(except, x.Name) {
			out = append(out, x.Name)
		}
	}
	return out
}

// Reply is one node's response to CallAll. At is when the call returned.
type Reply struct {
	From ids.Node
	Body []byte
	Err  error
	At   time.Time
}

// CallAll sends an RPC to several nodes concurrently, waits for all calls to return, and returns the replies in
// the order of nodes.
func CallAll(ctx context.Context, nodes []ids.Node, call CallFunc, method string, body []byte) []Reply {
	out := make([]Reply, len(nodes))
	var wg sync.WaitGroup
	for i, to := range nodes {
		wg.Go(func() {
			b, err := call(ctx, to, method, body)
			out[i] = Reply{From: to, Body: b, Err: err, At: time.Now()}
		})
	}
	wg.Wait()
	return out
}
