package machine

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

func TestFailedActionsSurviveARestart(t *testing.T) {
	var log strings.Builder
	inspector := NewInspector(ResourceOptions{Kept: t.TempDir(), Log: slog.New(slog.NewTextHandler(&log, nil))})
	c := state.ResourceConfig{ID: "ocf:db", OCF: &state.OCFResource{Params: []state.Param{{Name: "passwd", Value: "opensesame9"}}}}
	for _, failed := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFailedActions(inspector)
			for range 3 {
				f.queue <- actionResult{config: c, op: resources.OpStop, ended: time.Now(), failed: failed, output: "bad opensesame9"}
			}
			go f.Run(t.Context())
			synctest.Wait()
			if got := f.List(); len(got) != 1 || got[0].Output[0] != "bad ***" || got[0].Recovered == failed {
				t.Errorf("failed %t: got %+v", failed, got)
			}
		})
	}
	if strings.Count(log.String(), "bad ***") != 1 {
		t.Errorf("the output must be logged once: %s", &log)
	}
}

func TestHungLogIsReadOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f FailedActions
		disk := make(chan string)
		read := func(context.Context) string { return <-disk }
		for range 3 {
			f.readLog(t.Context(), "db", read)
		}
		disk <- "late" // A second reader would remain blocked, which fails the test.
		synctest.Wait()
		if got := f.readLog(t.Context(), "db", func(context.Context) string { return "new" }); got != "new" {
			t.Errorf("got %q after the disk has recovered", got)
		}
	})
}

func TestServiceLogStaysOutOfTheDaemonLog(t *testing.T) {
	var log strings.Builder
	f := newFailedActions(NewInspector(ResourceOptions{Log: slog.New(slog.NewTextHandler(&log, nil))}))
	f.kindOf = func(state.ResourceConfig) kind.Kind {
		return kind.Kind{ReadLog: func(context.Context, state.ResourceConfig, kind.Node, time.Time) string { return "private" }}
	}
	synctest.Test(t, func(t *testing.T) {
		f.record(t.Context(), actionResult{op: resources.OpStart, ended: time.Now(), failed: true})
	})
	if f.List()[0].Output[0] != "private" || strings.Contains(log.String(), "private") || !strings.Contains(log.String(), "picket why") {
		t.Errorf("recorded %+v and logged %s", f.List(), &log)
	}
}

func TestReplyIsKeptWhileAStartWaits(t *testing.T) {
	var log strings.Builder
	inspector := NewInspector(ResourceOptions{Log: slog.New(slog.NewTextHandler(&log, nil))})
	synctest.Test(t, func(t *testing.T) {
		f := newFailedActions(inspector)
		ctx, finish := f.watch(t.Context(), state.ResourceConfig{ID: "tcp:db", Check: &state.HealthCheck{}}, resources.OpStart)
		defer finish(false)
		process.RecordReply(ctx, []byte("-MISCONF"))
		f.record(ctx, <-f.queue)
		if f.List()[0].Output[0] != "-MISCONF" || strings.Contains(log.String(), "MISCONF") {
			t.Errorf("recorded %+v and logged %s", f.List(), &log)
		}
	})
}
