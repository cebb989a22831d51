package secret

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"unicode"
)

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
