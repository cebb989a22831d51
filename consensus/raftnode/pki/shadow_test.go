package pki

import (
	"crypto/x509/pkix"
	"errors"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// signedIdentity builds an identity for node1 whose certificate is issued by signer and which trusts trustedCA.
func signedIdentity(t *testing.T, signer CA, trustedCA []byte) (*Identity, error) {
	t.Helper()
	key, csr, err := NewNodeKey("node1")
	if err != nil {
		t.Fatal(err)
	}
	cert, err := signer.SignNode(csr, "node1", RoleMember, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	return NewIdentity(cert, key, trustedCA)
}

// TestShadowMarkCannotBeRemoved checks that every node sees the shadow marker, and that it cannot be removed on
// a single node, even by using the CA key to sign a new CA certificate without it.
func TestShadowMarkCannotBeRemoved(t *testing.T) {
	shadow, err := NewShadowCA("prod", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	real, err := NewClusterCA("prod", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if !shadow.Shadow || real.Shadow {
		t.Fatalf("Shadow = %v for the shadow CA and %v for the real CA, want true and false", shadow.Shadow, real.Shadow)
	}
	again, err := ParseCA(shadow.Cert, shadow.Key)
	if err != nil || !again.Shadow {
		t.Fatalf("after ParseCA: Shadow = %v, error %v; want true, nil", again.Shadow, err)
	}
	id, err := signedIdentity(t, shadow, shadow.Cert)
	if err != nil || !IsShadow(id.CA) {
		t.Fatalf("the identity of a shadow node is invalid or lacks the shadow mark: %v", err)
	}
	if got := id.cert.Leaf.DNSNames; len(got) != 1 || got[0] != "node1.shadow.picket" {
		t.Errorf("got DNS names %q, want only node1.shadow.picket so that older versions do not treat the node as real", got)
	}

	key, err := parseKey(shadow.Key)
	if err != nil {
		t.Fatal(err)
	}
	forged, err := selfSignCA(pkix.Name{CommonName: "prod", Organization: []string{"picket cluster"}}, key, time.Now(), time.Now().Add(CALife))
	if err != nil || forged.Shadow || forged.ClusterID != shadow.ClusterID {
		t.Fatalf("forged: %+v, %v", forged, err)
	}
	if _, err := signedIdentity(t, shadow, forged.Cert); !errors.Is(err, ErrWrongCluster) {
		t.Errorf("an identity whose CA lost the shadow mark: got error %v, want ErrWrongCluster", err)
	}
	other, err := signedIdentity(t, forged, forged.Cert)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := id.Verify(other.cert.Leaf); !errors.Is(err, ErrWrongCluster) {
		t.Errorf("a shadow node verifying an unmarked node: got error %v, want ErrWrongCluster", err)
	}
	if _, err := other.Verify(id.cert.Leaf); !errors.Is(err, ErrWrongCluster) {
		t.Errorf("an unmarked node verifying a shadow node: got error %v, want ErrWrongCluster", err)
	}
}

// TestShadowNames checks the subject alternative names of real and shadow nodes, by which older versions tell
// them apart.
func TestShadowNames(t *testing.T) {
	for name, make := range map[string]func(string, time.Time) (CA, error){"node1.picket": NewClusterCA,
		"node1.shadow.picket": NewShadowCA} {
		ca, err := make("prod", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		cert, err := ParseCACert(ca.Cert)
		if err != nil {
			t.Fatal(err)
		}
		if got := clusterDNSName(ids.Node("node1"), cert); got != name {
			t.Errorf("%s, want %s", got, name)
		}
	}
}
