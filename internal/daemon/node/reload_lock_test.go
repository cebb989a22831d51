package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// newTestReloadLock returns the lock of one of three nodes that all receive each other's heartbeats.
func newTestReloadLock(name ids.Node, calls cluster.CallMux, answer func(to ids.Node) ([]byte, error)) *reloadLock {
	v := core.View{Inc: ids.Incarnation{Node: name, Gen: 1}}
	for _, n := range []ids.Node{"node1", "node2", "node3"} {
		if v.State.Nodes = append(v.State.Nodes, state.Node{Name: n}); n != name {
			v.Peers = append(v.Peers, heartbeat.PeerView{Peer: n, Ever: true})
		}
	}
	c := &clustertest.Cluster{Name: name, Answer: func(to ids.Node, _ string, _ []byte) ([]byte, error) { return answer(to) }}
	return newReloadLock(c, func(context.Context) (core.View, error) { return v, nil }, calls)
}

// TestReloadLockIsExclusive checks that no two nodes hold the lock at once, however their RPCs interleave.
func TestReloadLockIsExclusive(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			rng := rand.New(rand.NewPCG(seed, 0))
			randomDelay := func() {
				mu.Lock()
				d := time.Duration(rng.IntN(50)) * time.Millisecond
				mu.Unlock()
				time.Sleep(d)
			}
			calls := map[ids.Node]cluster.CallMux{"node1": {}, "node2": {}, "node3": {}}
			var locks []*reloadLock
			for name := range calls {
				locks = append(locks, newTestReloadLock(name, calls[name], func(to ids.Node) ([]byte, error) {
					randomDelay()
					defer randomDelay()
					return calls[to].Dispatch(t.Context(), name, rpcReloading, nil)
				}))
			}
			var holders atomic.Int32
			var wg sync.WaitGroup
			for _, lock := range locks {
				wg.Go(func() {
					randomDelay()
					if err := lock.Acquire(t.Context()); err != nil || holders.Add(1) > 1 {
						t.Errorf("seed %d: two at once, or none: %v", seed, err)
					}
					time.Sleep(2 * time.Second)
					holders.Add(-1)
					lock.Release()
				})
			}
			wg.Wait()
		})
	}
}

// TestReloadLockTimesOut checks that a peer with an older version does not delay a reload, and that a peer that
// never responds delays it only until the timeout.
func TestReloadLockTimesOut(t *testing.T) {
	for answer, want := range map[error]time.Duration{&mesh.RemoteError{}: 0, errors.New("no way"): reloadLockTimeout} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := newTestReloadLock("node2", cluster.CallMux{}, func(ids.Node) ([]byte, error) { return nil, answer }).Acquire(t.Context())
			if err != nil || time.Since(began) != want {
				t.Errorf("%v: after %v: %v", answer, time.Since(began), err)
			}
		})
	}
}
