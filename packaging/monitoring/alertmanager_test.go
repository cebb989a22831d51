//go:build integration

package monitoring

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/pager"
	"github.com/picket-ha/picket/integration/smtptest"
	"github.com/picket-ha/picket/integration/wait"
)

// TestAlertmanager runs Alertmanager with the shipped configuration. It checks that simultaneous alerts produce
// one email that begins with the cause, and one more when they are resolved. It also checks that a cluster
// without a leader suppresses its own warnings, but not those of another cluster.
func TestAlertmanager(t *testing.T) {
	var box smtptest.Server
	at := pager.StartAlertmanager(t, pager.Files{Dir: ".", FindPort: freeport.Find, Durations: map[string]string{"30s": "2s", "1m": "2s"}}, box.Serve)
	type alert struct {
		Labels      map[string]string `json:"labels"`
		Annotations map[string]string `json:"annotations"`
		EndsAt      time.Time         `json:"endsAt,omitzero"`
	}
	newAlert := func(cluster, name, severity, summary string) alert {
		return alert{
			Labels:      map[string]string{"cluster": cluster, "alertname": name, "severity": severity, "group": summary},
			Annotations: map[string]string{"summary": summary, "description": "Look at it."},
		}
	}
	var want []string
	post := func(alerts []alert, mails ...string) {
		t.Helper()
		body, err := json.Marshal(alerts)
		if err != nil {
			t.Fatal(err)
		}
		r, err := http.Post("http://"+at+"/api/v2/alerts", "application/json", bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if r.Body.Close(); r.StatusCode != http.StatusOK {
			t.Fatal(r.Status)
		}
		want = slices.Sorted(slices.Values(append(want, mails...)))
		wait.Until(t, time.Minute, "the mail has come", func() bool { return len(box.Messages()) >= len(want) })
		if got := slices.Sorted(slices.Values(pager.Subjects(box.Messages()))); !slices.Equal(got, want) {
			t.Fatalf("got  %q\nwant %q", got, want)
		}
	}
	post([]alert{newAlert("test", "PicketNoLeader", "critical", "no leader")}, "oncall: no leader")
	services := []alert{newAlert("prod", "PicketServiceDown", "critical", "db is down"), newAlert("prod", "PicketServiceDown", "critical", "web is down")}
	post(append(services, newAlert("test", "PicketNodeDown", "warning", "old news"), newAlert("prod", "PicketNodeDown", "warning", "node3 is down")),
		"oncall: db is down (and 1 more)", "admins: node3 is down")
	for i := range services {
		services[i].EndsAt = time.Now()
	}
	post(services, "oncall: Resolved: db is down (and 1 more)")
	if text := box.Messages()[0].Data; !strings.Contains(text, "no leader.\nLook at it.") || strings.Contains(text, "text/html") {
		t.Errorf("the first email lacks the alert text or contains HTML:\n%s", text)
	}
}
