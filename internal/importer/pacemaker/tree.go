package pacemaker

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/plaintext"
)

// elem is an element of the CIB. All three input formats are parsed into a tree of elements, so that they are
// interpreted in the same way.
type elem struct {
	name     string
	line     int
	attrs    pairs
	children []*elem

	parent          *elem
	read, discarded bool // see usage.go
}

// nameValue is an attribute or an nvpair.
type nameValue struct {
	name, value string
	line        int
	usage       *usage // set by track
}

// pairs is a list of settings in source order.
type pairs []nameValue

// get returns the first non-empty value of the first of names that has one, or "". It does not mark the value
// as used; see take.
func (p pairs) get(names ...string) string {
	for _, n := range names {
		for _, x := range p {
			if x.name == n && x.value != "" {
				return x.value
			}
		}
	}
	return ""
}

func (e *elem) get(name string) string { return e.attrs.get(name) }

func (e *elem) take(name string) string { return e.attrs.take(name) }

// hasChild reports whether e has a direct child with the given name.
func (e *elem) hasChild(name string) bool {
	return slices.ContainsFunc(e.children, func(k *elem) bool { return k.name == name })
}

// hasConstraintsSection reports whether the tree contains a constraint or a section that would hold
// constraints, as a complete configuration does.
func (e *elem) hasConstraintsSection() bool {
	return slices.Contains([]string{"configuration", "constraints", "rsc_location", "rsc_colocation", "rsc_order"}, e.name) ||
		slices.ContainsFunc(e.children, (*elem).hasConstraintsSection)
}

// addChild appends a child element with the given attributes (see addAttrs), and returns it.
func (e *elem) addChild(line int, name string, attrs ...string) *elem {
	k := &elem{name: name, line: line}
	k.addAttrs(line, attrs...)
	e.children = append(e.children, k)
	return k
}

// addAttrs adds attributes, given as alternating names and values. It skips those with an empty value.
func (e *elem) addAttrs(line int, attrs ...string) {
	for i := 0; i+1 < len(attrs); i += 2 {
		if attrs[i+1] != "" {
			e.attrs = append(e.attrs, nameValue{name: attrs[i], value: attrs[i+1], line: line})
		}
	}
}

// addBlock appends a child element named block that has an nvpair for each setting in list, and returns it.
func (e *elem) addBlock(line int, block string, list pairs) *elem {
	b := e.addChild(line, block)
	for _, p := range list {
		b.addChild(p.line, "nvpair", "name", p.name, "value", p.value)
	}
	return b
}

// parseXML parses a CIB in XML. It ignores the status section and any text around the XML.
func parseXML(text string) (*elem, *plaintext.Error) {
	const whole = "import the complete output of 'cibadmin -Q'"
	if i := strings.Index(text, "<"); i > 0 {
		text = strings.Repeat("\n", strings.Count(text[:i], "\n")) + text[i:] // skip a tool's messages, but keep the line numbers
	}
	d := xml.NewDecoder(strings.NewReader(text))
	d.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil } // the text is UTF-8 already
	root := &elem{}
	stack, n, statusDepth := []*elem{root}, 0, 0
	for {
		line, _ := d.InputPos()
		t, err := d.Token()
		if errors.Is(err, io.EOF) {
			return root, nil
		}
		if err != nil {
			var s *xml.SyntaxError
			if errors.As(err, &s) {
				return nil, &plaintext.Error{Line: s.Line, Text: "the input is not valid XML: " + convert.PrintableN(s.Msg, 200),
					Fix: whole}
			}
			return nil, &plaintext.Error{Line: line, Text: "the input is not valid XML", Fix: whole}
		}
		switch t := t.(type) {
		case xml.StartElement:
			isStatus := statusDepth > 0 || t.Name.Local == "status"
			if isStatus {
				statusDepth++
			} else {
				n++
			}
			if n > maxElems || len(stack)+statusDepth > maxTreeDepth {
				return nil, &plaintext.Error{Line: line, Fix: whole + " (docs/reference/limits.md)",
					Text: fmt.Sprintf("the XML has more than %d elements, or is nested more than %d levels deep", maxElems, maxTreeDepth)}
			}
			if isStatus {
				continue
			}
			e := stack[len(stack)-1].addChild(line, t.Name.Local)
			for _, a := range t.Attr {
				e.addAttrs(line, a.Name.Local, a.Value)
			}
			stack = append(stack, e)
		case xml.EndElement:
			if statusDepth > 0 {
				statusDepth--
			} else {
				stack = stack[:len(stack)-1]
			}
		}
	}
}
