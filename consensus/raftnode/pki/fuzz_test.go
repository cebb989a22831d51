package pki

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// fuzzCA is created only once, so that the fuzzer does not create a cluster for each input.
var fuzzCA = sync.OnceValues(func() (CA, error) { return NewClusterCA("prod", time.Now()) })

func fuzzSeeds(f *testing.F) (ca CA, key, csr, cert []byte) {
	f.Helper()
	ca, err := fuzzCA()
	if err != nil {
		f.Fatal(err)
	}
	if key, csr, err = NewNodeKey("node1"); err != nil {
		f.Fatal(err)
	}
	if cert, err = ca.SignNode(csr, "node1", RoleMember, time.Now(), 0); err != nil {
		f.Fatal(err)
	}
	return ca, key, csr, cert
}

// FuzzSignNode checks that a certificate issued for an arbitrary request names the intended node and is not a
// CA certificate. The request comes from a node that has not joined yet, and is parsed before that node's token
// is checked.
func FuzzSignNode(f *testing.F) {
	ca, _, csr, cert := fuzzSeeds(f)
	f.Add(csr, "node1", RoleMember)
	f.Add(csr, "node2", RoleWitness)
	f.Add(cert, "node1", RoleMember)
	f.Add([]byte("-----BEGIN CERTIFICATE REQUEST-----\n"), "node1", "")
	f.Fuzz(func(t *testing.T, csr []byte, name, role string) {
		out, err := ca.SignNode(csr, ids.Node(name), role, time.Now(), time.Hour)
		if err != nil {
			return
		}
		block, _ := pem.Decode(out)
		leaf, err := x509.ParseCertificate(block.Bytes)
		if err != nil || leaf.Subject.CommonName != name || leaf.IsCA {
			t.Fatalf("signed %q for %q: %v", leaf.Subject, name, err)
		}
	})
}

// FuzzPeerCert checks that, of the certificates that anyone can present in a handshake, Verify accepts only the
// one that the CA signed.
func FuzzPeerCert(f *testing.F) {
	ca, key, _, cert := fuzzSeeds(f)
	id, err := NewIdentity(cert, key, ca.Cert)
	if err != nil {
		f.Fatal(err)
	}
	block, _ := pem.Decode(cert)
	root, _ := pem.Decode(ca.Cert)
	f.Add(block.Bytes)
	f.Add(root.Bytes)
	f.Fuzz(func(t *testing.T, der []byte) {
		leaf, err := x509.ParseCertificate(der)
		if err != nil {
			return
		}
		if name, err := id.Verify(leaf); err == nil && (name != "node1" || string(leaf.Raw) != string(block.Bytes)) {
			t.Fatalf("a certificate that this cluster did not sign was accepted as %s", name)
		}
		_ = verifyPin([]*x509.Certificate{leaf}, ca.Fingerprint())
	})
}

// FuzzPEM checks the parsers for the files in the key directory and for the data that a join returns.
func FuzzPEM(f *testing.F) {
	ca, key, csr, cert := fuzzSeeds(f)
	f.Add(cert, key)
	f.Add(ca.Cert, ca.Key)
	f.Add(csr, []byte{})
	f.Add(ca.Bundle(), []byte{})
	f.Fuzz(func(t *testing.T, a, b []byte) {
		if got, err := ParseCA(a, b); err == nil && got.ClusterID == "" {
			t.Fatal("ParseCA accepted a CA without a cluster ID")
		}
		if id, err := NewIdentity(a, b, ca.Cert); err == nil && ids.CheckName("node name", string(id.Node)) != nil {
			t.Fatalf("NewIdentity accepted the invalid node name %q", id.Node)
		}
		if got, err := ParseBundle(a); err == nil {
			if again, err := ParseBundle(got.Bundle()); err != nil || again.Fingerprint() != got.Fingerprint() {
				t.Fatalf("the CA did not survive a round trip through its bundle: %v", err)
			}
		}
		_, _ = parseCSR(a)
		_, _ = parseKey(a)
		_, _ = ca.Unseal("thing", a)
	})
}

// FuzzRing checks that every valid ring survives SaveRing and LoadRing. The same JSON form is used in the key
// file and in the Raft log.
func FuzzRing(f *testing.F) {
	b, err := json.Marshal(FirstRing([HeartbeatKeyLen]byte{1}))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte(`{"keys":[{},{}]}`))
	dir := filepath.Join(f.TempDir(), "keys") // A key directory needs mode 0700.
	if err := os.Mkdir(dir, 0o700); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var r Ring
		if json.Unmarshal(b, &r) != nil || r.Check() != nil {
			return
		}
		if err := SaveRing(dir, r); err != nil {
			t.Fatal(err)
		}
		got, err := LoadRing(dir)
		if err != nil || got.SealingKeyID() != r.SealingKeyID() || len(got.Keys) != len(r.Keys) {
			t.Fatalf("wrote %+v, read %+v: %v", r, got, err)
		}
	})
}
