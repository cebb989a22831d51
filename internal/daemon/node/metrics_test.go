//go:build integration

package node

import (
	"bytes"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// scrape fetches a node's metrics and parses them as Prometheus would.
func scrape(t *testing.T, m *testMachine) map[string]*dto.MetricFamily {
	t.Helper()
	text, err := m.client.Metrics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return parseMetrics(t, text)
}

func parseMetrics(t *testing.T, text []byte) map[string]*dto.MetricFamily {
	t.Helper()
	p := expfmt.NewTextParser(model.LegacyValidation)
	fams, err := p.TextToMetricFamilies(bytes.NewReader(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	problems, err := promlint.New(bytes.NewReader(text)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range problems {
		t.Errorf("promlint: %s: %s", x.Metric, x.Text)
	}
	return fams
}

// metricValue returns the value of the named family's series with the given labels, such as
// "peer=node2,link=eth0", and reports whether that series exists. For a histogram, it returns the number of
// observations.
func metricValue(fams map[string]*dto.MetricFamily, name, labels string) (float64, bool) {
	for _, m := range fams[name].GetMetric() {
		var have []string
		for _, l := range m.GetLabel() {
			have = append(have, l.GetName()+"="+l.GetValue())
		}
		want := strings.Split(labels, ",")
		if labels != "" && slices.ContainsFunc(want, func(w string) bool { return !slices.Contains(have, w) }) {
			continue
		}
		switch {
		case m.Histogram != nil:
			return float64(m.GetHistogram().GetSampleCount()), true
		case m.Counter != nil:
			return m.GetCounter().GetValue(), true
		}
		return m.GetGauge().GetValue(), true
	}
	return 0, false
}

// TestMetrics checks that the metrics reflect a cluster that runs a group and fences a node, that Prometheus's
// own parser and linter accept them on the leader and on followers, and that they contain no secrets.
func TestMetrics(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	owner := tc.waitForGroup("web")
	peer := tc.machines[0].name
	if peer == owner.name {
		peer = tc.machines[1].name
	}
	fams := map[string]*dto.MetricFamily{}
	eventually(t, waitTimeout, "the owner shows its lease", func() bool {
		fams = scrape(t, owner)
		left, ok := metricValue(fams, "picket_lease_remaining_seconds", "")
		age, _ := metricValue(fams, "picket_lease_age_seconds", "")
		// The counts below grow with time, and a cluster that formed in a second has sent only a few
		// heartbeats.
		beats, _ := metricValue(fams, "picket_loop_lateness_seconds", "loop=heartbeat")
		// The peers may have started much later than the owner.
		fromPeer, _ := metricValue(fams, "picket_heartbeat_jitter_seconds", "peer="+peer+",link=lo")
		accepted, _ := metricValue(fams, "picket_heartbeats_accepted_total", "")
		return ok && left > 0 && age >= 0 && beats >= 8 && fromPeer >= 3 && accepted >= 6
	})
	for _, c := range []struct {
		name, labels string
		min, max     float64
	}{
		{"picket_heartbeat_delay_seconds", "peer=" + peer + ",link=lo", 3, 1e6},
		{"picket_heartbeat_jitter_seconds", "peer=" + peer + ",link=lo", 3, 1e6},
		{"picket_loop_lateness_seconds", "loop=heartbeat", 5, 1e6},
		{"picket_loop_lateness_seconds", "loop=core", 5, 1e6},
		{"picket_heartbeats_accepted_total", "", 6, 1e6},
		{"picket_heartbeats_dropped_total", "cause=forged", 0, 0},
		{"picket_heartbeats_sent_total", "link=lo", 6, 1e6},
		{"picket_link_state", "peer=" + peer + ",link=lo,state=up", 1, 1},
		{"picket_link_state", "peer=" + peer + ",link=lo,state=dead", 0, 0},
		{"picket_lease_tick_age_seconds", "node=" + owner.name, 0, 60},
		{"picket_fences_open", "", 0, 0},
		{"picket_service_nic_carrier", "interface=" + serviceNIC, 1, 1},
		{"picket_group_state", "group=web,state=running", 1, 1},
		{"picket_group_owner", "group=web,node=" + owner.name, 1, 1},
		{"picket_quorum_voters", "", 3, 3},
		{"picket_quorum_voters_reachable", "", 3, 3},
		{"picket_leader_known", "", 1, 1},
		{"picket_raft_term", "", 1, 100},
		{"picket_raft_applied_index", "", 5, 1e6},
		{"picket_raft_log_entries", "", 5, 1e6},
		{"picket_raft_log_size_bytes", "", 4096, 1e9},
		{"picket_core_answers", "", 1, 1},
		{"picket_build_info", "version=" + Version, 1, 1},
		{"go_goroutines", "", 5, 1e5},
	} {
		if v, ok := metricValue(fams, c.name, c.labels); !ok || v < c.min || v > c.max {
			t.Errorf("%s{%s} = %v (present: %v), want %v to %v", c.name, c.labels, v, ok, c.min, c.max)
		}
	}
	if v, _ := metricValue(scrape(t, tc.waitForLeader()), "picket_commit_latency_seconds", ""); v < 5 {
		t.Errorf("the leader measured %v commits, want at least 5", v)
	}
	tc.checkFenceAttemptIsCounted(t)
	tc.checkNoSecretsInMetrics(t)
	tc.checkMonitoredMetricsExist(t)
}

// checkMonitoredMetricsExist checks that some node exports each metric that the Grafana dashboard and the alert
// rules use, and that promtool accepts the leader's metrics.
func (tc *testCluster) checkMonitoredMetricsExist(t *testing.T) {
	exported := map[string]bool{}
	for _, m := range tc.machines {
		if m.runningNode() != nil {
			for name := range scrape(t, m) {
				exported[name] = true
			}
		}
	}
	// exported only after an outage; see TestOutageMetrics
	exported["picket_group_last_outage_seconds"] = true
	// exported only during a problem; see TestCollectCauses
	exported["picket_group_trouble_cause"], exported["picket_condition"] = true, true
	// These are exported only by a cluster with replicas; see TestWaitsForNewerReplica in integration/e2e.
	exported["picket_copy_state"], exported["picket_copy_complete"], exported["picket_copy_behind_seconds"] = true, true, true
	for _, file := range []string{"grafana.json", "picket.rules.yml"} {
		text, err := os.ReadFile("../../../packaging/monitoring/" + file)
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`\bpicket_[a-z_]+`).FindAllString(string(text), -1)
		if len(names) < 10 {
			t.Errorf("%s refers to %d metrics, want at least 10", file, len(names))
		}
		for _, name := range names {
			if !exported[strings.TrimSuffix(name, "_bucket")] {
				t.Errorf("%s refers to metric %s, which no node exports", file, name)
			}
		}
	}
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Log("skipping the promtool check: promtool is not installed")
		return
	}
	text, err := tc.waitForLeader().client.Metrics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("promtool", "check", "metrics")
	cmd.Stdin = bytes.NewReader(text)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

// checkFenceAttemptIsCounted fences a follower and checks that exactly one of the other nodes counts the
// attempt.
func (tc *testCluster) checkFenceAttemptIsCounted(t *testing.T) {
	victim := tc.follower()
	eventually(t, waitTimeout, "its fence device is proven", func() bool {
		v, ok := metricValue(scrape(t, tc.waitForLeader()), "picket_fence_device_ok", "node="+victim.name+",device=ipmi-1")
		return ok && v == 1
	})
	tc.waitForLeader().mustOperate(control.Operation{Kind: "fence", Node: victim.name, Reason: "drill"})
	eventually(t, waitTimeout, "one attempt is counted by the node that made it", func() bool {
		var n float64
		for _, m := range tc.machines {
			if m == victim {
				continue
			}
			v, _ := metricValue(scrape(t, m), "picket_fence_attempts_total", "node="+victim.name+",device=ipmi-1,op=off,outcome=off")
			n += v
		}
		return n == 1
	})
}

// checkNoSecretsInMetrics checks that no node's metrics contain any of the test's secrets.
func (tc *testCluster) checkNoSecretsInMetrics(t *testing.T) {
	for _, m := range tc.machines {
		if m.runningNode() == nil {
			continue
		}
		text, err := m.client.Metrics(t.Context())
		if err != nil {
			continue // The fenced node may not be back yet.
		}
		for _, secret := range append([]string{bmcSecret, "canary"}, tc.tokens...) {
			if bytes.Contains(text, []byte(secret)) {
				t.Errorf("the metrics of %s contain the secret %q", m.name, secret)
			}
		}
	}
}
