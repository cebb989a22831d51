//go:build integration

package monitoring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/pager"
	"github.com/picket-ha/picket/integration/wait"
)

// TestRules uses promtool to validate the alerting rules and to run the rule tests in testdata.
func TestRules(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("needs promtool: apt-get install prometheus")
	}
	for _, args := range [][]string{
		{"check", "rules", "picket.rules.yml"},
		{"test", "rules", "testdata/rules.yml"},
	} {
		if out, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %q: %v\n%s", args, err, out)
		}
	}
}

// startExporters starts the metrics endpoints of three fake nodes and returns their addresses. The first node
// is the leader, and reports that the group web is down.
func startExporters(t *testing.T) (addresses []string) {
	for i := range 3 {
		text := fmt.Sprintf("picket_build_info 1\npicket_core_answers 1\npicket_leader_known 1\npicket_leader %d\n", max(1-i, 0))
		text += "picket_leader_elections_total 0\n"
		if i == 0 {
			text += `picket_group_trouble{group="web",state="down"} 1` + "\n"
		}
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain; version=0.0.4")
			fmt.Fprint(w, text)
		}))
		t.Cleanup(s.Close)
		addresses = append(addresses, s.Listener.Addr().String())
	}
	return addresses
}

// TestPrometheus runs Prometheus with the shipped configuration against three fake nodes. It checks that all
// rules load without errors, that a failed service raises exactly one alert, and that every query of the
// dashboard succeeds.
func TestPrometheus(t *testing.T) {
	at := pager.StartPrometheus(t, pager.Files{Dir: ".", FindPort: freeport.Find, Durations: map[string]string{"15s": "1s"}}, startExporters(t), "")

	var alerts []map[string]string
	wait.Until(t, 2*time.Minute, "an alert that a service is down", func() bool {
		var got struct {
			Data struct {
				Alerts []struct{ Labels map[string]string }
			}
		}
		alerts = nil
		if queryPrometheus(at, "alerts", nil, &got) != nil {
			return false
		}
		for _, a := range got.Data.Alerts {
			if a.Labels["alertname"] == "PicketServiceDown" {
				alerts = append(alerts, a.Labels)
			}
		}
		return len(alerts) > 0
	})
	if len(alerts) != 1 || alerts[0]["group"] != "web" || alerts[0]["cluster"] != "prod" {
		t.Errorf("%v", alerts)
	}
	var groups struct {
		Data struct {
			Groups []struct {
				Rules []struct{ Name, Health, LastError string }
			}
		}
	}
	if err := queryPrometheus(at, "rules", nil, &groups); err != nil || len(groups.Data.Groups) != 1 {
		t.Fatalf("%v: %+v", err, groups)
	}
	for _, r := range groups.Data.Groups[0].Rules {
		if r.Health == "err" {
			t.Errorf("%s: %s", r.Name, r.LastError)
		}
	}
	for _, p := range readDashboard(t).Panels {
		for _, q := range p.Targets {
			expr := strings.NewReplacer("$cluster", "prod", "$__rate_interval", "1m").Replace(q.Expr)
			if err := queryPrometheus(at, "query", url.Values{"query": {expr}}, nil); err != nil {
				t.Errorf("%s: %v", p.Title, err)
			}
		}
	}
}

// queryPrometheus calls an endpoint of the Prometheus HTTP API (see prometheus.io/docs) at the address at. It
// decodes the response into into, unless that is nil.
func queryPrometheus(at, endpoint string, query url.Values, into any) error {
	r, err := http.Get("http://" + at + "/api/v1/" + endpoint + "?" + query.Encode())
	if err != nil {
		return err
	}
	defer r.Body.Close()
	var answer json.RawMessage
	if err := json.NewDecoder(r.Body).Decode(&answer); err != nil || r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s %v", r.Status, answer, err)
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(answer, into)
}
