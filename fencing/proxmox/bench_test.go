package proxmox

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/fencing"
)

// BenchmarkVerify measures one of the periodic checks that every node makes of every other node's machine.
func BenchmarkVerify(b *testing.B) {
	r := newFixture(b, func(r *fixture) { r.params.Takeover = false })
	for b.Loop() {
		if st, err := r.d.Verify(context.Background()); err != nil || !st.On {
			b.Fatalf("%+v, %v", st, err)
		}
	}
	r.waitIdle()
	bytes, _ := r.s.Traffic()
	b.ReportMetric(float64(len(r.s.Requests()))/float64(b.N), "requests/op")
	b.ReportMetric(float64(bytes)/float64(b.N), "wire-B/op")
}

// BenchmarkOff measures a complete power-off, from the call to the report, of a machine that stops instantly.
func BenchmarkOff(b *testing.B) {
	r := newFixture(b, nil)
	var took []time.Duration
	for b.Loop() {
		r.c.Update(func() { r.c.VMs[1].On = true })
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
