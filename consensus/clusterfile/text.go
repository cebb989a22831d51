package clusterfile

import (
	"strings"
	"unicode/utf8"
)

// TruncateAndSanitize prepares untrusted text for use in a message. It truncates the text after 60 bytes, and replaces control
// characters and invalid UTF-8.
func TruncateAndSanitize(s string) string {
	if len(s) > 60 {
		s = s[:60] + "..."
	}
	return ReplaceUnprintable(strings.ReplaceAll(s, "\t", " "))
}

// ReplaceUnprintable replaces invalid UTF-8, and characters that a terminal might interpret, with '?'. It keeps tabs.
func ReplaceUnprintable(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' && r != '\t' || r >= 0x7f && r < 0xa0 || r == utf8.RuneError || r == 0x2028 || r == 0x2029 || r == 0xfeff {
			return '?'
		}
		return r
	}, s)
}
