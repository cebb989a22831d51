package config

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/lazyregexp"
)

// This file infers the intended structure of a rejected file. A YAML parser fails where a mistake has
// consequences, which is often several lines after the mistake itself. In picket's files, however, a key
// usually determines where it belongs. A rejected file is therefore read again by its keys, and indentation
// only decides between places that accept the same key. layout_advice.go reports how the file differs from the
// inferred structure.

// layoutRow is a line that holds a key or a list entry.
type layoutRow struct {
	number int
	// indent is the number of leading spaces. dashWidth is the width of the list dash and the spaces after it,
	// or 0 if there is no dash.
	indent, dashWidth   int
	hasTab, isDashGlued bool // hasTab is set if the margin contains a tab, and isDashGlued if no space follows the dash.
	// text is everything after the margin. If it may start with a key, it is also split into key, colon (the
	// separator as it was typed) and value. value includes any comment.
	text, key, colon, value string

	// The remaining fields are inferred by assignBlocks and assignIndents.
	block       *layoutBlock
	entry       *layoutRow   // in a list, the first row of this row's entry
	isPlainText bool         // the row is a list entry of plain text
	child       *layoutBlock // the nested block, if the row has no value
	wantIndent  int          // the correct indentation
}

// keyColumn returns the zero-based column at which the row's key starts.
func (r *layoutRow) keyColumn() int { return r.indent + r.dashWidth }

// valueWithoutComment returns the row's value without its comment and surrounding spaces.
func (r *layoutRow) valueWithoutComment() string {
	v, _ := splitComment(r.value)
	return strings.TrimSpace(v)
}

// isWellFormedKey reports whether the key is followed by a colon and then by a space or the end of the line, as
// YAML requires.
func (r *layoutRow) isWellFormedKey() bool {
	colon := strings.TrimLeft(r.colon, " \t")
	return strings.HasPrefix(colon, ":") && (len(colon) > 1 || r.value == "")
}

var (
	rowMarginPattern = lazyregexp.New(`^([ \t]*)(-[ \t]*)?`)
	rowKeyPattern    = lazyregexp.New(`^(["']?\w[\w.-]*["']?)([ \t]*[:=;][ \t]*|[ \t]+|$)(.*)$`)
)

// scanRows parses the lines that have content into rows, skipping lines that continue a bracketed value. It
// returns nil if the text cannot be described by rows, for example because a bracket is never closed.
func scanRows(lines []string) (rows []*layoutRow) {
	open := 0 // brackets still open from earlier lines
	for i, l := range lines {
		code, _ := splitComment(l)
		if code = strings.TrimSpace(code); code == "" || code == "---" {
			continue
		}
		if open > 0 {
			open += countOpenBrackets(code)
			continue
		}
		m := rowMarginPattern.FindStringSubmatch(l)
		r := &layoutRow{
			number:    i + 1,
			indent:    len(expandTabs(m[1], 2)),
			dashWidth: len(expandTabs(m[2], 2)),
			hasTab:    strings.Contains(m[0], "\t"),
			text:      strings.TrimRight(l[len(m[0]):], " \t"),
		}
		if code == "-" || r.indent > maxIndent || r.dashWidth > maxIndent {
			return nil
		}
		if r.isDashGlued = r.dashWidth == 1; r.isDashGlued {
			r.dashWidth = 2
		}
		begins := r.text
		if k := rowKeyPattern.FindStringSubmatch(r.text); k != nil {
			r.key, r.colon, r.value = strings.Trim(k[1], `"'`), k[2], k[3]
			begins = r.value
		}
		if strings.HasPrefix(begins, "[") || strings.HasPrefix(begins, "{") {
			open = max(countOpenBrackets(code), 0)
		}
		rows = append(rows, r)
	}
	if open > 0 {
		return nil
	}
	return rows
}

var quotedTextPattern = lazyregexp.New(`"(?:[^"\\]|\\.)*"|'[^']*'`)

// countOpenBrackets returns the number of opening brackets and braces in s minus the number of closing ones,
// ignoring quoted text.
func countOpenBrackets(s string) int {
	s = quotedTextPattern.ReplaceAllString(s, "")
	return strings.Count(s, "[") + strings.Count(s, "{") - strings.Count(s, "]") - strings.Count(s, "}")
}

