package pgbouncer

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOnlyTrustedCertificatesAreAccepted(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// issue returns a certificate for the address, which is self-signed if ca is nil.
	issue := func(name, address string, ca *tls.Certificate) *tls.Certificate {
		public, key, err := ed25519.GenerateKey(nil)
		must(err)
		c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.ParseIP(address)},
			NotAfter: time.Now().Add(time.Hour), IsCA: ca == nil, BasicConstraintsValid: true}
		if ca == nil {
			ca = &tls.Certificate{Leaf: c, PrivateKey: key}
		}
		der, err := x509.CreateCertificate(rand.Reader, c, ca.Leaf, public, ca.PrivateKey)
		must(err)
		c, err = x509.ParseCertificate(der)
		must(err)
		return &tls.Certificate{Certificate: [][]byte{der}, Leaf: c, PrivateKey: key}
	}
	const host, other = "192.0.2.1", "192.0.2.2"
	ca, listed := issue("ca", other, nil), issue("listed", other, nil)
	var text []byte
	for _, c := range []*tls.Certificate{ca, listed} {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Leaf.Raw})...)
	}
	file := filepath.Join(t.TempDir(), "ca.pem")
	must(os.WriteFile(file, text, 0o600))
	conf, err := verifyingConfig(file, host)
	must(err)
	for cert, want := range map[*tls.Certificate]bool{
		listed:                       true,
		issue("issued", host, ca):    true,
		issue("misnamed", other, ca): false,
		issue("listed", host, nil):   false,
		issue("forged", host, issue("ca", other, nil)): false,
	} {
		// An impostor can send a trusted certificate after its own.
		err := conf.VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert.Leaf, listed.Leaf}})
		if (err == nil) != want {
			t.Errorf("%s: got %v, want it to be accepted: %t", cert.Leaf.Subject, err, want)
		}
	}
}
