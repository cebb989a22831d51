package alerts

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/hooksim"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/internal/report/status"
)

// pagerPaths lists the simulated receivers that keep incidents. receiverPaths adds the receiver that tracks the
// keys of picket's own format.
var (
	pagerPaths    = []string{hooksim.PagerDuty, hooksim.Alertmanager}
	receiverPaths = append([]string{hooksim.Picket}, pagerPaths...)
)

// webhookHarness is a harness whose targets are the simulated receivers in receiverPaths.
type webhookHarness struct {
	*harness
	t    *testing.T
	sim  hooksim.Server
	stop func()
	// containsPanics takes effect at the next restart.
	containsPanics bool

	// The following fields are guarded by the harness's mutex.
	troubles     []control.Trouble
	statusPanics bool
	recoveries   map[uint64]status.Recovery // by the log index at which they happened
	refuse       func(http.ResponseWriter)
	requestTimes []time.Time // the times of the requests to the receiver of picket's own format
}

func newWebhookHarness(t *testing.T) *webhookHarness {
	t.Helper()
	w := &webhookHarness{harness: newHarness(t), t: t, recoveries: map[uint64]status.Recovery{}}
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(hooksim.RoutingKey), 0o600); err != nil {
		t.Fatal(err)
	}
	w.configure(func(c *state.Config) {
		c.Alerts = nil
		for i, hook := range []state.AlertWebhook{{}, {Format: state.HookPagerDuty, RoutingKeyFile: key}, {Format: state.HookAlertmanager}} {
			hook.URL = "http://127.0.0.1" + receiverPaths[i]
			c.Alerts = append(c.Alerts, state.AlertTarget{ID: receiverPaths[i], Webhook: &hook})
		}
	})
	w.stop = func() {}
	w.restart()
	t.Cleanup(func() { w.stop() })
	time.Sleep(time.Minute)
	return w
}

func (w *webhookHarness) configure(change func(*state.Config)) {
	s := w.c.State()
	change(&s.Config)
	if _, err := w.c.Propose(w.t.Context(), state.ConfigSet{Base: s.Revision, Config: s.Config}); err != nil {
		w.t.Fatal(err)
	}
}

// restart replaces the notifier with a new leader process that knows only the Raft log.
func (w *webhookHarness) restart() {
	w.stop()
	synctest.Wait()
	n := w.newNotifier()
	n.Sender.Transport = w
	if w.containsPanics {
		n.Defects = &status.Defects{Self: "n1", Log: n.Log, Clock: n.Clock}
	}
	n.Render = func(core.View) control.Status {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.statusPanics {
			panic("boom")
		}
		return control.Status{Conditions: w.conditions, Troubles: w.troubles}
	}
	n.Returns = func(after uint64) (list []status.Recovery, upTo uint64) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for index, r := range w.recoveries {
			if index > after {
				list = append(list, r)
			}
		}
		return list, w.c.State().Index
	}
	w.Notifier, w.stop = n, startLoop(w.t, n.Run)
}

func (w *webhookHarness) RoundTrip(r *http.Request) (*http.Response, error) {
	w.mu.Lock()
	refuse := w.refuse
	if r.URL.Path == hooksim.Picket {
		w.requestTimes = append(w.requestTimes, time.Now())
	}
	w.mu.Unlock()
	rec := httptest.NewRecorder()
	if refuse != nil {
		refuse(rec)
	} else if w.sim.ServeHTTP(rec, r); rec.Code >= 300 {
		w.t.Errorf("%s refuses: %s", r.URL.Path, rec.Body)
	}
	return rec.Result(), nil
}

