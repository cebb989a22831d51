// Package display prepares values for messages. Its functions are pure.
package display

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const ellipsis = "..."

// Truncate returns s if it has at most n bytes. Otherwise it returns the whole characters among the first n bytes,
// followed by an ellipsis.
func Truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return strings.ToValidUTF8(s[:n], "") + ellipsis
}

// Fit is like [Truncate], but the result has at most n bytes including the ellipsis.
func Fit(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return Truncate(s, n-len(ellipsis))
}

// Printable replaces invalid UTF-8, and each character that a terminal might interpret, with '?'. It keeps newlines
// and tabs.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		isControl := unicode.IsControl(r) && r != '\n' && r != '\t'
		if isControl || r == utf8.RuneError || r == '\ufeff' || unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp) {
			return '?'
		}
		return r
	}, s)
}

// Inline is like [Printable], but also replaces newlines.
func Inline(s string) string { return strings.ReplaceAll(Printable(s), "\n", "?") }

// Line is like [Printable], but also replaces each run of white space with one space, and trims the result.
func Line(s string) string { return Printable(strings.Join(strings.Fields(s), " ")) }

// ShortLine returns the [Line] of s, truncated after n bytes.
func ShortLine(s string, n int) string { return Truncate(Line(s), n) }

// Duration formats d exactly and without trailing zero units, such as 1h30m instead of 1h30m0s.
func Duration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// And formats words as "a, b and c".
func And[T ~string](words []T) string { return join(words, " and ") }

// Or formats words as "a, b or c".
func Or[T ~string](words []T) string { return join(words, " or ") }

// AndMore is like [And], but lists only limit words and counts the rest, as in "a, b and 7 more". A single remaining
// word is listed rather than counted.
func AndMore[T ~string](words []T, limit int) string {
	if more := len(words) - limit; more > 1 {
		words = append(words[:limit:limit], T(fmt.Sprintf("%d more", more)))
	}
	return And(words)
}

func join[T ~string](words []T, conjunction string) string {
	var b strings.Builder
	for i, w := range words {
		if i == len(words)-1 && i > 0 {
			b.WriteString(conjunction)
		} else if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(string(w))
	}
	return b.String()
}
