package plaintext

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// FindUnreadable returns an error for the first control character, or for the first invalid byte outside a comment, or
// nil. stripComment is called once for each line, in order.
func FindUnreadable(lines []string, stripComment func(string) string) *Error {
	const saveAsUTF8 = "save the file as plain text in UTF-8"
	for i, line := range lines {
		code := stripComment(line)
		if at := strings.IndexByte(line, 0); at >= 0 {
			return errorAt(i, line, at, "the line contains a NUL byte, so the file is damaged, is not text, or has another encoding", saveAsUTF8)
		}
		if at := strings.IndexFunc(line, isControl); at >= 0 {
			if line[at] == '\r' {
				return errorAt(i, line, at, "the line contains a carriage return without a line feed", "save the file with LF or CRLF line endings")
			}
			return errorAt(i, line, at, "the line contains the control character "+describeRune(line[at:]), "remove it, and "+saveAsUTF8)
		}
		if strings.ContainsRune(code, utf8.RuneError) {
			return errorAt(i, line, strings.IndexRune(line, utf8.RuneError), "the line contains bytes that are not valid UTF-8", saveAsUTF8)
		}
	}
	return nil
}

// isControl includes the separators of lines and paragraphs, at which some programs break a line and others do not.
func isControl(r rune) bool {
	return unicode.IsControl(r) && r != '\t' || r == '\u2028' || r == '\u2029'
}

// IsTypographic reports whether r is one of the characters that word processors, web pages and input methods insert in
// place of ASCII. A parser would make it part of a value without an error.
func IsTypographic(r rune) bool {
	if r <= unicode.MaxASCII {
		return false
	}
	isFullWidth := r >= '\uff01' && r <= '\uff5e'
	return isFullWidth || IsInvisible(r) || unicode.In(r, unicode.Quotation_Mark, unicode.Dash) || strings.ContainsRune("′″…∕⁄∶、。", r)
}

// IsInvisible reports whether r is outside ASCII, and looks like a space or like nothing.
func IsInvisible(r rune) bool { return r > unicode.MaxASCII && unicode.In(r, unicode.Zs, unicode.Cf) }

// RefuseTypographic returns the error for the typographic character at byte offset at of lines[i].
func RefuseTypographic(lines []string, i, at int) *Error {
	r, _ := utf8.DecodeRuneInString(lines[i][at:])
	if IsInvisible(r) {
		fix := "delete it"
		if unicode.IsSpace(r) {
			fix = "replace it with an ordinary space"
		}
		return errorAt(i, lines[i], at, "the line contains the invisible character "+describeRune(lines[i][at:]), fix+", here and on the other lines")
	}
	return errorAt(i, lines[i], at, "the line contains the typographic character "+describeRune(lines[i][at:]),
		"retype it in ASCII, here and on the other lines; if it is meant, end the line with '"+LiteralComment+"'")
}

// describeRune names the first character of s by its code point, because it may be part of a password.
func describeRune(s string) string {
	r, _ := utf8.DecodeRuneInString(s)
	return fmt.Sprintf("%U", r)
}

func errorAt(index int, line string, at int, problem, fix string) *Error {
	return &Error{Line: index + 1, Col: 1 + utf8.RuneCountInString(line[:at]), Text: problem, Fix: fix}
}
