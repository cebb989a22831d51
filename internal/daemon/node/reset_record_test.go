package node

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

func TestResetDoesNotWaitForAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, took := time.Now(), time.Hour
		n := &Node{log: slog.New(slog.DiscardHandler), resets: &resetRecord{write: func([]byte) { <-t.Context().Done() }}}
		n.opt = Options{Now: time.Now, Reset: func(reason.Reason) { took = time.Since(began) }}
		n.Reset(reason.Reason{Code: reason.StopTooLong})
		if took > logFlushTimeout {
			t.Errorf("the reset took %v", took)
		}
	})
}

func TestWatchdogExpiryIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		n := &Node{opt: Options{Now: time.Now}, resets: loadResetRecord(dir, "old")}
		var expiry atomic.Pointer[time.Time]
		feed := func() { expiry.Store(new(time.Now().Add(5 * time.Second))) }
		check := func(after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got := loadResetRecord(dir, "new").completed(); len(got) != want || len(n.resets.completed()) != 0 {
				t.Errorf("got %v, want %d resets, and only after a reboot", got, want)
			}
		}
		feed()
		go n.recordWatchdogExpiry(t.Context(), func() (time.Time, bool) { return *expiry.Load(), true })
		check(4*time.Second, 0)
		check(900*time.Millisecond, 1)
		feed()
		check(time.Second, 0)
	})
}
