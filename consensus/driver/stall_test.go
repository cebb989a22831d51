package driver

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
)

// TestHungOperationsDoNotBlockOthers checks that a hundred hung operations of one group do not delay an
// operation of another group, and that each operation ends with its own timeout.
func TestHungOperationsDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		run := func(seq uint64, group ids.Group, id ids.Resource, timeout time.Duration) {
			w.d.execute(core.Run{Serial: seq, Resource: state.ResourceConfig{ID: id},
				Request: resources.Request{Seq: seq, Group: group, Resource: id, Op: resources.OpMonitor, Timeout: timeout}})
		}
		for i := range uint64(100) {
			run(i+1, "a", "ocf:hangs", time.Hour)
		}
		run(101, "b", "ocf:well", time.Hour)
		wait.Until(t, 10*time.Second, "the other group's operation is done", func() bool { return slices.Contains(w.recordedCalls(), "ran ocf:well") })
		run(102, "a", "ocf:hangs", time.Millisecond)
		answered := func() int { return len(w.d.queue) }
		wait.Until(t, 10*time.Second, "one that is out of time is answered", func() bool { return answered() == 2 })
	})
}

// TestIsStalled checks that IsStalled reports a stuck iteration once it has lasted longer than disk_stall, and
// until the loop continues.
func TestIsStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		w.d.Start(w, w, w)
		w.freezeClock()
		fast, _ := state.Profile("fast")
		blocked, resume := make(chan struct{}), make(chan struct{})
		go w.d.Do(t.Context(), func(*core.Core) { close(blocked); <-resume }) //nolint:errcheck // the test ends it
		<-blocked
		if w.advanceClock(fast.DiskStall); w.d.IsStalled(fast) {
			t.Error("IsStalled = true before DiskStall was exceeded")
		}
		if w.advanceClock(1); !w.d.IsStalled(fast) {
			t.Error("IsStalled = false after DiskStall was exceeded")
		}
		close(resume)
		wait.Until(t, 10*time.Second, "the loop goes on", func() bool { return !w.d.IsStalled(fast) })
	})
}
