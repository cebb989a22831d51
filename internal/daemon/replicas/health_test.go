package replicas

import (
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// TestReplicaDrainsBeforeItStops checks that a replica is withdrawn from load balancers at once, and is stopped only after
// the group's connection drain.
func TestReplicaDrainsBeforeItStops(t *testing.T) {
	for name, stop := range map[string]func(w *testEnv){
		"group stop": func(w *testEnv) { w.commit(state.GroupMode{Group: "db", Stopped: true}); w.release() },
		"shutdown":   func(w *testEnv) { go w.replicas.StopForShutdown(w.t.Context()); synctest.Wait() },
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, func(w *testEnv) {
				s := w.cluster.State()
				s.Format, w.conf.Groups[0].ConnectionDrain = 9, 5*time.Second
				w.cluster.SetState(s)
				w.grant("n2")
				if h := w.replicas.Health(testResource); !h.Ready || h.Withdrawn {
					w.t.Errorf("a running replica is described as %+v", h)
				}
				stop(w)
				if h := w.replicas.Health(testResource); !h.Withdrawn {
					w.t.Errorf("a replica that must stop is described as %+v", h)
				}
				w.expectCalls("")
				w.expectCalls("halt")
			})
		})
	}
}

// TestLagReportEndsWithTheLease checks that a primary vouches for a lag no longer than its lease lasts.
func TestLagReportEndsWithTheLease(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		w.replica.lag = 5
		if err := w.grant("n1").Start(w.t.Context(), 1, false); err != nil {
			w.t.Fatal(err)
		}
		synctest.Wait()
		serving := &core.Serving{Groups: []core.ServedGroup{{Name: "db", Until: w.replicas.opts.Clock() + time.Second}}}
		w.replicas.opts.Serving = func() *core.Serving { return serving }
		call := cluster.Call{From: "n2", Body: []byte(testResource)}
		var report lagReport
		body, err := w.replicas.handleLag(w.t.Context(), call)
		if err := errors.Join(err, json.Unmarshal(body, &report)); err != nil || report != (lagReport{Bytes: 5, ValidFor: time.Second}) {
			w.t.Errorf("got %+v, %v, want 5 bytes for one second", report, err)
		}
		time.Sleep(time.Second)
		if body, err := w.replicas.handleLag(w.t.Context(), call); err == nil {
			w.t.Errorf("a primary without a lease reports %s", body)
		}
	})
}

// TestLagReportOutlastsAHungCheck checks that a primary whose checks hang keeps reporting the lag, but not forever.
func TestLagReportOutlastsAHungCheck(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		if err := w.grant("n1").Start(w.t.Context(), 1, false); err != nil {
			w.t.Fatal(err)
		}
		synctest.Wait()
		w.replicas.opts.Serving = func() *core.Serving { return &core.Serving{Groups: []core.ServedGroup{{Name: "db", Until: time.Hour}}} }
		w.replica.locked(func() { w.replica.hangs = true })
		for second := range 40 {
			if _, err := w.replicas.handleLag(w.t.Context(), cluster.Call{From: "n2", Body: []byte(testResource)}); (err == nil) != (second < 30) {
				w.t.Fatalf("after %d seconds, the error is %v", second, err)
			}
			time.Sleep(time.Second)
		}
	})
}

// TestLagReportCountsFromTheRequest checks that neither a slow response nor a failed request extends a report.
func TestLagReportCountsFromTheRequest(t *testing.T) {
	runScenario(t, func(w *testEnv) {
		w.grant("n2")
		rec, askedAt := w.replicas.ensureReconciler(testResource), w.replicas.opts.Clock()
		w.cluster.Answer = func(ids.Node, string, []byte) ([]byte, error) {
			time.Sleep(lagPollTimeout / 2)
			return json.Marshal(lagReport{Bytes: 5, Synchronous: true, ValidFor: time.Second})
		}
		rec.pollLag(w.t.Context())
		w.cluster.Answer = func(ids.Node, string, []byte) ([]byte, error) { return nil, errors.New("unreachable") }
		rec.pollLag(w.t.Context())
		if h := w.replicas.Health(testResource); h.Lag != 5 || !h.Synchronous || h.ReportedUntil != askedAt+time.Second {
			w.t.Errorf("got %+v, want a synchronous replica that lags by 5 bytes until %v", h, askedAt+time.Second)
		}
	})
}
