// Package wait lets tests wait for what others do: goroutines, processes, the kernel. Its bounds are patience, not what
// the product promises.
package wait

import (
	"context"
	"testing"
	"time"
)

const pollInterval = 2 * time.Millisecond

// Until asks f again and again until it holds, and returns how long that took. The test ends where it takes longer than
// it may.
func Until(t testing.TB, timeout time.Duration, description string, condition func() bool) time.Duration {
	t.Helper()
	for began := time.Now(); ; time.Sleep(pollInterval) {
		holds, took := condition(), time.Since(began)
		if holds {
			return took
		}
		if took > timeout {
			t.Fatalf("not within %v: %s", timeout, description)
		}
	}
}

// Context returns a context that ends after d, and with the test at the latest. It may be used in a Cleanup, too.
func Context(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}
