package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// Limits on what the YAML parser receives. They lie above what a file within the limits of the individual keys
// needs, so they only make an invalid file fail sooner. docs/reference/limits.md lists them.
const (
	// maxTokens limits the keys, values and punctuation marks, each of which costs the parser about 400 bytes.
	maxTokens = 150_000
	// maxPartTokens limits the tokens of one group, and those outside all groups.
	maxPartTokens = 50_000
	// maxEmptyValues limits the missing values, for each of which the parser moves all later tokens.
	maxEmptyValues = 8192
	// maxDocumentMarkers limits the "---" and "..." lines, for each of which the parser recurses.
	maxDocumentMarkers = 1024
	// maxPathBytes limits the total length of the keys that enclose each token, beyond the first freePathBytes. The
	// parser stores that path in every node.
	maxPathBytes, freePathBytes = 16 << 20, 128
	// maxListedNames limits one list of names, which can be written as a single token.
	maxListedNames = 16384
)

// bulkKeys are the keys of a resource, check or fence device whose values can fill a valid file with more than
// maxTokens. Their tokens are not counted as long as each key occurs at most maxBulkValues times, with at most
// maxBulkTokens each time.
var bulkKeys = [...]string{"params", "args", "monitor", "headers"}

const (
	maxBulkValues       = MaxTotalResources + MaxGroups + MaxNodes*MaxDevices
	maxBulkTokens       = 1280
	maxAlertParamTokens = 9 * maxMappingKeys // The parameters of an alert have no limit of their own.
	bulkKeyDepth        = 3                  // the number of keys above a bulk key, as in groups, NAME and resources
)

// A file beyond these sizes gets no advice that requires parsing it again.
const maxRereadTokens, maxRereadLines = 40_000, 20_000

func (d *document) isTooLargeToReread() bool {
	return d.oversized != nil || d.tokenCount > maxRereadTokens || len(d.lines) > maxRereadLines
}

// failOversized records that the file exceeds a size limit. The first such error is the only one that is reported.
func (d *document) failOversized(line, col int, fix, format string, args ...any) {
	if d.oversized == nil {
		g := d.newDiag(line, col, fmt.Sprintf(format, args...), fix+" (docs/reference/limits.md)")
		d.oversized = &g
		d.recordError(g)
	}
}

// tokenize returns the tokens of text, or false if the parser must not receive them.
//
// The lexer cannot be interrupted, and 1 MiB of text can have a million tokens. A large text is therefore checked in
// growing prefixes, so that the lexer never gets far beyond the place where a limit is exceeded.
func (d *document) tokenize(text string) (token.Tokens, bool) {
	const firstPrefixMarks = 8192
	const closeQuote = ` #' #"` // ends a quoted value that the prefix cuts short, and is a comment otherwise
	for marks := firstPrefixMarks; ; {
		end := prefixLength(text, marks)
		prefix := text
		if end < len(text) {
			prefix = text[:end] + closeQuote
		}
		tokens := lexer.Tokenize(prefix)
		d.tokenCount = len(tokens)
		if !d.checkTokens(tokens) || !d.wasInUse && !d.checkSize(tokens) {
			return nil, false
		}
		if end == len(text) {
			return tokens, true
		}
		// Aim just beyond the next limit. If the file is still acceptable after the last, double the prefix.
		limit := maxTokens
		if len(tokens) <= maxPartTokens {
			limit = maxPartTokens
		}
		if remaining := limit - len(tokens); remaining >= 0 {
			marks += int(float64(remaining+firstPrefixMarks) / max(float64(len(tokens))/float64(marks), 1))
		} else {
			marks *= 2
		}
	}
}

// prefixLength returns the length of the whole lines of text that contain its first n punctuation marks. Each mark
// accounts for at most two tokens: itself and the value before it.
func prefixLength(text string, n int) int {
	for i := range len(text) {
		switch c := text[i]; {
		case c == '\n' && n <= 0:
			return i + 1
		case strings.IndexByte("-?:,[]{}#&*!|>'\"%@`\t", c) >= 0:
			n--
		}
	}
	return len(text)
}

// checkSize reports whether the tokens are within the limits of this file, and records an error if they are not.
func (d *document) checkSize(tokens token.Tokens) bool {
	var m sizeMeter
	for _, t := range tokens {
		if t.Type == token.CommentType {
			continue
		}
		m.add(t)
		switch p := t.Position; {
		case m.countedTokens() > maxTokens:
			d.failOversized(p.Line, p.Column, "remove entries, or split the cluster in two",
				"the file has more than %d keys, values and punctuation marks", maxTokens)
		case max(m.groupTokens, m.otherTokens) > maxPartTokens:
			d.failOversized(p.Line, p.Column, "remove entries",
				"this part of the file has more than %d keys, values and punctuation marks", maxPartTokens)
		case m.emptyValues > maxEmptyValues:
			d.failOversized(p.Line, p.Column, "remove them", "more than %d keys and list entries have no value", maxEmptyValues)
		case m.documentMarkers > maxDocumentMarkers:
			d.failOversized(p.Line, p.Column, "join the documents into one", "the file has more than %d document markers", maxDocumentMarkers)
		case m.pathBytes > maxPathBytes:
			d.failOversized(p.Line, p.Column, "shorten the keys", "too many values are nested under keys of more than %d bytes in total", freePathBytes)
		default:
			continue
		}
		return false
	}
	return true
}

