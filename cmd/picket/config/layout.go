package config

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strings"
)

// A YAML parser stumbles where a slip has consequences, often lines later. The keys of picket's files say by themselves
// where they belong, so a refused file is read once more, by its keys, and its columns only decide between places that
// have the same key. layout_advice.go tells what differs.

// layoutRow is a line that holds a key, or an entry of a list.
type layoutRow struct {
	number int
	// indent counts the blanks before it, and width the columns of its dash with the blanks after that: 0 without a dash.
	indent, dashWidth   int
	hasTab, isDashGlued bool // a tab is in its margin; no blank follows its dash
	// text is all that follows the margin. key and value are its parts, where it may be a key, and colon is what
	// stands between them. value includes a comment.
	text, key, colon, value string

	// What it turned out to be.
	block       *layoutBlock
	entry       *layoutRow   // the first row of its entry, in a list
	isPlainText bool         // it is an entry of plain text
	child       *layoutBlock // what follows it, if it has no value
	wantIndent  int          // the indentation that it should have
}

// keyColumn is where its key begins.
func (r *layoutRow) keyColumn() int { return r.indent + r.dashWidth }

// valueWithoutComment is the value without a comment.
func (r *layoutRow) valueWithoutComment() string {
	v, _ := splitComment(r.value)
	return strings.TrimSpace(v)
}

// isWellFormedKey reports whether it is a key as YAML wants it.
func (r *layoutRow) isWellFormedKey() bool {
	colon := strings.TrimLeft(r.colon, " \t")
	return strings.HasPrefix(colon, ":") && (len(colon) > 1 || r.value == "")
}

var (
	rowMarginPattern = regexp.MustCompile(`^([ \t]*)(-[ \t]*)?`)
	rowKeyPattern    = regexp.MustCompile(`^(["']?\w[\w.-]*["']?)([ \t]*[:=;][ \t]*|[ \t]+|$)(.*)$`)
)

// scanRows splits the lines that say something. It returns nothing for a text that is not made of such rows.
func scanRows(lines []string) (rows []*layoutRow) {
	open := 0 // brackets of an earlier line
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

var quotedTextPattern = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'[^']*'`)

// countOpenBrackets is how many more brackets a text opens than it closes.
func countOpenBrackets(s string) int {
	s = quotedTextPattern.ReplaceAllString(s, "")
	return strings.Count(s, "[") + strings.Count(s, "{") - strings.Count(s, "]") - strings.Count(s, "}")
}

// layoutBlock is a mapping, or a list with the keys of all its entries.
type layoutBlock struct {
	*schema
	parent   *layoutRow // nil for the file as a whole
	rows     []*layoutRow
	seenKeys []string // the keys of the mapping, or of the newest entry
	// dashless says that it is a list in a form that needs no dash: one entry, or text that goes on over lines.
	dashless     bool
	arrangements map[int]arrangement // by the column of its parent's key
}

