package node

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const (
	rpcReloading = "reloading"
	// reloadGracePeriod is how long a node is assumed to be reloading after its heartbeats have stopped, or
	// after it has started without announcing itself yet.
	reloadGracePeriod = 5 * time.Second
	// reloadLockTimeout is how long a reload waits for other nodes. After that it proceeds, as it would if they
	// were down.
	reloadLockTimeout  = 15 * time.Second
	reloadQueryTimeout = time.Second
	reloadPollInterval = 100 * time.Millisecond
)

// reloadLock is a cluster-wide lock that lets only one node reload at a time. Configuration management tools
// upgrade all nodes at once. Two daemons that are replaced together cause a loss of quorum, and whether the
// leases outlast it would be a matter of luck.
//
// The lock uses Burns's mutual exclusion algorithm with one flag per node. It cannot rely on the leader,
// because a leader steps down for its own reload.
type reloadLock struct {
	cluster cluster.Cluster
	view    func(context.Context) (core.View, error)
	wanted  atomic.Bool
}

// newReloadLock returns an unlocked reloadLock and registers the RPC handler through which other nodes read its
// flag.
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

// Acquire waits until no other node is reloading, or for reloadLockTimeout. Other nodes then have to wait until
// Release is called or this process ends.
func (l *reloadLock) Acquire(ctx context.Context) error {
	for end, yields := time.Now().Add(reloadLockTimeout), false; time.Now().Before(end); {
		l.wanted.Store(!yields)
		busy := l.reloadingPeers(ctx)
		if len(busy) == 0 && !yields {
			return nil
		}
		yields = slices.ContainsFunc(busy, func(n ids.Node) bool { return n < l.cluster.Self() })
		if !bounded.Sleep(ctx, reloadPollInterval) {
			return cluster.ProposalError(ctx.Err())
		}
	}
	l.wanted.Store(true)
	return nil
}

// Release releases the lock.
func (l *reloadLock) Release() { l.wanted.Store(false) }

// reloadingPeers returns the peers that are reloading or waiting to reload. A recently active peer that does
// not respond is included.
func (l *reloadLock) reloadingPeers(ctx context.Context) (busy []ids.Node) {
	v, err := l.view(ctx)
	if err != nil {
		return nil // A later step of the reload fails with the same error.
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
