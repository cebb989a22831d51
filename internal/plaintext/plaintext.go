// Package plaintext decodes text files, and finds the reasons for which one must not be read as it is: characters that
// an editor or a wrong encoding introduced, and the traces of a merge or a template. It performs no I/O.
package plaintext

import (
	"fmt"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Error reports the position at which a file stops being valid text.
type Error struct {
	// Line and Col give the position, counted from 1, with Col in characters. They are 0 if the error concerns
	// the whole file.
	Line, Col int
	// Text describes the problem, and Fix, which may be empty, says how to correct it.
	Text, Fix string
}

// Error returns the line number, the problem and the fix as one sentence.
func (e *Error) Error() string {
	s := e.Text
	if e.Line > 0 {
		s = fmt.Sprintf("line %d: %s", e.Line, s)
	}
	if e.Fix != "" {
		s += "; " + e.Fix
	}
	return s
}

// Decode returns the text of a file with "\n" line endings. The encoding is the one that a byte-order mark selects, or
// else UTF-8. Bytes that are invalid in it become U+FFFD, which [FindUnreadable] reports.
func Decode(b []byte) string {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), b) // These decoders never fail.
	return strings.ReplaceAll(strings.ToValidUTF8(string(text), "\ufffd"), "\r\n", "\n")
}
