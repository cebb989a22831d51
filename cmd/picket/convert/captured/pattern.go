package captured

import (
	"strings"

	"github.com/picket-ha/picket/consensus/lazyregexp"
)

// matcher is a regular expression, with or without hints.
type matcher interface{ MatchString(string) bool }

// hintedPattern is a regular expression that is tried on every line of the input. Each of its matches contains one
// of the hints, and searching for those is many times faster than running the expression.
type hintedPattern struct {
	*lazyregexp.Regexp
	hints []string
}

func compileHinted(expr string, hints ...string) hintedPattern {
	return hintedPattern{lazyregexp.New(expr), hints}
}

// MatchString reports whether s contains a match.
func (p hintedPattern) MatchString(s string) bool {
	for _, h := range p.hints {
		if strings.Contains(s, h) {
			return p.Regexp.MatchString(s)
		}
	}
	return false
}
