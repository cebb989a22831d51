package config

import (
	"errors"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/plaintext"
)

// checkFinished rejects a file that a merge or a template left unfinished. It records at most one error, because
// the others would have the same cause and the same fix.
func (d *document) checkFinished() {
	if d.wasInUse {
		return
	}
	if e := plaintext.FindConflictMarker(d.lines); e != nil {
		d.failText(e)
		return
	}
	var passthrough []bool
	warnedLine := 0
	for x := range plaintext.Expressions(d.lines, stripUnquotedComment) {
		if passthrough == nil {
			passthrough = markPassthroughLines(d.lines)
		}
		if x.Line == warnedLine || passthrough[x.Line-1] && x.IsVariableInText() {
			continue
		}
		e := x.Refusal()
		if d.storedLines[strings.TrimSpace(d.line(e.Line))] {
			warnedLine = e.Line
			d.warnAt(e.Line, e.Col, e.Fix, "%s, and is accepted only because a stored revision has the same line", e.Text)
			continue
		}
		g := d.newDiag(e.Line, e.Col, e.Text, e.Fix)
		g.isTemplate = true
		d.recordError(g)
		return
	}
}

// quotedScalarOrComment matches a quoted YAML scalar together with the punctuation before it, or the start of a
// comment.
var quotedScalarOrComment = lazyregexp.New(`(^|[:,\[{-])\s*("([^"\\]|\\.)*"|'([^']|'')*')|(^|\s)#`)

// passthroughKeyPattern matches a key whose values picket only passes on to other programs.
var passthroughKeyPattern = lazyregexp.New(`(^|[\s{,])(params|args)["']?\s*:`)

// stripUnquotedComment returns a line without its comment.
func stripUnquotedComment(line string) string {
	if !strings.Contains(line, "#") {
		return line
	}
	for _, at := range quotedScalarOrComment.FindAllStringIndex(line, -1) {
		if line[at[1]-1] == '#' {
			return line[:at[0]]
		}
	}
	return line
}

// markPassthroughLines reports, for each line, whether it belongs to a "params" or "args" key, whose values picket
// only passes on to other programs.
func markPassthroughLines(lines []string) []bool {
	marks := make([]bool, len(lines))
	keyIndent := -1
	for i, l := range lines {
		code := stripUnquotedComment(l)
		text := strings.TrimLeft(code, " \t")
		if text == "" {
			continue
		}
		if indent := len(code) - len(text); indent < keyIndent || indent == keyIndent && text[0] != '-' {
			keyIndent = -1
		}
		if keyIndent < 0 && passthroughKeyPattern.MatchString(text) {
			keyIndent = len(code) - len(strings.TrimLeft(text, "- "))
		}
		marks[i] = keyIndent >= 0
	}
	return marks
}

// IsTemplateError reports whether err rejects a file because it contains unrendered template syntax.
func IsTemplateError(err error) bool {
	e, ok := errors.AsType[*Errors](err)
	return ok && e.Diags[0].isTemplate
}

// lineSet returns the lines of the texts, without surrounding white space.
func lineSet(texts ...string) map[string]bool {
	set := map[string]bool{}
	for _, text := range texts {
		for l := range strings.Lines(text) {
			set[strings.TrimSpace(l)] = true
		}
	}
	return set
}
