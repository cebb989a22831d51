package alerts

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/testlog"
	"github.com/picket-ha/picket/internal/report/status"
)

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// TestSecretURLIsRedacted checks a webhook whose ID in the log is its complete secret URL, and which fails for
// hours. Neither operators nor the other receiver may see the URL, and the webhook must not be notified of its
// own failure.
func TestSecretURLIsRedacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const secret, other = "https://hooks.slack.com/services/T0/B0/canary", "https://example.org/hook"
		w := newWebhookHarness(t)
		w.stop()
		synctest.Wait()
		w.configure(func(c *state.Config) {
			c.Alerts = nil
			for _, address := range []string{secret, other} {
				c.Alerts = append(c.Alerts, state.AlertTarget{ID: "webhook:" + address, Webhook: &state.AlertWebhook{URL: address}})
			}
		})
		var mu sync.Mutex
		got, log, n := map[string]string{}, &testlog.Log{}, w.newNotifier()
		n.Log = slog.New(slog.NewTextHandler(log, nil))
		n.Sender.Transport = roundTripFunc(func(r *http.Request) (*http.Response, error) {
			body, err := io.ReadAll(r.Body)
			mu.Lock()
			defer mu.Unlock()
			got[r.URL.String()] += string(body)
			rec := httptest.NewRecorder()
			if r.URL.String() == secret {
				http.Error(rec, "no such hook: "+r.URL.Path, http.StatusNotFound)
			}
			return rec.Result(), err
		})
		n.Render = func(core.View) control.Status {
			list := []control.Condition{{Code: string(reason.DiskFull), Text: "full"}}
			for _, c := range n.Conditions() {
				list = append(list, control.Condition{Code: string(c.Reason.Code), Subject: c.Subject, Text: status.ReasonText(c.Reason).Text})
			}
			return control.Status{Conditions: list}
		}
		w.stop = startLoop(t, n.Run)
		time.Sleep(giveUpAfter + time.Hour)
		list, err := n.Alerts(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		listed, err := json.Marshal(list)
		if err != nil {
			t.Fatal(err)
		}
		_, tested := n.SendTestAlerts(t.Context())
		mu.Lock()
		defer mu.Unlock()
		for where, text := range map[string]string{"the list": string(listed), "the log": log.String(), "the test": fmt.Sprint(tested),
			"status": fmt.Sprint(n.Conditions()), "the other receiver": got[other]} {
			if strings.Contains(text, "canary") || !strings.Contains(text, "webhook:https://hooks.slack.com/***") {
				t.Errorf("%s: %.2000s", where, text)
			}
		}
		if got[secret] == "" || strings.Contains(got[secret], string(reason.AlertsFail)) {
			t.Errorf("it got: %.2000s", got[secret])
		}
	})
}
