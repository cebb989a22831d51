package config

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
	"go.yaml.in/yaml/v4/plugin/loaderlimits"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/plaintext"
	"github.com/picket-ha/picket/internal/redact"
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
	// vocabulary supplies the advice for keys that belong elsewhere.
	vocabulary vocabulary
	// hasUnknownKey is set if the current entry has an unknown key. That key may be a misspelling of a required one,
	// so missing keys are not reported.
	hasUnknownKey bool
	// number of errors beyond maxErrors
	omittedErrs int
	// isNodeFile is set for a node configuration, as opposed to a cluster configuration.
	isNodeFile bool
	// isBootstrapFile is set in addition to isNodeFile for a bootstrap configuration.
	isBootstrapFile bool
	// wasInUse is set for a file that picket has accepted before, which must keep its meaning. It is exempt from the
	// checks that only guard against mistakes. storedLines holds single lines that are exempt for the same reason.
	wasInUse    bool
	storedLines map[string]bool
	// isLenient selects the parser of stored_text.go.
	isLenient bool
	// oversized is the error for the first size limit that the file exceeds, or nil.
	oversized *Diag
}

// Limits that protect the daemon, which parses the text that a client sends. docs/reference/limits.md lists them.
const (
	maxLineLength = 8 << 10 // in bytes; it bounds the cost of the patterns that look for secrets
	maxDepth      = 32
	// maxCommas bounds the parser's memory, because it can hold all entries of a list in brackets before it returns one.
	maxCommas = 200_000
	// maxListedNames limits one list of names, which can be written as a single value.
	maxListedNames = 16384
)

// parse decodes data, whose text may be at most limit bytes long, and returns the text and the root of its syntax tree.
// The root is nil if the file is empty or cannot be parsed.
func (d *document) parse(data []byte, limit int) (text string, root *yaml.Node) {
	isTooLarge := len(data) > 2*limit+2 // UTF-16 is twice as large as the decoded text.
	if !isTooLarge {
		text = plaintext.Decode(data)
	}
	if isTooLarge || len(text) > limit {
		d.failOversized(0, 0, "check that it is the right file, or remove comments and entries", "the file is larger than the maximum of %d bytes", limit)
		return "", nil
	}
	d.lines = strings.Split(text, "\n")
	for _, check := range []func(){d.checkReadable, d.checkLines, d.checkFinished, d.checkTypography} {
		if check(); len(d.errs) > 0 {
			return "", nil
		}
	}
	if d.isLenient {
		return text, d.loadLeniently(text)
	}
	root = d.loadTree(text)
	d.rejectUnusedFeatures(root, false)
	if len(d.errs) > 0 {
		return "", nil
	}
	return text, root
}

// failOversized records that the file exceeds a size limit. The first such error is the only one that is reported.
func (d *document) failOversized(line, col int, fix, format string, args ...any) {
	if d.oversized == nil {
		g := d.newDiag(line, col, fmt.Sprintf(format, args...), fix+" (docs/reference/limits.md)")
		d.oversized = &g
		d.recordError(g)
	}
}

// checkLines enforces maxLineLength and maxCommas.
func (d *document) checkLines() {
	commas := 0
	for i, l := range d.lines {
		commas += strings.Count(l, ",")
		if len(l) > maxLineLength {
			d.failOversized(i+1, 1, "split it into several lines", "the line is %d bytes long, but the maximum is %d", len(l), maxLineLength)
			return
		}
		if commas > maxCommas && !d.isLenient {
			d.failOversized(i+1, 1, "remove entries, or write long lists with one entry on each line", "the file has more than %d commas", maxCommas)
			return
		}
	}
}

// loadTree returns the root of the only document in text that is not empty, or nil.
func (d *document) loadTree(text string) (root *yaml.Node) {
	loader, err := yaml.NewLoader(strings.NewReader(text), yaml.WithPlugin(loaderlimits.New(loaderlimits.DepthValue(maxDepth))))
	for err == nil {
		var doc yaml.Node
		if err = loader.Load(&doc); err != nil || isNull(doc.Content[0]) {
			continue
		}
		if root != nil {
			d.fail(&doc, "join the documents: remove only the '---' or '...' lines between them, and merge any repeated keys",
				"the file contains more than one YAML document")
			return nil
		}
		root = doc.Content[0]
	}
	if !errors.Is(err, io.EOF) {
		d.failSyntax(err)
	}
	return root
}

