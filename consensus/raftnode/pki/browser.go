package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/netip"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// browserDomain is the only DNS domain for which the BrowserCertPEM certificate is valid. Every DNSName is within
// it.
const browserDomain = "picket"

// IssueWebUICert generates a key and a certificate with which a node serves the web UI at the given addresses and
// under its DNSName. The certificate lacks the client authentication usage, so it cannot authenticate one node
// to another.
func (c CA) IssueWebUICert(name ids.Node, addrs []netip.Addr, now time.Time) (tls.Certificate, error) {
	ca, key, err := c.parseSigner()
	if err != nil {
		return tls.Certificate{}, err
	}
	leafKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("generate the web UI key: %w", err)
	}
	serial, err := newSerial()
	if err != nil {
		return tls.Certificate{}, err
	}
	if now.Before(ca.NotBefore) { // The local clock is wrong; see SignNode.
		now = ca.NotBefore.Add(backdate)
	}
	tmpl := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               pkix.Name{CommonName: DNSName(name), Organization: []string{ca.Subject.CommonName}},
		DNSNames:              []string{DNSName(name)},
		NotBefore:             now.Add(-backdate),
		NotAfter:              now.Add(NodeLife),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	for _, a := range addrs {
		tmpl.IPAddresses = append(tmpl.IPAddresses, a.AsSlice())
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, ca, &leafKey.PublicKey, key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("sign the web UI certificate: %w", err)
	}
	leaf, err := parseCert(encodeCert(der))
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: leafKey, Leaf: leaf}, err
}

// BrowserCertPEM returns, in PEM, a variant of the CA certificate for browsers to trust. It has the same name and
// key, but a name constraint (RFC 5280, section 4.2.1.10) limits it to IP addresses and to names under
// "picket". Every node has the CA key, so without the constraint an attacker who compromised a node could
// impersonate any website to an administrator's browser.
func (c CA) BrowserCertPEM() ([]byte, error) {
	ca, key, err := c.parseSigner()
	if err != nil {
		return nil, err
	}
	serial, err := newSerial() // Browsers reject two certificates with the same issuer and serial number.
	if err != nil {
		return nil, err
	}
	tmpl := &x509.Certificate{
		SerialNumber:                serial,
		RawSubject:                  ca.RawSubject,
		NotBefore:                   ca.NotBefore,
		NotAfter:                    ca.NotAfter,
		IsCA:                        true,
		BasicConstraintsValid:       true,
		MaxPathLenZero:              true,
		KeyUsage:                    x509.KeyUsageCertSign,
		SubjectKeyId:                ca.SubjectKeyId,
		ExtKeyUsage:                 []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		PermittedDNSDomains:         []string{browserDomain},
		PermittedDNSDomainsCritical: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("sign the CA certificate for browsers: %w", err)
	}
	return encodeCert(der), nil
}
