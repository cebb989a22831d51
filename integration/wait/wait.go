// Package wait helps tests wait for goroutines, processes and the kernel. Its timeouts only keep a test from
// hanging. They are not meant to verify the product's timing guarantees.
package wait

import (
	"context"
	"testing"
	"time"
)

const pollInterval = 2 * time.Millisecond

// Until polls condition until it returns true, and returns the elapsed time. If that takes longer than timeout,
// Until ends the test with a failure that includes description.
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

// Context returns a context that is canceled after d or when the test ends, whichever comes first. Unlike
// t.Context, it can also be used in a cleanup function.
func Context(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}
