package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
)

// correction proposes replacements for one word in a file. The candidates are shown only after
// withdrawInvalidCorrections has tried them.
type correction struct {
	// wordKind is the term for the word in a message: "key", "name" or "value".
	wordKind   string
	word       string
	candidates []string
	// adviceFormat is the advice, with %s in place of the remaining candidates.
	adviceFormat string
}

const didYouMean = "did you mean '%s'?"

func (c *correction) formatAdvice() string {
	return fmt.Sprintf(c.adviceFormat, joinWithOr(c.candidates))
}

// joinWithOr formats words as "a, b or c".
func joinWithOr(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " or " + words[len(words)-1]
}

// failWithCorrection records an error at n with c as its advice. If c has a single candidate, the error also
// offers the corrected line.
func (d *document) failWithCorrection(n ast.Node, c correction, format string, args ...any) {
	errsBefore := len(d.errs)
	d.failWithEdit(n, func(code string) string {
		if right := replaceWord(code, c.word, c.candidates[0]); right != code && len(c.candidates) == 1 {
			return right
		}
		return ""
	}, c.formatAdvice(), format, args...)
	if len(d.errs) > errsBefore {
		d.errs[errsBefore].correction = &c
	}
}

// failMisspelled records an error for a word that is not in known. The advice proposes the closest known word,
// or is fix if no word is close enough.
func (d *document) failMisspelled(n ast.Node, wordKind, word string, known []string, fix, format string, args ...any) {
	if intended := closestWord(word, known); intended != "" {
		d.failWithCorrection(n, correction{wordKind, word, []string{intended}, didYouMean}, format, args...)
		return
	}
	d.fail(n, fix, format, args...)
}

// withdrawInvalidCorrections applies the proposed corrections, parses the result with read, and withdraws each candidate
// that causes a new error. If no candidate remains, the advice explains what else would be wrong. All errors
// are corrected together, so the file is parsed once per candidate rather than once per error.
func (d *document) withdrawInvalidCorrections(read func(text string) *document) {
	if d.isTooLargeToReread() {
		return
	}
	rounds := 0
	for _, g := range d.errs {
		if g.correction != nil {
			rounds = max(rounds, len(g.correction.candidates))
		}
	}
	accepted, obstacles := map[int][]string{}, map[int]Diag{}
	for round := range rounds {
		reread := read(strings.Join(d.applyCorrections(round), "\n"))
		if reread.parseFailed {
			return
		}
		blamed := d.blameErrorsOnCorrections(reread.errs)
		for i, g := range d.errs {
			if g.correction == nil || round >= len(g.correction.candidates) {
				continue
			}
			if obstacle, failed := blamed[i]; !failed {
				accepted[i] = append(accepted[i], g.correction.candidates[round])
			} else if round == 0 {
				obstacles[i] = obstacle
			}
		}
	}
	for i := range d.errs {
		switch g := &d.errs[i]; {
		case g.correction == nil:
		case len(accepted[i]) > 0:
			g.correction.candidates = accepted[i]
			g.Fix = g.correction.formatAdvice()
		default:
			g.Fix, g.Right = d.explainWithdrawnCorrection(*g, obstacles[i]), nil
		}
	}
}

// applyCorrections returns the lines of the file with all replacement lines applied, and with candidate n of
// each correction (or its last candidate, if it has fewer).
func (d *document) applyCorrections(n int) []string {
	lines := slices.Clone(d.lines)
	errs := slices.Clone(d.errs)
	sortByPosition(errs)
	for _, g := range slices.Backward(errs) { // Edit from right to left, so that the earlier columns of a line remain valid.
		if g.Line < 1 || g.Line > len(lines) {
			continue
		}
		c := g.correction
		if c == nil {
			if lines[g.Line-1] == d.lines[g.Line-1] {
				copy(lines[g.Line-1:], g.Right)
			}
			continue
		}
		line := []rune(lines[g.Line-1])
		at := min(g.Column-1, len(line))
		lines[g.Line-1] = string(line[:at]) + replaceWord(string(line[at:]), c.word, c.candidates[min(n, len(c.candidates)-1)])
	}
	return lines
}

