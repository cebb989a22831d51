package pki

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestRing checks that a ring survives saving and loading in both the raw and the JSON format, and that invalid
// rings are rejected.
func TestRing(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "pki")
	key, err := NewHeartbeatKey()
	if err != nil {
		t.Fatal(err)
	}
	first := FirstRing(key)
	second := Ring{Changed: 9, Keys: []RingKey{{ID: 2, Secret: bytes.Repeat([]byte{2}, 32)}, first.Keys[0]}}
	for _, r := range []Ring{first, second, {Changed: 11, Keys: second.Keys[:1]}} {
		if err := SaveRing(dir, r); err != nil {
			t.Fatal(err)
		}
		got, err := LoadRing(dir)
		if err != nil {
			t.Fatal(err)
		}
		if got.Changed != r.Changed || got.SealingKeyID() != r.SealingKeyID() || len(got.Keys) != len(r.Keys) || !bytes.Equal(got.Key(1), r.Key(1)) || !bytes.Equal(got.Key(2), r.Key(2)) {
			t.Errorf("saved ring %v was loaded as %v", r, got)
		}
	}
	for _, r := range []Ring{{}, {Keys: []RingKey{{ID: 1, Secret: []byte("short")}}}, {Keys: []RingKey{first.Keys[0], first.Keys[0]}},
		{Keys: []RingKey{{ID: 0, Secret: key[:]}}}, {Keys: append(second.Keys[:2:2], RingKey{ID: 3, Secret: key[:]})}} {
		if SaveRing(dir, r) == nil {
			t.Errorf("SaveRing accepted the invalid ring %v", r)
		}
	}
	for _, text := range []string{"", "x", `{"keys":[]}`, `{"keys":[{"id":1,"secret":"AAAA"}]}`} {
		if err := os.WriteFile(filepath.Join(dir, HeartbeatFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if r, err := LoadRing(dir); err == nil {
			t.Errorf("LoadRing accepted the invalid file %q as %v", text, r)
		}
	}
}

// TestSeal checks that a sealed secret can be opened only with the same CA and the same label, and only if it
// is unmodified.
func TestSeal(t *testing.T) {
	ca, err := NewClusterCA("prod", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	other, err := NewClusterCA("prod", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	secret := bytes.Repeat([]byte("canary!!"), 4)
	a, err := ca.Seal("key 2", secret)
	if err != nil {
		t.Fatal(err)
	}
	b, err := ca.Seal("key 2", secret)
	if err != nil || bytes.Equal(a, b) || bytes.Contains(a, secret[:8]) {
		t.Errorf("sealing twice returned %x and %x (%v), want different ciphertexts that hide the secret", a, b, err)
	}
	if got, err := ca.Unseal("key 2", a); err != nil || !bytes.Equal(got, secret) {
		t.Errorf("unsealed %q, %v", got, err)
	}
	if _, err := ca.Unseal("key 3", a); err == nil {
		t.Error("Unseal succeeded with the wrong label")
	}
	if _, err := other.Unseal("key 2", a); err == nil {
		t.Error("Unseal succeeded with another cluster's CA")
	}
	for i := range a {
		bad := bytes.Clone(a)
		bad[i] ^= 1
		if _, err := ca.Unseal("key 2", bad); err == nil {
			t.Fatalf("Unseal did not detect a change to byte %d", i)
		}
	}
	if _, err := ca.Unseal("key 2", a[:10]); err == nil {
		t.Error("Unseal accepted a truncated secret")
	}
}
