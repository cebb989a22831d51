package examine

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestExaminationIsPaced checks that only long lists of virtual IPs are spread out, and never so far that their checks would time out.
func TestExaminationIsPaced(t *testing.T) {
	for resources, want := range map[int]time.Duration{64: 0, 564: 500 * time.Millisecond, 2048: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int64
			began := time.Now()
			list := slices.Repeat([]state.ResourceConfig{{IP: &state.IPResource{}}}, resources)
			forEachResource(append(list, state.ResourceConfig{}), func(r state.ResourceConfig) {
				if r.IP != nil {
					calls.Add(1)
				} else if delay := time.Since(began); delay > 0 {
					t.Errorf("another kind of resource was delayed by %v", delay)
				}
			})
			if took := time.Since(began); took != want || calls.Load() != int64(resources) {
				t.Errorf("%d resources: %d calls in %v of virtual time, want all in %v", resources, calls.Load(), took, want)
			}
		})
	}
}
