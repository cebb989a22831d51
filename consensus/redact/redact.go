// Package redact takes secrets out of text: those that are known by their content, in the forms in which programs
// repeat them, and others by their shape.
package redact

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
)

const (
	// windowLen is how many bytes in a row of a long secret are enough to find it: logs cut and wrap what they quote.
	windowLen = 12
	// minEmbeddedLen is the length from which a secret is found inside a word, too. Shorter ones are there by chance.
	minEmbeddedLen = 8
	// minEncodedLen is the least length of a text in hex or base64 that is not there by chance.
	minEncodedLen = 6
)

// Match is where a secret stands in a text. What says where the secret is kept, or which shape it has.
type Match struct {
	From, To int
	What     string
}

// Set is secrets that are known by their content. The zero value is empty.
type Set struct {
	windows map[string]string    // to the place of their secret
	exact   map[byte][]exactText // by their first byte
}

// exactText is a text that is found only in its full length.
type exactText struct {
	text, source string
	wordOnly     bool // and only as a word of its own
}

// Add learns a secret in all its Forms. place says where it is kept.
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

// AddExact learns a text of which no part is a secret by itself.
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

// Find lists where the secrets stand in a text. Matches may overlap.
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

// trailingEscape is an escaped character at the end of a text: its letters do not belong to the word that follows.
var trailingEscape = regexp.MustCompile(`(\\[a-z]|\\[xu][[:xdigit:]]{2,4}|%[[:xdigit:]]{2})$`)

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

// Replace puts one mark in the place of each run of matches.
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

// Variants are the ways in which programs write a secret: as it is, quoted for JSON, Go, a shell, HTML or a URL, in hex,
// and in base64, also behind a user's name.
func Variants(secret string) []string {
	return append(quotedVariants(secret), encodedVariants(secret)...)
}

func quotedVariants(secret string) []string {
	if secret == "" {
		return nil
	}
	escapeJSON := func(s string) string {
		b, _ := json.Marshal(s) // of a string it never fails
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
	for _, f := range once { // a log quotes what a program has quoted
		all = append(all, escapeGo(f), escapeJSON(f))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// escapeNonASCII escapes as Python and PHP do in JSON.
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
		for before := range 3 { // of what stands around it depend the characters at both ends
			text := enc.EncodeToString(append(make([]byte, before), secret...))
			from, to := (before*8+5)/6, (before+len(secret))*8/6
			all = append(all, text[min(from, to):to])
		}
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(f string) bool { return len(f) < minEncodedLen })
}

// minURLPartLen is the length from which a part of a secret address counts as a secret itself.
const minURLPartLen = 6

// URLSecretParts lists what may be the secret of an address: its login, and each longer part of its path and query.
func URLSecretParts(u *url.URL) []string {
	parts := slices.Concat(strings.Split(u.Path, "/"), strings.Split(u.EscapedPath(), "/"), []string{u.Fragment})
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		value := pair[strings.IndexByte(pair, '=')+1:]
		plain, _ := url.QueryUnescape(value) // what cannot be decoded is repeated as it is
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
