package config

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// document is one YAML file being read. It collects findings instead of stopping at the first.
type document struct {
	file        string
	lines       []string
	errs        []Diag
	warns       []Diag
	omittedErrs int
	// parseFailed says that the errors kept the text from becoming a tree.
	parseFailed bool
	// isNodeFile is set for a node configuration.
	isNodeFile bool
}

// Bounds on the text, checked before the parser runs: it recurses once per nesting level, and a Go
// stack that overflows cannot be recovered from; and its time grows with the square of the keys of one
// mapping (0.3 s for 10,000). No file that keeps to the limits of docs/reference/cluster-configuration.md comes near them.
const (
	maxMappingKeys    = 1024    // of one mapping
	maxLineLength     = 8 << 10 // bytes of one line
	maxIndent         = 64      // leading blanks of one line
	maxFlowDepth      = 8       // [ and { inside each other
	maxEntriesPerLine = 8       // "- " and "? " on one line
)

// parse returns a file's text and the root of its tree, which is nil where errors were recorded or the file is empty.
// validate reads a text as a whole file of this kind.
func (d *document) parse(data []byte, limit int, validate func(string) (any, error)) (text string, root ast.Node) {
	defer func() { d.parseFailed = len(d.errs) > 0 }()
	if len(data) <= 2*limit+4 { // UTF-16 takes twice the room
		text = d.decode(data)
	}
	if len(d.errs) > 0 {
		return "", nil
	}
	if len(text) > limit || len(data) > 2*limit+4 {
		d.failAt(0, 0, "", "the file is larger than the maximum of %d bytes", limit)
		return "", nil
	}
	text = d.expandMarginTabs(text, validate)
	return text, d.parseTree(text)
}

// parseTree checks the bounds and returns the root node, or nil.
func (d *document) parseTree(text string) (root ast.Node) {
	if !d.checkLines() {
		return nil
	}
	defer func() {
		// The parser is third-party code fed with what people type; a panic there must not end the daemon.
		if r := recover(); r != nil {
			d.failAt(0, 0, "look for unbalanced quotes or brackets", "the YAML parser failed on this file (%v)", clip(fmt.Sprint(r)))
			root = nil
		}
	}()
	tokens := lexer.Tokenize(text)
	if !d.checkTokens(tokens) {
		return nil
	}
	f, err := parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
	if err != nil {
		d.failSyntax(err, tokens)
		return nil
	}
	var bodies []*ast.DocumentNode
	for _, doc := range f.Docs {
		if doc.Body != nil {
			bodies = append(bodies, doc)
		}
	}
	switch {
	case len(bodies) == 0:
		return nil
	case len(bodies) > 1:
		d.fail(bodies[1].Body, "remove the '---' line and everything after it", "the file contains more than one YAML document")
		return nil
	}
	return bodies[0].Body
}

// checkLines checks the shape of lines.
func (d *document) checkLines() bool {
	for i, l := range d.lines {
		trimmed := strings.TrimLeft(l, " ")
		indent := len(l) - len(trimmed)
		switch {
		case foreignCommentPattern.MatchString(l):
			d.failAt(i+1, indent+1, "write '# ' before it", "a YAML comment must start with '#'")
		case len(l) > maxLineLength:
			d.failAt(i+1, 1, "", "the line is %d bytes long, but the maximum is %d", len(l), maxLineLength)
		case strings.HasPrefix(trimmed, "\t") && strings.TrimSpace(l) != "":
			d.failAt(i+1, indent+1, "indent with spaces", "a tab is used for indentation, which YAML forbids")
		case indent > maxIndent && trimmed != "":
			d.failAt(i+1, indent+1, "", "the line is indented by %d spaces, but the maximum is %d", indent, maxIndent)
		}
		if at := strings.IndexFunc(l, isControlChar); at >= 0 {
			r, _ := utf8.DecodeRuneInString(l[at:])
			fix := "remove it"
			if strings.ContainsRune("\v\f\r\u0085\u2028\u2029", r) {
				fix = "replace it with a line break, or remove it"
			}
			d.failAt(i+1, 1+utf8.RuneCountInString(l[:at]), fix, "the line contains a control character (U+%04X)", r)
		}
		if len(d.errs) >= maxErrors {
			break
		}
	}
	return len(d.errs) == 0
}

// foreignCommentPattern is a comment in the style of other languages.
var foreignCommentPattern = regexp.MustCompile(`^\s*(?://|;)(?:\s|$)`)

// isControlChar reports whether a character is invisible.
func isControlChar(r rune) bool {
	return r < ' ' && r != '\t' || r >= 0x7f && r < 0xa0 || r == 0xfeff || r == 0x2028 || r == 0x2029
}

