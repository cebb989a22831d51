package members

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const (
	// CertCheckInterval is how often a node checks whether its certificate needs renewal.
	CertCheckInterval = time.Hour
	// MaxClockSkew is the difference between a node's clock and the leader's at which status starts to report
	// it.
	MaxClockSkew = time.Minute
)

// CertManager holds this node's certificate and renews it automatically.
type CertManager struct {
	*TrustOptions
	authority *CAManager
	renewMu   sync.Mutex // serializes renewals

	mu      sync.Mutex
	id      *pki.Identity
	lastErr string // why the last renewal failed, or ""
}

// Identity returns the current certificate, with its private key and its CA.
func (cm *CertManager) Identity() *pki.Identity {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	return cm.id
}

// Run checks the certificate immediately and then at every interval, until ctx is canceled. It renews the
// certificate when less than a third of its lifetime remains.
func (cm *CertManager) Run(ctx context.Context, interval time.Duration) error {
	check := func() { _ = cm.renewIfDue() } // failures are logged and reported by Conditions
	check()
	return cluster.Every(ctx, interval, check)
}

// renewIfDue renews the certificate if it is close to expiry, if its CA has been replaced, or if it is not
// valid yet, which means that it was signed while a clock was ahead.
func (cm *CertManager) renewIfDue() error {
	cm.renewMu.Lock()
	defer cm.renewMu.Unlock()
	id, ca, now := cm.Identity(), cm.authority.CA(), cm.Now()
	notYetValid := now.Before(id.From) && !now.Before(id.CA.NotBefore)
	due := id.Expires.Sub(now) < min(id.Expires.Sub(id.From), pki.NodeLife)/3
	var err error
	if notYetValid || due || id.Fingerprint() != ca.Fingerprint() {
		err = cm.renew(id, ca, now)
	}
	cm.mu.Lock()
	prevErr := cm.lastErr
	cm.lastErr = ""
	if err != nil {
		cm.lastErr = err.Error()
	}
	cm.mu.Unlock()
	if err != nil && prevErr != err.Error() {
		cm.Log.Error("failed to renew this node's certificate; will retry",
			"code", reason.CertNotRenewed, "ends", id.Expires, "err", err)
	}
	return err
}

// renew signs a new certificate for this node's key. It needs no other node, because every node has the CA. The
// key does not change, because the Raft log identifies the node by it, and so that a crash cannot leave a new
// key with an old certificate. Open connections are not affected.
func (cm *CertManager) renew(id *pki.Identity, ca pki.CA, now time.Time) error {
	dir := cm.Dir
	keyPEM, err := pki.ReadSecret(dir, pki.NodeKeyFile)
	if err != nil {
		return err
	}
	csr, err := pki.NewCSR(keyPEM, cm.Self())
	if err != nil {
		return err
	}
	cert, err := ca.SignNode(csr, cm.Self(), id.Role, now, pki.NodeLife)
	if err != nil {
		return err
	}
	next, err := pki.NewIdentity(cert, keyPEM, ca.Cert)
	if err != nil {
		return err
	}
	if next.KeyHash != id.KeyHash {
		return fmt.Errorf("%s has changed since the daemon started: restart picket", filepath.Join(dir, pki.NodeKeyFile))
	}
	if err := pki.SaveNodeCert(dir, id, next); err != nil {
		return err
	}
	if err := cm.UseIdentity(next); err != nil {
		return err
	}
	cm.mu.Lock()
	cm.id = next
	cm.mu.Unlock()
	cm.Tell(reason.New(reason.CertRenewed, "node", string(cm.Self()), "until", formatDate(next.Expires)))
	return nil
}

func formatDate(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// formatLongDuration formats the absolute value of d for a message, in whole days, hours or seconds.
func formatLongDuration(d time.Duration) string {
	d = d.Abs()
	switch {
	case d >= 48*time.Hour:
		return fmt.Sprintf("%d days", d/(24*time.Hour))
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	}
	return d.Round(time.Second).String()
}

// Conditions reports problems with this node's certificate, the CA or the clock. None of them stops the
// cluster, because TLS handshakes do not check validity periods (see consensus/DESIGN.md).
func (cm *CertManager) Conditions() []plan.Condition {
	id, now, self := cm.Identity(), cm.Now(), string(cm.Self())
	cm.mu.Lock()
	lastErr := cm.lastErr
	cm.mu.Unlock()
	var out []plan.Condition
	if lastErr != "" {
		out = append(out, plan.Condition{
			Subject: self,
			Reason:  reason.New(reason.CertNotRenewed, "node", self, "until", formatDate(id.Expires), "why", lastErr),
		})
	}
	if ca := id.CA; now.Before(ca.NotBefore) {
		out = append(out, plan.Condition{
			Subject: self,
			Reason: reason.New(reason.ClockWrong,
				"node", self,
				"now", now.UTC().Format(time.RFC3339),
				"by", formatLongDuration(ca.NotBefore.Sub(now)),
			),
		})
	} else if ca.NotAfter.Sub(now) < pki.CALife/10 {
		out = append(out, plan.Condition{Reason: reason.New(reason.CAEnding, "until", formatDate(ca.NotAfter))})
	}
	return out
}

// ClockSkewConditions returns a condition if a node's clock differs from the leader's by at least MaxClockSkew.
// A positive skew means that the node's clock is ahead.
func ClockSkewConditions(node ids.Node, skew time.Duration) []plan.Condition {
	if skew.Abs() < MaxClockSkew {
		return nil
	}
	direction := "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	return []plan.Condition{
		{Subject: string(node), Reason: reason.New(reason.ClockSkew, "node", string(node), "by", formatLongDuration(skew), "is", direction)},
	}
}
