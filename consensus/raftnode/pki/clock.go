package pki

import (
	"crypto/x509"
	"fmt"
	"time"
)

// ClockError says that a machine's clock and a certificate do not go together. A running cluster does not
// care (see Identity); a machine that is only about to join can still be put right.
type ClockError struct {
	// Node is whose certificate it is; Now the machine's clock.
	Node string
	Now  time.Time
	// From and Until are the certificate's validity.
	From, Until time.Time
}

// Error says by how much, and how to mend it.
func (e *ClockError) Error() string {
	now := e.Now.UTC().Format(time.RFC3339)
	if e.Now.Before(e.From) {
		return fmt.Sprintf("this machine's clock shows %s, which is %s before the certificate of %s was issued: set the clock (timedatectl set-ntp true, or date --set TIME) and join again",
			now, e.From.Sub(e.Now).Round(time.Second), e.Node)
	}
	return fmt.Sprintf("this machine's clock shows %s, which is %s after the certificate of %s expired: set the clock (timedatectl set-ntp true, or date --set TIME) and join again; if the clock is correct, restart picket on %s to renew its certificate",
		now, e.Now.Sub(e.Until).Round(time.Second), e.Node, e.Node)
}

// CheckClock compares a clock with the server's own certificate, the first of its chain; a *ClockError says that it
// is not valid by it. That renews itself, also after the end of the CA.
func CheckClock(chain []*x509.Certificate, now time.Time) error {
	for _, c := range chain[:min(len(chain), 1)] {
		if now.Before(c.NotBefore) || now.After(c.NotAfter) {
			return &ClockError{Node: c.Subject.CommonName, Now: now, From: c.NotBefore, Until: c.NotAfter}
		}
	}
	return nil
}
