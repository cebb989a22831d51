package config

import (
	"fmt"
	"sort"
	"strings"

	"go.yaml.in/yaml/v4"
)

// maxErrors is the maximum number of errors reported for one file. It also limits the warnings.
const maxErrors = 20

// Diag is a diagnostic: one error or warning about a file.
type Diag struct {
	File string
	// Line and Column start at 1, and columns count characters. Line is 0 if the diagnostic has no position.
	Line, Column int
	// Text describes the problem. Fix describes how to correct it, and is empty if Text is sufficient.
	Text, Fix string
	// Source is the offending line with secrets redacted. It is empty if there is no position or the line
	// cannot be shown.
	Source string

	isTemplate bool
}

// OneLine returns the one-line form of d: "FILE:LINE:COLUMN: text; fix".
func (d Diag) OneLine() string {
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

// String returns the one-line form, followed by the source line and a marker under the column.
func (d Diag) String() string { return d.OneLine() + d.formatSourceLine() }

// formatSourceLine returns the numbered source line and a caret under the column, or "" if there is no source
// line.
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

// Errors is the error for an invalid file. Diags holds at least one and at most maxErrors diagnostics, sorted
// by position, and More counts the errors that were omitted.
type Errors struct {
	Diags []Diag
	More  int
}

// Error returns the full form of every diagnostic, separated by newlines.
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

// newDiag returns a diagnostic at the given position, with the redacted source line.
func (d *document) newDiag(line, col int, text, fix string) Diag {
	g := Diag{File: d.file, Line: line, Column: max(col, 1), Text: d.names.Hide(text), Fix: d.names.Hide(fix)}
	if max(len(d.line(line)), len(d.line(line-1))) > maxLineLength {
		return g
	}
	if src := redactLine(d.line(line), d.line(line-1)); d.line(line) != "" && len(src) <= maxShownLineLength {
		g.Source = src
	}
	return g
}

// maxShownLineLength is the length in bytes of the longest line that a message displays.
const maxShownLineLength = 200

// line returns the line with the given number, starting at 1, or "" if there is no such line.
func (d *document) line(number int) string {
	if number < 1 || number > len(d.lines) {
		return ""
	}
	return d.lines[number-1]
}

// fail records an error at n. fix is the advice and may be empty.
func (d *document) fail(n *yaml.Node, fix, format string, args ...any) {
	line, col := positionOf(n)
	d.failAt(line, col, fix, format, args...)
}

func (d *document) failAt(line, col int, fix, format string, args ...any) {
	if !d.omitError() {
		d.recordError(d.newDiag(line, col, fmt.Sprintf(format, args...), fix))
	}
}

func (d *document) recordError(g Diag) {
	if !d.omitError() {
		d.errs = append(d.errs, g)
	}
}

// omitError counts an error and returns true if there is no room to report it. Composing an error's advice is
// expensive, so callers check this first.
func (d *document) omitError() bool {
	if len(d.errs) < maxErrors {
		return false
	}
	d.omittedErrs++
	return true
}

func (d *document) warn(n *yaml.Node, fix, format string, args ...any) {
	line, col := positionOf(n)
	d.warnAt(line, col, fix, format, args...)
}

func (d *document) warnAt(line, col int, fix, format string, args ...any) {
	if len(d.warns) < maxErrors {
		d.warns = append(d.warns, d.newDiag(line, col, fmt.Sprintf(format, args...), fix))
	}
}

// unsafe records a finding that can lose data, run a service twice or leak a secret. fix must give the line that
// corrects it. The finding becomes an error only after the whole file has been read, and never in a stored file.
func (d *document) unsafe(n *yaml.Node, fix, format string, args ...any) {
	line, col := positionOf(n)
	d.unsafeAt(line, col, fix, format, args...)
}

func (d *document) unsafeAt(line, col int, fix, format string, args ...any) {
	if len(d.unsafes) < maxErrors {
		d.unsafes = append(d.unsafes, d.newDiag(line, col, fmt.Sprintf(format, args...), fix))
	}
}

// err returns the recorded errors as an *Errors sorted by position, or nil if there are none.
func (d *document) err() error {
	if len(d.errs) == 0 {
		return nil
	}
	if d.oversized != nil {
		return &Errors{Diags: []Diag{*d.oversized}}
	}
	sortByPosition(d.errs)
	return &Errors{Diags: d.errs, More: d.omittedErrs}
}

func sortByPosition(ds []Diag) {
	sort.SliceStable(ds, func(i, j int) bool {
		a, b := ds[i], ds[j]
		return a.Line < b.Line || a.Line == b.Line && a.Column < b.Column
	})
}
