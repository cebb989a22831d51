package driver

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
)

// blockingLog is a Log that accepts an entry only when the test allows it, and never commits one.
type blockingLog struct {
	*fakeEnv
	mu     sync.Mutex
	got    []string
	accept chan struct{}
}

func (q *blockingLog) Submit(ctx context.Context, data []byte) (func() error, error) {
	e, err := state.Decode(data)
	if err != nil {
		return nil, err
	}
	select {
	case <-q.accept:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.got = append(q.got, e.Cmd.(state.NoteCmd).Text)
	return func() error { <-ctx.Done(); return errLost }, nil
}

// TestEntriesKeepTheirOrder checks that entries reach the log in the order in which the core proposed them,
// however slowly the log accepts them, and that no entry waits for the outcome of another.
func TestEntriesKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		q := &blockingLog{fakeEnv: w, accept: make(chan struct{})}
		w.d.Start(q, w, w)
		var want []string
		for step := range 20 {
			var acts []core.Action
			for i := range step % 4 {
				want = append(want, fmt.Sprintf("%d/%d", step, i))
				acts = append(acts, core.Propose{ID: uint64(1000 + len(want)), Cmd: state.NoteCmd{Operator: "x", Text: want[len(want)-1]}})
			}
			if err := w.d.Do(t.Context(), func(*core.Core) { w.d.executeAll(acts) }); err != nil {
				t.Fatal(err)
			}
		}
		for range want {
			q.accept <- struct{}{}
		}
		var got []string
		wait.Until(t, 10*time.Second, "the log has all", func() bool {
			q.mu.Lock()
			defer q.mu.Unlock()
			got = slices.Clone(q.got)
			return len(got) == len(want)
		})
		if !slices.Equal(got, want) {
			t.Errorf("the Raft log received %v, want %v", got, want)
		}
	})
}
