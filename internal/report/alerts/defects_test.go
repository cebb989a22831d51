package alerts

import (
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/hooksim"
)

// TestStatusPanics checks that a node which cannot render the status pages, because it could be hiding an outage.
func TestStatusPanics(t *testing.T) {
	for name, hasLeader := range map[string]bool{"leader": true, "no leader": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWebhookHarness(t)
				w.expectPanics()
				isFiring := func() bool { return len(w.sim.FiringKeys(hooksim.PagerDuty)) > 0 }
				breakFor := func(d time.Duration) {
					w.withLock(func() { w.statusPanics = true })
					time.Sleep(d)
					w.withLock(func() { w.statusPanics = false })
				}
				breakFor(5 * time.Second)
				time.Sleep(5 * time.Minute)
				if isFiring() {
					t.Fatal("a brief failure was paged")
				}
				w.c.leaderless.Store(!hasLeader)
				breakFor(70 * time.Second)
				if !isFiring() {
					t.Fatal("a lasting failure was not paged")
				}
				w.c.leaderless.Store(false)
				time.Sleep(time.Minute)
				if isFiring() {
					t.Error("the page was not resolved")
				}
			})
		})
	}
}

func TestDeliveryPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWebhookHarness(t)
		w.expectPanics()
		w.withLock(func() { w.refuse = func(http.ResponseWriter) { panic("boom") } })
		w.setTrouble(control.Trouble{}, reason.FenceUnproven, time.Minute)
		if !slices.ContainsFunc(w.pendingFailures(), func(f deliveryFailure) bool { return f.Target == hooksim.PagerDuty }) {
			t.Error("the failure is not shown")
		}
		w.setUnavailable(false)
		time.Sleep(2 * time.Minute)
		if !w.isPaged() {
			t.Error("the page was not retried")
		}
	})
}

// expectPanics restarts the notifier so that it survives panics, which otherwise fail the test.
func (w *webhookHarness) expectPanics() {
	w.containsPanics = true
	w.restart()
	time.Sleep(time.Minute)
}
