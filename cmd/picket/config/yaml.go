package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/picket-ha/picket/consensus/lazyregexp"
	"github.com/picket-ha/picket/consensus/redact"
)

// document is a YAML file that is being parsed. It collects errors and warnings instead of stopping at the
// first one.
type document struct {
	file  string
	lines []string
	errs  []Diag
	warns []Diag
	// unsafes holds the findings that make a new file invalid, but not a stored one.
	unsafes []Diag
	// hasInlineSecrets is set if a finding among unsafes is about a secret in the text.
	hasInlineSecrets bool
	// names holds the displayed names of the resources that have been read.
	names redact.Names
	// number of errors beyond maxErrors
	omittedErrs int
	// parseFailed is set if errors prevented the text from being parsed into a syntax tree.
	parseFailed bool
	// isNodeFile is set for a node configuration, as opposed to a cluster configuration.
	isNodeFile bool
	// isBootstrapFile is set in addition to isNodeFile for a bootstrap configuration.
	isBootstrapFile bool
	// wasInUse is set for a file that picket has accepted before. It is exempt from checkFinished, which older
	// versions lacked. storedLines holds single lines that are exempt for the same reason.
	wasInUse    bool
	storedLines map[string]bool
	// isUnfinished is set if the file contains a merge conflict or template syntax.
	isUnfinished bool
	// oversized is the error for the first size limit that the file exceeds, or nil.
	oversized *Diag
	// tokenCount is the number of YAML tokens that were read.
	tokenCount int
}

// Limits that are checked before the YAML parser runs. The parser recurses once per nesting level, and a Go
// program cannot recover from a stack overflow. Its running time is also quadratic in the number of keys of one
// mapping (0.3 s for 10,000 keys). A file within the limits of docs/reference/cluster-configuration.md stays
// far below these.
const (
	maxMappingKeys    = 1024    // keys in one mapping
	maxLineLength     = 8 << 10 // bytes in one line
	maxIndent         = 64      // leading spaces in one line
	maxFlowDepth      = 8       // nesting depth of [ and {
	maxEntriesPerLine = 8       // "- " and "? " indicators in one line
)

// parse decodes data, whose text may be at most limit bytes long, and returns the normalized text and the root
// of its syntax tree. The root is nil if the file is empty or cannot be parsed. validate must parse a text as a
// complete file of the same kind; it is used to choose a tab width.
func (d *document) parse(data []byte, limit int, validate func(string) (any, error)) (text string, root ast.Node) {
	defer func() { d.parseFailed = len(d.errs) > 0 }()
	if len(data) <= 2*limit+4 { // UTF-16 input is twice as large as the decoded text.
		text = d.decode(data, limit)
	}
	if len(d.errs) > 0 {
		return "", nil
	}
	if len(text) > limit || len(data) > 2*limit+4 {
		d.failFileSize(limit)
		return "", nil
	}
	if d.checkFinished(); d.isUnfinished {
		return "", nil
	}
	text = d.expandIndentTabs(text, validate)
	return text, d.parseTree(text)
}

func (d *document) failFileSize(limit int) {
	d.failOversized(0, 0, "check that it is the right file, or remove comments and entries", "the file is larger than the maximum of %d bytes", limit)
}

// parseTree checks text against the parser limits and parses it. It returns the root node, or nil if the text
// is empty or invalid.
func (d *document) parseTree(text string) (root ast.Node) {
	if !d.checkLines() {
		return nil
	}
	defer func() {
		// The parser is third-party code that receives user input. A panic in it must not terminate the daemon.
		if r := recover(); r != nil {
			d.failAt(0, 0, "look for unbalanced quotes or brackets", "the YAML parser failed on this file (%v)", clip(fmt.Sprint(r)))
			root = nil
		}
	}()
	tokens, ok := d.tokenize(text)
	if !ok {
		return nil
	}
	ignored := firstIgnoredToken(tokens)
	if ignored != nil && !d.isStored() {
		d.failAt(ignored.Position.Line, ignored.Position.Column, joinDocumentsAdvice, severalDocumentsText)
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
		d.fail(bodies[1].Body, joinDocumentsAdvice, severalDocumentsText)
		return nil
	}
	return bodies[0].Body
}

const (
	severalDocumentsText = "the file contains more than one YAML document"
	joinDocumentsAdvice  = "join the documents: remove only the '---' or '...' lines between them, and merge any repeated keys"
)

// firstIgnoredToken returns the first content after two consecutive '---' lines, or nil. The YAML parser silently stops at
// such an empty document, which results if a file is joined from fragments and one of them renders empty.
func firstIgnoredToken(tokens token.Tokens) *token.Token {
	headers := 0
	for _, t := range tokens {
		switch {
		case t.Type == token.CommentType, t.Type == token.DocumentEndType:
		case t.Type == token.DocumentHeaderType:
			headers++
		case headers > 1:
			return t
		default:
			headers = 0
		}
	}
	return nil
}

// isStored reports whether an older version may have accepted this text, so that it must keep its meaning.
func (d *document) isStored() bool {
	return d.wasInUse || !slices.ContainsFunc(d.lines, func(l string) bool { return l != "" && !d.storedLines[strings.TrimSpace(l)] })
}

