package redfish

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/integration/redfishsim"
)

// BenchmarkVerify measures one of the periodic checks that every node makes of every other node's BMC.
func BenchmarkVerify(b *testing.B) {
	r := newFixture(b)
	for b.Loop() {
		if st, err := r.d.Verify(context.Background()); err != nil || !st.On {
			b.Fatalf("%+v, %v", st, err)
		}
	}
	r.waitIdle()
	bytes, _ := r.b.Traffic()
	b.ReportMetric(float64(len(r.b.Requests()))/float64(b.N), "requests/op")
	b.ReportMetric(float64(bytes)/float64(b.N), "wire-B/op")
}

// BenchmarkOff measures a complete power-off, from the call to the report, with a BMC and a machine that add no
// delay. It deliberately includes ConfirmGap (25 ms).
func BenchmarkOff(b *testing.B) {
	r := newFixture(b)
	var took []time.Duration
	for b.Loop() {
		r.b.Update(func(o *redfishsim.Options) { o.Systems[0].On = true })
		rep := r.d.Power(context.Background(), fencing.OpOff, openGate)
		if rep.Outcome != fencing.OutcomeOff {
			b.Fatalf("%+v", rep)
		}
		took = append(took, rep.Took)
	}
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Microseconds())/1000, "median-ms")
	b.ReportMetric(float64(took[len(took)-1].Microseconds())/1000, "worst-ms")
}
