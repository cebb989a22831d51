// Package pki creates, verifies and stores the credentials of a picket cluster: its certificate authority (CA),
// one certificate per node, join tokens and heartbeat keys.
//
// All connections use TLS 1.3 with ECDSA P-256. Certificates have validity periods, but handshakes do not
// enforce them (see Identity), because neither an expired certificate nor a wrong clock may stop a cluster.
// Access is controlled by the membership in the Raft log instead.
package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

const (
	// CALife is the lifetime of the cluster CA. It is long because each new CA has to be installed in browsers.
	CALife = 30 * 365 * 24 * time.Hour
	// NodeLife is the default lifetime of a node certificate.
	NodeLife = 365 * 24 * time.Hour
	// backdate is subtracted from every NotBefore, so that a new certificate is already valid for a node whose
	// clock is behind the signer's.
	backdate = time.Hour
	// maxPEM is the maximum size in bytes of PEM input.
	maxPEM = 64 << 10
)

// These are the roles of a node, as recorded in the organizational unit (OU) of its certificate's subject.
const (
	RoleMember  = "member"
	RoleWitness = "witness"
	RoleReplica = "replica"
)

// Fingerprint is the SHA-256 of the DER encoding of a CA certificate. A join token pins it.
type Fingerprint [sha256.Size]byte

// String returns the fingerprint in lower-case hex.
func (f Fingerprint) String() string { return hex.EncodeToString(f[:]) }

// CA is a cluster's certificate authority with its private key.
type CA struct {
	// Cert is the certificate and Key is the PKCS #8 private key (RFC 5958), both in PEM.
	Cert, Key []byte
	// ClusterID identifies the cluster uniquely, regardless of its name. It consists of 32 hex digits: the
	// first 16 bytes of the SHA-256 of the public key (PKIX DER) of the cluster's first CA.
	ClusterID string
	// Generation is the number of CAs that the cluster had before this one (see Successor).
	Generation uint32
	// Name is the cluster's name.
	Name string
	// Shadow reports whether the CA belongs to a shadow cluster (see NewShadowCA).
	Shadow bool
}

// NewClusterCA creates the CA of a new cluster. The name must satisfy ids.CheckName. now is the wall-clock time
// and is used only for the certificate's validity period.
func NewClusterCA(name string, now time.Time) (CA, error) {
	return newCA(pkix.Name{CommonName: name, Organization: []string{"picket cluster"}}, now, now.Add(CALife))
}

func newCA(subject pkix.Name, created, notAfter time.Time) (CA, error) {
	if err := ids.CheckName("cluster name", subject.CommonName); err != nil {
		return CA{}, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return CA{}, fmt.Errorf("generate the CA key: %w", err)
	}
	return selfSignCA(subject, key, created, notAfter)
}

// selfSignCA creates a CA with a self-signed certificate for an existing key.
func selfSignCA(subject pkix.Name, key *ecdsa.PrivateKey, created, notAfter time.Time) (CA, error) {
	serial, err := newSerial()
	if err != nil {
		return CA{}, err
	}
	tmpl := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               subject,
		NotBefore:             created.Add(-backdate),
		NotAfter:              notAfter,
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		return CA{}, fmt.Errorf("sign the CA certificate: %w", err)
	}
	keyPEM, err := encodeKey(key)
	if err != nil {
		return CA{}, err
	}
	return ParseCA(encodeCert(der), keyPEM)
}

// ParseCA parses a CA's PEM certificate and key, and checks that they match.
func ParseCA(certPEM, keyPEM []byte) (CA, error) {
	cert, err := ParseCACert(certPEM)
	if err != nil {
		return CA{}, err
	}
	key, err := parseKey(keyPEM)
	if err != nil {
		return CA{}, fmt.Errorf("the CA key: %w", err)
	}
	if pub, ok := cert.PublicKey.(*ecdsa.PublicKey); !ok || !pub.Equal(&key.PublicKey) {
		return CA{}, errors.New("the CA key does not match the CA certificate: copy both from the same node")
	}
	_, generation := parseLineage(cert)
	return CA{
		Cert:       certPEM,
		Key:        keyPEM,
		ClusterID:  ClusterID(cert),
		Generation: generation,
		Name:       cert.Subject.CommonName,
		Shadow:     IsShadow(cert),
	}, nil
}

