// Package secret reads the pre-shared bootstrap secret, and proves its possession with an Ed25519 key (RFC 8032)
// that HKDF-SHA-256 (RFC 5869) derives from it. Only the public key and signatures ever leave the package.
package secret

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"unicode"
)

// Generate returns the text of a new secret of 256 bits.
func Generate() string {
	for {
		var b [32]byte
		rand.Read(b[:]) // crypto/rand never fails.
		text := hex.EncodeToString(b[:])
		if _, err := decode(text); err == nil { // Very rarely, random digits form a pattern.
			return text
		}
	}
}

// Secret proves the possession of a bootstrap secret.
type Secret struct {
	// Key is the public key in hexadecimal.
	Key string
	// sign holds the private key in a closure, so that no formatter or encoder can reach it.
	sign func(message []byte) []byte
}

// Parse derives the key from the text of a secret. It refuses text that is short or evidently not random. Its
// errors never quote the text.
func Parse(text string) (Secret, error) {
	raw, err := decode(text)
	if err != nil {
		return Secret{}, err
	}
	seed, err := hkdf.Key(sha256.New, raw, nil, "picket bootstrap signing key 1", ed25519.SeedSize)
	if err != nil {
		return Secret{}, err
	}
	private := ed25519.NewKeyFromSeed(seed)
	return Secret{
		Key:  hex.EncodeToString(private.Public().(ed25519.PublicKey)),
		sign: func(message []byte) []byte { return ed25519.Sign(private, message) },
	}, nil
}

// MaxFileSize is the size in bytes of the largest secret file.
const MaxFileSize = 1024

// ReadFile reads the secret from a regular file. It refuses a file that every user can access, and returns a
// warning if the file's group can.
func ReadFile(path string) (s Secret, warning string, err error) {
	create := "(umask 077; picket bootstrap secret > " + path + ")"
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // Opening a named pipe would otherwise block.
	if errors.Is(err, os.ErrNotExist) {
		return s, "", fmt.Errorf("the secret file %s does not exist: copy it from another machine, or create the first one with: %s", path, create)
	}
	if err != nil {
		return s, "", fmt.Errorf("cannot read the secret file: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return s, "", fmt.Errorf("cannot read the secret file: %w", err)
	case !info.Mode().IsRegular() || info.Size() > MaxFileSize:
		return s, "", fmt.Errorf("the secret file %s must be a regular file of at most %d bytes: create it with: %s", path, MaxFileSize, create)
	case info.Mode().Perm()&0o006 != 0:
		return s, "", fmt.Errorf("every user of this machine can access the secret file %s (mode %04o), and the secret gives root access to the cluster: run chmod 600 %s",
			path, info.Mode().Perm(), path)
	case info.Mode().Perm()&0o060 != 0:
		warning = fmt.Sprintf("the group of the secret file %s can access it, and the secret gives root access to the cluster: run chmod 600 %s", path, path)
	}
	text, err := io.ReadAll(io.LimitReader(f, MaxFileSize))
	if err != nil {
		return s, "", fmt.Errorf("cannot read the secret file: %w", err)
	}
	if s, err = Parse(string(text)); err != nil {
		return s, "", fmt.Errorf("the secret in %s %w: generate one with picket bootstrap secret or openssl rand -hex 32", path, err)
	}
	return s, warning, nil
}

// Purpose separates the uses of the key, so that a signature for one is worthless for another.
type Purpose string

// The purposes of a signature.
const (
	Request Purpose = "picket bootstrap request 1" // a query, bound to its TLS connection
	Reply   Purpose = "picket bootstrap reply 1"   // the reply of a blank machine, bound to its TLS connection
	Cluster Purpose = "picket bootstrap cluster 1" // the fingerprint of a cluster's CA
)

// signedMessage returns the bytes that a signature covers. All subjects of one purpose have the same length, so
// the encoding is unambiguous.
func signedMessage(p Purpose, subject, body []byte) []byte {
	return slices.Concat([]byte(p), []byte{0}, subject, body)
}

// Sign returns the hex signature of a subject, which is a channel binding or a fingerprint, and an optional body.
func (s Secret) Sign(p Purpose, subject, body []byte) string {
	return hex.EncodeToString(s.sign(signedMessage(p, subject, body)))
}

// Verify reports whether the secret with the given public key has made signature with the same arguments.
func Verify(key, signature string, p Purpose, subject, body []byte) bool {
	public, errKey := hex.DecodeString(key)
	sig, errSig := hex.DecodeString(signature)
	return errKey == nil && errSig == nil && len(public) == ed25519.PublicKeySize && ed25519.Verify(public, signedMessage(p, subject, body), sig)
}

// Record returns the text with which an operation installs s in the cluster whose CA has the given fingerprint.
// The text is public.
func (s Secret) Record(ca [sha256.Size]byte) string { return s.Key + "." + s.Sign(Cluster, ca[:], nil) }

// VerifyRecord splits a result of Record, and reports whether it is valid for the CA with the given fingerprint.
func VerifyRecord(record string, ca [sha256.Size]byte) (key, endorsement string, ok bool) {
	key, endorsement, _ = strings.Cut(record, ".")
	return key, endorsement, Verify(key, endorsement, Cluster, ca[:], nil)
}

// minBytes is the least amount of random data in a secret. At 128 bits, guessing is infeasible even for someone
// who knows the public key.
const minBytes = 16

// patternLength is the length from which a sequence or a repetition counts as a pattern. Fewer than one in a
// million random secrets contain one.
const patternLength = 10

// Each error completes a sentence that begins with "the secret in FILE".
var (
	errEmpty    = errors.New("is empty")
	errShort    = errors.New("is too short, because it must have at least 32 hexadecimal digits, or 16 bytes in base64")
	errPassword = errors.New("looks like a password, but must be random data in hexadecimal or base64")
	errPattern  = errors.New("follows a pattern, so it could be guessed")
)

// decode returns the bytes that the text of a secret encodes. No test can prove that they are random, so the
// checks only catch passwords, placeholders and accidents.
func decode(text string) ([]byte, error) {
	text = strings.NewReplacer("\r", "", "\n", "").Replace(strings.TrimSpace(strings.TrimPrefix(text, "\ufeff")))
	if text == "" {
		return nil, errEmpty
	}
	var raw []byte
	var err error
	if strings.Trim(text, "0123456789abcdefABCDEF") == "" {
		text = strings.ToLower(text)
		raw, err = hex.DecodeString(text + text[:len(text)%2]) // The first digit completes an odd number of them.
		if len(text) < 2*minBytes {
			return nil, errShort
		}
	} else {
		raw, err = base64.RawStdEncoding.DecodeString(strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimRight(text, "=")))
		if !looksLikeRandomBase64(text) {
			return nil, errPassword
		}
	}
	switch {
	case err != nil || isPrintable(raw):
		return nil, errPassword
	case len(raw) < minBytes:
		return nil, errShort
	case hasPattern([]byte(text)) || hasPattern(raw) || isDigestOfNothing(raw):
		return nil, errPattern
	}
	return raw, nil
}

