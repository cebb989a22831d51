package heartbeat

import (
	"fmt"
	"strings"
)

// withoutComment removes a comment, which begins with '#' anywhere in a line.
func withoutComment(line string) string {
	text, _, _ := strings.Cut(line, "#")
	return strings.TrimRight(text, " \t\r\f\v")
}

// firstInvalidRune returns, in the form U+XXXX, the first character of s that cannot occur in a name, address
// or path in Heartbeat's files. It returns "" if there is none.
func firstInvalidRune(s string) string {
	for _, r := range s {
		if r < ' ' || r > '~' {
			return fmt.Sprintf("U+%04X", r)
		}
	}
	return ""
}
