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
	rpcReloading = "reloading"
	// reloadGracePeriod is how long a node that has fallen silent, or has begun and not announced itself, may be in a reload.
	reloadGracePeriod = 5 * time.Second
	// reloadLockTimeout is how long a reload waits for others; then it goes on, as it would if they were down.
	reloadLockTimeout  = 15 * time.Second
	reloadQueryTimeout = time.Second
	reloadPollInterval = 100 * time.Millisecond
)

// reloadLock lets one node be reloaded at a time. Configuration management upgrades all at once, and two daemons that are
// replaced together take the majority with them: whether leases outlast that would be a matter of luck.
//
// It is Burns's mutual exclusion with one flag for each node, which needs no leader: a leader resigns for its reload.
type reloadLock struct {
	cluster cluster.Cluster
	view    func(context.Context) (core.View, error)
	wanted  atomic.Bool
}

// newReloadLock also registers the answer to other nodes.
func newReloadLock(c cluster.Cluster, view func(context.Context) (core.View, error), calls cluster.CallMux) *reloadLock {
	l, began := &reloadLock{cluster: c, view: view}, time.Now()
	calls.Handle(rpcReloading, func(ctx context.Context, _ cluster.Call) ([]byte, error) {
		v, err := view(ctx)
		if err != nil || l.wanted.Load() || v.Inc.Gen == 0 && time.Since(began) < reloadGracePeriod {
			return []byte("yes"), nil
		}
		return nil, nil
	})
	return l
}

// Acquire returns when no other node is being reloaded, and keeps them waiting until Drop, or the end of this process.
func (l *reloadLock) Acquire(ctx context.Context) error {
	for end, yields := time.Now().Add(reloadLockTimeout), false; time.Now().Before(end); {
		l.wanted.Store(!yields)
		busy := l.reloadingPeers(ctx)
		if len(busy) == 0 && !yields {
			return nil
		}
		yields = slices.ContainsFunc(busy, func(n ids.Node) bool { return n < l.cluster.Self() })
		select {
		case <-ctx.Done():
			return cluster.ProposalError(ctx.Err())
		case <-time.After(reloadPollInterval):
		}
	}
	l.wanted.Store(true)
	return nil
}

// Release gives the turn up.
func (l *reloadLock) Release() { l.wanted.Store(false) }

// reloadingPeers lists the nodes that are being reloaded, or want to be. Older versions refuse the question.
func (l *reloadLock) reloadingPeers(ctx context.Context) (busy []ids.Node) {
	v, err := l.view(ctx)
	if err != nil {
		return nil // the reload fails for that
	}
	var heard []ids.Node
	for _, p := range v.Peers {
		if x := v.State.Node(p.Peer); x != nil && !x.Left && wasHeardRecently(p) {
			heard = append(heard, p.Peer)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, reloadQueryTimeout)
	defer cancel()
	for _, a := range cluster.CallAll(ctx, heard, l.cluster.Call, rpcReloading, nil) {
		if refused := new(*mesh.RemoteError); len(a.Body) > 0 || a.Err != nil && !errors.As(a.Err, refused) {
			busy = append(busy, a.From)
		}
	}
	return busy
}

func wasHeardRecently(p heartbeat.PeerView) bool { return p.Ever && p.Age < reloadGracePeriod }
