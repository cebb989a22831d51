package lease

import (
	"testing"
	"time"
)

// TestAppliedLeaseStart checks that a lease grant does not count until the node has applied the entries that
// were committed when it was granted.
func TestAppliedLeaseStart(t *testing.T) {
	var o Owner
	o.SetConfig(Config{Renew: time.Second, Retry: time.Second, Lease: 9 * time.Second, Budget: time.Second})
	if _, ok := o.AppliedLeaseStart(99); ok {
		t.Error("AppliedLeaseStart reports a lease without a grant")
	}
	o.RecordGrant(o.BeginRenewal(5*time.Second).K, 7)
	if _, ok := o.AppliedLeaseStart(6); ok {
		t.Error("AppliedLeaseStart reports a lease before entry 7 was applied")
	}
	if at, ok := o.AppliedLeaseStart(7); !ok || at != 5*time.Second {
		t.Errorf("AppliedLeaseStart = %v, %t; want the send time of the renewal, 5s, and true", at, ok)
	}
}

// TestExpiryWait checks that the wait covers the last extension, the full lifetime and the kernel's delay.
func TestExpiryWait(t *testing.T) {
	if ExpiryWait(0) != 0 || ExpiryWait(-time.Second) != 0 {
		t.Error("ExpiryWait is not 0 for an unlimited lifetime")
	}
	for _, life := range []time.Duration{2 * time.Second, 3 * time.Second, time.Minute} {
		if got := ExpiryWait(life); got <= ExtensionWindow(life)+life+time.Second || got > 2*life+2*time.Second {
			t.Errorf("%v: %v", life, got)
		}
	}
	if got := ExpiryWaitFormula(2 * time.Second); got != "1.001 x (300ms + 2s + 1.1s)" {
		t.Error(got)
	}
}
