package replicas

import (
	"context"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// FuzzCalls checks that no message from another node can crash the daemon, or change an in-sync set that the
// sender does not own.
func FuzzCalls(f *testing.F) {
	f.Add([]byte(`{"index":1,"args":["password"]}`))
	f.Add([]byte(`{"ocf:test:data":{"progress":"3 %","lag":{"n2":1}}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		runScenario(t, func(w *testEnv) {
			w.grant("n1")
			ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
			defer cancel()
			call := cluster.Call{From: "n2", Arg: testResource, Body: body}
			w.cluster.Answer = func(ids.Node, string, []byte) ([]byte, error) { return body, nil }
			_, _ = w.replicas.handleQuery(ctx, call)
			w.replicas.opts.Serving = func() *core.Serving { return &core.Serving{} }
			_, _ = w.replicas.handleLag(ctx, call)
			if len(w.replicas.CollectProgress(ctx)["n1"]) != 1 || !w.replicas.ensureReconciler(testResource).View().Node("n1").Complete {
				w.t.Errorf("call body %q removed the progress report or the in-sync state of n1", body)
			}
		})
	})
}
