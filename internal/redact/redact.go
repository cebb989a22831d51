// Package redact finds and removes secrets in text. A Set finds secrets whose values are known, including their
// quoted and encoded variants. FindByPattern finds other secrets by their format or context.
package redact

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

const (
	// windowLen is the number of consecutive bytes of a long secret that suffice for a match. Partial matches
	// are needed because logs truncate and wrap the text that they quote.
	windowLen = 12
	// minEmbeddedLen is the minimum length of a secret that is also matched inside a word. Shorter secrets
	// would match by chance.
	minEmbeddedLen = 8
	// minEncodedLen is the minimum length of a hex or base64 variant. Shorter ones would match by chance.
	minEncodedLen = 6
)

// Match is the byte range of a secret in a text. What is the source of a known secret, or the description of
// the pattern that matched.
type Match struct {
	From, To int
	What     string
}

// Set is a set of secrets whose values are known. The zero value is an empty set.
type Set struct {
	windows map[string]string    // maps substrings of length windowLen to their source
	exact   map[byte][]exactText // indexed by first byte
}

// exactText is a text that matches only in full.
type exactText struct {
	text, source string
	wordOnly     bool // matches only as a whole word
}

// Add adds a secret and all of its Variants to the set. source describes where the secret is stored, and
// becomes Match.What.
func (s *Set) Add(source, secret string) {
	for _, f := range quotedVariants(secret) {
		s.addVariant(source, f, len(secret) < minEmbeddedLen)
	}
	for _, f := range encodedVariants(secret) {
		s.addVariant(source, f, false)
	}
}

func (s *Set) addVariant(source, form string, wordOnly bool) {
	if len(form) < windowLen {
		s.addExactText(exactText{form, source, wordOnly})
		return
	}
	if s.windows == nil {
		s.windows = map[string]string{}
	}
	for i := range len(form) - windowLen + 1 {
		if w := form[i : i+windowLen]; s.windows[w] == "" {
			s.windows[w] = source
		}
	}
}

// AddExact adds a text that is secret only as a whole. The text and its quoted variants match only in full and
// at word boundaries.
func (s *Set) AddExact(source, text string) {
	for _, f := range quotedVariants(text) {
		s.addExactText(exactText{f, source, true})
	}
}

func (s *Set) addExactText(w exactText) {
	if s.exact == nil {
		s.exact = map[byte][]exactText{}
	}
	if list := s.exact[w.text[0]]; !slices.ContainsFunc(list, func(o exactText) bool { return o.text == w.text }) {
		s.exact[w.text[0]] = append(list, w)
	}
}

// Find returns the locations of the set's secrets in text. Matches may overlap.
func (s *Set) Find(text string) (out []Match) {
	for i := range len(text) {
		if i+windowLen <= len(text) {
			if source, ok := s.windows[text[i:i+windowLen]]; ok {
				if n := len(out) - 1; n >= 0 && out[n].What == source && out[n].To >= i {
					out[n].To = max(out[n].To, i+windowLen)
				} else {
					out = append(out, Match{i, i + windowLen, source})
				}
			}
		}
		for _, w := range s.exact[text[i]] {
			if end := i + len(w.text); strings.HasPrefix(text[i:], w.text) && (!w.wordOnly || isWholeWord(text, i, end)) {
				out = append(out, Match{i, end, w.source})
			}
		}
	}
	return out
}

// trailingEscape matches an escape sequence at the end of a text. The letters of such a sequence are not part
// of the word that follows it.
var trailingEscape = lazyregexp.New(`(\\[a-z]|\\[xu][[:xdigit:]]{2,4}|%[[:xdigit:]]{2})$`)

// isWholeWord reports whether text[from:to] neither starts nor ends in the middle of a word.
func isWholeWord(text string, from, to int) bool {
	isWordChar := func(i int) bool {
		if i < 0 || i >= len(text) {
			return false
		}
		c := text[i]
		return c == '_' || '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'z'
	}
	begins := !isWordChar(from) || !isWordChar(from-1) || trailingEscape.MatchString(text[max(from-6, 0):from])
	return begins && (!isWordChar(to-1) || !isWordChar(to))
}

