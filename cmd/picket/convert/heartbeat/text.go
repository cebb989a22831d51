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

// firstInvalidRune is the first character that no name, address or path of Heartbeat's files can have, or "".
func firstInvalidRune(s string) string {
	for _, r := range s {
		if r < ' ' || r > '~' {
			return fmt.Sprintf("U+%04X", r)
		}
	}
	return ""
}
