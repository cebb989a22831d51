package postgresql

import (
	"strings"
	"testing"
)

func TestIsPartialCopy(t *testing.T) {
	const original = "abcd\x00\x00"
	for file, want := range map[string]bool{
		"\x00\x00\x00\x00\x00\x00": true,
		"ab\x00\x00\x00\x00":       true,
		"a\x00cd\x00\x00":          true,
		original:                   false,
		"abcde\x00":                false,
		"a\x00cX\x00\x00":          false,
		"ab\x00\x00\x00\x00more":   false,
	} {
		for _, prefix := range []string{"", strings.Repeat("w", 64<<10-2)} {
			if got := isPartialCopy(strings.NewReader(prefix+file), strings.NewReader(prefix+original)); got != want {
				t.Errorf("%q after %d equal bytes: got %v, want %v", file, len(prefix), got, want)
			}
		}
	}
}
