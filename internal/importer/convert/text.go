package convert

import (
	"strings"
)

// Printable prepares a value from the input for use in a message. It is [PrintableN] with a limit of 80 bytes.
func Printable(s string) string { return PrintableN(s, 80) }

// PrintableN replaces every character of s that is not printable ASCII with '?', and truncates the result to at
// most n bytes.
func PrintableN(s string, n int) string {
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, s)
	if len(s) > n {
		s = s[:n-3] + "..."
	}
	return s
}

// IsPlainWord reports whether s can appear unquoted in an option string or a command line.
func IsPlainWord(s string) bool {
	return s != "" && len(s) <= 253 && s[0] != '-' && strings.IndexFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-:@", r))
	}) < 0
}
