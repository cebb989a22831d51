package convert

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/plaintext"
)

// Syntax describes a file format in enough detail to tell its own syntax from that of a template.
type Syntax struct {
	// StripComment returns a line without its comment. It is called once for each line, in order.
	StripComment func(line string) string
	// Owns reports whether an expression has a meaning in the format itself. If it is nil, none has.
	Owns func(plaintext.Expression) bool
}

// ReadConfig is like [Log.ExtractConfigText], but also rejects a file with unrendered template syntax. It removes
// each [plaintext.LiteralComment] from the text, because not every format has comments.
func (l *Log) ReadConfig(file, name string, data []byte, syntax Syntax) (Text, bool) {
	text, ok := l.ExtractConfigText(file, name, data)
	if !ok {
		return Text{}, false
	}
	if bad := syntax.findTemplate(text.Lines); bad != nil {
		l.FailUnreadable(file, bad)
		return Text{}, false
	}
	if !slices.ContainsFunc(text.Lines, func(line string) bool { _, found := plaintext.CutLiteralComment(line); return found }) {
		return text, true
	}
	exact := strings.Split(text.Exact, "\n")
	for i := range exact {
		exact[i], _ = plaintext.CutLiteralComment(exact[i])
		text.Lines[i], _ = plaintext.CutLiteralComment(text.Lines[i])
	}
	text.Exact = strings.Join(exact, "\n")
	return text, true
}

// CheckFinished records an error if data contains a merge conflict marker or unrendered template syntax. It is
// meant for files that an import can do without, so it ignores data that is not text.
func (l *Log) CheckFinished(file string, data []byte, syntax Syntax) {
	text, _ := plaintext.Decode(data)
	lines := strings.Split(text, "\n")
	bad := plaintext.FindConflictMarker(lines)
	if bad == nil {
		bad = syntax.findTemplate(lines)
	}
	if bad != nil {
		l.FailUnreadable(file, bad)
	}
}

func (s Syntax) findTemplate(lines []string) *plaintext.Error {
	for e := range plaintext.Expressions(lines, s.StripComment) {
		if s.Owns == nil || !s.Owns(e) {
			return e.Refusal()
		}
	}
	return nil
}

// ScriptSyntax is the syntax of a script in any language. Braces and dollar signs have many uses there, so only
// the customary forms of Jinja and ERB count as a template.
var ScriptSyntax = Syntax{
	StripComment: func(line string) string {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			return ""
		}
		code, _, _ := strings.Cut(line, " #")
		return code
	},
	Owns: func(e plaintext.Expression) bool {
		isJinja := strings.HasPrefix(e.Text, "{{ ") && strings.HasSuffix(e.Text, " }}") || strings.HasPrefix(e.Text, "{% ")
		return !isJinja && !strings.HasPrefix(e.Text, "<%=")
	},
}

// looksLikeTemplate reports whether a line of the cluster configuration needs a [plaintext.LiteralComment].
func looksLikeTemplate(line string) bool {
	for range plaintext.Expressions([]string{line}, func(s string) string { return s }) {
		return true
	}
	return false
}
