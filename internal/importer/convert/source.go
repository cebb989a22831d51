package convert

import (
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/plaintext"
)

// maxLines limits the lines of one file, each of which costs about 100 bytes however short it is.
const maxLines = 500_000

// ReadConfig returns the lines of a configuration file, without their [plaintext.LiteralComment], because not every
// format has comments. If the file cannot be read as it is, ReadConfig records an error and returns false. file is
// the label used in findings.
func (l *Log) ReadConfig(file string, data []byte, syntax Syntax) ([]string, bool) {
	text := plaintext.Decode(data)
	if strings.Count(text, "\n") > maxLines {
		l.FailTooCostly(file, maxLines+1, "import only the configuration", "the input has more than %d lines", maxLines)
		return nil, false
	}
	lines := strings.Split(text, "\n")
	for _, find := range []func([]string) *plaintext.Error{
		syntax.findUnreadable, plaintext.FindConflictMarker, syntax.findTemplate, syntax.findTypographic,
	} {
		if bad := find(lines); bad != nil {
			l.FailUnreadable(file, bad)
			return nil, false
		}
	}
	for i := range lines {
		lines[i], _ = plaintext.CutLiteralComment(lines[i])
	}
	return lines, true
}

func (s Syntax) findUnreadable(lines []string) *plaintext.Error {
	return plaintext.FindUnreadable(lines, s.StripComment)
}

// quotedOrNonASCII matches text in ASCII quotes, or captures a character outside ASCII together with what precedes it.
var quotedOrNonASCII = lazyregexp.New(`"[^"]*"|([\s=]?)([^\x00-\x7f])`)

// findTypographic returns an error for the first typographic character that would change how a line is split into
// words or options. Within a word or within quotes, such a character is text, as it is for the old cluster manager.
func (s Syntax) findTypographic(lines []string) *plaintext.Error {
	for i, line := range lines {
		code := s.StripComment(line)
		if _, isLiteral := plaintext.CutLiteralComment(line); isLiteral || !strings.ContainsFunc(code, plaintext.IsTypographic) {
			continue
		}
		for _, m := range quotedOrNonASCII.FindAllStringSubmatchIndex(code, -1) {
			if m[4] < 0 {
				continue
			}
			char := code[m[4]:m[5]]
			startsWord := m[4] == 0 || m[3] > m[2]
			if strings.ContainsFunc(char, plaintext.IsInvisible) || startsWord && strings.ContainsFunc(char, plaintext.IsTypographic) {
				return plaintext.RefuseTypographic(lines, i, strings.Index(line, char))
			}
		}
	}
	return nil
}
