package metrics

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/picket-ha/picket/cmd/picket/control"
)

func TestDrainMetrics(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	st := control.Status{AsOf: now, Nodes: []control.NodeStatus{{Name: "node1", SafeToStop: true}, {Name: "node2"}}}
	check := func(when string, want map[string]float64) {
		t.Helper()
		ch := make(chan prometheus.Metric, 10)
		collectDrainMetrics(ch, st)
		close(ch)
		got := map[string]float64{}
		for m := range ch {
			var d dto.Metric
			if err := m.Write(&d); err != nil {
				t.Fatal(err)
			}
			key := []string{map[*prometheus.Desc]string{metricSafeToStop.desc: "safe", metricNodeDrain.desc: "drain"}[m.Desc()]}
			for _, l := range d.Label {
				key = append(key, l.GetValue())
			}
			got[strings.Join(key, " ")] = d.Gauge.GetValue()
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	check("without a drain", map[string]float64{"safe node1": 1, "safe node2": 0})
	st.Drain = &control.Drain{Node: "node1", State: control.DrainDrained, Since: now.Add(-90 * time.Second)}
	check("during a drain", map[string]float64{"safe node1": 1, "safe node2": 0, "drain node1 drained": 90})
	st.Drain.Since = now.Add(time.Hour)
	check("after the clock was set back", map[string]float64{"safe node1": 1, "safe node2": 0, "drain node1 drained": 0})
}
