package pki

import (
	"crypto/tls"
	"crypto/x509"
	"net/netip"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// PageCert is the former name of [CA.IssueWebUICert].
//
// Deprecated: Use [CA.IssueWebUICert] instead.
func (c CA) PageCert(name ids.Node, addrs []netip.Addr, now time.Time) (tls.Certificate, error) {
	return c.IssueWebUICert(name, addrs, now)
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

// NewCluster is the former name of [NewClusterCA].
//
// Deprecated: Use [NewClusterCA] instead.
func NewCluster(name string, now time.Time) (CA, error) { return NewClusterCA(name, now) }

// NewShadow is the former name of [NewShadowCA].
//
// Deprecated: Use [NewShadowCA] instead.
func NewShadow(name string, now time.Time) (CA, error) { return NewShadowCA(name, now) }

// BrowserCA is the former name of [CA.BrowserCertPEM].
//
// Deprecated: Use [CA.BrowserCertPEM] instead.
func (c CA) BrowserCA() ([]byte, error) { return c.BrowserCertPEM() }

// Successor is the former name of [CA.NewSuccessor].
//
// Deprecated: Use [CA.NewSuccessor] instead.
func (c CA) Successor(generation uint32, now time.Time) (CA, error) {
	return c.NewSuccessor(generation, now)
}

// SaveOffered is the former name of [SaveCandidateCAs].
//
// Deprecated: Use [SaveCandidateCAs] instead.
func SaveOffered(dir string, list []CA) error { return SaveCandidateCAs(dir, list) }

// LoadOffered is the former name of [LoadCandidateCAs].
//
// Deprecated: Use [LoadCandidateCAs] instead.
func LoadOffered(dir string) ([]CA, error) { return LoadCandidateCAs(dir) }

// OpenConfig is the former name of [Identity.AnonymousClientConfig].
//
// Deprecated: Use [Identity.AnonymousClientConfig] instead.
func (id *Identity) OpenConfig(alpn string) *tls.Config { return id.AnonymousClientConfig(alpn) }

// PinConfig is the former name of [PinnedClientConfig].
//
// Deprecated: Use [PinnedClientConfig] instead.
func PinConfig(pin Fingerprint, alpn string) *tls.Config { return PinnedClientConfig(pin, alpn) }
