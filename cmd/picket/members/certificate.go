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
	// CertificateEvery is how often a node looks at its certificate.
	CertificateEvery = time.Hour
	// ClockLimit is how far a node's clock may be from the leader's before status says so.
	ClockLimit = time.Minute
)

// Certificate is this node's certificate. It renews itself.
type Certificate struct {
	*TrustOptions
	authority *Authority
	turn      sync.Mutex // one renewal at a time

	mu     sync.Mutex
	id     *pki.Identity
	failed string // why it was not renewed
}

// Identity is the current certificate, with its key and CA.
func (r *Certificate) Identity() *pki.Identity {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.id
}

// Follow renews the certificate when a third of its life is left.
func (r *Certificate) Follow(ctx context.Context, every time.Duration) error {
	check := func() { _ = r.check() } // a failure is logged, and a condition
	check()
	return cluster.Every(ctx, every, check)
}

// check renews a certificate that is due. One that is not valid yet was signed while a clock was ahead, and is
// renewed, too. So is one of a CA that was replaced.
func (r *Certificate) check() error {
	r.turn.Lock()
	defer r.turn.Unlock()
	id, ca, now := r.Identity(), r.authority.CA(), r.Now()
	early := now.Before(id.From) && !now.Before(id.CA.NotBefore)
	due := id.Expires.Sub(now) < min(id.Expires.Sub(id.From), pki.NodeLife)/3
	var err error
	if early || due || id.Fingerprint() != ca.Fingerprint() {
		err = r.renew(id, ca, now)
	}
	r.mu.Lock()
	was := r.failed
	r.failed = ""
	if err != nil {
		r.failed = err.Error()
	}
	r.mu.Unlock()
	if err != nil && was != err.Error() {
		r.Log.Error("failed to renew this node's certificate; will retry",
			"code", reason.CertNotRenewed, "ends", id.Expires, "err", err)
	}
	return err
}

// renew signs a new certificate for the node's key with the CA, which every node has. The key stays: the log
// knows the node by it, and a crash cannot leave a new key with an old certificate. Open connections go on.
func (r *Certificate) renew(id *pki.Identity, ca pki.CA, now time.Time) error {
	dir := r.Dir
	keyPEM, err := pki.ReadSecret(dir, pki.NodeKeyFile)
	if err != nil {
		return err
	}
	csr, err := pki.NewCSR(keyPEM, r.Self())
	if err != nil {
		return err
	}
	cert, err := ca.SignNode(csr, r.Self(), id.Role, now, pki.NodeLife)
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
	if err := r.UseIdentity(next); err != nil {
		return err
	}
	r.mu.Lock()
	r.id = next
	r.mu.Unlock()
	r.Tell(reason.New(reason.CertRenewed, "node", string(r.Self()), "until", day(next.Expires)))
	return nil
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// roundedTime describes a long duration for people.
func roundedTime(d time.Duration) string {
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
func (r *Certificate) Conditions() []plan.Condition {
	id, now, self := r.Identity(), r.Now(), string(r.Self())
	r.mu.Lock()
	why := r.failed
	r.mu.Unlock()
	var out []plan.Condition
	if why != "" {
		out = append(out, plan.Condition{
			Subject: self,
			Reason:  reason.New(reason.CertNotRenewed, "node", self, "until", day(id.Expires), "why", why),
		})
	}
	if ca := id.CA; now.Before(ca.NotBefore) {
		out = append(out, plan.Condition{
			Subject: self,
			Reason: reason.New(reason.ClockWrong,
				"node", self,
				"now", now.UTC().Format(time.RFC3339),
				"by", roundedTime(ca.NotBefore.Sub(now)),
			),
		})
	} else if ca.NotAfter.Sub(now) < pki.CALife/10 {
		out = append(out, plan.Condition{Reason: reason.New(reason.CAEnding, "until", day(ca.NotAfter))})
	}
	return out
}

// Skewed reports a node whose clock is far from the leader's.
func Skewed(node ids.Node, d time.Duration) []plan.Condition {
	if d.Abs() < ClockLimit {
		return nil
	}
	is := "ahead of"
	if d < 0 {
		is = "behind"
	}
	return []plan.Condition{
		{Subject: string(node), Reason: reason.New(reason.ClockSkew, "node", string(node), "by", roundedTime(d), "is", is)},
	}
}
