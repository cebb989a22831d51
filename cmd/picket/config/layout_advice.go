package config

import (
	"fmt"
	"slices"
	"strings"
)

// replaceWithLayoutErrors replaces errors that result from missing colons, dashes or wrong indentation with errors
// that name the cause. It corrects the layout and parses the result with read. The errors are replaced only if
// the corrected text is valid YAML and either the original was not, or at least one error has disappeared and
// no corrected line has an error. Errors on other lines are reported along with the causes.
func (d *document) replaceWithLayoutErrors(top *schema, read func(text string) *document) {
	if d.isUnfinished || d.isTooLargeToReread() {
		return
	}
	rows := scanRows(d.lines)
	assignBlocks(rows, top).assignIndents(-2)
	corrected := slices.Clone(d.lines)
	var wrong []*layoutRow
	for _, r := range rows {
		if problem, _ := r.describeFault(); problem != "" {
			wrong, corrected[r.number-1] = append(wrong, r), r.correctedLine()
		}
	}
	if len(wrong) == 0 {
		return
	}
	reread := read(strings.Join(corrected, "\n"))
	inCorrectedLine := func(g Diag) bool { return d.line(g.Line) != "" && corrected[g.Line-1] != d.line(g.Line) }
	isResolved := func(g Diag) bool {
		return !slices.ContainsFunc(reread.errs, func(o Diag) bool { return o.Line == g.Line && o.Text == g.Text })
	}
	if reread.parseFailed || !d.parseFailed && (slices.ContainsFunc(reread.errs, inCorrectedLine) || !slices.ContainsFunc(d.errs, isResolved)) {
		return
	}
	reread.errs = slices.DeleteFunc(reread.errs, inCorrectedLine)
	d.errs, d.omittedErrs = nil, reread.omittedErrs
	for len(wrong) > 0 {
		wrong = wrong[d.failConsecutiveRows(wrong, corrected):]
	}
	keep := min(len(reread.errs), maxErrors-len(d.errs))
	d.errs, d.omittedErrs = append(d.errs, reread.errs[:keep]...), d.omittedErrs+len(reread.errs)-keep
}

// failConsecutiveRows records one error for rows[0] and the rows on the lines directly after it, and offers
// their corrected lines. It returns the number of rows covered, which is at least 1.
func (d *document) failConsecutiveRows(rows []*layoutRow, corrected []string) int {
	r := rows[0]
	n := 0
	for n < len(rows) && rows[n].number == r.number+n && d.canDisplayLine(r.number+n, corrected[r.number+n-1]) {
		n++
	}
	problem, fix := r.describeFault()
	if n > 1 {
		fix += fmt.Sprintf(", and correct the following lines through line %d", r.number+n-1)
	}
	l := d.lines[r.number-1]
	g := d.newDiag(r.number, 1+len(l)-len(strings.TrimLeft(l, " \t")), problem, fix)
	g.Right = corrected[r.number-1:][:n]
	if n == 0 && !r.isWellFormedKey() {
		g.Source = "" // A secret is not recognized without its colon, so the line cannot be shown safely.
	}
	d.recordError(g)
	return max(n, 1)
}

// correctedLine returns r with the correct indentation, dash and colon.
func (r *layoutRow) correctedLine() string {
	begin, key := r.offsets()
	dash := ""
	if begin < key {
		dash = "-" + strings.Repeat(" ", key-1)
	}
	text := r.text
	if !r.isPlainText && !r.isWellFormedKey() {
		text = strings.TrimSpace(r.key + ": " + r.value)
	}
	return strings.Repeat(" ", r.wantIndent) + dash + text
}

// describeFault returns the first problem with r and the steps that fix all of its problems. Both are empty if
// r is correct.
func (r *layoutRow) describeFault() (problem, fix string) {
	if r.block == nil || r.isPlainText && r.block.dashless {
		return "", ""
	}
	var problems, fixes []string
	add := func(fix, format string, args ...any) {
		problems, fixes = append(problems, fmt.Sprintf(format, args...)), append(fixes, fix)
	}
	name := "'" + redactAndClip(r.key) + "'"
	if r.isPlainText {
		name = "this line"
	}
	switch sign := strings.TrimSpace(r.colon); {
	case r.isPlainText || r.isWellFormedKey():
	case sign == ":":
		add(adviceToWrite(r.key, r.valueWithoutComment()), "a space is missing after the colon of %s", name)
	default:
		add(adviceToWrite(r.key, r.valueWithoutComment()), "a colon is missing after %s", name)
	}
	switch {
	case r.lacksDash():
		add("write '- ' before it", "%s starts an entry of %s, but has no dash", name, r.block.quotedName())
	case r.hasStrayDash():
		add("remove the dash", "%s has a dash, but does not start a list entry: it belongs %s", name, r.describeLocation())
	case r.isDashGlued:
		add("write '- ' before it", "a space is missing after the dash")
	}
	indentFix := fmt.Sprintf("indent the line by %d spaces", r.wantIndent)
	if r.wantIndent == 0 {
		indentFix = "do not indent the line"
	}
	switch {
	case r.hasTab:
		add(indentFix, "a tab is used for indentation, which YAML forbids")
	case r.indent > r.wantIndent:
		add(indentFix, "%s belongs %s, but is indented too far", name, r.describeLocation())
	case r.indent < r.wantIndent:
		add(indentFix, "%s belongs %s, but is not indented far enough", name, r.describeLocation())
	}
	if len(problems) == 0 {
		return "", ""
	}
	return problems[0], strings.Join(fixes, ", and ")
}

// describeLocation returns a phrase that says where r belongs, such as "at the top level".
func (r *layoutRow) describeLocation() string {
	switch {
	case r.block.parent == nil:
		return "at the top level"
	case r.entry != nil && r.entry != r:
		return fmt.Sprintf("to the entry '%s' on line %d", r.entry.key, r.entry.number)
	}
	return fmt.Sprintf("under %s on line %d", r.block.quotedName(), r.block.parent.number)
}

func (b *layoutBlock) quotedName() string { return "'" + redactAndClip(b.parent.key) + "'" }