// Replace returns text with each run of overlapping or adjacent matches replaced by a single mark.
func Replace(text string, found []Match, mark string) string {
	if len(found) == 0 {
		return text
	}
	found = slices.Clone(found)
	slices.SortFunc(found, func(a, b Match) int { return a.From - b.From })
	var b strings.Builder
	done := 0
	for i, m := range found {
		if i == 0 || m.From > done {
			b.WriteString(text[done:m.From] + mark)
		}
		done = max(done, m.To)
	}
	return b.String() + text[done:]
}

// Variants returns the forms in which programs may print a secret. These are the secret itself, its quoted
// forms for JSON, Go, shells, HTML and URLs, and its hex and base64 encodings. The base64 forms also match
// inside longer encoded data, such as a user name and password.
func Variants(secret string) []string {
	return append(quotedVariants(secret), encodedVariants(secret)...)
}

func quotedVariants(secret string) []string {
	if secret == "" {
		return nil
	}
	escapeJSON := func(s string) string {
		b, _ := json.Marshal(s) // never fails for a string
		return string(b[1 : len(b)-1])
	}
	escapeGo := func(s string) string {
		q := strconv.Quote(s)
		return q[1 : len(q)-1]
	}
	once := []string{
		secret, escapeJSON(secret), escapeGo(secret), escapeNonASCII(escapeGo(secret)), strings.ReplaceAll(escapeGo(secret), "/", `\/`),
		strings.ReplaceAll(secret, "'", `'\''`), strings.ReplaceAll(secret, "'", "''"),
		html.EscapeString(secret), strings.NewReplacer("&#34;", "&quot;", "&#39;", "&#x27;").Replace(html.EscapeString(secret)),
		url.QueryEscape(secret), url.PathEscape(secret), strings.ReplaceAll(url.QueryEscape(secret), "+", "%20"),
	}
	all := slices.Clone(once)
	for _, f := range once { // a log may quote text that a program has already quoted
		all = append(all, escapeGo(f), escapeJSON(f))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// escapeNonASCII escapes non-ASCII characters as the JSON encoders of Python and PHP do.
func escapeNonASCII(s string) string {
	var b strings.Builder
	for _, u := range utf16.Encode([]rune(s)) {
		if u < 0x80 {
			b.WriteByte(byte(u))
		} else {
			fmt.Fprintf(&b, `\u%04x`, u)
		}
	}
	return b.String()
}

func encodedVariants(secret string) []string {
	x := hex.EncodeToString([]byte(secret))
	all := []string{x, strings.ToUpper(x)}
	for _, enc := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
		all = append(all, enc.EncodeToString([]byte(secret)))
		// Cover all three alignments, and omit the characters at both ends, which depend on the surrounding
		// bytes.
		for before := range 3 {
			text := enc.EncodeToString(append(make([]byte, before), secret...))
			from, to := (before*8+5)/6, (before+len(secret))*8/6
			all = append(all, text[min(from, to):to])
		}
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(f string) bool { return len(f) < minEncodedLen })
}

// minURLPartLen is the minimum length at which a part of a secret URL counts as a secret itself.
const minURLPartLen = 6

// URLSecretParts returns the parts of a URL that may be secret. These are the password, or the user name if
// there is no password, and every path segment, query value and fragment of at least six bytes.
func URLSecretParts(u *url.URL) []string {
	parts := slices.Concat(strings.Split(u.Path, "/"), strings.Split(u.EscapedPath(), "/"), []string{u.Fragment})
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		value := pair[strings.IndexByte(pair, '=')+1:]
		plain, _ := url.QueryUnescape(value) // if this fails, the raw value is still included
		parts = append(parts, value, plain)
	}
	parts = slices.DeleteFunc(parts, func(s string) bool { return len(s) < minURLPartLen })
	if password, _ := u.User.Password(); password != "" {
		return append(parts, password)
	}
	if token := u.User.Username(); token != "" {
		return append(parts, token)
	}
	return parts
}
