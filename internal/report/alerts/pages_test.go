package alerts

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/hooksim"
	"github.com/picket-ha/picket/integration/tier"
)

// setTrouble gives web an outage that lasts for at least the given time.
func (w *webhookHarness) setTrouble(t control.Trouble, code reason.Code, lasts time.Duration) {
	p := reason.New(code).Problem("")
	t.Groups, t.State, t.Impact, t.Code, t.Problem = []string{"web"}, cmp.Or(t.State, control.TroubleDown), "DOWN", string(code), &p
	w.withLock(func() { w.troubles = []control.Trouble{t} })
	time.Sleep(lasts)
}

func (w *webhookHarness) isPaged() bool {
	return slices.ContainsFunc(w.sim.FiringKeys(hooksim.PagerDuty), func(key string) bool { return strings.Contains(key, "critical") })
}

func TestDelayedPages(t *testing.T) {
	for code, c := range map[reason.Code]struct {
		trouble control.Trouble
		delay   time.Duration
	}{
		reason.ClientCheckBlocked: {control.Trouble{State: control.TroubleUnknown}, 0},
		reason.MonitorUnsure:      {control.Trouble{State: control.TroubleUnknown}, 30 * time.Second},
		reason.Starting:           {control.Trouble{Ordered: true}, 2 * time.Minute},
		reason.GroupUnmanaged:     {control.Trouble{Ordered: true}, time.Minute},
		reason.ProbeFailed:        {control.Trouble{State: control.TroubleUnknown}, 30 * time.Second},
		reason.DatabaseDiskFull:   {control.Trouble{}, 0},
		reason.RestartLasts:       {control.Trouble{}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWebhookHarness(t)
			w.setTrouble(c.trouble, code, c.delay)
			early := w.isPaged()
			time.Sleep(10 * time.Second)
			if early || !w.isPaged() {
				t.Errorf("%s: paged before %v: %t, and afterward: %t", code, c.delay, early, w.isPaged())
			}
		})
	}
}

// TestFirstAlertIsAboutClients checks which items describe a group whose service is in doubt.
func TestFirstAlertIsAboutClients(t *testing.T) {
	now := time.Now()
	condition := func(subject string, r reason.Reason, age time.Duration) []control.Condition {
		return []control.Condition{{Code: string(r.Code), Subject: subject, Since: now.Add(-age), Problem: new(r.Problem(subject))}}
	}
	unsure, degraded := reason.New(reason.MonitorUnsure), reason.New(reason.CopyAils)
	hangs := control.Trouble{Groups: []string{"db"}, State: control.TroubleUnknown, Code: string(unsure.Code), Problem: new(unsure.Problem(""))}
	for want, st := range map[string]control.Status{
		"down MONITOR_UNSURE [db]":         {Troubles: []control.Trouble{hangs}, Conditions: condition("db", unsure, time.Second)},
		"":                                 {Conditions: condition("db", degraded, 20*time.Second)},
		"wrong COPY_AILS []":               {Conditions: condition("db", degraded, time.Minute)},
		"wrong LINK_ADDRESS_CONFLICT [db]": {Conditions: condition("n1:eth0", reason.New(reason.LinkConflict, "group", "db"), 0)},
	} {
		st.AsOf = now
		var got []string
		for _, i := range NewSnapshot(core.View{}, st, nil, 0).Wrong {
			if i.Severity >= reason.Warning {
				got = append(got, fmt.Sprintf("%s %s %v", i.Kind, i.Code, i.Groups))
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("got the items %q, want %q", got, want)
		}
	}
}

// TestDamping checks that flapping causes a few pages, and hides neither a lasting recurrence nor a new cause.
func TestDamping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		for range 30 {
			w.setTrouble(control.Trouble{}, reason.FenceUnproven, 30*time.Second)
			w.setDown()
			time.Sleep(time.Minute)
		}
		w.wantIncidents(2, 1)
		w.restart()
		w.setTrouble(control.Trouble{}, reason.FenceUnproven, 10*time.Minute)
		w.wantIncidents(3, 1)
		for range 5 {
			w.setTrouble(control.Trouble{}, reason.WaitsForHandsOff, 20*time.Second)
			w.wantIncidents(4, 1)
			w.setTrouble(control.Trouble{}, reason.FenceUnproven, 20*time.Second)
		}
	})
}

// TestFullTables checks that an outage is paged although a dead target has filled the history, and warnings have filled the topics.
func TestFullTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.configure(func(c *state.Config) {
			c.Alerts = append(slices.Clip(c.Alerts), state.AlertTarget{ID: "dead", Webhook: &state.AlertWebhook{URLFile: filepath.Join(t.TempDir(), "missing")}})
		})
		w.withLock(func() {
			for i := range state.MaxAlerts*state.MaxAlertItems + 1 {
				w.conditions = append(w.conditions, control.Condition{Code: string(reason.DiskFull), Subject: fmt.Sprint(i)})
			}
		})
		time.Sleep(45 * time.Second)
		if a := w.c.State().Alerts; len(a.Messages) != state.MaxAlerts || len(a.Topics) != state.MaxAlertTopics {
			t.Fatalf("only %d messages and %d topics", len(a.Messages), len(a.Topics))
		}
		w.setTrouble(control.Trouble{}, reason.FenceUnproven, 10*time.Second)
		if !w.isPaged() {
			t.Error("the outage was not paged")
		}
	})
}

