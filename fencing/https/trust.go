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

// Trust is how a server proves that it is the one meant: by a certificate that a file vouches for, by one that is known
// itself, or, with neither, by one that the system's authorities vouch for.
type Trust struct {
	CAFile string `json:"ca_file,omitempty"`
	// Fingerprints are SHA-256 sums of certificates, in lower case hex.
	Fingerprints []string `json:"fingerprints,omitempty"`
	// Insecure takes any certificate.
	Insecure bool `json:"insecure,omitempty"`
}

// CheckFiles says why the file of authorities could not be used now, or nil.
func (t Trust) CheckFiles() error {
	_, err := t.loadRoots()
	return err
}

// maxCAFile is larger than the list of authorities of a system.
const maxCAFile = 1 << 20

// loadRoots reads the authorities at the moment of use: a changed file needs no restart. nil are the system's.
func (t Trust) loadRoots() (*x509.CertPool, error) {
	if t.CAFile == "" || len(t.Fingerprints) > 0 || t.Insecure {
		return nil, nil
	}
	// O_NONBLOCK: opening a pipe that nobody writes must not hang a fence.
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

// untrustedError says that a server did not prove to be the one meant.
type untrustedError struct{ reason, fingerprint string }

func (s *untrustedError) Error() string { return s.reason }

// Fingerprint is the SHA-256 sum of a certificate, as the cluster file has it behind "sha256:".
func Fingerprint(c *x509.Certificate) string {
	sum := sha256.Sum256(c.Raw)
	return hex.EncodeToString(sum[:])
}

// tlsConfig makes the rules of a handshake with host. All of the proof is in VerifyConnection, so that what was wrong can
// be said together with the fingerprint that was seen.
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

// cipherSuites are those of crypto/tls and, after them, AES with a key exchange by RSA, which proves the server as well, and
// is all that old BMCs know. Whoever has recorded a session and steals the BMC's key later can read it.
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

// verifyChain judges what a server has shown. A certificate that is known itself may be expired, and made for any name: BMCs
// come with such ones, and at 3 a.m. nobody renews them.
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