func (w *webhookHarness) withLock(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// setUnavailable makes all receivers fail, or work again.
func (w *webhookHarness) setUnavailable(unavailable bool) {
	w.withLock(func() {
		if w.refuse = nil; unavailable {
			w.refuse = func(w http.ResponseWriter) { http.Error(w, "back soon", http.StatusServiceUnavailable) }
		}
	})
}

// setDown makes exactly the given groups be down, with a common cause.
func (w *webhookHarness) setDown(groups ...string) {
	w.withLock(func() {
		if w.troubles = nil; len(groups) > 0 {
			w.troubles = []control.Trouble{{Groups: groups, State: control.TroubleDown, Text: "it is DOWN", Code: string(reason.FenceUnproven)}}
		}
	})
}

// addRecovery records that a group is running again after a failure.
func (w *webhookHarness) addRecovery(group string) {
	w.configure(func(*state.Config) {}) // Any entry will do to advance the log index.
	w.withLock(func() {
		w.recoveries[w.c.State().Index] = status.Recovery{Failed: true, Happening: control.Happening{Group: group, Node: "n1", Text: group + " runs again"}}
	})
}

// wantIncidents checks how many incidents each pager has opened so far, and how many are still open.
func (w *webhookHarness) wantIncidents(pages, open int) {
	w.t.Helper()
	for _, path := range pagerPaths {
		begun := slices.DeleteFunc(w.sim.Notifications(path), func(x hooksim.Notification) bool { return !x.OpensIncident })
		if len(begun) != pages || len(w.sim.FiringKeys(path)) != open {
			w.t.Errorf("%s: %d pages, want %d; open: %q, want %d\n%+v", path, len(begun), pages, w.sim.FiringKeys(path), open, begun)
		}
	}
}

// wantFiringKeys checks which keys are firing at the receiver of picket's own format.
func (w *webhookHarness) wantFiringKeys(keys ...string) {
	w.t.Helper()
	if got := w.sim.FiringKeys(hooksim.Picket); !slices.Equal(slices.Sorted(slices.Values(got)), keys) {
		w.t.Errorf("open: %q, want %q", got, keys)
	}
}

// TestNodeFailurePagesOnce checks that a failed node and its groups cause one page, that their recovery causes
// none, and that a different leader closes the incident.
func TestNodeFailurePagesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.setConditions(reason.FenceUnproven)
		w.setDown("web", "db", "mailer")
		time.Sleep(10 * time.Minute)
		w.wantIncidents(1, 1)
		w.wantFiringKeys("prod/down/db", "prod/down/mailer", "prod/down/web", "prod/node/n1")
		w.setConditions(reason.NodeFenced)
		w.setDown()
		w.addRecovery("web")
		time.Sleep(time.Minute)
		w.restart()
		w.setConditions()
		time.Sleep(time.Hour)
		w.wantIncidents(1, 0)
		w.wantFiringKeys()
	})
}

// TestRemainingProblemDoesNotPage checks that the incident ends when the groups run again, and that the node
// that still needs repair causes no new page.
func TestRemainingProblemDoesNotPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.setConditions(reason.NodeLost)
		w.setDown("web")
		time.Sleep(time.Minute)
		w.setDown()
		w.addRecovery("web")
		time.Sleep(time.Hour)
		w.wantIncidents(1, 0)
		w.wantFiringKeys("prod/node/n1")
	})
}

// TestEscalationPagesAgain checks that a problem that becomes more severe opens a new incident, which replaces
// the previous one.
func TestEscalationPagesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.setConditions(reason.NodeLost)
		time.Sleep(time.Minute)
		w.wantIncidents(1, 1)
		w.setConditions(reason.FenceUnproven)
		time.Sleep(time.Minute)
		w.wantIncidents(2, 1)
		w.setConditions()
		time.Sleep(time.Minute)
		w.wantIncidents(2, 0)
	})
}

// TestGroupsResolveIndependently checks that each resolution closes the right incident when groups recover in
// different combinations than they failed in.
func TestGroupsResolveIndependently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.setDown("web", "www")
		time.Sleep(time.Minute)
		w.setDown("db", "web", "www")
		time.Sleep(time.Minute)
		w.wantIncidents(2, 2)
		w.wantFiringKeys("prod/down/db", "prod/down/web", "prod/down/www")
		w.setDown("db", "www")
		time.Sleep(time.Minute)
		w.wantIncidents(2, 2)
		w.wantFiringKeys("prod/down/db", "prod/down/www")
		w.setDown()
		time.Sleep(time.Minute)
		w.wantIncidents(2, 0)
		w.wantFiringKeys()
	})
}

