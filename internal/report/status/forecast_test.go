package status

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestRunForecast checks that forecasts run one at a time, pause for as long as they work, and stop when their
// context is done.
func TestRunForecast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, busy, worked := make(forecastLimiter, 1), 0, time.Duration(0)
		const piece = 5 * time.Millisecond
		began := time.Now()
		forecast := func(ctx context.Context, pieces int) error {
			return d.run(ctx, func(proceed func() bool) {
				busy++
				defer func() { busy-- }()
				for range pieces {
					if !proceed() {
						return
					}
					if busy != 1 {
						t.Errorf("%d forecasts ran concurrently, want 1", busy)
					}
					time.Sleep(piece)
					worked += piece
				}
			})
		}
		results := make(chan error)
		for range 3 {
			go func() { results <- forecast(t.Context(), 100) }()
		}
		for range 3 {
			if err := <-results; err != nil {
				t.Error(err)
			}
		}
		if all := time.Since(began); worked != 300*piece || all < 2*worked-3*piece {
			t.Errorf("the forecasts worked for %v out of %v, want all work done in about half of the elapsed time", worked, all)
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		if err := forecast(ctx, 1<<30); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the forecast returned %v after its context expired, want DeadlineExceeded", err)
		}
	})
}