// bracketedAddressPattern matches an IPv6 address in brackets with its port or prefix length, and without quotes.
var bracketedAddressPattern = lazyregexp.New(`: +(\[[0-9A-Fa-f.]*:[0-9A-Fa-f:.]*\][:/][0-9]+)`)

var (
	// openAddressPattern matches an IPv6 address without quotes that ends in "::".
	openAddressPattern = lazyregexp.New(`[\s[,]([0-9A-Fa-f:]*::)(?:[\s,\]}]|$)`)
	// reservedStartPattern matches a value that starts with a character to which YAML gives a meaning.
	reservedStartPattern = lazyregexp.New("(?::|-) +([@`%]|[|>!]\\S*[A-Za-z])|[[,] *(-) *[],]")
	// openQuotePattern matches a value whose quotation mark is not closed on its line.
	openQuotePattern = lazyregexp.New(`(?::|-) +("[^"]*|'[^']*)$`)
	// entryStartPattern matches a line that looks like a list entry or a key.
	entryStartPattern = lazyregexp.New(`^\s*(- |\w+:[^/])`)
)

const aliasProblem, aliasFix = "anchors, aliases and merge keys (& * <<) are not supported", "repeat the value in full, or quote it if it is meant as text"

// failSyntax records an error of the YAML parser.
func (d *document) failSyntax(err error) {
	e, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		d.failAt(0, 0, "", "not valid YAML: %s", redactAndClip(err.Error()))
		return
	}
	at, problem := e.Mark, clip(redactLine(e.Message, ""))
	fix := "check the indentation and the colons here and on the line above, and put quotes around a value that contains ': '"
	bracketed := bracketedAddressPattern.FindStringSubmatch(d.line(at.Line))
	code := stripUnquotedComment(d.line(at.Line))
	openQuote := slices.IndexFunc(d.lines[:min(at.Line, len(d.lines))], hasOpenQuote)
	switch indent := strings.TrimLeft(code, " -"); {
	case strings.Contains(e.Message, "max depth"):
		d.failOversized(at.Line, at.Column, "remove the extra levels", "the values are nested more than %d levels deep", maxDepth)
		return
	case strings.Contains(e.Message, "anchor"): // The message would quote the name, which may be a password.
		problem, fix = aliasProblem, aliasFix
	case strings.HasPrefix(code, "%"), strings.HasPrefix(code, "```"):
		problem, fix = "the line is a directive or a code fence", "remove it"
	case openQuote >= 0 && openQuote+1 < at.Line && strings.ContainsAny(code, `"'`): // A later quotation mark has closed it.
		at.Line, at.Column = openQuote+1, 1
		problem, fix = "a quotation mark is not closed on its line", "add the closing mark"
	case openAddressPattern.MatchString(code):
		problem, fix = "the last colon of an IPv6 address ends a key", `write "`+openAddressPattern.FindStringSubmatch(code)[1]+`"`
	case reservedStartPattern.MatchString(code):
		problem, fix = "a value starts with one of the characters @ ` % | > ! -", "enclose the value in single quotes"
	case bracketed != nil:
		problem, fix = "the brackets of an IPv6 address start a list", `write "`+bracketed[1]+`"`
	case strings.HasPrefix(indent, "\t"):
		problem, fix = "a tab is used for indentation", "indent with spaces"
	case strings.Contains(e.ContextMsg, "quoted scalar"), strings.Contains(e.ContextMsg, "flow"):
		// The parser notices a missing quote or bracket only on a later line.
		at, fix = e.ContextMark, "check the quotes, the brackets and the commas of the value that starts here"
	case strings.Contains(e.ContextMsg, "simple key"):
		at, fix = e.ContextMark, "put a colon and a space after the key, or '# ' before a comment"
	}
	if at.Line >= len(d.lines) && at.Line > 1 && d.line(at.Line) == "" { // The file ends too early.
		at.Line, at.Column = at.Line-1, 1
	}
	d.failAt(at.Line, at.Column, fix, "not valid YAML: %s", problem)
}

func hasOpenQuote(line string) bool {
	m := openQuotePattern.FindStringSubmatch(stripUnquotedComment(line))
	return m != nil && strings.Count(line, m[1][:1]) == 1
}

