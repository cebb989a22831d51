package node

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/heartbeat"
)

const (
	callReloading = "reloading"
	// comingBack is how long a node that has fallen silent, or has begun and not announced itself, may be in a reload.
	comingBack = 5 * time.Second
	// turnPatience is how long a reload waits for others; then it goes on, as it would if they were down.
	turnPatience = 15 * time.Second
	turnAsk      = time.Second
	turnPause    = 100 * time.Millisecond
)

// reloadTurn lets one node be reloaded at a time. Configuration management upgrades all at once, and two daemons that are
// replaced together take the majority with them: whether leases outlast that would be a matter of luck.
//
// It is Burns's mutual exclusion with one flag for each node, which needs no leader: a leader resigns for its reload.
type reloadTurn struct {
	cluster cluster.Cluster
	view    func(context.Context) (core.View, error)
	wanted  atomic.Bool
}

// newReloadTurn also registers the answer to other nodes.
func newReloadTurn(c cluster.Cluster, view func(context.Context) (core.View, error), calls cluster.CallMux) *reloadTurn {
	t, began := &reloadTurn{cluster: c, view: view}, time.Now()
	calls.Handle(callReloading, func(ctx context.Context, _ cluster.Call) ([]byte, error) {
		v, err := view(ctx)
		if err != nil || t.wanted.Load() || v.Inc.Gen == 0 && time.Since(began) < comingBack {
			return []byte("yes"), nil
		}
		return nil, nil
	})
	return t
}

// Take returns when no other node is being reloaded, and keeps them waiting until Drop, or the end of this process.
func (t *reloadTurn) Take(ctx context.Context) error {
	for end, yields := time.Now().Add(turnPatience), false; time.Now().Before(end); {
		t.wanted.Store(!yields)
		busy := t.others(ctx)
		if len(busy) == 0 && !yields {
			return nil
		}
		yields = slices.ContainsFunc(busy, func(n ids.Node) bool { return n < t.cluster.Self() })
		select {
		case <-ctx.Done():
			return cluster.ProposalError(ctx.Err())
		case <-time.After(turnPause):
		}
	}
	t.wanted.Store(true)
	return nil
}

// Drop gives the turn up.
func (t *reloadTurn) Drop() { t.wanted.Store(false) }

// others lists the nodes that are being reloaded, or want to be. Older versions refuse the question.
func (t *reloadTurn) others(ctx context.Context) (busy []ids.Node) {
	v, err := t.view(ctx)
	if err != nil {
		return nil // the reload fails for that
	}
	var heard []ids.Node
	for _, p := range v.Peers {
		if x := v.State.Node(p.Peer); x != nil && !x.Left && lately(p) {
			heard = append(heard, p.Peer)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, turnAsk)
	defer cancel()
	for _, a := range cluster.CallAll(ctx, heard, t.cluster.Call, callReloading, nil) {
		if refused := new(*mesh.RemoteError); len(a.Body) > 0 || a.Err != nil && !errors.As(a.Err, refused) {
			busy = append(busy, a.From)
		}
	}
	return busy
}

func lately(p heartbeat.PeerView) bool { return p.Ever && p.Age < comingBack }
