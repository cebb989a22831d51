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
	"github.com/picket-ha/picket/cmd/picket/status"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/hooksim"
	"github.com/picket-ha/picket/integration/tier"
)

// pagers keep incidents, and keepers are those with the one that keeps picket's own keys.
var (
	pagers  = []string{hooksim.PagerDuty, hooksim.Alertmanager}
	keepers = append([]string{hooksim.Picket}, pagers...)
)

// ward is a desk whose alerts go to the keepers.
type ward struct {
	*desk
	t    *testing.T
	sim  hooksim.Server
	stop func()

	// Under the desk's lock.
	troubles []control.Trouble
	returns  map[uint64]status.Recovery // by the index at which they happened
	refuse   func(http.ResponseWriter)
	asked    []time.Time // when picket's own receiver was asked
}

func openWard(t *testing.T) *ward {
	t.Helper()
	w := &ward{desk: open(t), t: t, returns: map[uint64]status.Recovery{}}
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(hooksim.RoutingKey), 0o600); err != nil {
		t.Fatal(err)
	}
	w.configure(func(c *state.Config) {
		c.Alerts = nil
		for i, hook := range []state.AlertWebhook{{}, {Format: state.HookPagerDuty, RoutingKeyFile: key}, {Format: state.HookAlertmanager}} {
			hook.URL = "http://127.0.0.1" + keepers[i]
			c.Alerts = append(c.Alerts, state.AlertTarget{ID: keepers[i], Webhook: &hook})
		}
	})
	w.stop = func() {}
	w.restart()
	t.Cleanup(func() { w.stop() })
	time.Sleep(time.Minute)
	return w
}

func (w *ward) configure(change func(*state.Config)) {
	s := w.c.State()
	change(&s.Config)
	if _, err := w.c.Propose(w.t.Context(), state.ConfigSet{Base: s.Revision, Config: s.Config}); err != nil {
		w.t.Fatal(err)
	}
}

// restart has a process lead that knows nothing but the log.
func (w *ward) restart() {
	w.stop()
	synctest.Wait()
	n := w.notifier()
	n.Sender.Transport = w
	n.Render = func(core.View) control.Status {
		w.mu.Lock()
		defer w.mu.Unlock()
		return control.Status{Conditions: w.wrong, Troubles: w.troubles}
	}
	n.Returns = func(after uint64) (list []status.Recovery, upto uint64) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for index, r := range w.returns {
			if index > after {
				list = append(list, r)
			}
		}
		return list, w.c.State().Index
	}
	w.Notifier, w.stop = n, follow(w.t, n.Follow)
}

func (w *ward) RoundTrip(r *http.Request) (*http.Response, error) {
	w.mu.Lock()
	refuse := w.refuse
	if r.URL.Path == hooksim.Picket {
		w.asked = append(w.asked, time.Now())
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

func (w *ward) with(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// away has all receivers be out of order, or back.
func (w *ward) away(is bool) {
	w.with(func() {
		if w.refuse = nil; is {
			w.refuse = func(w http.ResponseWriter) { http.Error(w, "back soon", http.StatusServiceUnavailable) }
		}
	})
}

// down has services be down for one cause.
func (w *ward) down(groups ...string) {
	w.with(func() {
		if w.troubles = nil; len(groups) > 0 {
			w.troubles = []control.Trouble{{Groups: groups, State: control.TroubleDown, Text: "it is DOWN", Code: string(reason.FenceUnproven)}}
		}
	})
}

// runsAgain has a service come back after a failure.
func (w *ward) runsAgain(group string) {
	w.configure(func(*state.Config) {}) // any entry
	w.with(func() {
		w.returns[w.c.State().Index] = status.Recovery{Failed: true, Happening: control.Happening{Group: group, Node: "n1", Text: group + " runs again"}}
	})
}

// want demands how many incidents the pagers have begun so far, and how many are open.
func (w *ward) want(pages, open int) {
	w.t.Helper()
	for _, path := range pagers {
		begun := slices.DeleteFunc(w.sim.Told(path), func(x hooksim.Told) bool { return !x.Pages })
		if len(begun) != pages || len(w.sim.Open(path)) != open {
			w.t.Errorf("%s: %d pages, want %d; open: %q, want %d\n%+v", path, len(begun), pages, w.sim.Open(path), open, begun)
		}
	}
}

// wantKeys demands which of picket's own keys fire.
func (w *ward) wantKeys(keys ...string) {
	w.t.Helper()
	if got := w.sim.Open(hooksim.Picket); !slices.Equal(slices.Sorted(slices.Values(got)), keys) {
		w.t.Errorf("open: %q, want %q", got, keys)
	}
}

// TestOnePage: a dead node with its services is one page. That they run again is none, and another leader closes it.
func TestOnePage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openWard(t)
		w.set(reason.FenceUnproven)
		w.down("web", "db", "mailer")
		time.Sleep(10 * time.Minute)
		w.want(1, 1)
		w.wantKeys("prod/down/db", "prod/down/mailer", "prod/down/web", "prod/node/n1")
		w.set(reason.NodeFenced)
		w.down()
		w.runsAgain("web")
		time.Sleep(time.Minute)
		w.restart()
		w.set()
		time.Sleep(time.Hour)
		w.want(1, 0)
		w.wantKeys()
	})
}

