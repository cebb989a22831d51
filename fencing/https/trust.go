package https

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
)

// Trust specifies how a server is authenticated: by a certificate that a CA in CAFile has issued, by a pinned
// certificate, or, if neither is configured, by a certificate that one of the system's CAs has issued.
type Trust struct {
	// CAFile is the path of a file of PEM-encoded CA certificates.
	CAFile string `json:"ca_file,omitempty"`
	// Fingerprints lists the SHA-256 sums of the pinned certificates, in lowercase hex.
	Fingerprints []string `json:"fingerprints,omitempty"`
	// Insecure accepts any certificate.
	Insecure bool `json:"insecure,omitempty"`
}

// CheckFiles returns an error if the CA file is needed and cannot be used at the moment.
func (t Trust) CheckFiles() error {
	_, err := t.loadRoots()
	return err
}

// maxCAFile limits how much of a CA file is read. It exceeds the size of a system's CA bundle.
const maxCAFile = 1 << 20

// loadRoots reads the CA file. It is called on every use, so that a changed file takes effect without a
// restart. If t uses no CA file, loadRoots returns a nil pool, which selects the system's CAs.
func (t Trust) loadRoots() (*x509.CertPool, error) {
	if t.CAFile == "" || len(t.Fingerprints) > 0 || t.Insecure {
		return nil, nil
	}
	// O_NONBLOCK prevents a named pipe without a writer from blocking the fence.
	f, err := os.OpenFile(t.CAFile, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("ca_file cannot be opened on this node: %w", err)
	}
	defer f.Close()
	if st, err := f.Stat(); err != nil || !st.Mode().IsRegular() {
		return nil, fmt.Errorf("ca_file %s is not a regular file: store the certificates in a regular file", t.CAFile)
	}
	raw, err := io.ReadAll(io.LimitReader(f, maxCAFile))
	if err != nil {
		return nil, fmt.Errorf("ca_file %s cannot be read: %w", t.CAFile, err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(raw) {
		return nil, fmt.Errorf("ca_file %s contains no certificate: a PEM certificate begins with -----BEGIN CERTIFICATE-----", t.CAFile)
	}
	return pool, nil
}

// untrustedError reports that a server's certificate failed verification.
type untrustedError struct{ reason, fingerprint string }

func (s *untrustedError) Error() string { return s.reason }

// Fingerprint returns the SHA-256 sum of a certificate, in the form that follows "sha256:" in the cluster
// configuration.
func Fingerprint(c *x509.Certificate) string {
	sum := sha256.Sum256(c.Raw)
	return hex.EncodeToString(sum[:])
}

// tlsConfig returns the TLS configuration for a connection to host. All verification happens in
// VerifyConnection, so that an error can give both the reason and the fingerprint that the server presented.
func (t Trust) tlsConfig(host string, roots *x509.CertPool) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS12,
		CipherSuites: cipherSuites,
		ServerName:   host,
		//nolint:gosec // verified below
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 {
				return errors.New("no certificate")
			}
			return t.verifyChain(host, roots, s.PeerCertificates)
		},
	}
}

// cipherSuites lists the secure suites of crypto/tls, followed by the AES suites with RSA key exchange. The RSA
// suites also authenticate the server, and they are the only ones that old BMCs support. They lack forward
// secrecy: an attacker who records a session and later steals the BMC's key can decrypt it.
var cipherSuites = func() (ids []uint16) {
	for _, s := range tls.CipherSuites() {
		ids = append(ids, s.ID)
	}
	for _, s := range tls.InsecureCipherSuites() {
		if strings.HasPrefix(s.Name, "TLS_RSA_WITH_AES") {
			ids = append(ids, s.ID)
		}
	}
	return ids
}()

// verifyChain verifies the certificate chain that a server presented. A pinned certificate is accepted even if
// it has expired or was issued for another name, because BMCs ship with such certificates and nobody can renew
// one in the middle of a failover.
func (t Trust) verifyChain(host string, roots *x509.CertPool, chain []*x509.Certificate) error {
	leaf := chain[0]
	fingerprint := Fingerprint(leaf)
	switch {
	case t.Insecure:
		return nil
	case slices.Contains(t.Fingerprints, fingerprint):
		return nil
	case len(t.Fingerprints) > 0:
		return &untrustedError{"has a certificate that does not match", fingerprint}
	}
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	_, err := leaf.Verify(x509.VerifyOptions{DNSName: host, Roots: roots, Intermediates: intermediates})
	if err == nil {
		return nil
	}
	reason := "has an untrusted certificate"
	var invalid x509.CertificateInvalidError
	var hostErr x509.HostnameError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		reason = "has an expired certificate"
	case errors.As(err, &hostErr):
		reason = "has a certificate for another name"
	}
	return &untrustedError{reason, fingerprint}
}
