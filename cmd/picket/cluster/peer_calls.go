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

// CallFunc is one of the ways in which a Cluster calls another node.
type CallFunc = func(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error)

// CallLeader passes a question on to the node that leads. Where that is this very node nobody is asked: it answers by
// itself. The error is the leader's own (*mesh.RemoteError), NoLeader
// where certainly nothing was done, or another one where nobody knows.
func CallLeader(ctx context.Context, c Cluster, call CallFunc, method string, body []byte) (response []byte, leader ids.Node, err error) {
	switch leader = c.Leader(); leader {
	case "":
		return nil, "", NoLeader()
	case c.Self():
		return nil, leader, nil
	}
	response, err = call(ctx, leader, method, body)
	var ce *mesh.CallError
	if errors.As(err, &ce) && !ce.MayHaveRun {
		err = NoLeader()
	}
	return response, leader, err
}

// OtherNodes lists the nodes that may answer a call, without those named.
func OtherNodes(s state.State, except ...ids.Node) []ids.Node {
	var out []ids.Node
	for _, x := range s.Nodes {
		if !x.Up.IsZero() && !x.Left && !slices.Contains(except, x.Name) {
			out = append(out, x.Name)
		}
	}
	return out
}

// Reply is what one of several nodes answered, and when.
type Reply struct {
	From ids.Node
	Body []byte
	Err  error
	At   time.Time
}

// CallAll asks several nodes at once, and returns their answers in the same order.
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
