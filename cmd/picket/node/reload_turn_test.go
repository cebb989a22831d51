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

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/cluster/clustertest"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// turnOf is the turn of one of three nodes that hear each other.
func turnOf(name ids.Node, calls cluster.CallMux, answer func(to ids.Node) ([]byte, error)) *reloadTurn {
	v := core.View{Inc: ids.Incarnation{Node: name, Gen: 1}}
	for _, n := range []ids.Node{"node1", "node2", "node3"} {
		if v.State.Nodes = append(v.State.Nodes, state.Node{Name: n}); n != name {
			v.Peers = append(v.Peers, heartbeat.PeerView{Peer: n, Ever: true})
		}
	}
	c := &clustertest.Cluster{Name: name, Answer: func(to ids.Node, _ string, _ []byte) ([]byte, error) { return answer(to) }}
	return newReloadTurn(c, func(context.Context) (core.View, error) { return v, nil }, calls)
}

// However their questions cross, no two nodes are reloaded at once.
func TestReloadsTakeTurns(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			dice := rand.New(rand.NewPCG(seed, 0))
			late := func() {
				mu.Lock()
				d := time.Duration(dice.IntN(50)) * time.Millisecond
				mu.Unlock()
				time.Sleep(d)
			}
			calls := map[ids.Node]cluster.CallMux{"node1": {}, "node2": {}, "node3": {}}
			var turns []*reloadTurn
			for name := range calls {
				turns = append(turns, turnOf(name, calls[name], func(to ids.Node) ([]byte, error) {
					late()
					defer late()
					return calls[to].Dispatch(t.Context(), name, callReloading, nil)
				}))
			}
			var within atomic.Int32
			var wg sync.WaitGroup
			for _, turn := range turns {
				wg.Go(func() {
					late()
					if err := turn.Take(t.Context()); err != nil || within.Add(1) > 1 {
						t.Errorf("seed %d: two at once, or none: %v", seed, err)
					}
					time.Sleep(2 * time.Second)
					within.Add(-1)
					turn.Drop()
				})
			}
			wg.Wait()
		})
	}
}

// An older version holds nobody up, and a node that never answers only for a while.
func TestReloadDoesNotWaitForEver(t *testing.T) {
	for answer, want := range map[error]time.Duration{&mesh.RemoteError{}: 0, errors.New("no way"): turnPatience} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := turnOf("node2", cluster.CallMux{}, func(ids.Node) ([]byte, error) { return nil, answer }).Take(t.Context())
			if err != nil || time.Since(began) != want {
				t.Errorf("%v: after %v: %v", answer, time.Since(began), err)
			}
		})
	}
}
