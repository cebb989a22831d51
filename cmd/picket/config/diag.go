package config

import (
	"fmt"
	"regexp"
	"sort"
	"strings"

	"github.com/goccy/go-yaml/ast"
)

// maxErrors bounds how many errors of one file are reported together.
const maxErrors = 20

// Diag is one finding in a file.
type Diag struct {
	File string
	// Line and Column count from 1, columns in characters; 0 when no place applies.
	Line, Column int
	// Text says what is wrong, Fix how to mend it ("" when Text says it all).
	Text, Fix string
	// Source is the offending line with secrets blotted out, "" when no place applies.
	Source string
	// Right are the lines from Line on as they should be, to be pasted. It is empty where that is not known, or one of
	// them may hold a secret.
	Right []string

	correction *correction
}

// Head is FILE:LINE:COLUMN: what is wrong; how to mend it.
func (d Diag) Head() string {
	var b strings.Builder
	b.WriteString(d.File)
	if d.Line > 0 {
		fmt.Fprintf(&b, ":%d:%d", d.Line, d.Column)
	}
	b.WriteString(": " + d.Text)
	if d.Fix != "" {
		b.WriteString("; " + d.Fix)
	}
	return b.String()
}

// String is Head with, below it, the source line, a marker under the column, and the lines as they should be.
func (d Diag) String() string {
	out := d.Head() + d.formatSourceLine()
	switch n := len(d.Right); {
	case n == 1:
		out += fmt.Sprintf("\nreplace line %d with:", d.Line)
	case n > 1:
		out += fmt.Sprintf("\nreplace lines %d to %d with:", d.Line, d.Line+n-1)
	}
	return strings.Join(append([]string{out}, d.Right...), "\n")
}

func (d Diag) formatSourceLine() string {
	if d.Source == "" || d.Line == 0 {
		return ""
	}
	num := fmt.Sprintf("%5d", d.Line)
	pad := []rune(d.Source)
	if len(pad) > d.Column-1 {
		pad = pad[:max(d.Column-1, 0)]
	}
	for i, r := range pad {
		if r != '\t' {
			pad[i] = ' '
		}
	}
	return "\n" + num + " | " + d.Source + "\n" + strings.Repeat(" ", len(num)) + " | " + string(pad) + "^"
}

// Errors are all findings that make a file unusable, in the order of their places. It holds at least
// one and at most maxErrors; More counts the ones left out.
type Errors struct {
	Diags []Diag
	More  int
}

// Error renders all of them, one below the other.
func (e *Errors) Error() string {
	var out []string
	for _, d := range e.Diags {
		out = append(out, d.String())
	}
	if e.More > 0 {
		out = append(out, fmt.Sprintf("... and %d more", e.More))
	}
	return strings.Join(out, "\n")
}

// Short renders the heads only, without source lines: for logs and for answers on the wire.
func (e *Errors) Short() string {
	var out []string
	for _, d := range e.Diags {
		out = append(out, d.Head())
	}
	return strings.Join(out, "\n")
}

// passwordOptionPattern finds an inline password of an ipmitool option string; everything behind it on the
// line is blotted out, because a quoted password may hold blanks.
var passwordOptionPattern = regexp.MustCompile(`(^|[^A-Za-z0-9])[` + dashCharacters + `]P.*`)

// mistypedPasswordPattern finds the same where the option's hyphen, or the blank before it, was mistyped.
var mistypedPasswordPattern = regexp.MustCompile(`(ipmitool.*?\s\S*)P["'\s].*`)

// urlPasswordPattern finds the password of a URL, up to the last @ of the line.
var urlPasswordPattern = regexp.MustCompile(`(://[^\s/:@]*:).*@`)

// vrrpPasswordPattern finds the password of keepalived, whose files have no colons.
var vrrpPasswordPattern = regexp.MustCompile(`(?i)(auth[_-]pass\W+).*`)

// danglingPasswordOptionPattern finds a line that ends in -P: the password stands on the next one.
var danglingPasswordOptionPattern = regexp.MustCompile(`[` + dashCharacters + `]P[\s\p{Zs}]*$`)

// redactLine removes everything from a source line that may be a password. prev is the line above: a folded scalar may
// break between -P and its value.
func redactLine(line, prev string) string {
	line = urlPasswordPattern.ReplaceAllString(mistypedPasswordPattern.ReplaceAllString(line, "${1}P ***"), "${1}***@")
	line = vrrpPasswordPattern.ReplaceAllString(line, "${1}***")
	line = redactSecretURLs(alertSecretPattern.ReplaceAllString(line, "${1}${2}***"))
	if danglingPasswordOptionPattern.MatchString(prev) {
		return "***"
	}
	return printable(secretParamPattern.ReplaceAllString(passwordOptionPattern.ReplaceAllString(line, "${1}-P ***"), "${1}***"))
}