// ParseCACert parses a PEM certificate and checks that it is a CA certificate.
func ParseCACert(certPEM []byte) (*x509.Certificate, error) {
	cert, err := parseCert(certPEM)
	if err != nil {
		return nil, fmt.Errorf("the CA certificate: %w", err)
	}
	if !cert.IsCA || !cert.BasicConstraintsValid {
		return nil, fmt.Errorf("the certificate of %q is not a CA certificate", cert.Subject.CommonName)
	}
	return cert, nil
}

// ClusterID returns the ID of the cluster to which a CA certificate belongs.
func ClusterID(ca *x509.Certificate) string {
	if id, _ := parseLineage(ca); id != "" {
		return id
	}
	sum := sha256.Sum256(ca.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:16])
}

// FingerprintOf returns the fingerprint of a CA certificate.
func FingerprintOf(ca *x509.Certificate) Fingerprint { return sha256.Sum256(ca.Raw) }

// Fingerprint returns the fingerprint of the CA's certificate, or zero if c.Cert is not a valid CA certificate.
func (c CA) Fingerprint() Fingerprint {
	cert, err := ParseCACert(c.Cert)
	if err != nil {
		return Fingerprint{}
	}
	return FingerprintOf(cert)
}

// NewNodeKey generates a node's private key (PKCS #8) and a certificate signing request (RFC 2986) for its
// name, both in PEM. The key must never leave the node; the request may.
func NewNodeKey(name ids.Node) (keyPEM, csrPEM []byte, err error) {
	if err := ids.CheckName("node name", string(name)); err != nil {
		return nil, nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate the key of node %s: %w", name, err)
	}
	if keyPEM, err = encodeKey(key); err != nil {
		return nil, nil, err
	}
	csrPEM, err = NewCSR(keyPEM, name)
	return keyPEM, csrPEM, err
}

// NewCSR creates a PEM certificate signing request (RFC 2986) for an existing key, in order to retry a join or
// renew a certificate. The key signs the request, which proves that the requester has it.
func NewCSR(keyPEM []byte, name ids.Node) ([]byte, error) {
	key, err := parseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("the key of node %s: %w", name, err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
		Subject: pkix.Name{CommonName: string(name)}, DNSNames: []string{DNSName(name)}}, key)
	if err != nil {
		return nil, fmt.Errorf("create the certificate request for node %s: %w", name, err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}), nil
}

// KeyHash returns the hex SHA-256 of a certificate's public key (PKIX DER). It identifies a machine, and does
// not change when the certificate is renewed.
func KeyHash(cert *x509.Certificate) string { return hashKey(cert.RawSubjectPublicKeyInfo) }

func hashKey(spki []byte) string {
	sum := sha256.Sum256(spki)
	return hex.EncodeToString(sum[:])
}

// KeyHashPEM returns the KeyHash of a PEM certificate.
func KeyHashPEM(certPEM []byte) (string, error) {
	cert, err := parseCert(certPEM)
	if err != nil {
		return "", fmt.Errorf("the node certificate: %w", err)
	}
	return KeyHash(cert), nil
}

