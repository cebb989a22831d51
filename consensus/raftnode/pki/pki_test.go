package pki

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

func testCA(t *testing.T) CA {
	t.Helper()
	ca, err := NewClusterCA("prod", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

func testIdentity(t testing.TB, ca CA, name ids.Node, at time.Time, life time.Duration) *Identity {
	t.Helper()
	key, csr, err := NewNodeKey(name)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.SignNode(csr, name, RoleWitness, at, life)
	if err != nil {
		t.Fatal(err)
	}
	id, err := NewIdentity(cert, key, ca.Cert)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// runHandshake performs a handshake over loopback TCP and returns the errors of both sides. The client also
// reads once, because in TLS 1.3 it learns only then that its certificate was rejected.
func runHandshake(t testing.TB, server, client *tls.Config) (serr, cerr error) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	done := make(chan error, 1)
	go func() {
		c, err := ln.Accept()
		if err != nil {
			done <- err
			return
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(5 * time.Second))
		s := tls.Server(c, server)
		err = s.Handshake()
		if err == nil {
			_, err = s.Write([]byte("x"))
		}
		done <- err
	}()
	raw, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(5 * time.Second))
	c := tls.Client(raw, client)
	if cerr = c.Handshake(); cerr == nil {
		_, cerr = c.Read(make([]byte, 1))
	}
	raw.Close()
	return <-done, cerr
}

func TestHandshakes(t *testing.T) {
	other := testCA(t)
	now := time.Now()
	ca, err := NewClusterCA("prod", now.Add(-10*365*24*time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	a, b := testIdentity(t, ca, "node1", now, 0), testIdentity(t, ca, "node2", now, 0)
	stranger := testIdentity(t, other, "node2", now, 0)
	expired := testIdentity(t, ca, "node2", now.Add(-3*365*24*time.Hour), time.Hour)
	server := a.ServerConfig([]string{"m"}, []string{"o"}, func(n ids.Node, _ string) bool { return n != "node9" })
	old := b.ClientConfig("node1", "m")
	old.MinVersion, old.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	bare := b.ClientConfig("node1", "m")
	bare.Certificates = nil
	mixedALPN := b.ClientConfig("node1", "m")
	mixedALPN.Certificates, mixedALPN.NextProtos = nil, []string{"o", "m"}
	noALPN := b.ClientConfig("node1", "m")
	noALPN.NextProtos = nil
	for _, tc := range []struct {
		name   string
		client *tls.Config
		ok     bool
		is     error
	}{
		{"good", b.ClientConfig("node1", "m"), true, nil},
		{"expired is still let in", expired.ClientConfig("node1", "m"), true, nil},
		{"signed by a clock of 1970", testIdentity(t, ca, "node2", time.Unix(0, 0), 0).ClientConfig("node1", "m"), true, nil},
		{"wrong server name", b.ClientConfig("node3", "m"), false, ErrWrongName},
		{"another cluster's client", stranger.ClientConfig("node1", "m"), false, ErrWrongCluster},
		{"no certificate", bare, false, nil},
		{"open and mutual protocol together", mixedALPN, false, nil},
		{"no protocol", noALPN, false, nil},
		{"unknown protocol", b.ClientConfig("node1", "z"), false, nil},
		{"TLS 1.2", old, false, nil},
		{"not admitted", testIdentity(t, ca, "node9", now, 0).ClientConfig("node1", "m"), false, ErrWrongName},
		{"pin", PinnedClientConfig(ca.Fingerprint(), "o"), true, nil},
		{"pin of another cluster", PinnedClientConfig(other.Fingerprint(), "o"), false, ErrWrongCluster},
		{"pin on a mutual protocol", PinnedClientConfig(ca.Fingerprint(), "m"), false, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			serr, cerr := runHandshake(t, server, tc.client)
			if ok := serr == nil && cerr == nil; ok != tc.ok {
				t.Fatalf("unexpected handshake outcome: server error %v, client error %v", serr, cerr)
			}
			if tc.is != nil && !errors.Is(serr, tc.is) && !errors.Is(cerr, tc.is) {
				t.Errorf("server %v, client %v, want %v", serr, cerr, tc.is)
			}
		})
	}
}

func TestPinRequiresSignatureByPinnedCA(t *testing.T) {
	ca, other := testCA(t), testCA(t)
	id := testIdentity(t, other, "node1", time.Now(), 0)
	// The server presents the pinned CA together with a certificate that this CA did not sign.
	c, err := ParseCACert(ca.Cert)
	if err != nil {
		t.Fatal(err)
	}
	id.cert.Certificate = [][]byte{id.cert.Certificate[0], c.Raw}
	if _, cerr := runHandshake(t, id.ServerConfig(nil, []string{"o"}, nil), PinnedClientConfig(ca.Fingerprint(), "o")); !errors.Is(cerr, ErrWrongCluster) {
		t.Errorf("got %v", cerr)
	}
}

func TestSignNodeRefuses(t *testing.T) {
	ca := testCA(t)
	_, csr, err := NewNodeKey("node1")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ca.SignNode(csr, "node2", RoleMember, time.Now(), 0); err == nil || !strings.Contains(err.Error(), `is for "node1"`) {
		t.Errorf("name: %v", err)
	}
	if _, err := ca.SignNode(csr, "node1", "king", time.Now(), 0); err == nil {
		t.Error("SignNode accepted the unknown role king")
	}
	for _, bad := range []string{"", "junk", string(ca.Cert), strings.Repeat("x", maxPEM+1)} {
		if _, err := ca.SignNode([]byte(bad), "node1", RoleMember, time.Now(), 0); err == nil {
			t.Errorf("signed %.20q", bad)
		}
	}
}

func TestTokens(t *testing.T) {
	ca := testCA(t)
	now := time.Now()
	tok, err := NewToken(ca.Fingerprint(), time.Hour, now)
	if err != nil {
		t.Fatal(err)
	}
	if len(tok.Text) != 97 || !tok.Expires.Equal(now.Add(time.Hour)) || tok.Hash != HashSecret(tok.Secret) {
		t.Errorf("token %+v", tok)
	}
	half := len(tok.Text) / 2
	for _, same := range []string{tok.Text, strings.ToUpper(tok.Text), " " + tok.Text[:half] + "\n  " + tok.Text[half:] + "\n"} {
		got, err := ParseToken(same)
		if err != nil || got.Hash != tok.Hash || got.CA != ca.Fingerprint() {
			t.Errorf("%q: %v", same, err)
		}
	}
	for i := len(tokenPrefix) + 1; i < len(tok.Text); i++ { // Every mistyped character must be detected.
		if tok.Text[i] == '.' {
			continue
		}
		c := byte('a')
		if tok.Text[i] == 'a' {
			c = 'b'
		}
		if _, err := ParseToken(tok.Text[:i] + string(c) + tok.Text[i+1:]); err == nil || !strings.Contains(err.Error(), "mistyped") {
			t.Errorf("letter %d: %v", i, err)
		}
	}
	for _, bad := range []string{"", "hello", "picket1.", "picket1.a.b", tok.Text[:90], tok.Text + "a", "picket1.0" + tok.Text[9:], strings.Repeat("p", 5000), "picket2" + tok.Text[7:]} {
		if _, err := ParseToken(bad); err == nil {
			t.Errorf("%.30q was accepted", bad)
		} else if strings.Contains(err.Error(), string(tok.Text[8:40])) {
			t.Errorf("the error shows the secret: %v", err)
		}
	}
	for _, ttl := range []time.Duration{0, -1, time.Second, 31 * 24 * time.Hour} {
		if _, err := NewToken(ca.Fingerprint(), ttl, now); err == nil {
			t.Errorf("ttl %v was accepted", ttl)
		}
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add("picket1.aaaa.bbbb")
	f.Fuzz(func(t *testing.T, s string) { _, _ = ParseToken(s) })
}

func TestFiles(t *testing.T) {
	ca := testCA(t)
	dir := filepath.Join(t.TempDir(), "keys")
	if err := SaveCA(dir, ca); err != nil {
		t.Fatal(err)
	}
	key, csr, err := NewNodeKey("node1")
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.SignNode(csr, "node1", RoleMember, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	hb, err := NewHeartbeatKey()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(SaveNode(dir, cert, key, ca.Cert), SaveHeartbeatKey(dir, hb)); err != nil {
		t.Fatal(err)
	}
	if got, err := LoadRing(dir); err != nil || got.SealingKeyID() != 1 || [HeartbeatKeyLen]byte(got.Key(1)) != hb {
		t.Errorf("LoadRing did not return the saved heartbeat key: %v", err)
	}
	if got, err := LoadCA(dir); err != nil || got.ClusterID != ca.ClusterID || len(got.ClusterID) != 32 {
		t.Errorf("CA: %v", err)
	}
	if id, err := LoadNode(dir); err != nil || id.Node != "node1" || id.Role != RoleMember || id.ClusterID() != ca.ClusterID {
		t.Errorf("node: %v", err)
	}
	path := filepath.Join(dir, NodeKeyFile)
	refuse := func(what, want string) {
		t.Helper()
		if _, err := LoadNode(dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", what, err)
		}
	}
	chmod := func(p string, m os.FileMode) {
		t.Helper()
		if err := os.Chmod(p, m); err != nil {
			t.Fatal(err)
		}
	}
	chmod(path, 0o640)
	refuse("group can read", "chmod 600 "+path)
	chmod(path, 0o600)
	chmod(dir, 0o755)
	refuse("directory", "chmod 700 "+dir)
	chmod(dir, 0o700)
	if err := errors.Join(os.Rename(path, path+".real"), os.Symlink(path+".real", path)); err != nil {
		t.Fatal(err)
	}
	refuse("symlink", "symbolic link")
	if err := errors.Join(os.Remove(path), WriteSecret(dir, NodeKeyFile, ca.Key)); err != nil {
		t.Fatal(err)
	}
	refuse("key of another", "does not match")
}

// TestVerifyCache checks that an accepted certificate stays accepted, that a certificate from another CA or an
// altered one does not match the cached entry, and that the cache is bounded.
func TestVerifyCache(t *testing.T) {
	ca, other := testCA(t), testCA(t)
	now := time.Now()
	id := testIdentity(t, ca, "node1", now, 0)
	good, bad := testIdentity(t, ca, "node2", now, 0).cert.Leaf, testIdentity(t, other, "node2", now, 0).cert.Leaf
	for range 2 {
		if n, err := id.Verify(good); n != "node2" || err != nil {
			t.Errorf("%s, %v", n, err)
		}
		if _, err := id.Verify(bad); !errors.Is(err, ErrWrongCluster) {
			t.Errorf("Verify of another cluster's certificate returned %v, want ErrWrongCluster", err)
		}
		forged := *good
		forged.Raw, forged.Signature = slices.Clone(good.Raw), slices.Clone(good.Signature)
		forged.Raw[len(forged.Raw)-1] ^= 1 // The signature is at the end of Raw.
		forged.Signature[len(forged.Signature)-1] ^= 1
		if _, err := id.Verify(&forged); !errors.Is(err, ErrWrongCluster) {
			t.Errorf("Verify of an altered certificate returned %v, want ErrWrongCluster", err)
		}
	}
	for range maxVerified + 1 {
		if _, err := id.Verify(testIdentity(t, ca, "node3", now, 0).cert.Leaf); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(id.verified); n > maxVerified {
		t.Errorf("%d certificates are cached, want at most maxVerified", n)
	}
}

// BenchmarkHandshake measures both sides of a mutual handshake.
func BenchmarkHandshake(b *testing.B) {
	ca, err := NewClusterCA("prod", time.Now())
	if err != nil {
		b.Fatal(err)
	}
	one, two := testIdentity(b, ca, "node1", time.Now(), 0), testIdentity(b, ca, "node2", time.Now(), 0)
	server := one.ServerConfig([]string{"m"}, nil, nil)
	for b.Loop() {
		if serr, cerr := runHandshake(b, server, two.ClientConfig("node1", "m")); serr != nil || cerr != nil {
			b.Fatal(serr, cerr)
		}
	}
}
