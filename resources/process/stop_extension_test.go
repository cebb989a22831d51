package process

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/meter"
)

// TestExtendStopIfWriting checks that a stop is extended only if it ran out of time while the service was
// writing and the caller is still waiting.
func TestExtendStopIfWriting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sv := newTestSupervisor(t, Options{Dir: t.TempDir(), Space: "advances", NoCgroup: true})
		n := uint64(0)
		m := meter.Start(func() uint64 { n += meter.WriteStep; return n }, meter.WriteStep)
		defer m.Close()
		idleMeter := meter.Start(func() uint64 { return 7 }, meter.WriteStep)
		defer idleMeter.Close()
		for !m.IsProgressing() {
			time.Sleep(pollInterval)
		}
		expired, cancel := context.WithCancel(t.Context())
		cancel()
		late := errors.New("stop timed out")
		db := ids.Resource("script:/etc/init.d/db")
		for _, c := range []struct {
			why        string
			ctx, first context.Context
			m          *meter.Meter
			failed     error
		}{
			{"it stopped", t.Context(), expired, m, nil},
			{"it failed before its time was over", t.Context(), t.Context(), m, late},
			{"nothing is written", t.Context(), expired, idleMeter, late},
			{"nobody waits any more", expired, expired, m, late},
		} {
			if err := sv.extendStopIfWriting(c.ctx, c.first, db, c.m, c.failed); err != nil {
				t.Errorf("%s: %v", c.why, err)
			}
		}
		for range 2 {
			if err := sv.extendStopIfWriting(t.Context(), expired, db, m, late); !errors.Is(err, resources.ErrAdvancing) ||
				!errors.Is(err, late) {
				t.Errorf("extendStopIfWriting while the service is writing = %v, want both ErrAdvancing and the original error", err)
			}
		}
	})
}
