package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Calls about the CA. Its key travels between nodes that the log has admitted, and nowhere else.
const (
	callStoreCA       = "ca-offer" // keep this CA: the log may name it soon
	callGetCA         = "ca"       // send the CA with this fingerprint
	callGetCertIssuer = "ca-shown" // which CA signed the certificate that you show?
)

const (
	// caRequestTimeout is how long a call about the CA may take, and how soon a node that lacks the CA tries again.
	caRequestTimeout = 2 * time.Second
	// caReportDelay is how long a node may lack the CA before that is a trouble.
	caReportDelay = 5 * time.Second
	// maxOfferedCAs bounds the CAs that were offered and never named by the log.
	maxOfferedCAs = 8
)

// CAManager has the cluster's CA on this node, and keeps it the one that the log names.
type CAManager struct {
	*TrustOptions
	cert    *CertManager
	changed chan struct{}
	filesMu sync.Mutex // one change of the key directory at a time

	mu           sync.Mutex
	ca           pki.CA
	syncErr      error     // why this node does not have the CA of the log
	failingSince time.Time // when that began
}

// CA is the current CA, with its key.
func (a *CAManager) CA() pki.CA {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ca
}

// NotifyStateChanged makes Follow look for a new CA in the log.
func (a *CAManager) NotifyStateChanged() { cluster.Wake(a.changed) }

// Run takes over each CA that the log names. While an old log is read again, it never goes back to an older one.
func (a *CAManager) Run(ctx context.Context) error {
	return cluster.RunLoop(ctx, a.changed, func(bool) time.Duration {
		err := a.syncCA(ctx, a.State().CA)
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.syncErr == nil {
			a.failingSince = time.Now()
		}
		if a.syncErr = err; err != nil {
			return caRequestTimeout
		}
		return time.Hour
	})
}

// syncCA gets the CA that is wanted, and a certificate signed by it.
func (a *CAManager) syncCA(ctx context.Context, want state.Authority) error {
	if want.Generation > a.CA().Generation {
		ca, err := a.fetchCA(ctx, want.Fingerprint)
		if err != nil {
			return err
		}
		if err := a.installCA(ca); err != nil {
			return err
		}
	}
	if a.cert.Identity().Fingerprint() == a.CA().Fingerprint() {
		return nil
	}
	return a.cert.renewIfDue()
}

// fetchCA looks for a CA here, and then asks the other nodes: this one may have been away when it was offered.
func (a *CAManager) fetchCA(ctx context.Context, fingerprint string) (pki.CA, error) {
	if ca, ok := a.findLocalCA(fingerprint); ok {
		return ca, nil
	}
	failures := ""
	for _, p := range a.Peers.Others() {
		ctx, cancel := context.WithTimeout(ctx, caRequestTimeout)
		b, err := a.CallIdempotent(ctx, p.Name, callGetCA, []byte(fingerprint))
		cancel()
		if err != nil {
			failures += "; " + err.Error()
		} else if ca, err := pki.ParseBundle(b); err == nil && ca.Fingerprint().String() == fingerprint {
			return ca, nil
		}
	}
	return pki.CA{}, errors.New("no other node provided the new CA" + failures)
}

// findLocalCA returns the CA with that fingerprint if it is this node's, or was offered to it.
func (a *CAManager) findLocalCA(fingerprint string) (pki.CA, bool) {
	a.filesMu.Lock()
	defer a.filesMu.Unlock()
	offered, _ := pki.LoadOffered(a.Dir) // other nodes have them, too
	for _, ca := range append(offered, a.CA()) {
		if ca.Fingerprint().String() == fingerprint {
			return ca, true
		}
	}
	return pki.CA{}, false
}

// installCA saves a CA in the place of the old one, and then signs and seals with it.
func (a *CAManager) installCA(ca pki.CA) error {
	a.filesMu.Lock()
	defer a.filesMu.Unlock()
	if err := pki.ReplaceCA(a.Dir, ca); err != nil {
		return err
	}
	a.mu.Lock()
	a.ca = ca
	a.mu.Unlock()
	return pki.SaveOffered(a.Dir, a.pendingOffers())
}

// pendingOffers are the offered CAs that the log may yet name. A file that cannot be read has none.
func (a *CAManager) pendingOffers() []pki.CA {
	offered, _ := pki.LoadOffered(a.Dir)
	return slices.DeleteFunc(offered, func(ca pki.CA) bool { return ca.Generation <= a.CA().Generation })
}

// storeOffer saves an offered CA beside the others: a late offer of a former leader must not displace the one that counts.
func (a *CAManager) storeOffer(ca pki.CA) error {
	a.filesMu.Lock()
	defer a.filesMu.Unlock()
	list := append(a.pendingOffers(), ca)
	return pki.SaveOffered(a.Dir, list[max(0, len(list)-maxOfferedCAs):])
}

func (a *CAManager) registerHandlers(calls cluster.CallMux) {
	calls.Handle(callStoreCA, func(_ context.Context, c cluster.Call) ([]byte, error) {
		ca, err := pki.ParseBundle(c.Body)
		if err != nil {
			return nil, err
		}
		return nil, a.storeOffer(ca)
	})
	calls.Handle(callGetCA, func(_ context.Context, c cluster.Call) ([]byte, error) {
		if ca, ok := a.findLocalCA(string(c.Body)); ok {
			return ca.Bundle(), nil
		}
		return nil, fmt.Errorf("%s does not have the requested CA", a.Self())
	})
	calls.Handle(callGetCertIssuer, func(context.Context, cluster.Call) ([]byte, error) {
		return []byte(a.cert.Identity().Fingerprint().String()), nil
	})
}

// Conditions reports that this node does not have the CA of the log.
func (a *CAManager) Conditions() []plan.Condition {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.syncErr == nil || time.Since(a.failingSince) < caReportDelay {
		return nil
	}
	self := string(a.Self())
	return []plan.Condition{{Subject: self, Reason: reason.New(reason.CANotTaken, "node", self, "why", a.syncErr.Error())}}
}
