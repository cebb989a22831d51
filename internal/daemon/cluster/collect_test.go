package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// TestCollector checks that an owner's messages reach the leader while the owner cannot connect to it, and that nothing is
// collected before or afterward.
func TestCollector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 800 * time.Millisecond
		var (
			leader, owner Network
			mu            sync.Mutex
			received      []string
			calls         atomic.Int64
			isBlocked     atomic.Bool
			wg            sync.WaitGroup
		)
		deliver := func(_ ids.Node, msg []byte) error {
			mu.Lock()
			defer mu.Unlock()
			received = append(received, string(msg))
			return nil
		}
		leaderCalls, ownerCalls := CallMux{}, CallMux{}
		leader.RegisterHandlers(leaderCalls, deliver)
		owner.RegisterHandlers(ownerCalls, deliver)
		s := state.State{
			Nodes:  []state.Node{{Name: "leader"}, {Name: "owner"}, {Name: "idle"}},
			Groups: []state.Group{{Name: "web", Epoch: 1, Owner: ids.Incarnation{Node: "owner", Boot: "a", Gen: 1}}},
		}
		c := Collector{
			Network: &leader, Deliver: deliver, Self: "leader", IsLeader: func() bool { return true },
			State: func() state.State { return s }, RenewInterval: func() time.Duration { return interval },
			Call: func(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
				if calls.Add(1); to != "owner" {
					t.Errorf("the leader has called %s", to)
				}
				return ownerCalls.Dispatch(ctx, "leader", method, body)
			},
		}
		// renew sends count messages, and returns how many of them arrived within their interval.
		renew := func(phase string, count int) (timely int) {
			for i := range count {
				msg := fmt.Append(nil, phase, i)
				wg.Go(func() {
					_ = owner.mailboxOf("leader").send(msg, func() error {
						if isBlocked.Load() {
							time.Sleep(time.Second)
							return errors.New("timeout")
						}
						_, err := leaderCalls.Dispatch(t.Context(), "owner", callMessage, msg)
						return err
					})
				})
				time.Sleep(interval)
				mu.Lock()
				if slices.Contains(received, string(msg)) {
					timely++
				}
				mu.Unlock()
			}
			return timely
		}
		ctx, stop := context.WithCancel(t.Context())
		defer wg.Wait()
		defer stop()
		renew("first", 1)
		wg.Go(func() { _ = c.Run(ctx) })
		if n := renew("before", 20); n != 20 || calls.Load() != 0 {
			t.Errorf("%d of 20 messages arrived in a healthy cluster, with %d collections", n, calls.Load())
		}
		isBlocked.Store(true)
		if n := renew("blocked", 50); n < 47 {
			t.Errorf("%d of 50 messages arrived while the owner could not connect, want all but the first three", n)
		}
		isBlocked.Store(false)
		n, before := renew("healed", 20), calls.Load()
		if n += renew("after", 20); n != 40 || calls.Load() != before {
			t.Errorf("%d of 40 messages arrived after the repair, and %d collections followed", n, calls.Load()-before)
		}
	})
}