// checkLines rejects overlong lines, excessive or tab indentation, control characters and non-YAML comments. It
// reports whether the document is free of errors.
func (d *document) checkLines() bool {
	for i, l := range d.lines {
		trimmed := strings.TrimLeft(l, " ")
		indent := len(l) - len(trimmed)
		switch {
		case strings.ContainsAny(l, "/;") && foreignCommentPattern.MatchString(l):
			d.failAt(i+1, indent+1, "write '# ' before it", "a YAML comment must start with '#'")
		case len(l) > maxLineLength:
			d.failOversized(i+1, 1, "split it into several lines", "the line is %d bytes long, but the maximum is %d", len(l), maxLineLength)
		case strings.HasPrefix(trimmed, "\t") && strings.TrimSpace(l) != "":
			d.failAt(i+1, indent+1, "indent with spaces", "a tab is used for indentation, which YAML forbids")
		case indent > maxIndent && trimmed != "":
			d.failOversized(i+1, indent+1, "indent it less", "the line is indented by %d spaces, but the maximum is %d", indent, maxIndent)
		}
		if at := strings.IndexFunc(l, isControlChar); at >= 0 {
			r, _ := utf8.DecodeRuneInString(l[at:])
			fix := "remove it"
			if strings.ContainsRune("\v\f\r\u0085\u2028\u2029", r) {
				fix = "replace it with a line break, or remove it"
			}
			d.failAt(i+1, 1+utf8.RuneCountInString(l[:at]), fix, "the line contains a control character (U+%04X)", r)
		}
		if len(d.errs) >= maxErrors || d.oversized != nil {
			break
		}
	}
	return len(d.errs) == 0
}

// foreignCommentPattern matches a comment in the style of other languages, starting with "//" or ";".
var foreignCommentPattern = lazyregexp.New(`^\s*(?://|;)(?:\s|$)`)

// isControlChar reports whether r is an invisible character other than a tab.
func isControlChar(r rune) bool {
	return r < ' ' && r != '\t' || r >= 0x7f && r < 0xa0 || r == 0xfeff || r == 0x2028 || r == 0x2029
}

// checkTokens rejects excessive nesting and oversized mappings before any code recurses over the tokens. It
// also rejects the YAML features that picket's files never need: anchors, aliases, merge keys, tags and
// directives. It reports whether the document is free of errors.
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
				d.failOversized(line, t.Position.Column, "remove the extra brackets", "brackets are nested more than %d deep", maxFlowDepth)
				return false
			}
		case token.MappingEndType, token.SequenceEndType:
			depth = max(depth-1, 0)
		case token.SequenceEntryType, token.MappingKeyType:
			open.startListEntry(t)
			if marks++; marks > maxEntriesPerLine {
				d.failOversized(line, t.Position.Column, "put each entry on its own line", "more than %d list entries begin on one line", maxEntriesPerLine)
				return false
			}
		case token.MappingValueType:
			if open.countKey(t) > maxMappingKeys {
				d.failOversized(line, t.Position.Column, "remove keys", "a mapping has more than %d keys", maxMappingKeys)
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

// keyCounter is a stack that counts the keys of each mapping around the current token. Keys in the same column
// are assumed to belong to the same mapping. Inside brackets, that may combine the counts of different
// mappings, which is harmless because the length of a line is limited.
type keyCounter []struct{ column, keys int }

// countKey counts the key that precedes colon, and returns the number of keys in its mapping so far.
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

// startListEntry closes the mappings that are indented further than the dash of a new list entry.
func (m *keyCounter) startListEntry(dash *token.Token) {
	for len(*m) > 0 && (*m)[len(*m)-1].column > dash.Position.Column {
		*m = (*m)[:len(*m)-1]
	}
}

// failSyntax records an error from the YAML parser. If it recognizes a common mistake on or next to the
// reported line, it reports that mistake and its fix instead.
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

// failUnclosed records an error for a quote or bracket that is never closed, and reports whether it found one.
// The parser itself would treat the following lines as part of the value and fail on one of them.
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

// restOfLine returns the source line of t, starting at t.
func (d *document) restOfLine(t *token.Token) string {
	l, column := d.line(t.Position.Line), 0
	for i := range l {
		if column++; column >= t.Position.Column {
			return l[i:]
		}
	}
	return ""
}

// failMissingCloser records that the quote or bracket at t lacks its closing character, end. If no other
// bracket encloses it and the value does not continue on the next line, the error offers the line with end
// appended.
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

// continuesOnNextLine reports whether the next line with content after line number looks like a continuation of
// a value, rather than a key or a list entry.
func (d *document) continuesOnNextLine(number int) bool {
	for _, l := range d.lines[min(number, len(d.lines)):] {
		if code, _ := splitComment(l); strings.TrimSpace(code) != "" {
			return !keyLinePattern.MatchString(strings.TrimRight(code, " ")) && !strings.HasPrefix(strings.TrimSpace(code), "- ")
		}
	}
	return false
}