// TestOneShotAlertsLeaveNothingOpen checks that neither an alert without a resolution nor a test alert leaves
// an incident open.
func TestOneShotAlertsLeaveNothingOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.addRecovery("web")
		time.Sleep(time.Minute)
		if _, err := w.SendTestAlerts(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		w.wantIncidents(2, 0)
		w.wantFiringKeys()
	})
}

// TestLatePages checks that a problem that is resolved by the time a receiver is back causes no page, and that
// one that has only paused does.
func TestLatePages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.setUnavailable(true)
		w.setDown("web")
		time.Sleep(time.Minute)
		w.setDown()
		time.Sleep(time.Minute)
		w.setUnavailable(false)
		time.Sleep(time.Hour)
		w.wantIncidents(0, 0)
		w.wantFiringKeys()

		w.setUnavailable(true)
		w.setDown("web")
		time.Sleep(10 * time.Second)
		w.setDown()
		w.setUnavailable(false)
		time.Sleep(time.Minute) // The resolution of a recurring problem is delayed.
		w.wantIncidents(0, 0)
		w.setDown("web")
		time.Sleep(time.Minute)
		w.wantIncidents(1, 1)
	})
}

func TestLateResolutionIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.setConditions(reason.DiskFull)
		time.Sleep(time.Minute)
		w.setUnavailable(true)
		w.setDown("web")
		time.Sleep(10 * time.Second)
		w.setDown()
		w.setUnavailable(false)
		w.withLock(func() { w.requestTimes = nil })
		time.Sleep(time.Minute)
		w.withLock(func() {
			if len(w.requestTimes) != 1 {
				t.Errorf("got %d messages, want 1", len(w.requestTimes))
			}
		})
		w.setDown("web")
		time.Sleep(time.Minute)
		w.setDown()
		time.Sleep(3 * time.Minute)
		w.wantFiringKeys("prod/DISK_FULL/n1")
	})
}

// TestOrderedDelivery checks that a delayed resolution does not close a later occurrence of the problem, and
// does not delay the new alert for long.
func TestOrderedDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.setDown("web")
		time.Sleep(time.Minute)
		w.setUnavailable(true)
		w.setDown()
		time.Sleep(25 * time.Minute)
		w.setUnavailable(false)
		w.setDown("web")
		time.Sleep(15 * time.Second)
		if got := w.sim.Notifications(hooksim.Picket); len(got) != 3 {
			t.Errorf("%+v", got)
		}
		time.Sleep(time.Hour)
		w.wantFiringKeys("prod/down/web")
		w.wantIncidents(2, 1)
	})
}

// TestRetryAfter checks that a receiver that requests a delay gets no message of any kind during it, and that a
// follower can show the receiver's response.
func TestRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.withLock(func() {
			w.refuse = func(w http.ResponseWriter) {
				w.Header().Set("Retry-After", "900")
				http.Error(w, "rate_limited", http.StatusTooManyRequests)
			}
		})
		w.setDown("web")
		time.Sleep(time.Minute)
		w.setUnavailable(false)
		w.setConditions(reason.DiskFull)
		time.Sleep(time.Minute)

		// The follower needs its own fakeCluster, because a leader that is deposed forgets why deliveries are
		// pending.
		follower := &harness{c: &fakeCluster{Cluster: w.c.Cluster}}
		follower.c.deposed.Store(true)
		w.c.Answer = func(ids.Node, string, []byte) ([]byte, error) { return json.Marshal(w.pendingFailures()) }
		list, err := follower.newNotifier().Alerts(t.Context())
		if err != nil || !strings.HasSuffix(list.Targets[0].Text, "requested a delay of 15m0s: rate_limited") {
			t.Errorf("%v, %+v", err, list.Targets)
		}

		time.Sleep(time.Hour)
		w.wantFiringKeys("prod/DISK_FULL/n1", "prod/down/web")
		w.withLock(func() {
			if len(w.requestTimes) != 3 || w.requestTimes[1].Sub(w.requestTimes[0]).Round(time.Minute) != 15*time.Minute {
				t.Errorf("got requests at %v, want 3 with 15 minutes between the first two", w.requestTimes)
			}
		})
	})
}