// layoutBlock is the rows of one mapping, or of all entries of one list.
type layoutBlock struct {
	*schema
	parent   *layoutRow // nil at the top level
	rows     []*layoutRow
	seenKeys []string // the keys of the mapping, or of the list's last entry
	// dashless is set for a list in a form that needs no dash: a single entry, or text that continues over
	// several lines.
	dashless     bool
	arrangements map[int]arrangement // results of arrange, by the column of the parent's key
}

// assignBlocks assigns each row to a block and returns the top-level block. A row that fits no block is skipped
// together with the rows nested under it, because the ordinary reader already reports it.
func assignBlocks(rows []*layoutRow, top *schema) *layoutBlock {
	open := []*layoutBlock{{schema: top}}
	for i := 0; i < len(rows); i++ {
		r, later := rows[i], rows[i+1:]
		at := chooseBlock(open, r, later)
		if at < 0 {
			for _, b := range open {
				if b.isList && r.dashWidth > 0 && b.columnDistance(r) == 0 {
					b.seenKeys = nil // The skipped row starts a new entry, so the previous entry has ended.
				}
			}
			for i+1 < len(rows) && (rows[i+1].indent > r.indent || rows[i+1].indent == r.keyColumn() && rows[i+1].dashWidth > r.dashWidth) {
				i++
			}
			continue
		}
		open = open[:at+1]
		open[at].add(r, later)
		switch {
		case r.isPlainText:
		case r.valueWithoutComment() == "":
			r.child = &layoutBlock{schema: open[at].childSchema(r.key), parent: r}
			open = append(open, r.child)
		case strings.ContainsAny(r.value[:1], "|>"):
			for i+1 < len(rows) && rows[i+1].indent > r.keyColumn() {
				i++
			}
		}
	}
	return open[0]
}

// chooseBlock returns the index of the open block that r belongs to, or -1 if there is none. later holds the
// rows after r.
func chooseBlock(open []*layoutBlock, r *layoutRow, later []*layoutRow) int {
	if last := open[len(open)-1]; len(last.rows) == 0 && slices.Contains(last.keys, r.key) {
		return len(open) - 1 // The preceding key has no value yet, and r fits it.
	}
	best, least, fitting := -1, math.MaxInt, 0
	for i, b := range slices.Backward(open) {
		// A deeper block can hold r, and the next row continues that block.
		insideDeeperBlock := best >= 0 && len(later) > 0 && open[best].columnDistance(later[0]) == 0
		if b.columnDistance(r) == 0 && b.isDuplicateOrMisspelledKey(r) && !insideDeeperBlock {
			return -1
		}
		if penalty, fits := b.canHold(r, later); fits {
			if penalty == 0 {
				fitting++
			}
			if d := b.columnDistance(r) + penalty; d < least {
				best, least = i, d
			}
		}
	}
	if r.hasTab && fitting > 1 {
		return -1 // The choice would depend on the tab width.
	}
	return best
}

// isDuplicateOrMisspelledKey reports whether the ordinary reader has a better message for r, which is aligned with b. That
// is the case if r's key duplicates a key in b or is a misspelling of a key that b allows.
func (b *layoutBlock) isDuplicateOrMisspelledKey(r *layoutRow) bool {
	switch {
	case r.key == "" || !r.isWellFormedKey():
		return false
	case slices.Contains(b.seenKeys, r.key):
		return r.dashWidth == 0 && !slices.Contains(b.kindKeys, r.key)
	}
	keys := b.keys
	if b.entryKeys != nil && r.dashWidth == 0 {
		keys = b.entryKeys(b.seenKeys)
	}
	intended := cmp.Or(resolveSynonym(r.key, keys), closestWord(r.key, keys))
	return misplacedKeyAdvice[r.key] == "" && intended != "" && intended != r.key && (b.isList || !slices.Contains(b.seenKeys, intended))
}

