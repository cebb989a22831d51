package pki

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

var clusterCreated = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// caAndSuccessor returns a cluster's first CA and its successor.
func caAndSuccessor(t *testing.T) (old, next CA) {
	t.Helper()
	old, err := NewClusterCA("prod", clusterCreated)
	if err != nil {
		t.Fatal(err)
	}
	if next, err = old.NewSuccessor(1, clusterCreated.AddDate(29, 0, 0)); err != nil {
		t.Fatal(err)
	}
	return old, next
}

// identitySignedBy returns an identity for node1 with the given key and a certificate from ca.
func identitySignedBy(t *testing.T, ca CA, key []byte, now time.Time) *Identity {
	t.Helper()
	csr, err := NewCSR(key, "node1")
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.SignNode(csr, "node1", RoleMember, now, 0)
	if err != nil {
		t.Fatal(err)
	}
	id, err := NewIdentity(cert, key, ca.Cert)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func newTestKey(t *testing.T) []byte {
	t.Helper()
	key, _, err := NewNodeKey("node1")
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func TestSuccessor(t *testing.T) {
	old, next := caAndSuccessor(t)
	cert, err := ParseCACert(next.Cert)
	if err != nil {
		t.Fatal(err)
	}
	if next.ClusterID != old.ClusterID || next.Name != old.Name || next.Generation != 1 || next.Shadow ||
		!ClusterCreatedAt(cert).Equal(clusterCreated) || cert.NotAfter.Year() != 2084 {
		t.Errorf("got an unexpected successor CA: cluster ID %s, name %s, generation %d, valid from %v to %v", next.ClusterID, next.Name, next.Generation, ClusterCreatedAt(cert), cert.NotAfter)
	}
	sealed, err := next.Seal("key", []byte("secret"))
	if _, opened := old.Unseal("key", sealed); err != nil || opened == nil {
		t.Errorf("Seal failed, or the old CA unsealed a secret of the new CA: %v", err)
	}
	shadow, err := NewShadowCA("prod", clusterCreated)
	if err != nil {
		t.Fatal(err)
	}
	if s, err := shadow.NewSuccessor(1, clusterCreated.AddDate(-50, 0, 0)); err != nil || !s.Shadow {
		t.Errorf("the successor of a shadow CA is not a shadow CA: %v", err)
	}
}

// TestKnownKey checks that a certificate from another CA is accepted only if its key is known, and only for as
// long as it remains known.
func TestKnownKey(t *testing.T) {
	old, next := caAndSuccessor(t)
	away, forged := identitySignedBy(t, old, newTestKey(t), clusterCreated), identitySignedBy(t, old, newTestKey(t), clusterCreated)
	member := true
	id := identitySignedBy(t, next, newTestKey(t), clusterCreated).WithKnownKeys(func(n ids.Node, key string) bool {
		return member && n == "node1" && key == away.KeyHash
	})
	if name, err := id.Verify(away.cert.Leaf); name != "node1" || err != nil {
		t.Errorf("Verify of a known key signed by the old CA = %q, %v; want node1", name, err)
	}
	if _, err := id.Verify(forged.cert.Leaf); !errors.Is(err, ErrWrongCluster) {
		t.Errorf("Verify of an unknown key signed by the old CA returned %v, want ErrWrongCluster", err)
	}
	member = false
	if _, err := id.Verify(away.cert.Leaf); !errors.Is(err, ErrWrongCluster) {
		t.Errorf("Verify of a removed node returned %v, want ErrWrongCluster", err)
	}
}

// TestReplaceSurvivesCrash checks that the key directory can be loaded after each step of a CA replacement.
func TestReplaceSurvivesCrash(t *testing.T) {
	old, next := caAndSuccessor(t)
	dir, key := filepath.Join(t.TempDir(), "pki"), newTestKey(t)
	oldID, newID := identitySignedBy(t, old, key, clusterCreated), identitySignedBy(t, next, key, clusterCreated)
	checkLoads := func(step string, ca CA, signer CA) {
		t.Helper()
		gotCA, err := LoadCA(dir)
		if err != nil || gotCA.Fingerprint() != ca.Fingerprint() {
			t.Fatalf("%s: LoadCA returned the wrong CA (generation %d): %v", step, gotCA.Generation, err)
		}
		if id, err := LoadNode(dir); err != nil || id.Fingerprint() != signer.Fingerprint() {
			t.Fatalf("%s: LoadNode did not return a certificate from the expected CA: %v", step, err)
		}
	}
	if err := errors.Join(SaveCA(dir, old), SaveNode(dir, oldID.PEM(), key, old.Cert), SaveCandidateCAs(dir, []CA{old, next})); err != nil {
		t.Fatal(err)
	}
	if list, err := LoadCandidateCAs(dir); err != nil || len(list) != 2 || list[1].Fingerprint() != next.Fingerprint() {
		t.Fatalf("LoadCandidateCAs returned %d CAs and error %v, want 2 with the successor last", len(list), err)
	}
	checkLoads("offered", old, old)
	if err := ReplaceCA(dir, next); err != nil {
		t.Fatal(err)
	}
	checkLoads("replaced", next, old)

	// A directory in place of CACertFile makes the renewal fail at that step.
	public := filepath.Join(dir, CACertFile)
	if err := errors.Join(os.Remove(public), os.MkdirAll(filepath.Join(public, "x"), 0o700)); err != nil {
		t.Fatal(err)
	}
	if SaveNodeCert(dir, oldID, newID) == nil {
		t.Fatal("SaveNodeCert succeeded, want it to fail at the CA certificate file")
	}
	checkLoads("before the CA's certificate", next, old)
	if err := errors.Join(os.RemoveAll(public), os.WriteFile(public, next.Cert, 0o644)); err != nil {
		t.Fatal(err)
	}
	checkLoads("after the CA's certificate", next, old)
	if err := SaveNodeCert(dir, oldID, newID); err != nil {
		t.Fatal(err)
	}
	checkLoads("renewed", next, next)
}

// TestExpiredCAStillSigns checks that a CA still issues certificates, and that a machine can still join, years
// after the CA has expired.
func TestExpiredCAStillSigns(t *testing.T) {
	ca, _ := caAndSuccessor(t)
	now := clusterCreated.AddDate(35, 0, 0)
	id := identitySignedBy(t, ca, newTestKey(t), now)
	if !id.Expires.After(now) {
		t.Errorf("the certificate expires on %v, want a future time", id.Expires)
	}
	chain := []*x509.Certificate{id.cert.Leaf, id.CA}
	if err := errors.Join(verifyPin(chain, ca.Fingerprint()), CheckClock(chain, now)); err != nil {
		t.Error(err)
	}
}
