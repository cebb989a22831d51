package config

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

func isMapping(n *yaml.Node) bool { return n != nil && n.Kind == yaml.MappingNode }

func isList(n *yaml.Node) bool { return n != nil && n.Kind == yaml.SequenceNode }

func isScalar(n *yaml.Node) bool { return n != nil && n.Kind == yaml.ScalarNode }

func isNull(n *yaml.Node) bool { return n == nil || n.Tag == "!!null" }

// isTextBlock reports whether n is a scalar that starts with | or >.
func isTextBlock(n *yaml.Node) bool {
	return isScalar(n) && n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0
}

// isFlowMapping reports whether n is a mapping written in braces.
func isFlowMapping(n *yaml.Node) bool { return isMapping(n) && n.Style&yaml.FlowStyle != 0 }

// scalarText returns the text of a scalar exactly as written, regardless of its YAML type. It reports whether n
// is a single-line scalar.
func scalarText(n *yaml.Node) (string, bool) {
	if !isScalar(n) || isTextBlock(n) {
		return "", false
	}
	return n.Value, !strings.ContainsAny(n.Value, "\n\r\x00")
}

// pair is a key of a mapping with its value.
type pair struct{ Key, Value *yaml.Node }

// mappingPairs returns the pairs of n, or nil if n is not a mapping.
func mappingPairs(n *yaml.Node) (pairs []pair) {
	if isMapping(n) {
		for p := range slices.Chunk(n.Content, 2) {
			pairs = append(pairs, pair{p[0], p[1]})
		}
	}
	return pairs
}

// mappingKeys returns the keys of the mapping n that are plain text.
func mappingKeys(n *yaml.Node) (out []string) {
	for _, v := range mappingPairs(n) {
		if s, ok := scalarText(v.Key); ok {
			out = append(out, s)
		}
	}
	return out
}

// isTextOrTextList reports whether n is a non-null scalar or a non-empty list that contains only such scalars,
// at any depth.
func isTextOrTextList(n *yaml.Node) bool {
	if isList(n) {
		return len(n.Content) > 0 && !slices.ContainsFunc(n.Content, func(v *yaml.Node) bool { return !isTextOrTextList(v) })
	}
	_, ok := scalarText(n)
	return ok && !isNull(n)
}

// lastLine returns the line on which the last value within n starts.
func lastLine(n *yaml.Node) int {
	for len(n.Content) > 0 {
		n = n.Content[len(n.Content)-1]
	}
	return n.Line
}

// positionOf returns the start of n, or that of the file if n is nil.
func positionOf(n *yaml.Node) (line, col int) {
	if n == nil {
		return 1, 1
	}
	return n.Line, n.Column
}

// describeValue describes n for a message, either by its type, such as "a list", or by its redacted text.
func describeValue(n *yaml.Node) string {
	s, isText := scalarText(n)
	switch {
	case isNull(n):
		return "nothing"
	case isMapping(n):
		return "a mapping"
	case isList(n):
		return "a list"
	case !isText:
		return "a text block"
	case len(s) > maxLineLength:
		return "a long text"
	}
	return "'" + redactAndClip(s) + "'"
}