// redactAndClip prepares a word of the file for a message: with a missing quote it can be a whole line with a password.
func redactAndClip(s string) string { return clip(redactLine(s, "")) }

// secretParamPattern finds a parameter that is a secret by its name, with its value; what follows on the line is blotted out
// with it. The name of a secret's file stays.
var secretParamPattern = regexp.MustCompile(`(?i)([A-Za-z0-9_-]*(?:password|passwd|secret|token|community|access_key|api_?key|authorization|headers?\b)[A-Za-z0-9_-]*["']?\s*[:=\x{ff1a}]\s*)[^\s{].*`)

// newDiag makes a finding at a place. The source line is blotted.
func (d *document) newDiag(line, col int, text, fix string) Diag {
	g := Diag{File: d.file, Line: line, Column: max(col, 1), Text: text, Fix: fix}
	if src := redactLine(d.line(line), d.line(line-1)); d.line(line) != "" && len(src) <= maxShownLineLength {
		g.Source = src
	}
	return g
}

// maxShownLineLength is the length of the longest line that a message shows.
const maxShownLineLength = 200

// line is the line with a number, or "" if there is none.
func (d *document) line(number int) string {
	if number < 1 || number > len(d.lines) {
		return ""
	}
	return d.lines[number-1]
}

// canShow reports whether a text for a line can be shown as it is.
func (d *document) canShow(line int, text string) bool {
	return len(text) <= maxShownLineLength && redactLine(text, d.line(line-1)) == text
}

// replacementLines is Diag.Right for one line.
func (d *document) replacementLines(line int, text string) []string {
	if !d.canShow(line, text) {
		return nil
	}
	return []string{text}
}

// failWithEdit records an error at a node, with its line as edit mends it. edit gets the line from the node on, without a
// comment, and returns "" where it cannot mend it.
func (d *document) failWithEdit(n ast.Node, edit func(string) string, fix, format string, args ...any) {
	line, col := positionOf(n)
	g := d.newDiag(line, col, fmt.Sprintf(format, args...), fix)
	if g.Source != "" && g.Source == d.line(line) { // else it holds a secret, which another key may not show to be one
		l := []rune(g.Source)
		at := min(g.Column-1, len(l))
		code, rest := splitComment(string(l[at:]))
		if right := edit(code); right != "" {
			g.Right = d.replacementLines(line, string(l[:at])+right+rest)
		}
	}
	d.recordError(g)
}

// replacePrefixEdit is the edit that writes one text in the place of another.
func replacePrefixEdit(old, right string) func(string) string {
	return func(s string) string {
		if rest, ok := strings.CutPrefix(s, old); ok {
			return right + rest
		}
		return ""
	}
}

// fail records an error at a node, fix may be "".
func (d *document) fail(n ast.Node, fix, format string, args ...any) {
	line, col := positionOf(n)
	d.failAt(line, col, fix, format, args...)
}

func (d *document) failAt(line, col int, fix, format string, args ...any) {
	if len(d.errs) >= maxErrors { // making a finding takes time
		d.omittedErrs++
		return
	}
	d.recordError(d.newDiag(line, col, fmt.Sprintf(format, args...), fix))
}

func (d *document) recordError(g Diag) {
	if len(d.errs) >= maxErrors {
		d.omittedErrs++
		return
	}
	d.errs = append(d.errs, g)
}

func (d *document) warn(n ast.Node, fix, format string, args ...any) {
	line, col := positionOf(n)
	d.warnAt(line, col, fix, format, args...)
}

func (d *document) warnAt(line, col int, fix, format string, args ...any) {
	if len(d.warns) < maxErrors {
		d.warns = append(d.warns, d.newDiag(line, col, fmt.Sprintf(format, args...), fix))
	}
}

// err returns everything found, sorted by place, or nil.
func (d *document) err() error {
	if len(d.errs) == 0 {
		return nil
	}
	sortByPosition(d.errs)
	edits := map[int]int{}
	for _, g := range d.errs {
		edits[g.Line] += min(len(g.Right), 1)
	}
	for i := range d.errs {
		if edits[d.errs[i].Line] > 1 {
			d.errs[i].Right = nil // each would undo the other
		}
	}
	return &Errors{Diags: d.errs, More: d.omittedErrs}
}

func sortByPosition(ds []Diag) {
	sort.SliceStable(ds, func(i, j int) bool {
		a, b := ds[i], ds[j]
		return a.Line < b.Line || a.Line == b.Line && a.Column < b.Column
	})
}

func positionOf(n ast.Node) (line, col int) {
	if n == nil {
		return 1, 1
	}
	if m, ok := n.(*ast.MappingNode); ok && !m.IsFlowStyle && len(m.Values) > 0 {
		n = m.Values[0].Key
	}
	if t := n.GetToken(); t != nil && t.Position != nil {
		return t.Position.Line, t.Position.Column
	}
	return 1, 1
}
