package pki

import (
	"crypto/rand"
	"crypto/x509"
	"net/netip"
	"testing"
	"time"
)

// TestWebUICert checks that a browser that trusts BrowserCertPEM accepts a node at its addresses and name but
// accepts no other domain, and that the web UI certificate is not valid as a node certificate.
func TestWebUICert(t *testing.T) {
	now := time.Now()
	ca, err := NewClusterCA("prod", now)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.IssueWebUICert("node1", []netip.Addr{netip.MustParseAddr("192.168.60.11"), netip.MustParseAddr("fd00::11")}, now)
	if err != nil {
		t.Fatal(err)
	}
	text, err := ca.BrowserCertPEM()
	if err != nil {
		t.Fatal(err)
	}
	anchor, err := ParseCACert(text)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(anchor)
	for host, want := range map[string]bool{"192.168.60.11": true, "[fd00::11]": true, "node1.picket": true, "node2.picket": false, "192.168.60.12": false} {
		if _, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host}); (err == nil) != want {
			t.Errorf("%s: %v", host, err)
		}
	}
	if life := cert.Leaf.NotAfter.Sub(cert.Leaf.NotBefore); life > 398*24*time.Hour {
		t.Errorf("the certificate is valid for %v, want at most the 398 days that browsers accept", life)
	}
	own, key, err := ca.parseSigner()
	if err != nil {
		t.Fatal(err)
	}
	nodes := x509.NewCertPool()
	nodes.AddCert(own)
	if name, err := verifyLeaf(cert.Leaf, own, nodes); err == nil {
		t.Errorf("the web UI certificate was accepted as the identity of node %s", name)
	}
	// Anyone with the CA key can sign a certificate for any name, which browsers must reject.
	forged := *cert.Leaf
	forged.DNSNames, forged.IPAddresses = []string{"bank.example"}, nil
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{SerialNumber: forged.SerialNumber, DNSNames: forged.DNSNames,
		NotBefore: forged.NotBefore, NotAfter: forged.NotAfter, ExtKeyUsage: forged.ExtKeyUsage}, own, forged.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	bank, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := bank.Verify(x509.VerifyOptions{Roots: roots, DNSName: "bank.example"}); err == nil {
		t.Error("a browser would trust the cluster's CA for any website")
	}
	if _, err := bank.Verify(x509.VerifyOptions{Roots: nodes, DNSName: "bank.example"}); err != nil {
		t.Errorf("the forged certificate is invalid even under the node CA, so the test is not meaningful: %v", err)
	}
}
