package pki

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	tokenPrefix = "picket1"
	secretLen   = 20 // bytes, for 160 random bits
	checksumLen = 3  // bytes after the fingerprint; the 35 bytes encode to exactly 56 characters
)

// tokenAlphabet is lower-case base32 (RFC 4648), so that a token survives being read aloud, converted to upper
// case or split across lines.
var tokenAlphabet = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// Token is a join token. It contains a secret that authenticates the joining node, and the CA fingerprint that
// authenticates the cluster.
type Token struct {
	// Text is the 97-character form that the operator copies: picket1.SECRET.FINGERPRINT, in base32.
	Text string
	// Secret is the 20-byte secret. The cluster never stores it.
	Secret []byte
	// Hash is the hex SHA-256 of the secret, which is the only form that the cluster stores.
	Hash string
	// CA is the fingerprint of the cluster's CA.
	CA Fingerprint
	// Expires is when the cluster stops accepting the token. It is not part of Text, so ParseToken leaves it
	// zero.
	Expires time.Time
}

// HashSecret returns the hex SHA-256 of a token's secret, which is its stored form.
func HashSecret(secret []byte) string {
	sum := sha256.Sum256(secret)
	return hex.EncodeToString(sum[:])
}

// NewToken generates a join token for the cluster with the given CA. ttl must be between 1 minute and 30 days.
// now is the wall-clock time of the cluster, whose clock alone determines expiry.
func NewToken(ca Fingerprint, ttl time.Duration, now time.Time) (Token, error) {
	if ttl < time.Minute || ttl > 30*24*time.Hour {
		return Token{}, fmt.Errorf("invalid join token lifetime %v: use 1m to 720h", ttl)
	}
	secret := make([]byte, secretLen)
	if _, err := rand.Read(secret); err != nil {
		return Token{}, fmt.Errorf("generate a join token: %w", err)
	}
	sum := tokenChecksum(secret, ca)
	text := tokenPrefix + "." + tokenAlphabet.EncodeToString(secret) + "." +
		tokenAlphabet.EncodeToString(append(append([]byte(nil), ca[:]...), sum...))
	return Token{Text: text, Secret: secret, Hash: HashSecret(secret), CA: ca, Expires: now.Add(ttl)}, nil
}

// ParseToken parses the text of a token. It ignores whitespace, including line breaks, and letter case. The
// checksum misses only one typing error in 16 million.
func ParseToken(text string) (Token, error) {
	if len(text) > 1024 {
		return Token{}, fmt.Errorf("the join token is %d characters long, but it must be 97", len(text))
	}
	clean := strings.ToLower(strings.Join(strings.Fields(text), ""))
	if clean == "" {
		return Token{}, errors.New("the join token is empty: create one with picket token create")
	}
	parts := strings.Split(clean, ".")
	if parts[0] != tokenPrefix {
		return Token{}, errors.New("this is not a join token: a token begins with " + tokenPrefix + ". (create one with picket token create)")
	}
	if len(parts) != 3 {
		return Token{}, fmt.Errorf("the join token has %d dot-separated parts instead of 3: copy the whole token", len(parts))
	}
	secret, err := decodeTokenPart("second", parts[1], secretLen)
	if err != nil {
		return Token{}, err
	}
	tail, err := decodeTokenPart("third", parts[2], sha256.Size+checksumLen)
	if err != nil {
		return Token{}, err
	}
	t := Token{Text: clean, Secret: secret, Hash: HashSecret(secret), CA: Fingerprint(tail[:sha256.Size])}
	if string(tokenChecksum(secret, t.CA)) != string(tail[sha256.Size:]) {
		return Token{}, errors.New("the join token is mistyped: its checksum does not match; copy it again")
	}
	return t, nil
}

func decodeTokenPart(which, s string, n int) ([]byte, error) {
	want := tokenAlphabet.EncodedLen(n)
	for _, c := range []byte(s) {
		if (c < 'a' || c > 'z') && (c < '2' || c > '7') {
			return nil, fmt.Errorf("the join token is mistyped: its %s part contains %q, but only a-z and 2-7 are valid", which, c)
		}
	}
	if len(s) != want {
		return nil, fmt.Errorf("the join token is truncated or mistyped: its %s part has %d characters instead of %d", which, len(s), want)
	}
	b, err := tokenAlphabet.DecodeString(s)
	if err != nil {
		return nil, fmt.Errorf("the join token is mistyped: its %s part: %w", which, err)
	}
	return b, nil
}

func tokenChecksum(secret []byte, ca Fingerprint) []byte {
	h := sha256.New()
	h.Write([]byte(tokenPrefix))
	h.Write(secret)
	h.Write(ca[:])
	return h.Sum(nil)[:checksumLen]
}
