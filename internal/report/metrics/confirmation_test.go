package metrics

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/report/status"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// absentGauge is the result of scrapeGauge for a metric that is not exported.
const absentGauge = -1

// scrapeGauge returns the value that a node with the view v exports for a gauge without labels.
func scrapeGauge(t *testing.T, v core.View, family metricFamily) float64 {
	t.Helper()
	r := scrapeCollector{MetricsSource{Status: sceneStatus{}}}
	ch := make(chan prometheus.Metric, 500)
	r.collectView(ch, v)
	close(ch)
	for m := range ch {
		if m.Desc() != family.desc {
			continue
		}
		var d dto.Metric
		if err := m.Write(&d); err != nil {
			t.Fatal(err)
		}
		return d.Gauge.GetValue()
	}
	return absentGauge
}

// TestConfirmationMetrics follows both metrics through a confirmation, an automatic rollback and the next change.
func TestConfirmationMetrics(t *testing.T) {
	s := statustest.NewScene(t)
	want := func(when string, remaining, rolledBack float64) {
		t.Helper()
		if got := scrapeGauge(t, s.View, metricConfirmLeft); got != remaining {
			t.Errorf("%s: the remaining time is %v, want %v", when, got, remaining)
		}
		if got := scrapeGauge(t, s.View, metricRolledBack); got != rolledBack {
			t.Errorf("%s: the rollback gauge is %v, want %v", when, got, rolledBack)
		}
	}
	apply := func(within time.Duration) {
		s.Apply(state.ConfigSet{Base: s.State.Revision, Config: s.State.Config, ConfirmWithin: within})
	}
	want("initially", absentGauge, 0)

	apply(time.Minute)
	want("after the change", 60, 0)
	s.Apply(state.ConfigWait{Revision: s.State.Revision, Elapsed: 10 * time.Second})
	s.Facts.Endings = []plan.ExpiryAge{{Entry: s.State.Index, Age: 2500 * time.Millisecond}}
	want("after 12.5s", 47.5, 0)
	s.Facts.Endings[0].Age = time.Hour
	want("when the rollback is overdue", 0, 0)
	s.Leading = false
	want("on a follower", absentGauge, 0)
	s.Leading = true
	s.Apply(state.ConfigConfirm{Revision: s.State.Revision})
	want("after the confirmation", absentGauge, 0)

	apply(time.Minute)
	s.Apply(state.ConfigRollback{Revision: s.State.Revision, Elapsed: time.Minute})
	want("after the automatic rollback", absentGauge, 1)
	s.Leading = false
	want("on a follower after the automatic rollback", absentGauge, 1)
	s.Leading = true

	apply(time.Minute)
	want("after the next change", 60, 0)
	apply(0) // An operator restores the last confirmed configuration.
	want("after a manual rollback", absentGauge, 0)
}

// sceneStatus renders the view of a statustest.Scene.
type sceneStatus struct{ Renderer }

func (sceneStatus) RecentIncidents() []control.Happening                      { return nil }
func (sceneStatus) AddReplicaProgress(context.Context, []control.GroupStatus) {}

func (sceneStatus) Render(v core.View) control.Status {
	if !v.Leading {
		v.Leader, v.Servers = "", nil
	}
	self := &clustertest.Cluster{Name: "node3"}
	return (&status.Status{Options: status.Options{
		Past:       &cluster.Past{Member: &cluster.Member{Name: "node3"}},
		Source:     sceneSource{self, v},
		Agents:     func() string { return "" },
		Keys:       func(state.State) []plan.Condition { return nil },
		Conditions: &status.Conditions{},
		Reports:    &status.Reports{ReportsOptions: status.ReportsOptions{Cluster: self}},
		Leaderless: &status.Leaderless{},
	}}).Render(v)
}

type sceneSource struct {
	*clustertest.Cluster
	view core.View
}

func (s sceneSource) Known() (state.State, time.Time)         { return s.view.State, time.Now() }
func (s sceneSource) View(context.Context) (core.View, error) { return s.view, nil }