// sizeMeter measures a file token by token.
type sizeMeter struct {
	tokens, emptyValues, documentMarkers, pathBytes int
	groupTokens, otherTokens                        int // the counted tokens in the current group, and outside all groups

	bulkTokens    int
	bulkValues    [len(bulkKeys)]int
	alertParams   int
	isBulkInvalid bool // the values of the bulk keys cannot be valid

	previous *token.Token
	brackets []token.Type // the open brackets
	keys     []openKey    // the keys around the current token
}

// openKey is a key whose value has not ended yet.
type openKey struct {
	name             string
	column, brackets int
	pathBytes        int // its length plus that of the keys around it
	bulkEnd          int // the number of the token at which the enclosing bulk value must end, or 0
}

func (m *sizeMeter) countedTokens() int {
	if m.isBulkInvalid {
		return m.tokens
	}
	return m.tokens - m.bulkTokens
}

func (m *sizeMeter) add(t *token.Token) {
	m.tokens++
	if m.followsEmptyValue(t) {
		m.emptyValues++
	}
	switch t.Type {
	case token.MappingStartType, token.SequenceStartType:
		m.brackets = append(m.brackets, t.Type)
	case token.MappingEndType, token.SequenceEndType:
		m.closeKeysFrom(0)
		m.brackets = m.brackets[:max(len(m.brackets)-1, 0)]
	case token.CollectEntryType:
		m.closeKeysFrom(0)
	case token.SequenceEntryType:
		m.closeKeysFrom(t.Position.Column + 1)
	case token.MappingValueType:
		if m.previous != nil {
			m.openKey(m.previous.Value, min(m.previous.Position.Column, t.Position.Column))
		}
	case token.DocumentHeaderType, token.DocumentEndType:
		m.documentMarkers++
	}
	key := m.innermostKey()
	m.pathBytes += max(key.pathBytes-freePathBytes, 0)
	if key.bulkEnd > 0 {
		m.bulkTokens++
		m.isBulkInvalid = m.isBulkInvalid || m.tokens > key.bulkEnd
	}
	switch {
	case key.bulkEnd > 0 && !m.isBulkInvalid:
	case len(m.keys) > 1 && m.keys[0].name == "groups":
		m.groupTokens++
	default:
		m.otherTokens++
	}
	m.previous = t
}

func (m *sizeMeter) innermostKey() openKey {
	if len(m.keys) == 0 {
		return openKey{}
	}
	return m.keys[len(m.keys)-1]
}

// closeKeysFrom closes the keys inside the innermost bracket that start at or after column.
func (m *sizeMeter) closeKeysFrom(column int) {
	for len(m.keys) > 0 && m.innermostKey().brackets == len(m.brackets) && m.innermostKey().column >= column {
		m.keys = m.keys[:len(m.keys)-1]
	}
}

func (m *sizeMeter) openKey(name string, column int) {
	m.closeKeysFrom(column)
	parent := m.innermostKey()
	key := openKey{name, column, len(m.brackets), parent.pathBytes + len(name), parent.bulkEnd}
	if i := slices.Index(bulkKeys[:], name); i >= 0 && len(m.keys) == bulkKeyDepth {
		key.bulkEnd = m.tokens + maxBulkTokens
		m.bulkValues[i]++
		m.isBulkInvalid = m.isBulkInvalid || m.bulkValues[i] > maxBulkValues
	}
	if name == "params" && len(m.keys) == 1 && parent.name == "alerts" && m.alertParams < MaxAlerts {
		key.bulkEnd = m.tokens + maxAlertParamTokens
		m.alertParams++
	}
	if len(m.keys) == 1 {
		m.groupTokens = 0
	}
	m.keys = append(m.keys, key)
}

// followsEmptyValue reports whether the key or dash before t has no value.
func (m *sizeMeter) followsEmptyValue(t *token.Token) bool {
	p, depth := m.previous, len(m.brackets)
	switch {
	case p == nil:
		return false
	case depth > 0 && (t.Type == token.CollectEntryType || t.Type == token.MappingEndType):
		lacksColon := m.brackets[depth-1] == token.MappingStartType && m.innermostKey().brackets < depth
		return p.Type == token.MappingValueType || lacksColon && p.Indicator != token.FlowCollectionIndicator
	case p.Type == token.SequenceEntryType:
		return t.Position.Column <= p.Position.Column
	case p.Type == token.MappingValueType && depth == 0:
		column := m.innermostKey().column
		return t.Position.Column < column || t.Position.Column == column && t.Type != token.SequenceEntryType
	}
	return false
}
