package pacemaker

import (
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/plaintext"
)

// newSyntax returns the syntax of one input, which may be XML or the output of pcs or crm. A shell variable can be
// part of a command in an agent's parameter.
func newSyntax() convert.Syntax {
	inXMLComment := false
	return convert.Syntax{
		Owns: plaintext.Expression.IsVariableInText,
		StripComment: func(line string) string {
			if !inXMLComment && strings.HasPrefix(strings.TrimSpace(line), "#") {
				return ""
			}
			if !inXMLComment && !strings.Contains(line, "<!--") {
				return line
			}
			var code strings.Builder
			for {
				delimiter := "<!--"
				if inXMLComment {
					delimiter = "-->"
				}
				before, after, found := strings.Cut(line, delimiter)
				if !inXMLComment {
					code.WriteString(before)
				}
				if !found {
					return code.String()
				}
				line, inXMLComment = after, !inXMLComment
			}
		},
	}
}
