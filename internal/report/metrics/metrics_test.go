package metrics

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/heartbeat"
)

// TestMeters checks that heartbeat delay and jitter use only differences on a single clock, that a new process,
// a new path and a reordered packet are recognized, and that the series of a removed path are deleted. It also
// checks the limit on fence device series and the leadership counters.
func TestMeters(t *testing.T) {
	m := NewMeters("v")
	sum := func(f string) (n uint64, s float64) {
		c := make(chan prometheus.Metric, 8)
		map[string]*prometheus.HistogramVec{"delay": m.delay, "jitter": m.jitter}[f].Collect(c)
		close(c)
		for x := range c {
			var d dto.Metric
			if err := x.Write(&d); err != nil {
				t.Fatal(err)
			}
			n, s = n+d.Histogram.GetSampleCount(), s+d.Histogram.GetSampleSum()
		}
		return n, s
	}
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	beat := func(session uint64, sent int) heartbeat.Beat {
		return heartbeat.Beat{From: "node2", Session: session, Seq: uint64(ms(sent))}
	}
	m.ObserveHeartbeat(ms(0), ms(100), "eth0", beat(1, 5000))
	m.ObserveHeartbeat(ms(150), ms(100), "eth0", beat(1, 5100)) // delayed by 50 ms in transit
	m.ObserveHeartbeat(ms(151), ms(100), "eth0", beat(1, 5050)) // reordered
	m.ObserveHeartbeat(ms(250), ms(100), "eth0", beat(1, 5200)) // neither delay nor jitter
	m.ObserveHeartbeat(ms(9000), ms(100), "eth0", beat(2, 1))   // a new process
	m.ObserveHeartbeat(ms(9100), ms(100), "eth1", beat(2, 101)) // a new link
	if n, s := sum("delay"); n != 2 || s < .0499 || s > .0501 {
		t.Errorf("delay: got %d observations totaling %v s, want 2 totaling 0.05 s", n, s)
	}
	if n, s := sum("jitter"); n != 2 || s < .0499 || s > .0501 {
		t.Errorf("jitter: got %d observations totaling %v s, want 2 totaling 0.05 s", n, s)
	}
	m.RetainPaths([]heartbeat.Path{{Peer: "node2", Interface: "eth1"}})
	if n, _ := sum("delay"); n != 0 {
		t.Errorf("got %d observations for a removed path, want 0", n)
	}
	for i := range 2 * maxDeviceSeries {
		m.CountFenceAttempt("node2", fmt.Sprintf("ipmi-%d", i), fencing.Report{Op: fencing.OpOff, Outcome: fencing.OutcomeFailed})
	}
	c := make(chan prometheus.Metric, 4*maxDeviceSeries)
	m.fenceAttempts.Collect(c)
	if len(c) != maxDeviceSeries+1 {
		t.Errorf("%d series of fence attempts, want %d", len(c), maxDeviceSeries+1)
	}
	m.observeLeader("", 0)
	m.observeLeader("node1", 4)
	m.observeLeader("", 5)
	m.observeLeader("node2", 6)
	var d dto.Metric
	if err := m.termChanges.Write(&d); err != nil || d.Counter.GetValue() != 2 {
		t.Errorf("term changes = %v, %v; want 2", d.Counter.GetValue(), err)
	}
	if err := m.leaderChanges.Write(&d); err != nil || d.Counter.GetValue() != 1 {
		t.Errorf("leader changes = %v, %v; want 1", d.Counter.GetValue(), err)
	}
}

// TestOutageMetrics checks that only the leader exports troubles, that an outage takes precedence over a risk,
// and that the duration of each group's latest outage is exported.
func TestOutageMetrics(t *testing.T) {
	happened := func(group string, down int64) control.Happening { return control.Happening{Group: group, DownMS: down} }
	r := scrapeCollector{MetricsSource{
		Status: fixedIncidents{list: []control.Happening{happened("web", 0), happened("web", 450), happened("web", 9000)}},
	}}
	st := control.Status{
		Source: control.SourceLeader,
		Groups: []control.GroupStatus{{Name: "web"}, {Name: "db"}},
		Troubles: []control.Trouble{
			{State: control.TroubleDown, Groups: []string{"web"}},
			{State: control.TroubleDanger, Groups: []string{"db", "web"}},
		},
	}
	read := func() map[string]float64 {
		ch := make(chan prometheus.Metric, 500)
		r.collectStatus(ch, st)
		close(ch)
		got := map[string]float64{}
		for m := range ch {
			var d dto.Metric
			if err := m.Write(&d); err != nil {
				t.Fatal(err)
			}
			key := map[*prometheus.Desc]string{metricTrouble.desc: "trouble", metricLastOutage.desc: "outage"}[m.Desc()]
			for _, l := range d.Label {
				key += " " + l.GetValue()
			}
			got[key] = d.Gauge.GetValue()
		}
		return got
	}
	got := read()
	for key, want := range map[string]float64{
		"trouble web down":   1,
		"trouble web danger": 0,
		"trouble db down":    0,
		"trouble db danger":  1,
		"outage web":         0.45,
	} {
		if v, ok := got[key]; !ok || v != want {
			t.Errorf("%s: %v (there: %v), want %v", key, v, ok, want)
		}
	}
	st.Source = control.SourceLog
	if _, ok := read()["trouble web down"]; ok {
		t.Error("a follower exports trouble metrics")
	}
}

type fixedIncidents struct {
	Renderer
	list []control.Happening
}

func (f fixedIncidents) RecentIncidents() []control.Happening { return f.list }

func TestClientCheckMetrics(t *testing.T) {
	g := control.GroupStatus{Name: "web", ClientCheck: &control.ClientCheckStatus{Moves: 1, Probers: []control.ProberStatus{
		{Node: "node1", State: "unreachable"}, {Node: "node3", State: "unknown"},
	}}}
	ch := make(chan prometheus.Metric, 20)
	collectClientCheckMetrics(ch, control.Status{Groups: []control.GroupStatus{g, {Name: "db"}}})
	close(ch)
	var set []string
	for m := range ch {
		var d dto.Metric
		if err := m.Write(&d); err != nil {
			t.Fatal(err)
		}
		labels := ""
		for _, l := range d.Label {
			labels += "/" + l.GetValue()
		}
		if d.Gauge.GetValue() == 1 {
			set = append(set, labels)
		}
	}
	if d := cmp.Diff([]string{"/web", "/web/node1/unreachable", "/web/node3/unknown"}, set); d != "" {
		t.Errorf("metrics with the value 1 (-want +got):\n%s", d)
	}
}