// SignNode signs a node's certificate request and returns the certificate in PEM. It takes only the public key
// from the request. The caller supplies the name and role, and a request for another name is rejected. A life
// of 0 means NodeLife.
func (c CA) SignNode(csrPEM []byte, name ids.Node, role string, now time.Time, life time.Duration) ([]byte, error) {
	if err := ids.CheckName("node name", string(name)); err != nil {
		return nil, err
	}
	if role != RoleMember && role != RoleWitness && role != RoleReplica {
		return nil, fmt.Errorf("unknown role %q: use %s, %s or %s", role, RoleMember, RoleWitness, RoleReplica)
	}
	csr, err := parseCSR(csrPEM)
	if err != nil {
		return nil, err
	}
	if csr.Subject.CommonName != string(name) {
		return nil, fmt.Errorf("the certificate request is for %q, not for %q", csr.Subject.CommonName, name)
	}
	ca, key, err := c.parseSigner()
	if err != nil {
		return nil, err
	}
	serial, err := newSerial()
	if err != nil {
		return nil, err
	}
	if life <= 0 {
		life = NodeLife
	}
	if now.Before(ca.NotBefore) { // The local clock is wrong, but the certificate must still work.
		now = ca.NotBefore.Add(backdate)
	}
	from := now
	if now.After(ca.NotAfter) { // The CA has expired, but verifyLeaf needs an instant at which both certificates are valid.
		from = ca.NotAfter
	}
	tmpl := &x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: string(name), OrganizationalUnit: []string{role}, Organization: []string{ca.Subject.CommonName}},
		DNSNames:     []string{clusterDNSName(name, ca)},
		NotBefore:    from.Add(-backdate),
		NotAfter:     now.Add(life),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},

		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, ca, csr.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of node %s: %w", name, err)
	}
	return encodeCert(der), nil
}

// parseSigner returns the CA's parsed certificate and private key.
func (c CA) parseSigner() (*x509.Certificate, *ecdsa.PrivateKey, error) {
	ca, err := ParseCACert(c.Cert)
	if err != nil {
		return nil, nil, err
	}
	key, err := parseKey(c.Key)
	if err != nil {
		return nil, nil, fmt.Errorf("the CA key: %w", err)
	}
	return ca, key, nil
}

// DNSName returns the subject alternative name in a node's certificate: NODE.picket.
func DNSName(n ids.Node) string { return string(n) + ".picket" }

func newSerial() (*big.Int, error) {
	n, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, fmt.Errorf("generate a certificate serial number: %w", err)
	}
	return n, nil
}

func encodeCert(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode a private key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// decodePEM returns the DER bytes of the first block of a PEM text. The block must have the type want.
func decodePEM(text []byte, want string) ([]byte, error) {
	if len(text) > maxPEM {
		return nil, fmt.Errorf("is %d bytes long, but the limit is %d", len(text), maxPEM)
	}
	b, _ := pem.Decode(text)
	if b == nil {
		return nil, errors.New("is not PEM text")
	}
	if b.Type != want {
		return nil, fmt.Errorf("is a PEM block of type %q, not %q", b.Type, want)
	}
	return b.Bytes, nil
}

func parseCert(text []byte) (*x509.Certificate, error) {
	der, err := decodePEM(text, "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("cannot be parsed: %w", err)
	}
	return cert, nil
}

func parseKey(text []byte) (*ecdsa.PrivateKey, error) {
	der, err := decodePEM(text, "PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	k, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("cannot be parsed: %w", err)
	}
	key, ok := k.(*ecdsa.PrivateKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, errors.New("is not an ECDSA P-256 key")
	}
	return key, nil
}

func parseCSR(text []byte) (*x509.CertificateRequest, error) {
	der, err := decodePEM(text, "CERTIFICATE REQUEST")
	if err != nil {
		return nil, fmt.Errorf("the certificate request %w", err)
	}
	csr, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, fmt.Errorf("the certificate request cannot be parsed: %w", err)
	}
	if err := csr.CheckSignature(); err != nil {
		return nil, fmt.Errorf("the certificate request is not signed by its own key: %w", err)
	}
	if pub, ok := csr.PublicKey.(*ecdsa.PublicKey); !ok || pub.Curve != elliptic.P256() {
		return nil, errors.New("the certificate request does not contain an ECDSA P-256 key")
	}
	return csr, nil
}
