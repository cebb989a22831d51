package pki

import (
	"crypto/x509"
	"fmt"
	"time"
)

// ClockError reports that this machine's clock is outside the validity period of a certificate. A running
// cluster ignores such a mismatch (see Identity), but a machine that is about to join can still have its clock
// corrected.
type ClockError struct {
	// Node is the node that the certificate belongs to, and Now is the time on this machine's clock.
	Node string
	Now  time.Time
	// From and Until are the certificate's validity period.
	From, Until time.Time
}

// Error describes the size of the mismatch and how to fix it.
func (e *ClockError) Error() string {
	now := e.Now.UTC().Format(time.RFC3339)
	if e.Now.Before(e.From) {
		return fmt.Sprintf("this machine's clock shows %s, which is %s before the certificate of %s was issued: set the clock (timedatectl set-ntp true, or date --set TIME) and join again",
			now, e.From.Sub(e.Now).Round(time.Second), e.Node)
	}
	return fmt.Sprintf("this machine's clock shows %s, which is %s after the certificate of %s expired: set the clock (timedatectl set-ntp true, or date --set TIME) and join again; if the clock is correct, restart picket on %s to renew its certificate",
		now, e.Now.Sub(e.Until).Round(time.Second), e.Node, e.Node)
}

// CheckClock returns a *ClockError if the server's own certificate, the first in chain, is not valid at now. It
// does not check the CA certificate, because node certificates are renewed automatically even after the CA has
// expired.
func CheckClock(chain []*x509.Certificate, now time.Time) error {
	for _, c := range chain[:min(len(chain), 1)] {
		if now.Before(c.NotBefore) || now.After(c.NotAfter) {
			return &ClockError{Node: c.Subject.CommonName, Now: now, From: c.NotBefore, Until: c.NotAfter}
		}
	}
	return nil
}