// columnDistance returns the number of columns by which r is misaligned with b.
func (b *layoutBlock) columnDistance(r *layoutRow) int {
	switch {
	case len(b.rows) > 0:
		first, last := b.rows[0].keyColumn()-r.keyColumn(), b.rows[len(b.rows)-1].keyColumn()-r.keyColumn()
		return min(max(first, -first), max(last, -last))
	case b.parent == nil:
		return 0
	}
	return max(b.parent.keyColumn()+1-r.keyColumn(), 0)
}

// unlikelyPenalty outweighs any column distance, so a block with this penalty receives a row only if no other
// block can hold it.
const unlikelyPenalty = 4 * maxIndent

// canHold reports whether r may belong to b. penalty measures the evidence against it other than r's column.
func (b *layoutBlock) canHold(r *layoutRow, later []*layoutRow) (penalty int, ok bool) {
	if r.dashWidth > 0 && !b.isList && len(b.rows) > 0 && b.rows[0].dashWidth == 0 {
		penalty = 1
	}
	switch {
	case slices.Contains(b.keys, r.key):
		return penalty, b.isList || !slices.Contains(b.seenKeys, r.key)
	case b.allowsText && r.isWellFormedKey():
		return 0, false
	case b.allowsText && r.dashWidth == 0:
		return unlikelyPenalty / 2, r.keyColumn() > b.parent.keyColumn() && r.valueWithoutComment() == "" || b.columnDistance(r) == 0
	case b.allowsText:
		return 0, true
	case b.anyKey == nil || r.key == "":
		return 0, false
	case b.hasNameKeys:
		return b.canHoldName(r, later, penalty)
	}
	// Any word can be a parameter name, so only the column can decide here.
	if r.keyColumn() <= b.parent.keyColumn() || penalty > 0 || r.valueWithoutComment() == "" && (len(later) == 0 || later[0].key != "file") {
		penalty = unlikelyPenalty
	}
	return penalty, (r.keyColumn() >= b.parent.keyColumn()-2 || r.hasTab) &&
		(r.isWellFormedKey() || b.columnDistance(r) <= 2 && r.valueWithoutComment() != "" && !strings.Contains(r.value, "="))
}

// canHoldName implements canHold for blocks whose keys are node or group names. Any word can be a name, so the
// row's content decides.
func (b *layoutBlock) canHoldName(r *layoutRow, later []*layoutRow, penalty int) (int, bool) {
	value, next := r.valueWithoutComment(), &layoutRow{}
	if len(later) > 0 {
		next = later[0]
	}
	if value == "" && slices.Contains(b.anyKey.keys, next.key) && !slices.Contains(b.anyKey.keys, r.key) {
		return penalty, true
	}
	if misplacedKeyAdvice[r.key] != "" {
		penalty = unlikelyPenalty
	}
	if inner, braces := strings.CutPrefix(value, "{"); braces {
		key, _, _ := strings.Cut(inner, ":")
		return penalty, b.columnDistance(r) == 0 || inner == "}" || slices.Contains(b.anyKey.keys, strings.TrimSpace(key))
	}
	return penalty, value == "" && (r.isWellFormedKey() || r.dashWidth == 0) && (b.columnDistance(r) == 0 || next.indent <= r.indent)
}

// add appends r to b and, in a list, assigns r to an entry.
func (b *layoutBlock) add(r *layoutRow, later []*layoutRow) {
	r.block, r.isPlainText = b, b.allowsText && !slices.Contains(b.keys, r.key)
	if b.isList {
		if b.startsEntry(r, later) {
			r.entry, b.seenKeys = r, nil
		} else {
			r.entry = b.rows[len(b.rows)-1].entry
		}
	}
	b.rows = append(b.rows, r)
	if !r.isPlainText && b.anyKey == nil {
		b.seenKeys = append(b.seenKeys, r.key)
	}
}

// startsEntry reports whether r starts a new entry of the list b.
func (b *layoutBlock) startsEntry(r *layoutRow, later []*layoutRow) bool {
	isKindKey := func(key string) bool { return slices.Contains(b.kindKeys, key) }
	hasKindKey := slices.ContainsFunc(b.seenKeys, isKindKey)
	switch {
	case r.isPlainText || len(b.seenKeys) == 0 || slices.Contains(b.seenKeys, r.key):
		return true
	case isKindKey(r.key):
		return hasKindKey || r.dashWidth > 0
	case r.dashWidth == 0:
		return false
	}
	for _, l := range later { // The dash is correct if a later row of the same entry gives its kind.
		if l.dashWidth > 0 || l.indent != r.keyColumn() {
			break
		}
		if isKindKey(l.key) {
			return true
		}
	}
	return !hasKindKey
}

