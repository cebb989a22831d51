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
	callCAOffer = "ca-offer" // keep this CA: the log may name it soon
	callCA      = "ca"       // send the CA with this fingerprint
	callCAShown = "ca-shown" // which CA signed the certificate that you show?
)

const (
	// caAsk is how long a call about the CA may take, and how soon a node that lacks the CA tries again.
	caAsk = 2 * time.Second
	// caTold is how long a node may lack the CA before that is a trouble.
	caTold = 5 * time.Second
	// maxOffered bounds the CAs that were offered and never named by the log.
	maxOffered = 8
)

// Authority has the cluster's CA on this node, and keeps it the one that the log names.
type Authority struct {
	*TrustOptions
	cert    *Certificate
	changed chan struct{}
	files   sync.Mutex // one change of the key directory at a time

	mu     sync.Mutex
	ca     pki.CA
	failed error     // why this node does not have the CA of the log
	since  time.Time // when that began
}

// CA is the current CA, with its key.
func (a *Authority) CA() pki.CA {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ca
}

// Changed makes Follow look for a new CA in the log.
func (a *Authority) Changed() { cluster.Wake(a.changed) }

// Follow takes over each CA that the log names. While an old log is read again, it never goes back to an older one.
func (a *Authority) Follow(ctx context.Context) error {
	return cluster.RunLoop(ctx, a.changed, func(bool) time.Duration {
		err := a.catchUp(ctx, a.State().CA)
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.failed == nil {
			a.since = time.Now()
		}
		if a.failed = err; err != nil {
			return caAsk
		}
		return time.Hour
	})
}

// catchUp gets the CA that is wanted, and a certificate signed by it.
func (a *Authority) catchUp(ctx context.Context, want state.Authority) error {
	if want.Generation > a.CA().Generation {
		ca, err := a.find(ctx, want.Fingerprint)
		if err != nil {
			return err
		}
		if err := a.use(ca); err != nil {
			return err
		}
	}
	if a.cert.Identity().Fingerprint() == a.CA().Fingerprint() {
		return nil
	}
	return a.cert.check()
}

// find looks for a CA here, and then asks the other nodes: this one may have been away when it was offered.
func (a *Authority) find(ctx context.Context, fingerprint string) (pki.CA, error) {
	if ca, ok := a.held(fingerprint); ok {
		return ca, nil
	}
	why := ""
	for _, p := range a.Peers.Others() {
		ctx, cancel := context.WithTimeout(ctx, caAsk)
		b, err := a.CallIdempotent(ctx, p.Name, callCA, []byte(fingerprint))
		cancel()
		if err != nil {
			why += "; " + err.Error()
		} else if ca, err := pki.ParseBundle(b); err == nil && ca.Fingerprint().String() == fingerprint {
			return ca, nil
		}
	}
	return pki.CA{}, errors.New("no other node provided the new CA" + why)
}

// held returns the CA with that fingerprint if it is this node's, or was offered to it.
func (a *Authority) held(fingerprint string) (pki.CA, bool) {
	a.files.Lock()
	defer a.files.Unlock()
	offered, _ := pki.LoadOffered(a.Dir) // other nodes have them, too
	for _, ca := range append(offered, a.CA()) {
		if ca.Fingerprint().String() == fingerprint {
			return ca, true
		}
	}
	return pki.CA{}, false
}

// use saves a CA in the place of the old one, and then signs and seals with it.
func (a *Authority) use(ca pki.CA) error {
	a.files.Lock()
	defer a.files.Unlock()
	if err := pki.ReplaceCA(a.Dir, ca); err != nil {
		return err
	}
	a.mu.Lock()
	a.ca = ca
	a.mu.Unlock()
	return pki.SaveOffered(a.Dir, a.stillOffered())
}

// stillOffered are the offered CAs that the log may yet name. A file that cannot be read has none.
func (a *Authority) stillOffered() []pki.CA {
	offered, _ := pki.LoadOffered(a.Dir)
	return slices.DeleteFunc(offered, func(ca pki.CA) bool { return ca.Generation <= a.CA().Generation })
}

// keep saves an offered CA beside the others: a late offer of a former leader must not displace the one that counts.
func (a *Authority) keep(ca pki.CA) error {
	a.files.Lock()
	defer a.files.Unlock()
	list := append(a.stillOffered(), ca)
	return pki.SaveOffered(a.Dir, list[max(0, len(list)-maxOffered):])
}

func (a *Authority) register(calls cluster.CallMux) {
	calls.Handle(callCAOffer, func(_ context.Context, c cluster.Call) ([]byte, error) {
		ca, err := pki.ParseBundle(c.Body)
		if err != nil {
			return nil, err
		}
		return nil, a.keep(ca)
	})
	calls.Handle(callCA, func(_ context.Context, c cluster.Call) ([]byte, error) {
		if ca, ok := a.held(string(c.Body)); ok {
			return ca.Bundle(), nil
		}
		return nil, fmt.Errorf("%s does not have the requested CA", a.Self())
	})
	calls.Handle(callCAShown, func(context.Context, cluster.Call) ([]byte, error) {
		return []byte(a.cert.Identity().Fingerprint().String()), nil
	})
}

// Conditions reports that this node does not have the CA of the log.
func (a *Authority) Conditions() []plan.Condition {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.failed == nil || time.Since(a.since) < caTold {
		return nil
	}
	self := string(a.Self())
	return []plan.Condition{{Subject: self, Reason: reason.New(reason.CANotTaken, "node", self, "why", a.failed.Error())}}
}
