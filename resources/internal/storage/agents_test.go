package storage

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestSilentPathSparesLogicalUnit checks that a blocked query neither fails a unit without reserved disks nor delays its adoption.
func TestSilentPathSparesLogicalUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewAgentCoverage(state.ResourceConfig{OCF: &state.OCFResource{Agent: logicalUnitAgent}})
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := checkBriefly(ctx, a.checks, func() error { <-ctx.Done(); return ctx.Err() }); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if err := a.CheckStart(ctx, true); err != nil || time.Since(began) != 0 {
			t.Errorf("the adoption returned %v after %v", err, time.Since(began))
		}
		if a.CheckStart(ctx, false) != nil || a.Check(ctx, false) != nil || ctx.Err() != nil {
			t.Error("a start or health check has failed or used up its time")
		}
	})
}