// TestRestIsNoNews: when the services run again their incident ends, and the node that is still to be mended pages nobody.
func TestRestIsNoNews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openWard(t)
		w.set(reason.NodeLost)
		w.down("web")
		time.Sleep(time.Minute)
		w.down()
		w.runsAgain("web")
		time.Sleep(time.Hour)
		w.want(1, 0)
		w.wantKeys("prod/node/n1")
	})
}

// TestWorsePages: what gets worse pages anew, in the place of what it was.
func TestWorsePages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openWard(t)
		w.set(reason.NodeLost)
		time.Sleep(time.Minute)
		w.want(1, 1)
		w.set(reason.FenceUnproven)
		time.Sleep(time.Minute)
		w.want(2, 1)
		w.set()
		time.Sleep(time.Minute)
		w.want(2, 0)
	})
}

// TestRegrouped: services end in other company than they began in, and each end closes its own.
func TestRegrouped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openWard(t)
		w.down("web", "www")
		time.Sleep(time.Minute)
		w.down("db", "web", "www")
		time.Sleep(time.Minute)
		w.want(2, 2)
		w.wantKeys("prod/down/db", "prod/down/web", "prod/down/www")
		w.down("db", "www")
		time.Sleep(time.Minute)
		w.want(2, 2)
		w.wantKeys("prod/down/db", "prod/down/www")
		w.down()
		time.Sleep(time.Minute)
		w.want(2, 0)
		w.wantKeys()
	})
}

// TestNoEnd: what has no end leaves nothing open, and neither does a test.
func TestNoEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openWard(t)
		w.runsAgain("web")
		time.Sleep(time.Minute)
		if _, err := w.Test(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		w.want(2, 0)
		w.wantKeys()
	})
}

// TestLatePages: what is over by the time that a receiver is back pages nobody; what has only paused does.
func TestLatePages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openWard(t)
		w.away(true)
		w.down("web")
		time.Sleep(time.Minute)
		w.down()
		time.Sleep(time.Minute)
		w.away(false)
		time.Sleep(time.Hour)
		w.want(0, 0)
		w.wantKeys()

		w.away(true)
		w.down("web")
		time.Sleep(10 * time.Second)
		w.down()
		w.away(false)
		time.Sleep(time.Minute) // the end of what came twice is told later
		w.want(0, 0)
		w.down("web")
		time.Sleep(time.Minute)
		w.want(1, 1)
	})
}

// TestInOrder: an end that could not be sent does not close what has begun again since, and the news does not wait long.
func TestInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openWard(t)
		w.down("web")
		time.Sleep(time.Minute)
		w.away(true)
		w.down()
		time.Sleep(25 * time.Minute)
		w.away(false)
		w.down("web")
		time.Sleep(15 * time.Second)
		if got := w.sim.Told(hooksim.Picket); len(got) != 3 {
			t.Errorf("%+v", got)
		}
		time.Sleep(time.Hour)
		w.wantKeys("prod/down/web")
		w.want(2, 1)
	})
}

