package config

import (
	"fmt"
	"slices"
	"strings"
)

// explain puts the causes in the place of a file's errors where those come of its layout: colons, dashes and
// indentation. It does so only if the mended text, as read reads it, is YAML and the file was not, or has lost an error
// and has none in a mended line. The errors of other lines are reported with the causes.
func (d *doc) explain(top *shape, read func(text string) *doc) {
	rows := scanRows(d.lines)
	readLayout(rows, top).place(-2)
	mended := slices.Clone(d.lines)
	var wrong []*row
	for _, r := range rows {
		if what, _ := r.fault(); what != "" {
			wrong, mended[r.number-1] = append(wrong, r), r.mended()
		}
	}
	if len(wrong) == 0 {
		return
	}
	then := read(strings.Join(mended, "\n"))
	inMended := func(g Diag) bool { return d.line(g.Line) != "" && mended[g.Line-1] != d.line(g.Line) }
	gone := func(g Diag) bool {
		return !slices.ContainsFunc(then.errs, func(o Diag) bool { return o.Line == g.Line && o.Text == g.Text })
	}
	if then.unparsed || !d.unparsed && (slices.ContainsFunc(then.errs, inMended) || !slices.ContainsFunc(d.errs, gone)) {
		return
	}
	then.errs = slices.DeleteFunc(then.errs, inMended)
	d.errs, d.more = nil, then.more
	for len(wrong) > 0 {
		wrong = wrong[d.failRows(wrong, mended):]
	}
	room := min(len(then.errs), maxErrors-len(d.errs))
	d.errs, d.more = append(d.errs, then.errs[:room]...), d.more+len(then.errs)-room
}

// failRows reports the first of some rows, together with those that follow it directly, and returns how many that are.
func (d *doc) failRows(rows []*row, mended []string) int {
	r := rows[0]
	n := 0
	for n < len(rows) && rows[n].number == r.number+n && d.mayShow(r.number+n, mended[r.number+n-1]) {
		n++
	}
	what, fix := r.fault()
	if n > 1 {
		fix += fmt.Sprintf(", and correct the following lines through line %d", r.number+n-1)
	}
	l := d.lines[r.number-1]
	g := d.diag(r.number, 1+len(l)-len(strings.TrimLeft(l, " \t")), what, fix)
	g.Right = mended[r.number-1:][:n]
	if n == 0 && !r.sound() {
		g.Source = "" // without its colon a secret is not recognized
	}
	d.record(g)
	return max(n, 1)
}

// mended is the row as it should be.
func (r *row) mended() string {
	begin, key := r.offsets()
	dash := ""
	if begin < key {
		dash = "-" + strings.Repeat(" ", key-1)
	}
	text := r.text
	if !r.plain && !r.sound() {
		text = strings.TrimSpace(r.key + ": " + r.value)
	}
	return strings.Repeat(" ", r.right) + dash + text
}

// fault says what is wrong with a row, and all that has to be done to it; "" for nothing.
func (r *row) fault() (what, fix string) {
	if r.in == nil || r.plain && r.in.dashless {
		return "", ""
	}
	var whats, fixes []string
	add := func(fix, format string, args ...any) {
		whats, fixes = append(whats, fmt.Sprintf(format, args...)), append(fixes, fix)
	}
	name := "'" + redactedClip(r.key) + "'"
	if r.plain {
		name = "this line"
	}
	switch sign := strings.TrimSpace(r.colon); {
	case r.plain || r.sound():
	case sign == ":":
		add(writeAdvice(r.key, r.bare()), "a space is missing after the colon of %s", name)
	default:
		add(writeAdvice(r.key, r.bare()), "a colon is missing after %s", name)
	}
	switch {
	case r.lacksDash():
		add("write '- ' before it", "%s starts an entry of %s, but has no dash", name, r.in.name())
	case r.strayDash():
		add("remove the dash", "%s has a dash, but does not start a list entry: it belongs %s", name, r.home())
	case r.glued:
		add("write '- ' before it", "a space is missing after the dash")
	}
	begin := fmt.Sprintf("indent the line by %d spaces", r.right)
	if r.right == 0 {
		begin = "do not indent the line"
	}
	switch {
	case r.tab:
		add(begin, "a tab is used for indentation, which YAML forbids")
	case r.indent > r.right:
		add(begin, "%s belongs %s, but is indented too far", name, r.home())
	case r.indent < r.right:
		add(begin, "%s belongs %s, but is not indented far enough", name, r.home())
	}
	if len(whats) == 0 {
		return "", ""
	}
	return whats[0], strings.Join(fixes, ", and ")
}

// home says where a row belongs.
func (r *row) home() string {
	switch {
	case r.in.parent == nil:
		return "at the top level"
	case r.entry != nil && r.entry != r:
		return fmt.Sprintf("to the entry '%s' on line %d", r.entry.key, r.entry.number)
	}
	return fmt.Sprintf("under %s on line %d", r.in.name(), r.in.parent.number)
}

func (b *block) name() string { return "'" + redactedClip(b.parent.key) + "'" }
