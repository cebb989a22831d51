package config

import (
	"reflect"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/picket-ha/picket/consensus/lazyregexp"
)

// marginPattern matches the margin of a line: its indentation and any list dashes.
var marginPattern = lazyregexp.New(`^[ \t]*(?:-[ \t]+)*`)

// expandIndentTabs replaces tabs in the margin, which YAML forbids, with the spaces that an editor would
// display. It tries tab widths of 2, 4 and 8, and uses validate to parse each result.
//
// The tabs are expanded if all widths that produce a valid file produce the same value. If no width produces a
// valid file but all that parse give the same structure, that structure is used, so that the file's real errors
// are reported. Otherwise text is returned unchanged, and checkLines rejects the tabs.
func (d *document) expandIndentTabs(text string, validate func(string) (any, error)) string {
	first := slices.IndexFunc(d.lines, func(l string) bool {
		return strings.Contains(l, "\t") && strings.Contains(marginPattern.FindString(l), "\t") && strings.TrimSpace(l) != ""
	})
	if first < 0 {
		return text
	}
	byOutline, chosen := map[string][]string{}, []string(nil)
	var chosenValue any
	for _, width := range []int{2, 4, 8} {
		try := &document{file: d.file, wasInUse: d.wasInUse, lines: slices.Clone(d.lines)}
		for i, l := range d.lines {
			if strings.Contains(l, "\t") {
				m := marginPattern.FindString(l)
				try.lines[i] = expandTabs(m, width) + l[len(m):]
			}
		}
		whole := strings.Join(try.lines, "\n")
		if width == 2 || !d.isTooLargeToReread() {
			root := try.parseTree(whole)
			if g := try.oversized; g != nil && width == 2 { // Wider tabs cannot make the file smaller.
				d.oversized = g
				d.recordError(*g)
				return text
			}
			if d.tokenCount = try.tokenCount; len(try.errs) > 0 {
				continue
			}
			byOutline[outlineTree(root)] = try.lines
		}
		if v, err := validate(whole); err == nil {
			if chosen != nil && !reflect.DeepEqual(v, chosenValue) {
				return text
			}
			if chosen == nil {
				chosen, chosenValue = try.lines, v
			}
		}
	}
	if chosen == nil && len(byOutline) == 1 && !d.isTooLargeToReread() {
		for _, lines := range byOutline {
			chosen = lines
		}
	}
	if chosen == nil {
		return text
	}
	d.warns = append(d.warns,
		d.newDiag(first+1, 1, "this line is indented with tabs, which YAML forbids; they were read as spaces", ""))
	d.lines = chosen
	return strings.Join(chosen, "\n")
}

// expandTabs replaces each tab in s with spaces up to the next column that is a multiple of width.
func expandTabs(s string, width int) string {
	var b strings.Builder
	for _, r := range s {
		if r != '\t' {
			b.WriteRune(r)
			continue
		}
		b.WriteString(strings.Repeat(" ", width-b.Len()%width))
	}
	return b.String()
}

// outlineTree renders the content of a syntax tree without positions, so that two trees can be compared. The
// recursion is safe because checkTokens has limited the depth.
func outlineTree(n ast.Node) string {
	var b strings.Builder
	pair := func(v *ast.MappingValueNode) { b.WriteString(outlineTree(v.Key) + ": " + outlineTree(v.Value) + ", ") }
	switch v := n.(type) {
	case nil:
	case *ast.MappingNode:
		b.WriteString("{")
		for _, x := range v.Values {
			pair(x)
		}
		b.WriteString("}")
	case *ast.MappingValueNode:
		b.WriteString("{")
		pair(v)
		b.WriteString("}")
	case *ast.SequenceNode:
		b.WriteString("[")
		for _, x := range v.Values {
			b.WriteString(outlineTree(x) + ", ")
		}
		b.WriteString("]")
	default:
		s, _ := scalarText(n)
		b.WriteString(s)
	}
	return b.String()
}
