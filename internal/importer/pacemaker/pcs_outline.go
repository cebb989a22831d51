package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// row is a line of pcs output, together with the lines that are indented below it.
type row struct {
	text     string
	line     int
	indent   int
	children []*row

	joined    *strings.Builder // holds text once a wrapped line has been appended
	isInValue bool             // text is known to match openValue
}

// parseOutline arranges lines into a tree of rows by their indentation, and returns the root.
func parseOutline(lines []string) *row {
	root := &row{indent: -1}
	stack := []*row{root}
	for i, l := range lines {
		l = strings.ReplaceAll(l, "\t", "        ")
		t := strings.TrimSpace(l)
		if t == "" || stack[len(stack)-1].joinWrapped(t) {
			continue
		}
		r := &row{text: t, line: i + 1, indent: len(l) - len(strings.TrimLeft(l, " "))}
		for stack[len(stack)-1].indent >= r.indent {
			stack = stack[:len(stack)-1]
		}
		p := stack[len(stack)-1]
		p.children = append(p.children, r)
		stack = append(stack, r)
	}
	root.restoreNesting()
	return root
}

var (
	// openAgent matches a resource line that ends inside its parentheses, and restOfAgent matches a line that
	// may continue it.
	openAgent   = lazyregexp.New(`^Resource: \S+ \([^)]*$`)
	restOfAgent = lazyregexp.New(`^[^(]*\)$`)
	// openValue matches a line that ends with a hyphen inside a value, and restOfValue matches a line that does
	// not begin with NAME=.
	openValue   = lazyregexp.New(`=\S*\w-$`)
	restOfValue = lazyregexp.New(`^\w[^\s=]*(\s|$)`)
	// restOfOpenValue matches a line that continues a value and leaves it open.
	restOfOpenValue = lazyregexp.New(`^\S*\w-$`)
	labelled        = lazyregexp.New(`^[\w -]+:(\s|$)`)
)

// joinWrapped appends next to the row if it is the wrapped remainder of the row, and reports whether it did.
// pcs wraps lines at spaces and after hyphens, and a terminal wraps them anywhere.
func (r *row) joinWrapped(next string) bool {
	agent := strings.HasSuffix(next, ")") && openAgent.MatchString(r.text) && restOfAgent.MatchString(next)
	if !agent && (!r.endsInsideValue() || !restOfValue.MatchString(next) || labelled.MatchString(next)) {
		return false
	}
	if strings.HasPrefix(next, "provider=") || strings.HasPrefix(next, "type=") {
		next = " " + next
	}
	if r.joined == nil {
		r.joined = &strings.Builder{}
		r.joined.WriteString(r.text)
	}
	r.joined.WriteString(next)
	r.text, r.isInValue = r.joined.String(), !agent && restOfOpenValue.MatchString(next)
	return true
}

// endsInsideValue reports whether the row matches openValue. It examines only the last word, and only once.
func (r *row) endsInsideValue() bool {
	return r.isInValue || strings.HasSuffix(r.text, "-") && openValue.MatchString(r.text[strings.LastIndexByte(r.text, ' ')+1:])
}

// restoreNesting repairs the tree if a web page has removed the indentation. Attributes and operations are
// moved under the preceding resource, and resources that follow an empty group or clone are moved into it.
func (r *row) restoreNesting() {
	var out []*row
	var last, holder *row
	for _, k := range r.children {
		k.restoreNesting()
		label, _ := k.splitLabel()
		describes := slices.Contains([]string{"attributes", "meta attrs", "meta attributes", "operations", "utilization"}, label)
		switch {
		case describes && last != nil:
			last.children = append(last.children, k)
			continue
		case label == "resource" && strings.Contains(k.text, "(class=") && holder != nil:
			holder.children = append(holder.children, k)
			last = k
			if name, _ := holder.splitLabel(); name != "group" {
				holder = nil
			}
			continue
		case pcsResourceKinds[label] == "":
			last, holder = nil, nil
		default:
			last, holder = k, nil
			if label != "resource" && label != "bundle" && !slices.ContainsFunc(k.children, func(m *row) bool {
				l, _ := m.splitLabel()
				return pcsResourceKinds[l] != ""
			}) {
				holder = k
			}
		}
		out = append(out, k)
	}
	r.children = out
}

// splitLabel splits a row of the form 'Label: rest', and returns the label in lower case. The label is "" if
// the row has no colon.
func (r *row) splitLabel() (label, rest string) {
	label, rest, ok := strings.Cut(r.text, ":")
	if !ok {
		return "", r.text
	}
	return strings.ToLower(strings.TrimSpace(label)), strings.TrimSpace(rest)
}

// fullText returns the text of the row and all of its descendants, which rejoins a line that was wrapped.
func (r *row) fullText() string {
	parts := []string{r.text}
	for _, k := range r.children {
		parts = append(parts, k.fullText())
	}
	return strings.Join(parts, " ")
}