// checkTokens refuses what nests too deeply, before anything recurses over it, and what picket's files
// never need: anchors, aliases, merge keys, tags and directives.
func (d *document) checkTokens(tokens token.Tokens) bool {
	depth, marks, line := 0, 0, 0
	var open keyCounter
	bad := func(t *token.Token, fix, text string) {
		d.failAt(t.Position.Line, t.Position.Column, fix, "%s", text)
	}
	for _, t := range tokens {
		if t.Position.Line != line {
			marks, line = 0, t.Position.Line
		}
		switch t.Type {
		case token.MappingStartType, token.SequenceStartType:
			if depth++; depth > maxFlowDepth {
				bad(t, "", fmt.Sprintf("brackets are nested more than %d deep", maxFlowDepth))
				return false
			}
		case token.MappingEndType, token.SequenceEndType:
			depth = max(depth-1, 0)
		case token.SequenceEntryType, token.MappingKeyType:
			open.startListEntry(t)
			if marks++; marks > maxEntriesPerLine {
				bad(t, "", fmt.Sprintf("more than %d list entries begin on one line", maxEntriesPerLine))
				return false
			}
		case token.MappingValueType:
			if open.countKey(t) > maxMappingKeys {
				bad(t, "", fmt.Sprintf("a mapping has more than %d keys", maxMappingKeys))
				return false
			}
		case token.AnchorType, token.AliasType, token.MergeKeyType:
			bad(t, "repeat the value in full, or quote it if it is meant as text", "anchors, aliases and merge keys (& * <<) are not supported")
		case token.TagType:
			bad(t, "remove it; quote the value if it is meant as text", "YAML tags (!) are not supported")
		case token.DirectiveType:
			bad(t, "remove the line", "YAML directives (%) are not supported")
		}
		if len(d.errs) >= maxErrors {
			break
		}
	}
	return len(d.errs) == 0
}

// keyCounter counts the keys of the mappings around a token. Keys in one column are of one mapping; within brackets that
// counts some together, which is harmless since a line is short.
type keyCounter []struct{ column, keys int }

// countKey counts a key by its colon, and returns how many its mapping has so far.
func (m *keyCounter) countKey(colon *token.Token) int {
	column := colon.Position.Column
	if colon.Prev != nil && colon.Prev.Position.Line == colon.Position.Line {
		column = colon.Prev.Position.Column
	}
	for len(*m) > 0 && (*m)[len(*m)-1].column > column {
		*m = (*m)[:len(*m)-1]
	}
	if len(*m) == 0 || (*m)[len(*m)-1].column < column {
		*m = append(*m, struct{ column, keys int }{column: column})
	}
	top := &(*m)[len(*m)-1]
	top.keys++
	return top.keys
}

// startListEntry ends the mappings that are deeper than the dash of a list entry.
func (m *keyCounter) startListEntry(dash *token.Token) {
	for len(*m) > 0 && (*m)[len(*m)-1].column > dash.Position.Column {
		*m = (*m)[:len(*m)-1]
	}
}

// failSyntax records an error of the parser: as a common mistake with its remedy where it is one.
func (d *document) failSyntax(err error, tokens token.Tokens) {
	if d.failUnclosed(tokens) {
		return
	}
	var y yaml.Error
	if !errors.As(err, &y) || y.GetToken() == nil || y.GetToken().Position == nil {
		d.failAt(0, 0, "", "not valid YAML: %s", redactLine(clip(err.Error()), ""))
		return
	}
	p := y.GetToken().Position
	for _, h := range []syntaxHint{d.diagnoseLine(p.Line), d.diagnoseLine(p.Line + 1), d.diagnoseLine(p.Line - 1)} {
		if d.failWithHint(h) {
			return
		}
	}
	d.failAt(p.Line, p.Column, "check the indentation and the quotes here and on the line above", "not valid YAML: %s",
		redactLine(clip(y.GetMessage()), ""))
}

// failUnclosed looks for a quote or a bracket that has no end, and reports whether there is one. The parser takes the
// lines that follow for a part of the value, and stumbles there.
func (d *document) failUnclosed(tokens token.Tokens) bool {
	var open []*token.Token
	for _, t := range tokens {
		switch t.Type {
		case token.MappingStartType, token.SequenceStartType:
			open = append(open, t)
		case token.MappingEndType, token.SequenceEndType:
			open = open[:max(len(open)-1, 0)]
		case token.DoubleQuoteType, token.SingleQuoteType, token.InvalidType:
			if from := d.restOfLine(t); from != "" && strings.ContainsAny(from[:1], `"'`) && !strings.Contains(from[1:], from[:1]) {
				d.failMissingCloser(t, from[:1], len(open) == 0)
				return true
			}
		}
	}
	if len(open) > 0 {
		t := open[len(open)-1]
		d.failMissingCloser(t, map[string]string{"{": "}", "[": "]"}[t.Value], len(open) == 1)
	}
	return len(open) > 0
}

// restOfLine is the line of a token from there on.
func (d *document) restOfLine(t *token.Token) string {
	l := []rune(d.line(t.Position.Line))
	return string(l[min(max(t.Position.Column-1, 0), len(l)):])
}

// failMissingCloser reports what lacks its end. Where it is alone, the end of its line is proposed.
func (d *document) failMissingCloser(t *token.Token, end string, isOutermost bool) {
	g := d.newDiag(t.Position.Line, t.Position.Column, "the value that starts here is not closed: "+end+" is missing",
		"write "+end+" where the value ends")
	if isOutermost && d.restOfLine(t) != "" {
		code, rest := splitComment(d.line(g.Line))
		if code = strings.TrimRight(code, " "); !strings.HasSuffix(code, ",") && !d.continuesOnNextLine(g.Line) {
			g.Right = d.replacementLines(g.Line, code+end+rest)
		}
	}
	d.recordError(g)
}

// continuesOnNextLine reports whether the line after one looks like more of its value, and not like a key or an entry.
func (d *document) continuesOnNextLine(number int) bool {
	for _, l := range d.lines[min(number, len(d.lines)):] {
		if code, _ := splitComment(l); strings.TrimSpace(code) != "" {
			return !keyLinePattern.MatchString(strings.TrimRight(code, " ")) && !strings.HasPrefix(strings.TrimSpace(code), "- ")
		}
	}
	return false
}