// TestRetryAfter: a receiver that asks for a pause gets nothing in it, also no other message, and any node shows its words.
func TestRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openWard(t)
		w.with(func() {
			w.refuse = func(w http.ResponseWriter) {
				w.Header().Set("Retry-After", "900")
				http.Error(w, "rate_limited", http.StatusTooManyRequests)
			}
		})
		w.down("web")
		time.Sleep(time.Minute)
		w.away(false)
		w.set(reason.DiskFull)
		time.Sleep(time.Minute)

		// The follower has a seat of its own: a leader that finds itself deposed forgets why messages wait.
		follower := &desk{c: &seat{Cluster: w.c.Cluster}}
		follower.c.gone.Store(true)
		w.c.Answer = func(ids.Node, string, []byte) ([]byte, error) { return json.Marshal(w.failures()) }
		list, err := follower.notifier().Alerts(t.Context())
		if err != nil || !strings.HasSuffix(list.Targets[0].Text, "requested a delay of 15m0s: rate_limited") {
			t.Errorf("%v, %+v", err, list.Targets)
		}

		time.Sleep(time.Hour)
		w.wantKeys("prod/DISK_FULL/n1", "prod/down/web")
		w.with(func() {
			if len(w.asked) != 3 || w.asked[1].Sub(w.asked[0]).Round(time.Minute) != 15*time.Minute {
				t.Errorf("asked at %v", w.asked)
			}
		})
	})
}

// TestReminds: an Alertmanager that has forgotten an alert gets it again, without an entry of the log.
func TestReminds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openWard(t)
		w.down("web", "db")
		time.Sleep(time.Minute)
		was, n := w.sim.Open(hooksim.Alertmanager), len(w.c.Proposed())
		w.sim.Restart()
		time.Sleep(2 * time.Minute)
		if got := w.sim.Open(hooksim.Alertmanager); len(was) != 1 || !slices.Equal(got, was) || len(w.c.Proposed()) != n {
			t.Errorf("%q, were %q", got, was)
		}
	})
}

// TestLeaderlessPages: that nobody leads is one incident. It is closed although the receiver is away at first, and also
// by a process that did not open it.
func TestLeaderlessPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openWard(t)
		lose := func(pages int) {
			w.set(reason.NoQuorum)
			w.c.none.Store(true)
			time.Sleep(time.Hour)
			w.want(pages, 1)
			w.wantKeys("prod/no-leader")
			w.set()
			w.c.none.Store(false)
		}
		lose(1)
		w.away(true)
		time.Sleep(5 * time.Minute)
		w.away(false)
		time.Sleep(time.Hour)
		w.want(1, 0)
		w.wantKeys()
		lose(2)
		w.restart()
		time.Sleep(time.Hour)
		w.want(2, 0)
	})
}

// TestNothingStaysOpen: whatever comes and goes, whoever leads and whenever receivers are away, what lasts is open at
// the pagers, and nothing is anywhere once all is well.
func TestNothingStaysOpen(t *testing.T) {
	seeds := uint64(10)
	if tier.Slow {
		seeds = 25
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, dice := openWard(t), rand.New(rand.NewPCG(seed, 0))
				for range 16 {
					switch dice.IntN(7) {
					case 0, 1:
						w.down(slices.DeleteFunc([]string{"web", "db", "mailer"}, func(string) bool { return dice.IntN(2) == 0 })...)
					case 2, 3:
						w.set(slices.DeleteFunc([]reason.Code{reason.NodeLost, reason.FenceUnproven, reason.DiskFull},
							func(reason.Code) bool { return dice.IntN(2) == 0 })...)
					case 4:
						w.away(dice.IntN(2) == 0)
					case 5:
						w.restart()
					case 6:
						w.runsAgain("web")
					}
					time.Sleep(time.Duration(dice.IntN(120)) * time.Second)
				}
				w.away(false)
				w.down("web")
				time.Sleep(20 * time.Minute)
				for _, path := range pagers {
					if !slices.ContainsFunc(w.sim.Open(path), func(key string) bool { return strings.Contains(key, "critical") }) {
						t.Errorf("web is down, and %s has %q", path, w.sim.Open(path))
					}
				}
				w.down()
				w.set()
				time.Sleep(maxQuiet)
				for _, path := range keepers {
					if open := w.sim.Open(path); len(open) != 0 {
						t.Errorf("%s: %q", path, open)
					}
				}
			})
		})
	}
}

// maxQuiet is after how long every end has been told.
const maxQuiet = 130 * time.Minute
