package node

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// TestStepDownWithRetries checks that a transfer is repeated after a timeout, but not if there is no successor.
func TestStepDownWithRetries(t *testing.T) {
	timeout, unfit := raftnode.ErrUnknown, raftnode.ErrTransferNotStarted
	for _, results := range [][]error{{nil}, {unfit}, {timeout, nil}, {timeout, unfit, nil}, {timeout, timeout, timeout}} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			err := stepDownWithRetries(t.Context(), &clustertest.Cluster{Name: "node1", Led: "node1"}, func(context.Context, ids.Node) error {
				calls++
				return results[min(calls, len(results))-1]
			})
			if calls != len(results) || !errors.Is(err, results[len(results)-1]) {
				t.Errorf("with the results %v: got %v after %d transfers", results, err, calls)
			}
		})
	}
}
