package config

import (
	"slices"

	"github.com/goccy/go-yaml/ast"
)

// mappingPairs returns the key-value pairs of n, or nil if n is not a mapping.
func mappingPairs(n ast.Node) []*ast.MappingValueNode {
	switch m := n.(type) {
	case *ast.MappingNode:
		return m.Values
	case *ast.MappingValueNode:
		return []*ast.MappingValueNode{m}
	}
	return nil
}

// mappingKeys returns the keys of the mapping n that are plain text.
func mappingKeys(n ast.Node) (out []string) {
	for _, v := range mappingPairs(n) {
		if s, ok := scalarText(v.Key); ok {
			out = append(out, s)
		}
	}
	return out
}

// isTextOrTextList reports whether n is a non-null scalar or a non-empty list that contains only such scalars,
// at any depth.
func isTextOrTextList(n ast.Node) bool {
	if s, ok := n.(*ast.SequenceNode); ok {
		return len(s.Values) > 0 && !slices.ContainsFunc(s.Values, func(v ast.Node) bool { return !isTextOrTextList(v) })
	}
	_, ok := scalarText(n)
	return ok && !isNull(n)
}

// isFlowMapping reports whether n is a mapping written in braces.
func isFlowMapping(n ast.Node) bool {
	m, ok := n.(*ast.MappingNode)
	return ok && m.IsFlowStyle
}
