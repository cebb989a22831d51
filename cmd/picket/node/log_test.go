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

// gated is a log that hangs while somebody holds the gate.
type gated struct {
	slog.Handler
	gate *sync.RWMutex
}

func (g gated) Handle(ctx context.Context, r slog.Record) error {
	g.gate.RLock()
	defer g.gate.RUnlock()
	return g.Handler.Handle(ctx, r)
}

// TestNobodyReadsTheLog: no log of the cluster is written any more, and it works as ever. Each move takes the leader, the
// old owner and the new one through entries that all of them log.
func TestNobodyReadsTheLog(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	var gate sync.RWMutex
	y.tune = func(o *Options) { o.Logger = slog.New(gated{o.Logger.Handler(), &gate}) }
	y.formed("prod")
	y.apply(y.file("prod", "web"))
	owner := y.runs("web")
	gate.Lock()
	open := sync.OnceFunc(gate.Unlock)
	defer open()
	for range 2 {
		for _, to := range y.boxes {
			if to != owner {
				y.leading().must(control.Operation{Kind: "group-move", Group: "web", To: to.name})
				eventually(t, patience, "web moves to "+to.name, func() bool { return y.runs("web") == to })
				owner = to
				break
			}
		}
	}
	open()
	if said := owner.logged(); !strings.Contains(said, "group web runs on "+owner.name) {
		t.Errorf("%s did not say later what happened", owner.name)
	}
}
