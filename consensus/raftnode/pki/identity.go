package pki

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// A handshake can fail with these errors, which callers test with errors.Is.
var (
	// ErrWrongCluster means that the certificate was not signed by this cluster's CA.
	ErrWrongCluster = errors.New("the certificate does not belong to this cluster")
	// ErrWrongName means that the certificate belongs to this cluster, but not to the expected node.
	ErrWrongName = errors.New("the certificate is for a different node")
	// ErrNoCert means that the peer presented no certificate.
	ErrNoCert = errors.New("the peer presented no certificate")
)

// Identity holds the certificate and key with which a node authenticates itself, and the CA that it trusts. It
// is immutable and safe for concurrent use.
//
// Handshakes check the signature, name, key usage and protocol version, but not the validity period. Otherwise,
// an expired certificate or a wrong clock would stop consensus on every node within minutes, and a cluster
// without consensus cannot fail over. Callers use Expires to warn well before the certificate expires.
type Identity struct {
	// Node and Role are the name and role for which the certificate was issued.
	Node ids.Node
	Role string
	// From and Expires are the certificate's NotBefore and NotAfter.
	From, Expires time.Time
	// KeyHash is the hash of the certificate's public key, as computed by the function KeyHash.
	KeyHash string
	// CA is the certificate of the cluster's CA.
	CA *x509.Certificate

	cert  tls.Certificate
	roots *x509.CertPool
	known KnownKeyFunc

	mu       sync.Mutex
	verified map[[sha256.Size]byte]ids.Node // verified caches the certificates that Verify has accepted, by their SHA-256.
}

// maxVerified bounds the size of Identity.verified. A cluster has only a few nodes, and their certificates
// rarely change.
const maxVerified = 64

// NewIdentity returns the identity for a PEM certificate, key and CA certificate, after checking that they
// belong together.
func NewIdentity(certPEM, keyPEM, caPEM []byte) (*Identity, error) {
	ca, err := ParseCACert(caPEM)
	if err != nil {
		return nil, err
	}
	leaf, err := parseCert(certPEM)
	if err != nil {
		return nil, fmt.Errorf("the node certificate: %w", err)
	}
	key, err := parseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("the node key: %w", err)
	}
	if !key.PublicKey.Equal(leaf.PublicKey) {
		return nil, fmt.Errorf("the node key does not match the certificate of %q", leaf.Subject.CommonName)
	}
	id := &Identity{CA: ca, roots: x509.NewCertPool(), From: leaf.NotBefore, Expires: leaf.NotAfter, KeyHash: KeyHash(leaf)}
	id.roots.AddCert(ca)
	// The chain includes the CA certificate, because a joining node knows only its fingerprint.
	id.cert = tls.Certificate{Certificate: [][]byte{leaf.Raw, ca.Raw}, PrivateKey: key, Leaf: leaf}
	name, err := id.Verify(leaf)
	if err != nil {
		return nil, fmt.Errorf("the node certificate: %w", err)
	}
	id.Node, id.Role = name, roleOf(leaf)
	return id, nil
}

// KnownKeyFunc reports whether the Raft log has admitted the node with exactly the given KeyHash.
type KnownKeyFunc func(n ids.Node, keyHash string) bool

// WithKnownKeys returns a copy of the identity that also accepts a certificate from another CA if known accepts
// its node and key. This lets nodes communicate while the CA is being replaced, and lets a node that was down
// at the time fetch the new CA. The signature of such a certificate is ignored; the handshake proves that the
// peer has the key.
func (id *Identity) WithKnownKeys(known KnownKeyFunc) *Identity {
	return &Identity{Node: id.Node, Role: id.Role, From: id.From, Expires: id.Expires, KeyHash: id.KeyHash, CA: id.CA,
		cert: id.cert, roots: id.roots, known: known}
}

// PEM returns the certificate in PEM.
func (id *Identity) PEM() []byte {
	return encodeCert(id.cert.Certificate[0])
}

// VerifyKeyOwner checks that a certificate belongs to this cluster and that the certificate request is signed
// by the same key, which shows that the request comes from the key's owner. It returns the node's name and
// KeyHash.
func (id *Identity) VerifyKeyOwner(certPEM, csrPEM []byte) (ids.Node, string, error) {
	leaf, err := parseCert(certPEM)
	if err != nil {
		return "", "", err
	}
	name, err := id.Verify(leaf)
	if err != nil {
		return "", "", err
	}
	csr, err := parseCSR(csrPEM)
	if err != nil {
		return "", "", err
	}
	if KeyHash(leaf) != hashKey(csr.RawSubjectPublicKeyInfo) {
		return "", "", fmt.Errorf("%w: the request is signed by another key", ErrWrongName)
	}
	return name, KeyHash(leaf), nil
}

// ClusterID returns the ID of the cluster to which the identity belongs.
func (id *Identity) ClusterID() string { return ClusterID(id.CA) }

// Fingerprint returns the fingerprint of the cluster's CA.
func (id *Identity) Fingerprint() Fingerprint { return FingerprintOf(id.CA) }

// Verify checks a peer's certificate against this cluster's CA and returns the node that it names. The error
// wraps ErrWrongCluster or ErrWrongName.
//
// Verify caches successful results, which depend only on the two certificates. Verification is half the work of
// a handshake, which matters when many arrive at once, such as when a node starts among busy peers.
func (id *Identity) Verify(leaf *x509.Certificate) (ids.Node, error) {
	sum := sha256.Sum256(leaf.Raw)
	id.mu.Lock()
	name, ok := id.verified[sum]
	id.mu.Unlock()
	if ok {
		return name, nil
	}
	name, err := verifyLeaf(leaf, id.CA, id.roots)
	if err != nil {
		if name := ids.Node(leaf.Subject.CommonName); id.known != nil && id.known(name, KeyHash(leaf)) {
			return name, nil // This result is not cached, because the node may be removed.
		}
		return "", err
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.verified == nil || len(id.verified) >= maxVerified {
		id.verified = map[[sha256.Size]byte]ids.Node{}
	}
	id.verified[sum] = name
	return name, nil
}

// verifyLeaf checks a node certificate's signature and key usages, and that its common name matches its subject
// alternative name. It verifies the chain at an instant at which both certificates are valid, instead of at the
// current time.
func verifyLeaf(leaf, ca *x509.Certificate, roots *x509.CertPool) (ids.Node, error) {
	at := leaf.NotBefore
	if ca.NotBefore.After(at) {
		at = ca.NotBefore
	}
	if at.After(leaf.NotAfter) {
		return "", fmt.Errorf("%w: it expires before the CA becomes valid", ErrWrongCluster)
	}
	_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: at,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	if err == nil {
		_, err = leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: at,
			KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
	}
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrWrongCluster, err)
	}
	if leaf.IsCA {
		return "", fmt.Errorf("%w: it is a CA certificate", ErrWrongName)
	}
	name := leaf.Subject.CommonName
	if err := ids.CheckName("node name", name); err != nil {
		return "", fmt.Errorf("%w: %w", ErrWrongName, err)
	}
	if len(leaf.DNSNames) != 1 || leaf.DNSNames[0] != clusterDNSName(ids.Node(name), ca) {
		return "", fmt.Errorf("%w: CN %q and SAN %q differ", ErrWrongName, name, strings.Join(leaf.DNSNames, ","))
	}
	return ids.Node(name), nil
}

func roleOf(leaf *x509.Certificate) string {
	for _, role := range []string{RoleWitness, RoleReplica} {
		if slices.Contains(leaf.Subject.OrganizationalUnit, role) {
			return role
		}
	}
	return RoleMember
}