// looksLikeRandomBase64 tells base64 from words, which use the same alphabet. Random text changes between capital
// letters, small letters and other characters at almost two of three positions, and words do so far less often.
func looksLikeRandomBase64(text string) bool {
	changes := 0
	for i := 1; i < len(text); i++ {
		a, b := rune(text[i-1]), rune(text[i])
		if unicode.IsUpper(a) != unicode.IsUpper(b) || unicode.IsLower(a) != unicode.IsLower(b) {
			changes++
		}
	}
	if len(text)%4 == 0 && strings.HasSuffix(text, "=") { // Correct padding already suggests an encoder.
		return changes >= 4
	}
	return len(text) >= 32 && 3*changes > len(text)
}

// isPrintable reports whether raw is text, as it is for a password that was merely encoded.
func isPrintable(raw []byte) bool {
	return !slices.ContainsFunc(raw, func(c byte) bool { return (c < ' ' || c > '~') && c != '\n' })
}

// hasPattern reports whether b has few distinct values, repeats a part of itself, or counts in equal steps.
func hasPattern(b []byte) bool {
	if len(slices.Compact(slices.Sorted(slices.Values(b)))) < 8 {
		return true
	}
	for i := 0; i+patternLength <= len(b); i++ {
		part := b[i : i+patternLength]
		counts := true
		for j := 2; j < len(part); j++ {
			counts = counts && part[j]-part[j-1] == part[1]-part[0]
		}
		if counts || bytes.Contains(b[i+1:], part) {
			return true
		}
	}
	return false
}

// isDigestOfNothing reports whether raw is what sha256sum prints if the command that feeds it produces no data.
func isDigestOfNothing(raw []byte) bool {
	empty, newline := sha256.Sum256(nil), sha256.Sum256([]byte("\n"))
	return bytes.Equal(raw, empty[:]) || bytes.Equal(raw, newline[:])
}
