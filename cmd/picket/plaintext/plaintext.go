// Package plaintext decodes text files as editors on any system save them. It handles byte-order marks, UTF-16,
// foreign line endings and typographic characters, and it identifies files that are not text, or that a merge or a
// template left unfinished. The package performs no I/O.
package plaintext

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Error reports that a file is not text, or the position at which it stops being valid text.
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

const saveAdvice = "save it as UTF-8"

// binaryFormats lists the magic numbers of files that users may mistake for text, because some program displays
// them as text.
var binaryFormats = []struct{ magic, what string }{
	{"PK\x03\x04", "a word processor document or a ZIP archive"},
	{"\xd0\xcf\x11\xe0", "a word processor document"},
	{`{\rtf`, "a word processor document (RTF)"},
	{"%PDF-", "a PDF"},
	{"\x1f\x8b", "compressed with gzip"},
	{"\xfd7zXZ\x00", "compressed with xz"},
	{"\x28\xb5\x2f\xfd", "compressed with zstd"},
	{"BZh9", "compressed with bzip2"},
	{"\x7fELF", "an executable"},
}

// Decode returns the contents of a file as UTF-8 text, with no byte-order mark and with "\n" line endings. Any
// error is an *Error.
//
// If the file contains bytes that are not valid UTF-8, as in a legacy code page, Decode returns both an error
// and the text, with each such byte replaced by U+FFFD. The caller can then ignore an invalid byte that does
// not matter, such as an umlaut in a comment.
func Decode(b []byte) (string, error) {
	for _, f := range binaryFormats {
		if bytes.HasPrefix(b, []byte(f.magic)) {
			return "", &Error{Text: "the file is not plain text: it is " + f.what, Fix: "use a plain text file encoded as UTF-8"}
		}
	}
	text, err := decodeUnicode(b)
	if err != nil {
		return "", err
	}
	text = normalizeLineEndings(strings.TrimRight(text, "\x1a")) // DOS ended text files with Ctrl-Z.
	if i := strings.IndexByte(text, 0); i >= 0 {
		return "", errorAt(text, i, "the file contains a NUL byte, so it is damaged or is not a text file", "restore or recreate it")
	}
	if utf8.ValidString(text) {
		return text, nil
	}
	var out strings.Builder
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRuneInString(text[i:])
		if r == utf8.RuneError && n == 1 && err == nil {
			what := fmt.Sprintf("the byte 0x%02X is not valid UTF-8: the file was saved in a legacy encoding", text[i])
			err = errorAt(text, i, what, saveAdvice+" (iconv -f WINDOWS-1252 -t UTF-8)")
		}
		out.WriteRune(r)
		i += n
	}
	return out.String(), err
}

// errorAt returns an *Error for the position of byte offset i in text.
func errorAt(text string, i int, problem, fix string) error {
	before := text[:i]
	begin := strings.LastIndexByte(before, '\n') + 1
	line, col := 1+strings.Count(before, "\n"), 1+utf8.RuneCountInString(before[begin:])
	return &Error{Line: line, Col: col, Text: problem, Fix: fix}
}

// decodeUnicode removes any byte-order mark and converts UTF-16 to UTF-8. It recognizes UTF-16 without a
// byte-order mark by its zero bytes: the files are mostly ASCII, so about half of the bytes are zero, and those
// are either all at even or all at odd offsets.
func decodeUnicode(b []byte) (string, error) {
	switch {
	case bytes.HasPrefix(b, []byte("\x00\x00\xfe\xff")), bytes.HasPrefix(b, []byte("\xff\xfe\x00\x00")):
		return "", &Error{Text: "the file is encoded as UTF-32", Fix: saveAdvice}
	case bytes.HasPrefix(b, []byte("\xff\xfe")):
		return decodeUTF16(b[2:], binary.LittleEndian)
	case bytes.HasPrefix(b, []byte("\xfe\xff")):
		return decodeUTF16(b[2:], binary.BigEndian)
	}
	var zeros [2]int
	for i, c := range b {
		if c == 0 {
			zeros[i&1]++
		}
	}
	half := len(b) / 4
	switch {
	case zeros[1] > half && zeros[0] == 0:
		return decodeUTF16(b, binary.LittleEndian)
	case zeros[0] > half && zeros[1] == 0:
		return decodeUTF16(b, binary.BigEndian)
	}
	return strings.TrimLeft(string(b), "\ufeff"), nil
}

func decodeUTF16(b []byte, order binary.ByteOrder) (string, error) {
	var out strings.Builder
	out.Grow(len(b) / 2)
	for ; len(b) >= 2; b = b[2:] {
		r := rune(order.Uint16(b))
		if utf16.IsSurrogate(r) && len(b) >= 4 {
			b = b[2:]
			r = utf16.DecodeRune(r, rune(order.Uint16(b)))
		}
		out.WriteRune(r) // An unpaired surrogate becomes utf8.RuneError.
	}
	text := out.String()
	if i := strings.IndexRune(text, utf8.RuneError); len(b) > 0 || i >= 0 {
		const what = "the file mixes UTF-16 with another encoding"
		return "", &Error{Text: what, Fix: "recreate it and " + saveAdvice}
	}
	return strings.TrimLeft(text, "\ufeff"), nil
}

// normalizeLineEndings converts line endings to "\n". It treats a lone carriage return as a line ending only if
// the text has no other line endings.
func normalizeLineEndings(s string) string {
	if !strings.Contains(s, "\r") {
		return s
	}
	if !strings.Contains(s, "\n") {
		return strings.ReplaceAll(s, "\r", "\n")
	}
	var b strings.Builder
	b.Grow(len(s))
	for line := range strings.Lines(s) {
		if text, ok := strings.CutSuffix(line, "\n"); ok {
			b.WriteString(strings.TrimRight(text, "\r")) // The file may have been converted to CRLF more than once.
			line = "\n"
		}
		b.WriteString(line)
	}
	return b.String()
}