// swallowsNextLine reports whether the value n has no quotes and continues on a line that was probably meant as an entry of its own.
func (d *document) swallowsNextLine(n *yaml.Node, isListEntry bool) bool {
	if !isScalar(n) || n.Style != 0 || !strings.Contains(n.Value, " ") || strings.Contains(d.line(n.Line), n.Value) {
		return false
	}
	return isListEntry || entryStartPattern.MatchString(d.line(n.Line+1))
}

// rejectUnusedFeatures records an error for each use of the YAML features that picket's files never need. A value that
// starts with one of their indicators, such as a password, would otherwise lose its first word.
func (d *document) rejectUnusedFeatures(n *yaml.Node, isListEntry bool) {
	switch {
	case n == nil:
	case n.Anchor != "", n.Kind == yaml.AliasNode, n.Tag == "!!merge":
		d.fail(n, aliasFix, aliasProblem)
	case n.Style&yaml.TaggedStyle != 0, n.Tag == "!":
		d.fail(n, "quote the value if it is meant as text, and otherwise remove the tag", "YAML tags (!) are not supported")
	case isScalar(n) && n.Style == 0 && strings.Contains(n.Value, "\t"):
		// A stored revision means such a value without its tabs, and the same text must not have two meanings.
		d.fail(n, "replace the tab with a space, or enclose the value in quotes", "a tab is part of a key or value that has no quotes")
	case d.swallowsNextLine(n, isListEntry) && !d.isStored():
		d.failAt(n.Line+1, 1, "indent it like the other entries or add the missing comma; if it belongs to that value, enclose the value in quotes",
			"this line continues the value on the line above")
	case isScalar(n) && n.Style == 0 && strings.HasSuffix(n.Value, ":") && strings.Contains(d.line(n.Line), n.Value+":"):
		d.fail(n, `write "`+redactAndClip(n.Value)+`:"`, "the last colon of an IPv6 address ends a key")
	default:
		for _, child := range n.Content {
			d.rejectUnusedFeatures(child, isList(n))
		}
	}
}

// failText records e, unless it is nil.
func (d *document) failText(e *plaintext.Error) {
	if e != nil {
		d.failAt(e.Line, e.Col, e.Fix, "%s", e.Text)
	}
}

func (d *document) checkReadable() {
	d.failText(plaintext.FindUnreadable(d.lines, stripUnquotedComment))
}

// leadingQuotePattern matches a typographic quotation mark at the start of a value.
var leadingQuotePattern = lazyregexp.New(`(?:^\s*|[:,[{\-]\s+|[[{,])([\p{Pi}\p{Pf}\x{201a}\x{201e}])`)

// checkTypography records an error for the first typographic character. The values that picket only passes on to other
// programs may contain any character, so one of them only causes a warning, if it looks quoted but is not.
func (d *document) checkTypography() {
	if d.isStored() {
		return
	}
	var passthrough []bool
	for i, line := range d.lines {
		if _, isLiteral := plaintext.CutLiteralComment(line); isLiteral || !strings.ContainsFunc(line, plaintext.IsTypographic) {
			continue
		}
		if passthrough == nil {
			passthrough = markPassthroughLines(d.lines)
		}
		code := stripUnquotedComment(line)
		at := strings.IndexFunc(code, plaintext.IsTypographic)
		if at < 0 {
			continue
		}
		// In a key or in the indentation, the character would change the structure even of such a value.
		if isInValue := strings.Contains(code[:at], ": ") || strings.Contains(code[:at], "- "); !passthrough[i] || !isInValue {
			d.failText(plaintext.RefuseTypographic(d.lines, i, at))
			return
		}
		if hash := strings.IndexByte(code, '#'); hash > 0 && strings.TrimRightFunc(code[:hash], plaintext.IsInvisible) != code[:hash] {
			d.failText(plaintext.RefuseTypographic(d.lines, i, strings.LastIndexFunc(code[:hash], plaintext.IsInvisible))) // It hides a comment.
			return
		}
		if m := leadingQuotePattern.FindStringSubmatchIndex(code); m != nil {
			e := plaintext.RefuseTypographic(d.lines, i, m[2])
			d.warnAt(e.Line, e.Col, e.Fix, "%s, which becomes part of the value", e.Text)
		}
	}
}
