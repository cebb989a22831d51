package machine

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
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
