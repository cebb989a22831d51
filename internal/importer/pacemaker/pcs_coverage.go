package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

var (
	// pcsSyntax lists the words of pcs output that are structure rather than configuration.
	pcsSyntax = strings.Fields(`alert alerts attributes attrs avoids bundle clone cluster colocation configured constraint
		constraints corosync defaults defined depends devices disabled enabled expression fencing group id level levels location
		master meta name no node nodes non on operations options order ordering pacemaker pattern prefers properties quorum
		recipient recipients resource resources rule rules score secret set setoptions sets stonith tags target then ticket
		utilization with`)
	// pcsIDs matches the ids of blocks, operations and constraints, which the parser does not always keep.
	pcsIDs = lazyregexp.New(`\(id: ?[^()]*\)|\([\w.-]+\)|` +
		`^(?i:(meta )?attr(ibute)?s|utilization|cluster properties): [\w.-]+( |$)|: [\w.]+-[\w.-]+$`)
	// pcsCovered matches rows that are documentation, or that a finding covers as a whole.
	pcsCovered = lazyregexp.New(`^(?i:description:|bundle:|device:|expression: .*\bdate\b|date spec|duration)`)
)

// partlyParsedLines returns the lines with a word that did not reach the tree. pcs output has no grammar that
// the parser could enforce, so this check keeps the parser from skipping a setting silently.
func (p *pcsParser) partlyParsedLines(all *row) (lines []int) {
	type word struct {
		line int
		text string
	}
	split := func(s string) []string {
		return strings.FieldsFunc(strings.ToLower(s), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	}
	unknown := slices.Sorted(slices.Values(p.unknown))
	kept := map[word]bool{}
	var collect func(e *elem)
	collect = func(e *elem) {
		for _, a := range e.attrs {
			for _, w := range split(a.name + " " + a.value) {
				kept[word{a.line, w}], kept[word{e.line, w}] = true, true
			}
		}
		for _, k := range e.children {
			collect(k)
		}
	}
	collect(p.root)
	// The parser attributes a word to its own row, to an enclosing row, or to a row below the one that introduces it.
	var below func(r *row, w string) bool
	below = func(r *row, w string) bool {
		return kept[word{r.line, w}] || slices.ContainsFunc(r.children, func(k *row) bool { return below(k, w) })
	}
	var check func(r *row, enclosing []int)
	check = func(r *row, enclosing []int) {
		_, isUnknown := slices.BinarySearch(unknown, r.line)
		if label, _ := r.splitLabel(); isUnknown || pcsCovered.MatchString(r.text) ||
			strings.HasPrefix(label, "rule") && !below(r, "score") { // addRulePlaceholders keeps only the fact that a block has a rule
			return
		}
		skipped := func(w string) bool {
			return !slices.Contains(pcsSyntax, w) && !below(r, w) &&
				!slices.ContainsFunc(enclosing, func(line int) bool { return kept[word{line, w}] })
		}
		text := r.text
		if strings.ContainsAny(text, "(:") {
			text = pcsIDs.ReplaceAllString(text, " ")
		}
		if slices.ContainsFunc(split(text), skipped) {
			lines = append(lines, r.line)
		}
		for _, k := range r.children {
			check(k, append(slices.Clip(enclosing), r.line))
		}
	}
	check(all, nil)
	return lines
}
