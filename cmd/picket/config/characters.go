package config

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"

	"github.com/picket-ha/picket/cmd/picket/plaintext"
)

// decode turns a file's bytes into the text for the YAML parser, and keeps its lines. What it cannot read it records.
func (d *doc) decode(data []byte) string {
	text, err := plaintext.Decode(data)
	d.lines = strings.Split(text, "\n")
	if d.removeCodeFence() {
		text = strings.Join(d.lines, "\n")
	}
	if e := (*plaintext.Error)(nil); errors.As(err, &e) {
		if text == "" || !d.onlyComments() {
			d.failAt(e.Line, e.Col, e.Fix, "%s", e.Text)
			return ""
		}
		d.warns = append(d.warns, d.diag(e.Line, e.Col, "in a comment, "+e.Text, e.Fix))
	}
	if strings.IndexFunc(text, typographic) < 0 {
		return text
	}
	t := typographyReader{doc: d, counts: map[rune]int{}, foreignIndent: -1}
	for i, l := range d.lines {
		d.lines[i] = t.line(i+1, l)
	}
	for _, g := range t.replaced {
		if n := t.counts[g.char]; n > 1 {
			g.Text += fmt.Sprintf(", %d times", n)
		}
		d.warns = append(d.warns, g.Diag)
	}
	return strings.Join(d.lines, "\n")
}

