package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// RPC methods for CA rotation. They carry the CA's private key only between nodes that the Raft log has
// admitted.
const (
	callStoreCA       = "ca-offer" // store this CA, which the log may name soon
	callGetCA         = "ca"       // return the CA with this fingerprint
	callGetCertIssuer = "ca-shown" // return the fingerprint of the CA that signed the node's certificate
)

const (
	// caRequestTimeout bounds an RPC that transfers a CA. It is also the retry interval of a node that lacks
	// the current CA.
	caRequestTimeout = 2 * time.Second
	// caReportDelay is how long a node may lack the current CA before it reports a condition.
	caReportDelay = 5 * time.Second
	// maxOfferedCAs limits how many offered CAs a node stores that the Raft log has not named.
	maxOfferedCAs = 8
)

// CAManager holds this node's copy of the cluster's certificate authority (CA), and replaces it when the Raft
// log names a newer one.
type CAManager struct {
	*TrustOptions
	cert    *CertManager
	changed chan struct{}
	filesMu sync.Mutex // serializes access to the CA files

	mu           sync.Mutex
	ca           pki.CA
	syncErr      error     // why this node lacks the CA that the log names
	failingSince time.Time // when syncErr became non-nil
}

// CA returns the current CA, including its private key.
func (a *CAManager) CA() pki.CA {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ca
}

// NotifyStateChanged wakes Run so that it checks the state for a new CA.
func (a *CAManager) NotifyStateChanged() { cluster.Wake(a.changed) }

// Run installs each new CA that the Raft log names, until ctx is canceled. It never reverts to an older CA
// while the log is being replayed.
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

// syncCA installs the CA that want identifies if it is newer than the current one, and makes sure that the
// current CA has signed this node's certificate.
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

// fetchCA returns the CA with the given fingerprint. It looks locally first and then queries the other nodes,
// because this node may have been down when the CA was offered.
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

// findLocalCA returns the CA with the given fingerprint if it is this node's current CA or was offered to this
// node.
func (a *CAManager) findLocalCA(fingerprint string) (pki.CA, bool) {
	a.filesMu.Lock()
	defer a.filesMu.Unlock()
	offered, _ := pki.LoadCandidateCAs(a.Dir) // on error, other nodes can supply the CA
	for _, ca := range append(offered, a.CA()) {
		if ca.Fingerprint().String() == fingerprint {
			return ca, true
		}
	}
	return pki.CA{}, false
}

// installCA replaces the CA on disk, and only then starts signing and sealing with the new one. It also
// discards the offers that are now obsolete.
func (a *CAManager) installCA(ca pki.CA) error {
	a.filesMu.Lock()
	defer a.filesMu.Unlock()
	if err := pki.ReplaceCA(a.Dir, ca); err != nil {
		return err
	}
	a.mu.Lock()
	a.ca = ca
	a.mu.Unlock()
	return pki.SaveCandidateCAs(a.Dir, a.pendingOffers())
}

// pendingOffers returns the offered CAs that the Raft log may still name. An unreadable file counts as empty.
func (a *CAManager) pendingOffers() []pki.CA {
	offered, _ := pki.LoadCandidateCAs(a.Dir)
	return slices.DeleteFunc(offered, func(ca pki.CA) bool { return ca.Generation <= a.CA().Generation })
}

// saveOfferedCA saves an offered CA in addition to the earlier offers, so that a late offer from a former leader
// cannot displace the CA that the Raft log will name.
func (a *CAManager) saveOfferedCA(ca pki.CA) error {
	a.filesMu.Lock()
	defer a.filesMu.Unlock()
	list := append(a.pendingOffers(), ca)
	return pki.SaveCandidateCAs(a.Dir, list[max(0, len(list)-maxOfferedCAs):])
}

func (a *CAManager) registerHandlers(calls cluster.CallMux) {
	calls.Handle(callStoreCA, func(_ context.Context, c cluster.Call) ([]byte, error) {
		ca, err := pki.ParseBundle(c.Body)
		if err != nil {
			return nil, err
		}
		return nil, a.saveOfferedCA(ca)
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

// Conditions returns a condition if this node has been unable to install the CA that the Raft log names for at
// least caReportDelay.
func (a *CAManager) Conditions() []plan.Condition {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.syncErr == nil || time.Since(a.failingSince) < caReportDelay {
		return nil
	}
	self := string(a.Self())
	return []plan.Condition{{Subject: self, Reason: reason.New(reason.CANotTaken, "node", self, "why", a.syncErr.Error())}}
}
