//go:build integration

package ip

import (
	"context"
	"net/netip"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// BenchmarkThousand prepares, starts, monitors and stops a thousand addresses, 64 at a time as a parallel group
// does. It reports the CPU time of each step per address in microseconds.
func BenchmarkThousand(b *testing.B) {
	l := newLab(b)
	var all []*Address
	for i := range 1000 {
		p := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 77, byte(1 + i/250), byte(1 + i%250)}), 32)
		all = append(all, l.n1.newAddress(Options{Prefix: p}))
	}
	steps := []struct {
		name string
		do   func(context.Context, *Address) error
		took time.Duration
	}{
		{name: "prepare", do: func(ctx context.Context, a *Address) error { a.Prepare(ctx); <-a.preparation.done; return nil }},
		{name: "start", do: func(ctx context.Context, a *Address) error { return a.Start(ctx, 1, false) }},
		{name: "monitor", do: func(ctx context.Context, a *Address) error { return a.Monitor(ctx) }},
		{name: "stop", do: func(ctx context.Context, a *Address) error { return a.Stop(ctx) }},
	}
	for b.Loop() {
		for i := range steps {
			before := cpuTime(b)
			runConcurrently(b, all, steps[i].do)
			steps[i].took += cpuTime(b) - before
		}
	}
	for _, s := range steps {
		b.ReportMetric(float64(s.took.Microseconds())/float64(b.N*len(all)), s.name+"-cpu-us")
	}
}

func runConcurrently(b *testing.B, all []*Address, do func(context.Context, *Address) error) {
	next := make(chan *Address)
	var wg sync.WaitGroup
	for range 64 {
		wg.Go(func() {
			for a := range next {
				if err := do(b.Context(), a); err != nil {
					b.Error(err)
				}
			}
		})
	}
	for _, a := range all {
		next <- a
	}
	close(next)
	wg.Wait()
}

// cpuTime returns the CPU time that this process has used.
func cpuTime(b *testing.B) time.Duration {
	var r unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &r); err != nil {
		b.Fatal(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
