package convert

import (
	"strings"

	"github.com/picket-ha/picket/internal/plaintext"
)

// Syntax describes a file format in enough detail to tell its own syntax from that of a template.
type Syntax struct {
	// StripComment returns a line without its comment. It is called for each line, in order, in one or more passes.
	StripComment func(line string) string
	// Owns reports whether an expression has a meaning in the format itself. If it is nil, none has.
	Owns func(plaintext.Expression) bool
}

// CheckFinished records an error if data contains a merge conflict marker or unrendered template syntax. It is
// meant for files that an import can do without, so it ignores data that is not text.
func (l *Log) CheckFinished(file string, data []byte, syntax Syntax) {
	text := plaintext.Decode(data)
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
