package secret

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

const sample = "5f1c9be07a43d28e6b90f4a1c37d85e2094b6fd8a1e73c50b2f9864d0ea7c135"

func mustParse(t *testing.T, text string) Secret {
	t.Helper()
	s, err := Parse(text)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return s
}

// TestKeyIsStable pins the derivation, because Raft logs hold its results.
func TestKeyIsStable(t *testing.T) {
	const want = "8c09d94c43020f2bcd71787b5f00a2144171f5356f6de23545bfe78c4c8fcdbc"
	raw, _ := hex.DecodeString(sample)
	for _, text := range []string{sample, "\ufeff " + strings.ToUpper(sample) + "\r\n", base64.StdEncoding.EncodeToString(raw), base64.RawURLEncoding.EncodeToString(raw)} {
		if got := mustParse(t, text).Key; got != want {
			t.Errorf("%q has the key %s, want %s", text, got, want)
		}
	}
}

func TestWeakSecrets(t *testing.T) {
	for text, want := range map[string]error{
		"\n":                                    errEmpty,
		sample[:31]:                             errShort,
		"q1W+e3R/t5Y7u8I=":                      errShort,
		"hunter2":                               errPassword,
		"correct horse battery staple and more": errPassword,
		"CorrectHorseBatteryStaple1234567":      errPassword,
		"{{ picket_bootstrap_secret }}":         errPassword,
		"REPLACE_WITH_THE_OUTPUT_OF_OPENSSL_RAND":                            errPassword,
		hex.EncodeToString([]byte("my very secret password")):                errPassword,
		base64.StdEncoding.EncodeToString([]byte("my very secret password")): errPassword,
		strings.Repeat("0", 64):                                              errPattern,
		strings.Repeat("deadbeef", 8):                                        errPattern,
		"0123456789abcdeffedcba9876543210":                                   errPattern,
		"000102030405060708090a0b0c0d0e0f":                                   errPattern,
		sample[:16] + sample[:16]:                                            errPattern,
		"e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855":   errPattern,
	} {
		if _, err := Parse(text); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", text, err, want)
		}
	}
}

// TestRandomSecretsAreAccepted checks that the tests for patterns do not refuse what openssl rand prints.
func TestRandomSecretsAreAccepted(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for i := range 4000 {
		raw := make([]byte, []int{16, 32}[i%2])
		random.Read(raw)
		for _, text := range []string{hex.EncodeToString(raw), base64.StdEncoding.EncodeToString(raw)} {
			if _, err := decode(text); err != nil {
				t.Errorf("%s: %v", text, err)
			}
		}
	}
	if a, b := Generate(), Generate(); len(a) != 64 || mustParse(t, a).Key == mustParse(t, b).Key {
		t.Errorf("generated %s and %s", a, b)
	}
}

func TestSignatures(t *testing.T) {
	s, other := mustParse(t, sample), mustParse(t, Generate())
	subject, body := []byte(sample[:32]), []byte("body")
	sig := s.Sign(Request, subject, body)
	if !Verify(s.Key, sig, Request, subject, body) {
		t.Error("a valid signature is refused")
	}
	if Verify(other.Key, sig, Request, subject, body) || Verify(s.Key, sig, Reply, subject, body) || Verify(s.Key, sig, Request, []byte(sample[32:]), body) ||
		Verify(s.Key, sig, Request, subject, nil) || Verify("", sig, Request, subject, body) || Verify(s.Key, "", Request, subject, body) {
		t.Error("a signature is valid for another key, purpose, subject or body")
	}
	if _, _, ok := VerifyRecord(s.Record([32]byte{1}), [32]byte{2}); ok {
		t.Error("a record is valid for another CA")
	}
	if text := fmt.Sprintf("%v %#v", s, s); len(text) > 250 {
		t.Errorf("formatting a Secret prints more than its public key: %s", text)
	}
}

func TestReadFile(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, text  string
		mode        os.FileMode
		fails, warn bool
	}{
		{"private", sample + "\n", 0o600, false, false},
		{"group", sample, 0o640, false, true},
		{"public", sample, 0o644, true, false},
		{"weak", "canary", 0o600, true, false},
		{"large", strings.Repeat(sample, 20), 0o600, true, false},
		{name: "missing", fails: true},
		{name: "pipe", fails: true},
	} {
		path := filepath.Join(dir, c.name)
		if c.mode != 0 {
			if err := errors.Join(os.WriteFile(path, []byte(c.text), c.mode), os.Chmod(path, c.mode)); err != nil {
				t.Fatal(err)
			}
		}
		_, warning, err := ReadFile(path)
		if text := fmt.Sprint(warning, err); (err != nil) != c.fails || (warning != "") != c.warn || strings.Contains(text, "canary") || strings.Contains(text, sample[:8]) {
			t.Errorf("%s: warning %q, error %v", c.name, warning, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Add("Xxyb4HpD0o5rkPShw32F4glLb9ih5zxQsvmGTQ6nwTU=")
	f.Fuzz(func(t *testing.T, text string) {
		if raw, err := decode(text); err == nil && len(raw) < minBytes {
			t.Errorf("accepted %d bytes", len(raw))
		}
		if _, _, ok := VerifyRecord(text, [32]byte{1}); ok && !strings.Contains(text, ".") {
			t.Error("accepted a record without a signature")
		}
	})
}
