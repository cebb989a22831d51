package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/cmd/picket/plaintext"
	"github.com/picket-ha/picket/consensus/lazyregexp"
)

// decode converts the bytes of a file to text for the YAML parser and stores the lines in d.lines. It replaces
// typographic characters with ASCII, and records an error for input that it cannot decode.
func (d *document) decode(data []byte, limit int) string {
	text, err := plaintext.Decode(data)
	if strings.Count(text, "\n") > limit { // The text may still shrink, but it keeps its lines.
		d.failFileSize(limit)
		return ""
	}
	d.lines = strings.Split(text, "\n")
	if d.removeCodeFence() {
		text = strings.Join(d.lines, "\n")
	}
	if e := (*plaintext.Error)(nil); errors.As(err, &e) {
		if text == "" || !d.hasInvalidBytesOnlyInComments() {
			d.failAt(e.Line, e.Col, e.Fix, "%s", e.Text)
			return ""
		}
		d.warns = append(d.warns, d.newDiag(e.Line, e.Col, "in a comment, "+e.Text, e.Fix))
	}
	if strings.IndexFunc(text, isTypographic) < 0 {
		return text
	}
	t := typographyNormalizer{document: d, counts: map[rune]int{}, passthroughIndent: -1}
	for i, l := range d.lines {
		d.lines[i] = t.normalizeLine(i+1, l)
	}
	for _, g := range t.replaced {
		if n := t.counts[g.char]; n > 1 {
			g.Text += fmt.Sprintf(", %d times", n)
		}
		d.warns = append(d.warns, g.Diag)
	}
	return strings.Join(d.lines, "\n")
}

// removeCodeFence blanks the Markdown fence lines (three backticks) around text that was copied from a chat or
// a README. It reports whether the text began with a fence.
func (d *document) removeCodeFence() bool {
	first := slices.IndexFunc(d.lines, func(l string) bool { return strings.TrimSpace(l) != "" })
	if first < 0 || !strings.HasPrefix(d.lines[first], "```") {
		return false
	}
	d.lines[first] = ""
	for i := len(d.lines) - 1; i > first; i-- {
		if l := strings.TrimSpace(d.lines[i]); l == "```" {
			d.lines[i] = ""
		} else if l != "" {
			break
		}
	}
	return true
}

// hasInvalidBytesOnlyInComments reports whether all invalid UTF-8 is inside comments, where it is harmless.
func (d *document) hasInvalidBytesOnlyInComments() bool {
	for _, l := range d.lines {
		if text, _ := splitComment(l); strings.ContainsRune(text, utf8.RuneError) {
			return false
		}
	}
	return true
}

// commentStartPattern matches the start of a YAML comment. It ignores quoting, so it also matches " #" inside a
// quoted value.
var commentStartPattern = lazyregexp.New(`(^|\s)#`)

// splitComment splits a line into its content and its trailing comment, which is "" if there is none.
func splitComment(l string) (text, rest string) {
	if !strings.Contains(l, "#") {
		return l, ""
	}
	if at := commentStartPattern.FindStringIndex(l); at != nil {
		return l[:at[0]], l[at[0]:]
	}
	return l, ""
}

// isTypographic reports whether r is a non-ASCII character that has an ASCII equivalent.
func isTypographic(r rune) bool {
	_, _, ok := plaintext.ASCIIEquivalent(r)
	return ok
}

// typographyNormalizer replaces the characters that word processors, web pages and input methods substitute for
// ASCII. YAML's punctuation and the values of picket's own keys are ASCII, so the intended character is
// unambiguous.
//
// There are two exceptions. Values that picket only passes on to other programs ("params" and "args") may
// contain any character, so they are left unchanged, with a warning if a character may have been meant as YAML
// punctuation. A password that contains such a character is rejected, because a wrong password would go
// unnoticed until the first fence, or could lock the BMC account.
type typographyNormalizer struct {
	*document
	passthroughIndent int // indentation of the enclosing "params" or "args" key, or -1
	// number of replacements of each character
	counts   map[rune]int
	replaced []replacementWarning
}

// replacementWarning is the warning for the first position at which char was replaced.
type replacementWarning struct {
	Diag
	char rune
}

const (
	typographicQuotes = "\u2018\u2019\u201a\u201b\u201c\u201d\u201e\u201f\u00ab\u00bb"
	dashCharacters    = "\\-\u2010-\u2014\u2212"
)

var (
	passthroughKeyPattern = lazyregexp.New(`(^|[\s{,])(params|args)["']?\s*[:\x{ff1a}]`)
	wideColonKeyPattern   = lazyregexp.New(`^[\w\-]+\x{ff1a}`)
	// ambiguousPunctuationPattern matches characters in "params" and "args" that may have been meant as YAML
	// punctuation: a typographic quote at the start of a value, or a full-width comma or colon inside brackets.
	ambiguousPunctuationPattern = lazyregexp.New(`(?:^|[:,[{\-]\s+|[[{,])[` + typographicQuotes + `]|[[{].*[\x{ff0c}\x{ff1a}\x{3001}]`)
	// ipmiPasswordPattern matches an ipmitool option string up to the end of its inline password.
	ipmiPasswordPattern     = lazyregexp.New(`ipmitool.*[^\w` + dashCharacters + `][` + dashCharacters + `]P\s*(?:"[^"]*"|'[^']*'|\S*)`)
	trailingPasswordPattern = lazyregexp.New(`P\s*(?:"[^"]*"|'[^']*'|\S*)$`)
	// wideColonPattern matches a key followed by a full-width colon and no space. That colon needs no space
	// after it, but its ASCII replacement does.
	wideColonPattern         = lazyregexp.New(`(^(?:- )?|[{,]\s*)([\w\-]+)\x{ff1a}(\S)`)
	typographicBulletPattern = lazyregexp.New(`^(\s*)[\x{2010}-\x{2014}\x{2212}](\s)`)
)

