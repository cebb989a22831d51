package members

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
)

const (
	// CertCheckInterval is how often a node looks at its certificate.
	CertCheckInterval = time.Hour
	// MaxClockSkew is how far a node's clock may be from the leader's before status says so.
	MaxClockSkew = time.Minute
)

// CertManager is this node's certificate. It renews itself.
type CertManager struct {
	*TrustOptions
	authority *CAManager
	renewMu   sync.Mutex // one renewal at a time

	mu      sync.Mutex
	id      *pki.Identity
	lastErr string // why it was not renewed
}

// Identity is the current certificate, with its key and CA.
func (cm *CertManager) Identity() *pki.Identity {
	cm.mu.Lock()
	defer cm.mu.Unlock()
	return cm.id
}

// Run renews the certificate when a third of its life is left.
func (cm *CertManager) Run(ctx context.Context, interval time.Duration) error {
	check := func() { _ = cm.renewIfDue() } // a failure is logged, and a condition
	check()
	return cluster.Every(ctx, interval, check)
}

// renewIfDue renews a certificate that is due. One that is not valid yet was signed while a clock was ahead, and is
// renewed, too. So is one of a CA that was replaced.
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

// renew signs a new certificate for the node's key with the CA, which every node has. The key stays: the log
// knows the node by it, and a crash cannot leave a new key with an old certificate. Open connections go on.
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

// formatLongDuration describes a long duration for people.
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

// Conditions reports what is wrong with this node's certificate, with the CA, or with the clock. None of it
// stops the cluster: handshakes do not check the time (consensus/DESIGN.md).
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

// ClockSkewConditions reports a node whose clock is far from the leader's.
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
