package config

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"go.yaml.in/yaml/v4"
	"golang.org/x/text/unicode/norm"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/plaintext"
)

// This file reads the stored revisions and the node.yaml that a released version accepted although they are not valid
// YAML. They are stored data, so they must keep their meaning. No new file reaches this code.

// isStored reports whether picket may have accepted this text before, so that it must keep its meaning.
func (d *document) isStored() bool {
	isNew := func(l string) bool { return l != "" && !d.storedLines[strings.TrimSpace(l)] }
	return d.wasInUse || d.storedLines != nil && !slices.ContainsFunc(d.lines, isNew)
}

// loadLeniently returns the root of the first document, as the parser of the released versions reads it. That parser is
// recursive and quadratic, which is harmless only because those versions limited what they stored.
func (d *document) loadLeniently(text string) *yaml.Node {
	file, err := parser.ParseBytes([]byte(text), 0, parser.AllowDuplicateMapKey())
	if err != nil {
		d.failAt(0, 0, "", "not valid YAML")
		return nil
	}
	for _, doc := range file.Docs {
		if doc.Body != nil {
			return convertTree(doc.Body)
		}
	}
	return nil
}

func convertTree(from ast.Node) *yaml.Node {
	t := from.GetToken()
	n := &yaml.Node{Kind: yaml.ScalarNode, Value: t.Value, Line: t.Position.Line, Column: t.Position.Column}
	switch v := from.(type) {
	case *ast.MappingKeyNode:
		return convertTree(v.Value)
	case *ast.NullNode:
		n.Tag = "!!null"
	case *ast.LiteralNode:
		n.Value, n.Style = v.Value.Value, yaml.LiteralStyle
	case *ast.SequenceNode:
		n.Kind = yaml.SequenceNode
		for _, item := range v.Values {
			n.Content = append(n.Content, convertTree(item))
		}
	case ast.MapNode:
		n.Kind = yaml.MappingNode
		if m, ok := v.(*ast.MappingNode); ok && m.IsFlowStyle {
			n.Style = yaml.FlowStyle
		}
		for pairs := v.MapRange(); pairs.Next(); {
			n.Content = append(n.Content, convertTree(pairs.Key()), convertTree(pairs.Value()))
		}
	}
	return n
}

var (
	codeFencePattern = lazyregexp.New("(?m)^\\s*```.*$")
	wideColonPattern = lazyregexp.New(`((?m:^[\s-]*|[{,]\s*)[a-z_]+)\x{ff1a}`) // Such a colon needs no space after it.
	marginPattern    = lazyregexp.New(`(?m)^[ \t]*(?:-[ \t]+)*`)
)

// readNodeInUse reads a node.yaml that [ParseNode] refuses, because an upgrade must not keep the daemon from starting.
// All of its values are ASCII, so the text has only one meaning.
func readNodeInUse(path string, data []byte) (Node, bool) {
	text := strings.Map(toASCII, norm.NFKC.String(wideColonPattern.ReplaceAllString(plaintext.Decode(data), "$1: ")))
	text = codeFencePattern.ReplaceAllString(text, "")
	for _, width := range []int{2, 4, 8} {
		expanded := marginPattern.ReplaceAllStringFunc(text, func(margin string) string { return expandTabs(margin, width) })
		if n, d := readNode(&document{file: path, wasInUse: true, isLenient: true}, []byte(expanded)); len(d.errs) == 0 {
			return n, true
		}
	}
	return Node{}, false
}

// toASCII returns the character that r stands for, or -1 if it stands for nothing.
func toASCII(r rune) rune {
	switch {
	case r == 0, r == '\x1a', unicode.Is(unicode.Cf, r): // NUL is half of a character in UTF-16, and DOS ended files with Ctrl-Z.
		return -1
	case r == '\r':
		return '\n'
	case r <= unicode.MaxASCII:
		return r
	case strings.ContainsRune("‘’‚‛′", r):
		return '\''
	case unicode.Is(unicode.Quotation_Mark, r):
		return '"'
	case unicode.Is(unicode.Dash, r):
		return '-'
	}
	return cmp.Or(map[rune]rune{'∕': '/', '⁄': '/', '∶': ':', '、': ',', '。': '.'}[r], r)
}

// expandTabs replaces each tab in s with spaces up to the next column that is a multiple of width.
func expandTabs(s string, width int) string {
	for {
		before, after, found := strings.Cut(s, "\t")
		if !found {
			return s
		}
		s = before + strings.Repeat(" ", width-len(before)%width) + after
	}
}