func TestPageIsNeverAbandoned(t *testing.T) {
	if !tier.Slow {
		t.Skip("runs only with -tags slow: it simulates more than six hours")
	}
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.setUnavailable(true)
		w.setTrouble(control.Trouble{}, reason.FenceUnproven, giveUpAfter+2*maxRetryDelay)
		w.setUnavailable(false)
		time.Sleep(maxPageRetryDelay + time.Second)
		w.wantIncidents(1, 1)
	})
}

// TestKeepalive checks that keepalives need no log entries, and arrive only while an outage could be reported.
func TestKeepalive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.configure(func(c *state.Config) {
			c.Alerts = []state.AlertTarget{c.Alerts[0], {ID: "dead", Webhook: &state.AlertWebhook{URLFile: filepath.Join(t.TempDir(), "missing")}}}
			c.Alerts[0].Keepalive = time.Minute
		})
		expect := func(requests int, text string) {
			t.Helper()
			time.Sleep(2*time.Minute + time.Millisecond)
			w.withLock(func() { w.requestTimes = nil })
			time.Sleep(5 * time.Minute)
			list, err := w.Alerts(t.Context())
			got := list.Targets[0]
			w.withLock(func() {
				if err != nil || len(w.requestTimes) != requests || !strings.Contains(got.State+" "+got.Text, text) {
					t.Errorf("got %d requests, %+v and %v; want %d and %q", len(w.requestTimes), got, err, requests, text)
				}
			})
		}
		entries := len(w.c.Proposed())
		expect(5, "sent")
		if more := w.c.Proposed()[entries:]; len(more) > 0 {
			t.Errorf("an idle cluster proposed %v", more)
		}
		w.setUnavailable(true)
		expect(5, "back soon")
		if len(w.Conditions()) != 1 {
			t.Error("the status does not report the failing keepalive")
		}
		w.setUnavailable(false)
		w.c.leaderless.Store(true)
		expect(0, "no leader")
		w.c.leaderless.Store(false)
		expect(5, "sent")
		w.setDown("web")
		expect(0, "an outage cannot be reported to dead")
	})
}

func TestConnectionDrainDelaysOnlyRequestedOutages(t *testing.T) {
	var v core.View
	v.State.Config.Groups = []state.GroupConfig{{Name: "web", ConnectionDrain: 5 * time.Minute}}
	for ordered, want := range map[bool]time.Duration{true: 7 * time.Minute, false: 0} {
		trouble := control.Trouble{Groups: []string{"web"}, State: control.TroubleDown, Code: string(reason.StopLasts), Ordered: ordered}
		if got := NewSnapshot(v, control.Status{Troubles: []control.Trouble{trouble}}, nil, 0).PageAfter["web"]; got != want {
			t.Errorf("ordered %t: paged after %v, want %v", ordered, got, want)
		}
	}
}

// TestRepeatedFailuresPageOnce uses outages, and intervals between them, that are each too short to be reported.
func TestRepeatedFailuresPageOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		for range 10 {
			w.setTrouble(control.Trouble{State: control.TroubleDanger}, reason.FailedOften, 2*time.Second)
			w.setTrouble(control.Trouble{State: control.TroubleUnknown}, reason.MonitorUnsure, 25*time.Second)
		}
		w.setTrouble(control.Trouble{State: control.TroubleDanger}, reason.FailedOften, 10*time.Minute)
		w.wantFiringKeys("prod/FAILED_OFTEN/web")
		if !w.isPaged() {
			t.Error("the alert is not critical")
		}
		w.setDown()
		time.Sleep(time.Minute)
		w.wantIncidents(1, 0)
	})
}

func TestSuccessfulTestRetriesDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.setUnavailable(true)
		w.setConditions(reason.DiskFull)
		time.Sleep(6 * time.Minute)
		abandoned := state.Alerted{Message: w.c.State().Alerts.Messages[0].ID, Target: hooksim.PagerDuty, By: "n1", Why: "back soon"}
		if _, err := w.c.Propose(t.Context(), abandoned); err != nil {
			t.Fatal(err)
		}
		for _, failing := range []int{len(receiverPaths), 0} {
			w.setUnavailable(failing > 0)
			w.sendLocalTestAlerts(t.Context())
			time.Sleep(2 * time.Second)
			if got := w.Conditions(); len(got) != failing {
				t.Errorf("got %v, want %d failing targets", got, failing)
			}
		}
		w.wantFiringKeys("prod/DISK_FULL/n1")
	})
}
