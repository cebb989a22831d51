package config

import (
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/plaintext"
)

// failText records e, unless it is nil.
func (d *document) failText(e *plaintext.Error) {
	if e != nil {
		d.failAt(e.Line, e.Col, e.Fix, "%s", e.Text)
	}
}

func (d *document) checkReadable() {
	d.failText(plaintext.FindUnreadable(d.lines, stripUnquotedComment))
}

// leadingQuotePattern matches a typographic quotation mark at the start of a value.
var leadingQuotePattern = lazyregexp.New(`(?:^\s*|[:,[{\-]\s+|[[{,])([\p{Pi}\p{Pf}\x{201a}\x{201e}])`)

// checkTypography records an error for the first typographic character. The values that picket only passes on to other
// programs may contain any character, so one of them only causes a warning, if it looks quoted but is not.
func (d *document) checkTypography() {
	if d.isStored() {
		return
	}
	var passthrough []bool
	for i, line := range d.lines {
		if _, isLiteral := plaintext.CutLiteralComment(line); isLiteral || !strings.ContainsFunc(line, plaintext.IsTypographic) {
			continue
		}
		if passthrough == nil {
			passthrough = markPassthroughLines(d.lines)
		}
		code := stripUnquotedComment(line)
		at := strings.IndexFunc(code, plaintext.IsTypographic)
		if at < 0 {
			continue
		}
		// In a key or in the indentation, the character would change the structure even of such a value.
		if isInValue := strings.Contains(code[:at], ": ") || strings.Contains(code[:at], "- "); !passthrough[i] || !isInValue {
			d.failText(plaintext.RefuseTypographic(d.lines, i, at))
			return
		}
		if m := leadingQuotePattern.FindStringSubmatchIndex(code); m != nil {
			e := plaintext.RefuseTypographic(d.lines, i, m[2])
			d.warnAt(e.Line, e.Col, e.Fix, "%s, which becomes part of the value", e.Text)
		}
	}
}
