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

// Errors of a handshake; test with errors.Is.
var (
	// ErrWrongCluster means the certificate was not signed by this cluster's CA.
	ErrWrongCluster = errors.New("the certificate does not belong to this cluster")
	// ErrWrongName means a good certificate of this cluster was shown for another node's name.
	ErrWrongName = errors.New("the certificate is for a different node")
	// ErrNoCert means the peer showed no certificate at all.
	ErrNoCert = errors.New("the peer presented no certificate")
)

// Identity is what a node proves itself with: its certificate and key, and the CA it trusts.
// It is immutable and safe for concurrent use.
//
// Handshakes check signature, name, key usage and protocol version, and do not check the validity
// period: an expired certificate, or a clock that is wrong, would otherwise stop consensus on every
// node within minutes, and a cluster that cannot agree cannot fail over. Expires is there for a
// warning long before.
type Identity struct {
	// Node is the name and Role the role the certificate was signed for.
	Node ids.Node
	Role string
	// From and Expires are the certificate's NotBefore and NotAfter.
	From, Expires time.Time
	// KeyHash is KeyHash of the certificate.
	KeyHash string
	// CA is the certificate of the cluster's CA.
	CA *x509.Certificate

	cert  tls.Certificate
	roots *x509.CertPool
	known KnownKeyFunc

	mu       sync.Mutex
	verified map[[sha256.Size]byte]ids.Node // certificates that Verify found to be this cluster's, by their digest
}

// maxVerified bounds Identity.verified. A cluster has a few nodes, each with a new certificate now and then.
const maxVerified = 64

// NewIdentity checks that the three PEM texts belong together and returns the identity.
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
	// The CA travels in the chain so that a joining node, which knows only a fingerprint, can find it.
	id.cert = tls.Certificate{Certificate: [][]byte{leaf.Raw, ca.Raw}, PrivateKey: key, Leaf: leaf}
	name, err := id.Verify(leaf)
	if err != nil {
		return nil, fmt.Errorf("the node certificate: %w", err)
	}
	id.Node, id.Role = name, roleOf(leaf)
	return id, nil
}

// KnownKeyFunc reports whether the log has admitted a node with exactly that key (KeyHash).
type KnownKeyFunc func(n ids.Node, keyHash string) bool

// WithKnownKeys returns an identity that also believes a certificate of another CA if its node and key are known. So nodes
// understand each other while the CA is replaced, and one that was away then can get the new one. No signature of that
// certificate counts: the handshake proves that the peer has the key.
func (id *Identity) WithKnownKeys(known KnownKeyFunc) *Identity {
	return &Identity{Node: id.Node, Role: id.Role, From: id.From, Expires: id.Expires, KeyHash: id.KeyHash, CA: id.CA,
		cert: id.cert, roots: id.roots, known: known}
}

// PEM returns the certificate in PEM.
func (id *Identity) PEM() []byte {
	return encodeCert(id.cert.Certificate[0])
}

// VerifyKeyOwner checks that a certificate of this cluster was sent by whoever has its key, which has signed the
// request, and returns its node and the hash of its key.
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

// ClusterID returns the id of the cluster this identity belongs to.
func (id *Identity) ClusterID() string { return ClusterID(id.CA) }

// Fingerprint returns the fingerprint of the cluster's CA.
func (id *Identity) Fingerprint() Fingerprint { return FingerprintOf(id.CA) }

// Verify checks a peer's certificate against this cluster's CA and returns the node it names. Errors
// wrap ErrWrongCluster or ErrWrongName. The answer depends on the two certificates only, so that a yes is
// remembered: half the work of a handshake was to find it again, and where many come at once (a node that
// starts among busy ones) that counts.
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
			return name, nil // not remembered: the node may be removed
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

// verifyLeaf checks signature, key usage and the agreement of CN and SAN, at a moment inside the
// validity of both certificates instead of now.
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
	if slices.Contains(leaf.Subject.OrganizationalUnit, RoleWitness) {
		return RoleWitness
	}
	return RoleMember
}

// ClientConfig returns the TLS configuration for a connection to one peer with one ALPN protocol
// (RFC 7301). The server must prove to be exactly that peer and must agree on the protocol.
func (id *Identity) ClientConfig(peer ids.Node, alpn string) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		ServerName:   clusterDNSName(peer, id.CA),
		NextProtos:   []string{alpn},
		Certificates: []tls.Certificate{id.cert},
		// The library's own check cannot leave out the validity period; VerifyConnection does the whole
		// check in its place, and it runs on every handshake.
		InsecureSkipVerify:     true,
		SessionTicketsDisabled: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if err := checkALPN(cs, alpn); err != nil {
				return err
			}
			got, err := id.PeerName(cs)
			if err != nil {
				return err
			}
			if got != peer {
				return fmt.Errorf("%w: %s responded instead of %s", ErrWrongName, got, peer)
			}
			return nil
		},
	}
}