// offsets returns the columns at which r and its key should begin, relative to the column of its block.
func (r *layoutRow) offsets() (begin, key int) {
	if r.entry == nil || r.block.dashless {
		return 0, 0
	}
	if key = cmp.Or(r.entry.dashWidth, 2); r.entry != r {
		begin = key
	}
	return begin, key
}

// lacksDash reports whether r starts a list entry but has no dash.
func (r *layoutRow) lacksDash() bool { return r.entry == r && r.dashWidth == 0 && !r.block.dashless }

// hasStrayDash reports whether r has a dash but does not start a list entry.
func (r *layoutRow) hasStrayDash() bool { return r.entry != r && r.dashWidth > 0 }

// arrangement is a column for a block, and the total cost of that choice for the block and its nested blocks.
type arrangement struct{ column, cost int }

const (
	// misplacedRowCost is the cost of each row that must be reindented. All other costs only break ties.
	misplacedRowCost = 1000
	// maxCandidateColumns is the maximum number of columns that arrange tries for one block.
	maxCandidateColumns = 8
)

// bestArrangement returns the column for b that explains its rows with the fewest mistakes. parent is the column of the
// parent's key. A nil block has no cost.
func (b *layoutBlock) bestArrangement(parent int) arrangement {
	if b == nil || len(b.rows) == 0 {
		return arrangement{}
	}
	if a, known := b.arrangements[parent]; known {
		return a
	}
	if b.arrangements == nil {
		b.arrangements = map[int]arrangement{}
		b.dashless = b.isList && !slices.ContainsFunc(b.rows, func(r *layoutRow) bool {
			return r.dashWidth > 0 && !(r.isPlainText && r.isDashGlued) || !r.isPlainText && (r.entry != b.rows[0] || r.indent != b.rows[0].indent)
		})
	}
	moved := 0 // number of columns by which the parent moves
	if b.parent != nil {
		moved = parent - b.parent.keyColumn()
	}
	columns := []int{parent + 2}
	for _, r := range b.rows {
		begin, key := r.offsets()
		for _, c := range []int{r.indent - begin, r.indent - begin + moved, r.keyColumn() - key} {
			// YAML allows the dashes of a list to be in the same column as its key.
			beside := c == parent && b.isList && !b.dashless
			if c >= 0 && (c > parent || beside) && len(columns) < maxCandidateColumns && !slices.Contains(columns, c) {
				columns = append(columns, c)
			}
		}
	}
	best := arrangement{cost: math.MaxInt}
	for i, c := range columns {
		// The first candidate, an indent of two columns, is the most common and wins ties.
		if cost := b.costAt(c, moved) + 2*min(i, 1); cost < best.cost {
			best = arrangement{c, cost}
		}
	}
	b.arrangements[parent] = best
	return best
}

// costAt returns the cost of placing b at column when its parent moves by moved columns. Rows that move as far
// as their parent, or as far as the first row of their entry, were shifted by the same mistake and are not
// counted again.
func (b *layoutBlock) costAt(column, moved int) int {
	cost, shiftCost := 0, 0
	for _, r := range b.rows {
		begin, key := r.offsets()
		switch by := column + begin - r.indent; {
		case by == 0 || r.hasTab || r.lacksDash() || r.hasStrayDash():
		case by == moved || begin > 0 && by == column-r.entry.indent:
			shiftCost = 1
		default:
			cost += misplacedRowCost
		}
		cost += r.child.bestArrangement(column + key).cost
	}
	return cost + shiftCost
}

// assignIndents sets wantIndent on every row of b and its nested blocks. parent is the column of the parent's
// key, or -2 for the top level.
func (b *layoutBlock) assignIndents(parent int) {
	if b == nil {
		return
	}
	column := b.bestArrangement(parent).column
	for _, r := range b.rows {
		begin, key := r.offsets()
		r.wantIndent = column + begin
		r.child.assignIndents(column + key)
	}
}
