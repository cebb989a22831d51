package status

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

func TestTaskRestartsAfterPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		began := time.Now()
		d := &Defects{Self: "n1", Log: slog.New(slog.NewTextHandler(&log, nil)), Clock: func() time.Duration { return time.Since(began) }}
		var runs []context.Context
		err := d.Restarting("count", func(ctx context.Context) error {
			if runs = append(runs, ctx); len(runs) < 4 {
				panic("boom")
			}
			if runs[0].Err() == nil {
				t.Error("the context of the failed run is still active")
			}
			return context.DeadlineExceeded
		})(t.Context())
		if err != context.DeadlineExceeded || len(runs) != 4 {
			t.Errorf("got %v after %d runs", err, len(runs))
		}
		if text := log.String(); strings.Count(text, "panic: boom") != 1 || !strings.Contains(text, "defects_test.go") {
			t.Errorf("want one stack trace in the log:\n%s", text)
		}
		if c := d.Conditions(); len(c) != 1 || c[0].Reason.Code != reason.ReportingFailed || c[0].Subject != "n1" {
			t.Errorf("got the conditions %v", c)
		}
		time.Sleep(defectRetention)
		if c := d.Conditions(); c != nil {
			t.Errorf("the conditions %v remain", c)
		}
	})
}