// normalizeLine returns line l with its typographic characters replaced. It must be called for every line in
// order, because it tracks whether the line is inside "params" or "args".
func (t *typographyNormalizer) normalizeLine(number int, l string) string {
	text, rest := splitComment(l)
	rest = strings.ReplaceAll(rest, "\ufeff", "")
	begin := strings.IndexFunc(text, func(r rune) bool {
		ascii, _, ok := plaintext.ASCIIEquivalent(r)
		return r != ' ' && !(ok && strings.TrimSpace(ascii) == "")
	})
	if begin < 0 {
		return plaintext.ReplaceTypography(text) + rest
	}
	// U+3000 is two columns wide, so it is unclear how many spaces it represents.
	if strings.ContainsRune(text[:begin], '\u3000') {
		t.failAt(number, 1, "indent with ordinary spaces", "the line is indented with an ideographic space (U+3000)")
	}
	indent := t.replaceWithASCII(number, 1, text[:begin])
	column := 1 + utf8.RuneCountInString(text[:begin])
	text = text[begin:]
	isListEntry := strings.HasPrefix(text, "-")
	if len(indent) < t.passthroughIndent || len(indent) == t.passthroughIndent && !isListEntry {
		t.passthroughIndent = -1
	}
	passthrough := t.passthroughIndent >= 0
	if passthroughKeyPattern.MatchString(text) {
		if t.passthroughIndent, passthrough = len(indent), true; isListEntry {
			t.passthroughIndent += 2
		}
	}
	if strings.IndexFunc(text, isTypographic) < 0 {
		return indent + text + rest
	}
	if passthrough {
		if at := wideColonKeyPattern.FindStringIndex(text); at != nil {
			t.reportFirstTypographic(number, column, text, at, characterReport{"write %s if that is what you meant", "%s follows a key", t.failAt})
		} else if at := ambiguousPunctuationPattern.FindStringIndex(text); at != nil {
			t.reportFirstTypographic(number, column, text, at, characterReport{
				"write %s if that is what you meant, or enclose the whole value in ASCII quotes", "%s was left unchanged", t.warnAt})
		}
		return indent + text + rest
	}
	if at := ipmiPasswordPattern.FindStringIndex(text); at != nil {
		at[0] = trailingPasswordPattern.FindStringIndex(text[:at[1]])[0]
		if t.reportFirstTypographic(number, column, text, at, characterReport{
			"retype it with %s if that is what you meant, or store it in a file with mode 0600 and use -f FILE",
			"the password contains %s, which may have been pasted by mistake", t.failAt}) {
			return indent + text + rest
		}
	}
	if strings.Contains(text, "ipmitool") { // ipmitool has no long options, so an em dash means one hyphen rather than two.
		text = strings.ReplaceAll(text, "\u2014", "\u2013")
	}
	text = typographicBulletPattern.ReplaceAllString(text, "$1\u2013$2")
	return indent + t.replaceWithASCII(number, column, wideColonPattern.ReplaceAllString(text, "$1$2\uff1a $3")) + rest
}

// characterReport describes how to report a typographic character that may be intentional. fixFormat has one
// verb for the ASCII equivalent, and textFormat has one for the character's name. record adds the result as an
// error or a warning.
type characterReport struct {
	fixFormat, textFormat string
	record                func(line, col int, fix, format string, args ...any)
}

// reportFirstTypographic reports the first typographic character in text[part[0]:part[1]], and returns whether
// there was one. number and column give the position at which text starts.
func (t *typographyNormalizer) reportFirstTypographic(number, column int, text string, part []int, report characterReport) bool {
	i := strings.IndexFunc(text[part[0]:part[1]], isTypographic)
	if i < 0 {
		return false
	}
	r, _ := utf8.DecodeRuneInString(text[part[0]+i:])
	ascii, name, _ := plaintext.ASCIIEquivalent(r)
	if ascii = strings.TrimSpace(ascii); ascii == "" {
		ascii = "a blank"
	}
	report.record(number, column+utf8.RuneCountInString(text[:part[0]+i]), fmt.Sprintf(report.fixFormat, ascii), report.textFormat, name)
	return true
}

// replaceWithASCII returns text with its typographic characters replaced. It counts them, and prepares a
// warning for the first occurrence of each.
func (t *typographyNormalizer) replaceWithASCII(number, column int, text string) string {
	for _, r := range text {
		if ascii, name, ok := plaintext.ASCIIEquivalent(r); ok {
			if t.counts[r]++; t.counts[r] == 1 {
				treatment := map[string]string{"": "ignored", " ": "read as a space"}[ascii]
				if treatment == "" {
					treatment = "read as " + ascii
				}
				t.replaced = append(t.replaced,
					replacementWarning{Diag{File: t.file, Line: number, Column: column, Text: name + " was " + treatment}, r})
			}
		}
		column++
	}
	return plaintext.ReplaceTypography(text)
}
