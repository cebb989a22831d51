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

// browserDomain is the only domain that BrowserCA vouches for: DNSName lies in it.
const browserDomain = "picket"

// WebUICert makes a key and a certificate with which a node serves its page to browsers, at these addresses and as DNSName.
// It proves no node to another: for that it lacks the right to be a client's.
func (c CA) WebUICert(name ids.Node, addrs []netip.Addr, now time.Time) (tls.Certificate, error) {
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
	if now.Before(ca.NotBefore) { // as in SignNode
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

// BrowserCA is the CA's certificate for browsers, in PEM: the same name and key, but believed for IP addresses and names
// below "picket" only (RFC 5280, 4.2.1.10). Every node has the CA's key. Whoever takes one over must not be believed when he
// says to an administrator's browser that he is somebody's bank.
func (c CA) BrowserCA() ([]byte, error) {
	ca, key, err := c.parseSigner()
	if err != nil {
		return nil, err
	}
	serial, err := newSerial() // browsers refuse two certificates of one issuer and serial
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
