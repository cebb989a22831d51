package driver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
)

// TestDiskClaim checks how a Claim handles the core's answers. It keeps waiting while another group holds the
// disk, and reports the latest holder if its context ends.
func TestDiskClaim(t *testing.T) {
	const conflict = "group data has it on b"
	for _, c := range []struct {
		name    string
		answers []core.DiskAnswer
		cut     bool // whether the context is canceled after the answers
		want    string
	}{
		{"given", []core.DiskAnswer{{OK: true}}, false, ""},
		{"given later", []core.DiskAnswer{{Why: conflict}, {OK: true, Key: 7}}, false, ""},
		{"kept", []core.DiskAnswer{{Why: "group x has it"}, {Why: conflict}}, true, conflict},
		{"the group stops", []core.DiskAnswer{{Why: conflict}, {Final: true, Why: "it stops"}}, false, "it stops"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newFakeEnv(t)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				done := make(chan error, 1)
				go func() {
					key, err := w.d.newDiskClaim(core.Run{Serial: 3}).Key(ctx, state.Disk{Device: "/dev/vdb"})
					if want := c.answers[len(c.answers)-1].Key; key != want {
						t.Errorf("got the key %d, want %d", key, want)
					}
					done <- err
				}()
				isWaiting := func() bool { // The event loop is not running, so only the test answers.
					w.d.mu.Lock()
					defer w.d.mu.Unlock()
					return w.d.diskWaiters[1] != nil && len(w.d.diskWaiters[1]) == 0
				}
				for _, a := range c.answers {
					wait.Until(t, 10*time.Second, "it asks, and has read the answer before", isWaiting)
					a.Token = 1
					w.d.answerDiskClaim(a)
				}
				if c.cut {
					wait.Until(t, 10*time.Second, "it has read the last answer", isWaiting)
					cancel()
				}
				got := ""
				mustFinishWithin(t, 5*time.Second, "the wait", func() {
					if err := <-done; err != nil {
						got = err.Error()
					}
				})
				if got != c.want {
					t.Errorf("got error %q, want %q", got, c.want)
				}
				if len(w.d.diskWaiters) != 0 || len(w.d.queue) != 1 {
					t.Errorf("got %d remaining waiters and %d events, want 0 and 1", len(w.d.diskWaiters), len(w.d.queue))
				}
			})
		})
	}
}
