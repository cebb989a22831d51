package pki

import (
	"crypto/tls"
	"crypto/x509"
	"net/netip"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// PageCert is the former name of [CA.WebUICert].
//
// Deprecated: Use [CA.WebUICert] instead.
func (c CA) PageCert(name ids.Node, addrs []netip.Addr, now time.Time) (tls.Certificate, error) {
	return c.WebUICert(name, addrs, now)
}

// Request is the former name of [NewCSR].
//
// Deprecated: Use [NewCSR] instead.
func Request(keyPEM []byte, name ids.Node) ([]byte, error) { return NewCSR(keyPEM, name) }

// Known is the former name of [KnownKeyFunc].
//
// Deprecated: Use [KnownKeyFunc] instead.
type Known = KnownKeyFunc

// Knowing is the former name of [Identity.WithKnownKeys].
//
// Deprecated: Use [Identity.WithKnownKeys] instead.
func (id *Identity) Knowing(known KnownKeyFunc) *Identity { return id.WithKnownKeys(known) }

// Owner is the former name of [Identity.VerifyKeyOwner].
//
// Deprecated: Use [Identity.VerifyKeyOwner] instead.
func (id *Identity) Owner(certPEM []byte, csrPEM []byte) (ids.Node, string, error) {
	return id.VerifyKeyOwner(certPEM, csrPEM)
}

// Seals is the former name of [Ring.SealingKeyID].
//
// Deprecated: Use [Ring.SealingKeyID] instead.
func (r Ring) Seals() uint32 { return r.SealingKeyID() }

// Made is the former name of [ClusterCreatedAt].
//
// Deprecated: Use [ClusterCreatedAt] instead.
func Made(ca *x509.Certificate) time.Time { return ClusterCreatedAt(ca) }