// AnyPeerConfig is ClientConfig for an address at which any other node of the cluster may answer. PeerName says which
// one did.
func (id *Identity) AnyPeerConfig(alpn string) *tls.Config {
	conf := clientConfigWithVerifier(alpn, func(cs tls.ConnectionState) error {
		got, err := id.PeerName(cs)
		if err == nil && got == id.Node {
			return fmt.Errorf("%w: %s is the name of this node", ErrWrongName, got)
		}
		return err
	})
	conf.Certificates = []tls.Certificate{id.cert}
	return conf
}

// ServerConfig returns the TLS configuration of a listener. A client that asks for one of the mutual
// protocols must show a certificate of this cluster whose node and key admitted accepts (nil accepts all);
// one that asks for an open protocol shows none and gets the server's chain with the CA in it.
func (id *Identity) ServerConfig(mutual, open []string, admitted func(n ids.Node, keyHash string) bool) *tls.Config {
	mutualConf := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             mutual,
		Certificates:           []tls.Certificate{id.cert},
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if err := checkALPN(cs, mutual...); err != nil {
				return err
			}
			name, err := id.PeerName(cs)
			if err != nil {
				return err
			}
			if admitted != nil && !admitted(name, KeyHash(cs.PeerCertificates[0])) {
				return fmt.Errorf("%w: %s is not admitted to this cluster", ErrWrongName, name)
			}
			return nil
		},
	}
	openConf := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             open,
		Certificates:           []tls.Certificate{id.cert},
		SessionTicketsDisabled: true,
		VerifyConnection:       func(cs tls.ConnectionState) error { return checkALPN(cs, open...) },
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		// One protocol per hello: a client that offers an open one beside a mutual one gets the mutual
		// rules, so no choice of protocols avoids them.
		GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			if len(h.SupportedProtos) == 1 && slices.Contains(open, h.SupportedProtos[0]) {
				return openConf, nil
			}
			return mutualConf, nil
		},
	}
}

// PeerName returns the node that a finished handshake proved. Errors wrap ErrNoCert, ErrWrongCluster
// or ErrWrongName.
func (id *Identity) PeerName(cs tls.ConnectionState) (ids.Node, error) {
	if len(cs.PeerCertificates) == 0 {
		return "", ErrNoCert
	}
	return id.Verify(cs.PeerCertificates[0])
}

func checkALPN(cs tls.ConnectionState, want ...string) error {
	if cs.Version < tls.VersionTLS13 {
		return errors.New("the peer uses a TLS version older than 1.3")
	}
	if !slices.Contains(want, cs.NegotiatedProtocol) {
		return fmt.Errorf("the peer negotiated protocol %q instead of %s: it is not picket, or it is an incompatible version",
			cs.NegotiatedProtocol, strings.Join(want, ", "))
	}
	return nil
}

// PinConfig returns the TLS configuration of a node that has not joined yet and knows the cluster
// only by the fingerprint of its CA. It shows no certificate. The server's chain must hold the CA
// with that fingerprint, and that CA must have signed the server's certificate; otherwise the
// handshake ends with ErrWrongCluster.
func PinConfig(pin Fingerprint, alpn string) *tls.Config {
	return clientConfigWithVerifier(alpn, func(cs tls.ConnectionState) error { return verifyPin(cs.PeerCertificates, pin) })
}

// OpenConfig returns the TLS configuration for an open protocol with any node of the cluster. It shows no certificate.
func (id *Identity) OpenConfig(alpn string) *tls.Config {
	return clientConfigWithVerifier(alpn, func(cs tls.ConnectionState) error {
		_, err := id.PeerName(cs)
		return err
	})
}

func clientConfigWithVerifier(alpn string, verify func(tls.ConnectionState) error) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{alpn},
		InsecureSkipVerify:     true, // verify does it
		SessionTicketsDisabled: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if err := checkALPN(cs, alpn); err != nil {
				return err
			}
			return verify(cs)
		},
	}
}

func verifyPin(chain []*x509.Certificate, pin Fingerprint) error {
	if len(chain) == 0 {
		return ErrNoCert
	}
	for _, ca := range chain[1:] {
		if FingerprintOf(ca) != pin || !ca.IsCA {
			continue
		}
		roots := x509.NewCertPool()
		roots.AddCert(ca)
		_, err := verifyLeaf(chain[0], ca, roots)
		return err
	}
	seen := "none"
	if len(chain) > 1 {
		seen = FingerprintOf(chain[len(chain)-1]).String()
	}
	return fmt.Errorf("%w: its CA has fingerprint %s, but the token was created for %s", ErrWrongCluster, seen, pin)
}
