//go:build integration

package node

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// gatedHandler is a log handler that blocks while gate is locked for writing.
type gatedHandler struct {
	slog.Handler
	gate *sync.RWMutex
}

func (g gatedHandler) Handle(ctx context.Context, r slog.Record) error {
	g.gate.RLock()
	defer g.gate.RUnlock()
	return g.Handler.Handle(ctx, r)
}

// TestBlockedLoggerDoesNotStallCluster checks that the cluster works normally while the log output of every
// node is blocked. Each switchover makes the leader, the old owner and the new owner apply entries that they
// all log.
func TestBlockedLoggerDoesNotStallCluster(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	var gate sync.RWMutex
	tc.editOptions = func(o *Options) { o.Logger = slog.New(gatedHandler{o.Logger.Handler(), &gate}) }
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	owner := tc.waitForGroup("web")
	gate.Lock()
	open := sync.OnceFunc(gate.Unlock)
	defer open()
	for range 2 {
		for _, to := range tc.machines {
			if to != owner {
				tc.waitForLeader().mustOperate(control.Operation{Kind: "group-move", Group: "web", To: to.name})
				eventually(t, waitTimeout, "web moves to "+to.name, func() bool { return tc.waitForGroup("web") == to })
				owner = to
				break
			}
		}
	}
	open()
	// So far, only the leader is known to have applied the last entry.
	eventually(t, waitTimeout, owner.name+" logs the switchover after its logger was unblocked", func() bool {
		return strings.Contains(owner.logText(), "group web runs on "+owner.name)
	})
}