// removeCodeFence empties the lines with three backticks that stand around a file copied from a chat or a README.
func (d *doc) removeCodeFence() bool {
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

// onlyComments reports whether all bytes that are not UTF-8 stand in comments, where they do no harm.
func (d *doc) onlyComments() bool {
	for _, l := range d.lines {
		if text, _ := comment(l); strings.ContainsRune(text, utf8.RuneError) {
			return false
		}
	}
	return true
}

// commentStart begins a comment, as far as that can be seen without YAML's quotes.
var commentStart = regexp.MustCompile(`(^|\s)#`)

// comment splits a line.
func comment(l string) (text, rest string) {
	if at := commentStart.FindStringIndex(l); at != nil {
		return l[:at[0]], l[at[0]:]
	}
	return l, ""
}

func typographic(r rune) bool {
	_, _, ok := plaintext.ASCIIEquivalent(r)
	return ok
}

// typographyReader replaces characters that word processors, web pages and input methods put in the place of ASCII.
// YAML's own signs and the values of picket's keys are ASCII, so their meaning is clear. Values that picket only passes
// on (params, args) may hold any character: they stay as they are, with a warning where YAML's signs may be meant. A
// password with such a character is refused: a wrong one would show at the first fence only, or lock the BMC.
type typographyReader struct {
	*doc
	foreignIndent int // the indentation of params or args, when the line is below them; else -1
	counts        map[rune]int
	replaced      []replacement
}

// replacement is the warning about the first place where a character was replaced.
type replacement struct {
	Diag
	char rune
}

const (
	quotes = "\u2018\u2019\u201a\u201b\u201c\u201d\u201e\u201f\u00ab\u00bb"
	dashes = "\\-\u2010-\u2014\u2212"
)

var (
	foreignKeys  = regexp.MustCompile(`(^|[\s{,])(params|args)["']?\s*[:\x{ff1a}]`)
	wideColonKey = regexp.MustCompile(`^[\w\-]+\x{ff1a}`)
	// ambiguousSign finds characters in params and args that may stand for YAML's signs: a quote that begins a value, commas
	// and colons within brackets.
	ambiguousSign = regexp.MustCompile(`(?:^|[:,[{\-]\s+|[[{,])[` + quotes + `]|[[{].*[\x{ff0c}\x{ff1a}\x{3001}]`)
	// secret is an option string to the end of its inline password.
	secret   = regexp.MustCompile(`ipmitool.*[^\w` + dashes + `][` + dashes + `]P\s*(?:"[^"]*"|'[^']*'|\S*)`)
	password = regexp.MustCompile(`P\s*(?:"[^"]*"|'[^']*'|\S*)$`)
	// wideColon is a full-width colon behind a key, which needs no blank after it.
	wideColon = regexp.MustCompile(`(^(?:- )?|[{,]\s*)([\w\-]+)\x{ff1a}(\S)`)
	bullet    = regexp.MustCompile(`^(\s*)[\x{2010}-\x{2014}\x{2212}](\s)`)
)

func (t *typographyReader) line(number int, l string) string {
	text, rest := comment(l)
	rest = strings.ReplaceAll(rest, "\ufeff", "")
	begin := strings.IndexFunc(text, func(r rune) bool {
		ascii, _, ok := plaintext.ASCIIEquivalent(r)
		return r != ' ' && !(ok && strings.TrimSpace(ascii) == "")
	})
	if begin < 0 {
		return plaintext.ReplaceTypography(text) + rest
	}
	if strings.ContainsRune(text[:begin], '\u3000') { // two columns wide: what it stands for is open
		t.failAt(number, 1, "indent with ordinary spaces", "the line is indented with an ideographic space (U+3000)")
	}
	indent := t.ascii(number, 1, text[:begin])
	column := 1 + utf8.RuneCountInString(text[:begin])
	text = text[begin:]
	entry := strings.HasPrefix(text, "-")
	if len(indent) < t.foreignIndent || len(indent) == t.foreignIndent && !entry {
		t.foreignIndent = -1
	}
	free := t.foreignIndent >= 0
	if foreignKeys.MatchString(text) {
		if t.foreignIndent, free = len(indent), true; entry {
			t.foreignIndent += 2
		}
	}
	if strings.IndexFunc(text, typographic) < 0 {
		return indent + text + rest
	}
	if free {
		if at := wideColonKey.FindStringIndex(text); at != nil {
			t.reportFirst(number, column, text, at, report{"write %s if that is what you meant", "%s follows a key", t.failAt})
		} else if at := ambiguousSign.FindStringIndex(text); at != nil {
			t.reportFirst(number, column, text, at, report{
				"write %s if that is what you meant, or enclose the whole value in ASCII quotes", "%s was left unchanged", t.warnAt})
		}
		return indent + text + rest
	}
	if at := secret.FindStringIndex(text); at != nil {
		at[0] = password.FindStringIndex(text[:at[1]])[0]
		if t.reportFirst(number, column, text, at, report{
			"retype it with %s if that is what you meant, or store it in a file with mode 0600 and use -f FILE",
			"the password contains %s, which may have been pasted by mistake", t.failAt}) {
			return indent + text + rest
		}
	}
	if strings.Contains(text, "ipmitool") { // it has no long options
		text = strings.ReplaceAll(text, "\u2014", "\u2013")
	}
	text = bullet.ReplaceAllString(text, "$1\u2013$2")
	return indent + t.ascii(number, column, wideColon.ReplaceAllString(text, "$1$2\uff1a $3")) + rest
}

// report is a finding about a character that may be meant as it is. fix has a verb for the ASCII, what for the
// character's name.
type report struct {
	fix, what string
	fail      func(line, col int, fix, format string, args ...any)
}

// reportFirst reports the first typographic character in a part of a text, if there is one.
func (t *typographyReader) reportFirst(number, column int, text string, part []int, as report) bool {
	i := strings.IndexFunc(text[part[0]:part[1]], typographic)
	if i < 0 {
		return false
	}
	r, _ := utf8.DecodeRuneInString(text[part[0]+i:])
	ascii, name, _ := plaintext.ASCIIEquivalent(r)
	if ascii = strings.TrimSpace(ascii); ascii == "" {
		ascii = "a blank"
	}
	as.fail(number, column+utf8.RuneCountInString(text[:part[0]+i]), fmt.Sprintf(as.fix, ascii), as.what, name)
	return true
}

// ascii replaces the typographic characters of a text, and remembers them for the warnings.
func (t *typographyReader) ascii(number, column int, text string) string {
	for _, r := range text {
		if ascii, name, ok := plaintext.ASCIIEquivalent(r); ok {
			if t.counts[r]++; t.counts[r] == 1 {
				as := map[string]string{"": "ignored", " ": "read as a space"}[ascii]
				if as == "" {
					as = "read as " + ascii
				}
				t.replaced = append(t.replaced,
					replacement{Diag{File: t.file, Line: number, Column: column, Text: name + " was " + as}, r})
			}
		}
		column++
	}
	return plaintext.ReplaceTypography(text)
}

// margin is the indentation of a line, with the dashes of a list.
var margin = regexp.MustCompile(`^[ \t]*(?:-[ \t]+)*`)

// readTabs replaces tabs in the margin, which YAML forbids, by the blanks that an editor shows for them: 2, 4 or 8. It
// does so where all widths that make a valid file (validate says so) mean the same. Where none does, but all give the
// same structure, that one is taken, so that its real errors are reported. Otherwise checkLines refuses the tabs.
func (d *doc) readTabs(text string, validate func(string) (any, error)) string {
	first := slices.IndexFunc(d.lines, func(l string) bool {
		return strings.Contains(margin.FindString(l), "\t") && strings.TrimSpace(l) != ""
	})
	if first < 0 {
		return text
	}
	shapes, right := map[string][]string{}, []string(nil)
	var means any
	for _, width := range []int{2, 4, 8} {
		try := &doc{file: d.file}
		for _, l := range d.lines {
			m := margin.FindString(l)
			try.lines = append(try.lines, expandTabs(m, width)+l[len(m):])
		}
		whole := strings.Join(try.lines, "\n")
		if root := try.parseTree(whole); len(try.errs) == 0 {
			shapes[outline(root)] = try.lines
		}
		if v, err := validate(whole); err == nil {
			if right != nil && !reflect.DeepEqual(v, means) {
				return text
			}
			if right == nil {
				right, means = try.lines, v
			}
		}
	}
	if right == nil && len(shapes) == 1 {
		for _, lines := range shapes {
			right = lines
		}
	}
	if right == nil {
		return text
	}
	d.warns = append(d.warns,
		d.diag(first+1, 1, "this line is indented with tabs, which YAML forbids; they were read as spaces", ""))
	d.lines = right
	return strings.Join(right, "\n")
}

// expandTabs gives a tab the blanks to the next column that is a multiple of width.
func expandTabs(s string, width int) string {
	var b strings.Builder
	for _, r := range s {
		if r != '\t' {
			b.WriteRune(r)
			continue
		}
		b.WriteString(strings.Repeat(" ", width-b.Len()%width))
	}
	return b.String()
}

// outline is the content of a tree without positions, to compare two of them. checkTokens has bounded its depth.
func outline(n ast.Node) string {
	var b strings.Builder
	pair := func(v *ast.MappingValueNode) { b.WriteString(outline(v.Key) + ": " + outline(v.Value) + ", ") }
	switch v := n.(type) {
	case nil:
	case *ast.MappingNode:
		b.WriteString("{")
		for _, x := range v.Values {
			pair(x)
		}
		b.WriteString("}")
	case *ast.MappingValueNode:
		b.WriteString("{")
		pair(v)
		b.WriteString("}")
	case *ast.SequenceNode:
		b.WriteString("[")
		for _, x := range v.Values {
			b.WriteString(outline(x) + ", ")
		}
		b.WriteString("]")
	default:
		s, _ := scalarText(n)
		b.WriteString(s)
	}
	return b.String()
}