// replaceWord replaces the first occurrence of old in s that is not part of a longer word.
func replaceWord(s, old, with string) string {
	const delimiters = ` ,:"'[]{}`
	for at := 0; at+len(old) <= len(s); at++ {
		rest, found := strings.CutPrefix(s[at:], old)
		if found && (at == 0 || strings.ContainsAny(s[at-1:at], delimiters)) && (rest == "" || strings.ContainsAny(rest[:1], delimiters)) {
			return s[:at] + with + rest
		}
	}
	return s
}

// blameErrorsOnCorrections assigns each new error of the corrected file to the corrections that may have caused it. The
// result is keyed by index in d.errs. An error within the value of a corrected key counts against that key. Any
// other error counts against the corrections in the same mapping or, if there are none, against the corrected
// keys that it mentions.
func (d *document) blameErrorsOnCorrections(after []Diag) map[int]Diag {
	blamed := map[int]Diag{}
	for _, e := range after {
		if slices.ContainsFunc(d.errs, func(g Diag) bool { return g.Line == e.Line && g.Text == e.Text }) {
			continue
		}
		mentions := func(key, _ int) bool {
			m := keyLinePattern.FindStringSubmatch(d.line(key))
			words := strings.Fields(e.Text)
			quotesNewKey := func(g Diag) bool {
				return g.Line == key && g.correction != nil && g.correction.word == m[2] && slices.Contains(words, "'"+g.correction.candidates[0]+"'")
			}
			return m != nil && (slices.Contains(words, m[2]) || slices.ContainsFunc(d.errs, quotesNewKey))
		}
		for _, related := range []func(key, line int) bool{d.isLineWithinKey, d.isSiblingOrParent, mentions} {
			found := false
			for i, g := range d.errs {
				if g.correction != nil && related(g.Line, e.Line) {
					if _, has := blamed[i]; !has {
						blamed[i] = e
					}
					found = true
				}
			}
			if found {
				break
			}
		}
	}
	return blamed
}

// keyDepth returns the zero-based column of the key on a line, or -1 if the line has no content.
func (d *document) keyDepth(line int) int {
	code, _ := splitComment(d.line(line))
	if strings.TrimSpace(code) == "" {
		return -1
	}
	return len(code) - len(strings.TrimLeft(code, " -"))
}

// isLineWithinKey reports whether line is the line of a key or part of that key's value. Both arguments are line
// numbers.
func (d *document) isLineWithinKey(key, line int) bool {
	keyDepth := d.keyDepth(key)
	for l := key + 1; l <= line; l++ {
		if depth := d.keyDepth(l); depth >= 0 && depth <= keyDepth {
			return false
		}
	}
	return line >= key
}

// isSiblingOrParent reports whether line holds the parent of a key, or a key at the same depth under that
// parent. Both arguments are line numbers.
func (d *document) isSiblingOrParent(key, line int) bool {
	parent := key
	for parent > 0 && (d.keyDepth(parent) < 0 || d.keyDepth(parent) >= d.keyDepth(key)) {
		parent--
	}
	return line == parent || d.keyDepth(line) == d.keyDepth(key) && (parent == 0 || d.isLineWithinKey(parent, line))
}

// explainWithdrawnCorrection returns the advice for error g when its correction would only lead to another
// error, obstacle.
func (d *document) explainWithdrawnCorrection(g, obstacle Diag) string {
	fix := fmt.Sprintf("the closest %s is '%s', but the file would still be invalid with it", g.correction.wordKind, g.correction.candidates[0])
	// Under the corrected key, the message could quote a value that is currently redacted.
	if !d.canDisplayLine(g.Line, d.line(g.Line)) || !d.canDisplayLine(obstacle.Line, d.line(obstacle.Line)) {
		return fix
	}
	if fix += ": " + obstacle.Text; obstacle.Fix != "" && obstacle.correction == nil {
		fix += "; " + obstacle.Fix
	}
	return fix
}
