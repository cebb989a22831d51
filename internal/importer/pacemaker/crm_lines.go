package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// flattenedText matches text whose newlines a web page has replaced with spaces, so that a backslash or a
// second statement appears in the middle of a line.
var flattenedText = lazyregexp.New(`\s\\\s|\s(primitive \S+ \S+|(location|colocation|order) \S+ (\S+ )?[\w+-]+:) `)

// splitStatements returns the words of each statement in text. There is more than one statement only if the
// text matches flattenedText.
func splitStatements(text string) (out [][]string) {
	_, rest, _ := strings.Cut(text, " ")
	several := containsAny(rest, `\`, "primitive ", "location ", "order ") && flattenedText.MatchString(text) && !strings.HasPrefix(text, "bundle ")
	for i, w := range splitWords(strings.ReplaceAll(text, ` \ `, " ")) {
		if i == 0 || several && len(out[len(out)-1]) > 1 && slices.Contains(statementStarters, w) {
			out = append(out, nil)
		}
		out[len(out)-1] = append(out[len(out)-1], w)
	}
	return out
}

// joinStatement returns the statement that begins at lines[first], without comments, and the index of its last
// line. broken is true if a line ends inside quotes without a backslash, because it is then unknown whether the
// value had a space at that point.
func joinStatement(lines []string, first int) (text string, last int, broken bool) {
	var parts []string
	open := false
	for last = first; last < len(lines); last++ {
		l := lines[last]
		if isComment(strings.TrimSpace(l)) {
			if len(parts) == 0 {
				break
			}
			continue
		}
		l, more := strings.CutSuffix(strings.TrimSpace(stripComment(l)), `\`)
		parts = append(parts, l)
		open = open != hasOddQuotes(l)
		broken = broken || open && !more
		if l == "" && !more {
			break
		}
		gap := slices.IndexFunc(lines[last+1:], func(s string) bool {
			s = strings.TrimSpace(s)
			return s != "" && !(more && isComment(s))
		})
		if gap < 0 {
			break
		}
		next := lines[last+1+gap]
		own := startsStatement(next, lines[first]) ||
			gap > 0 && slices.Contains(crmKeywords, strings.Fields(next)[0])
		if own || !more && !isContinuation(next) && !(open && hasOddQuotes(next)) {
			break
		}
		last += gap
	}
	return strings.TrimSpace(strings.Join(parts, " ")), last, broken || open
}

// nonDelimitingQuote matches text in which a double quote neither opens nor closes a string: an escaped
// character, or a value in single quotes.
var nonDelimitingQuote = lazyregexp.New(`\\.|='[^']*'`)

func hasOddQuotes(line string) bool {
	return strings.Contains(line, `"`) && strings.Count(nonDelimitingQuote.ReplaceAllString(line, ""), `"`)%2 == 1
}

// builtinAttr matches Pacemaker's built-in node attributes, such as #uname, which look like comments.
var builtinAttr = lazyregexp.New(`^#(uname|id|kind|is_dc|cluster-name|site-name|role|ra-version|health\S*)(\s|$)`)

func isComment(s string) bool { return strings.HasPrefix(s, "#") && !builtinAttr.MatchString(s) }

// stripComment removes a trailing comment from a line, including one that follows a continuation backslash.
func stripComment(line string) string {
	var quote rune
	for i, r := range line {
		switch {
		case quote != 0:
			if r == quote {
				quote = 0
			}
		case r == '"' || r == '\'':
			quote = r
		case i > 0 && strings.ContainsRune(" \t\\", rune(line[i-1])) && isComment(line[i:]):
			return line[:i]
		}
	}
	return line
}

// startsStatement reports whether line begins a new statement even if the previous line ends with a backslash.
// above is the first line of the current statement.
func startsStatement(line, above string) bool {
	indent := func(s string) int { return len(s) - len(strings.TrimLeft(s, " \t")) }
	w := strings.Fields(line)
	return indent(line) <= indent(above) && !strings.Contains(above, "bundle ") &&
		(len(w) > 1 && slices.Contains(statementStarters, w[0]) || len(w) == 1 && w[0] == "commit")
}

// isContinuation reports whether line can only continue the previous line, whose backslash an email or a web
// page must then have lost.
func isContinuation(line string) bool {
	w := strings.Fields(line)
	if len(w) == 0 {
		return false
	}
	_, _, setting := splitOption(w[0])
	return setting && w[0][0] != '#' ||
		blockNames[w[0]] != "" || len(w) > 1 && (w[0] == "op" || w[0] == "operations" || w[0] == "rule")
}