// TestAlertmanagerReminders checks that an Alertmanager that has forgotten an alert receives it again, without
// a new log entry.
func TestAlertmanagerReminders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.setDown("web", "db")
		time.Sleep(time.Minute)
		was, n := w.sim.FiringKeys(hooksim.Alertmanager), len(w.c.Proposed())
		w.sim.ForgetFiringAlerts()
		time.Sleep(2 * time.Minute)
		if got := w.sim.FiringKeys(hooksim.Alertmanager); len(was) != 1 || !slices.Equal(got, was) || len(w.c.Proposed()) != n {
			t.Errorf("%q, were %q", got, was)
		}
	})
}

// TestLeaderlessPages checks that the absence of a leader is one incident. The incident must be closed even if
// the receiver is unavailable at first, and even by a process that did not open it.
func TestLeaderlessPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		lose := func(pages int) {
			w.setConditions(reason.NoQuorum)
			w.c.leaderless.Store(true)
			time.Sleep(time.Hour)
			w.wantIncidents(pages, 1)
			w.wantFiringKeys("prod/no-leader")
			w.setConditions()
			w.c.leaderless.Store(false)
		}
		lose(1)
		w.setUnavailable(true)
		time.Sleep(5 * time.Minute)
		w.setUnavailable(false)
		time.Sleep(time.Hour)
		w.wantIncidents(1, 0)
		w.wantFiringKeys()
		lose(2)
		w.restart()
		time.Sleep(time.Hour)
		w.wantIncidents(2, 0)
	})
}

// TestNothingStaysOpen checks, with random problems, leader changes and receiver outages, that an ongoing
// problem is open at the pagers and that nothing stays open once the cluster is healthy.
func TestNothingStaysOpen(t *testing.T) {
	seeds := uint64(3)
	if tier.Slow {
		seeds = 25
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, rng := newWebhookHarness(t), rand.New(rand.NewPCG(seed, 0))
				for range 16 {
					switch rng.IntN(7) {
					case 0, 1:
						w.setDown(slices.DeleteFunc([]string{"web", "db", "mailer"}, func(string) bool { return rng.IntN(2) == 0 })...)
					case 2, 3:
						w.setConditions(slices.DeleteFunc([]reason.Code{reason.NodeLost, reason.FenceUnproven, reason.DiskFull},
							func(reason.Code) bool { return rng.IntN(2) == 0 })...)
					case 4:
						w.setUnavailable(rng.IntN(2) == 0)
					case 5:
						w.restart()
					case 6:
						w.addRecovery("web")
					}
					time.Sleep(time.Duration(rng.IntN(120)) * time.Second)
				}
				w.setUnavailable(false)
				w.setDown("web")
				time.Sleep(20 * time.Minute)
				for _, path := range pagerPaths {
					if !slices.ContainsFunc(w.sim.FiringKeys(path), func(key string) bool { return strings.Contains(key, "critical") }) {
						t.Errorf("web is down, but %s has no critical alert firing: %q", path, w.sim.FiringKeys(path))
					}
				}
				w.setDown()
				w.setConditions()
				time.Sleep(maxResolutionDelay)
				for _, path := range receiverPaths {
					if open := w.sim.FiringKeys(path); len(open) != 0 {
						t.Errorf("%s: %q", path, open)
					}
				}
			})
		})
	}
}

// maxResolutionDelay is the time within which every resolution is sent.
const maxResolutionDelay = 130 * time.Minute