// assignBlocks finds the block of each row. A row that fits nowhere is left out, with what stands below it: the
// reader has a message for it.
func assignBlocks(rows []*layoutRow, top *schema) *layoutBlock {
	open := []*layoutBlock{{schema: top}}
	for i := 0; i < len(rows); i++ {
		r, later := rows[i], rows[i+1:]
		at := chooseBlock(open, r, later)
		if at < 0 {
			for _, b := range open {
				if b.isList && r.dashWidth > 0 && b.columnDistance(r) == 0 {
					b.seenKeys = nil // the entry above it has ended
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

// chooseBlock returns which of the open blocks a row belongs to, or -1.
func chooseBlock(open []*layoutBlock, r *layoutRow, later []*layoutRow) int {
	if last := open[len(open)-1]; len(last.rows) == 0 && slices.Contains(last.keys, r.key) {
		return len(open) - 1 // the key above it waits for its value
	}
	best, least, fitting := -1, math.MaxInt, 0
	for i, b := range slices.Backward(open) {
		insideDeeperBlock := best >= 0 && len(later) > 0 && open[best].columnDistance(later[0]) == 0 // of a deeper block that takes it
		if b.columnDistance(r) == 0 && b.defersToReader(r) && !insideDeeperBlock {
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
		return -1 // how wide the tab is would decide
	}
	return best
}

// defersToReader reports whether the reader has the better message for a row in the column of this block: its key is there
// already, or is a slip for one that may be.
func (b *layoutBlock) defersToReader(r *layoutRow) bool {
	switch {
	case r.key == "" || !r.isWellFormedKey():
		return false
	case slices.Contains(b.seenKeys, r.key):
		return r.dashWidth == 0 && !slices.Contains(b.kindKeys, r.key)
	}
	intended := cmp.Or(resolveSynonym(r.key, b.keys), closestWord(r.key, b.keys))
	return misplacedKeyAdvice[r.key] == "" && intended != "" && intended != r.key && (b.isList || !slices.Contains(b.seenKeys, intended))
}

// columnDistance is by how many columns a row misses a block.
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

// unlikelyPenalty outweighs any distance: a block takes such a row only if no other one does.
const unlikelyPenalty = 4 * maxIndent

// canHold reports whether a row may belong to a block, and how much speaks against it apart from its column.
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
	// Any word may be a parameter, so here the column has to say it.
	if r.keyColumn() <= b.parent.keyColumn() || penalty > 0 || r.valueWithoutComment() == "" && (len(later) == 0 || later[0].key != "file") {
		penalty = unlikelyPenalty
	}
	return penalty, (r.keyColumn() >= b.parent.keyColumn()-2 || r.hasTab) &&
		(r.isWellFormedKey() || b.columnDistance(r) <= 2 && r.valueWithoutComment() != "" && !strings.Contains(r.value, "="))
}

// canHoldName is fits for the names of nodes and groups. Any word may be one, so what it holds has to say it.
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

// add makes a row part of a block.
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

// startsEntry reports whether a row begins an entry of a list.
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
	for _, l := range later { // the dash is right if the entry says further down what it is
		if l.dashWidth > 0 || l.indent != r.keyColumn() {
			break
		}
		if isKindKey(l.key) {
			return true
		}
	}
	return !hasKindKey
}

// offsets say how far behind the column of its block a row begins, and its key.
func (r *layoutRow) offsets() (begin, key int) {
	if r.entry == nil || r.block.dashless {
		return 0, 0
	}
	if key = cmp.Or(r.entry.dashWidth, 2); r.entry != r {
		begin = key
	}
	return begin, key
}

// lacksDash and hasStrayDash report what is wrong with a row's dash.
func (r *layoutRow) lacksDash() bool    { return r.entry == r && r.dashWidth == 0 && !r.block.dashless }
func (r *layoutRow) hasStrayDash() bool { return r.entry != r && r.dashWidth > 0 }

// arrangement is a column for a block, and what speaks against it there and below.
type arrangement struct{ column, cost int }

const (
	// misplacedRowCost is that of a row that has to move. All other costs only break ties.
	misplacedRowCost = 1000
	// maxCandidateColumns bounds how many of the columns that its rows have are tried for a block.
	maxCandidateColumns = 8
)

// arrange finds the column of a block, right of its parent's key, that takes the fewest slips to explain.
func (b *layoutBlock) arrange(parent int) arrangement {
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
	moved := 0 // its parent, by so many columns
	if b.parent != nil {
		moved = parent - b.parent.keyColumn()
	}
	columns := []int{parent + 2}
	for _, r := range b.rows {
		begin, key := r.offsets()
		for _, c := range []int{r.indent - begin, r.indent - begin + moved, r.keyColumn() - key} {
			beside := c == parent && b.isList && !b.dashless // YAML lets dashes stand in the column of their key
			if c >= 0 && (c > parent || beside) && len(columns) < maxCandidateColumns && !slices.Contains(columns, c) {
				columns = append(columns, c)
			}
		}
	}
	best := arrangement{cost: math.MaxInt}
	for i, c := range columns {
		if cost := b.costAt(c, moved) + 2*min(i, 1); cost < best.cost { // a step of two columns is the usual one
			best = arrangement{c, cost}
		}
	}
	b.arrangements[parent] = best
	return best
}

// costAt is the cost of a block in a column. Rows that move as far as their parent, or the beginning of their entry,
// were shifted with that in one slip.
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
		cost += r.child.arrange(column + key).cost
	}
	return cost + shiftCost
}

// assignIndents gives each row the indentation that it should have.
func (b *layoutBlock) assignIndents(parent int) {
	if b == nil {
		return
	}
	column := b.arrange(parent).column
	for _, r := range b.rows {
		begin, key := r.offsets()
		r.wantIndent = column + begin
		r.child.assignIndents(column + key)
	}
}
