package keepalived

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/internal/importer/internal/words"
)

// position identifies a line of a file.
type position struct {
	file string
	line int
}

// entry is a line of the configuration, together with the block in braces that follows it.
type entry struct {
	at       position
	text     string   // as written, without its comment
	words    []string // a double-quoted string is one word
	block    []*entry
	hasBlock bool // true even if the block is empty

	usage     *words.List // see usage.go
	discarded bool
}

func (e *entry) key() string { return e.words[0] }

// arg returns the nth word after the keyword, or "" if there is none. It does not mark the word as used.
func (e *entry) arg(n int) string {
	if n < len(e.words) {
		return e.words[n]
	}
	return ""
}

// children returns the entries in e's block that have the given keyword.
func (e *entry) children(key string) []*entry {
	var out []*entry
	for _, c := range e.block {
		if c.key() == key {
			out = append(out, c)
		}
	}
	return out
}

// tree assembles lines into nested blocks, as keepalived's read_line does (lib/parser.c). A brace outside
// double quotes ends an entry wherever it appears. Single quotes have no special meaning.
type tree struct {
	root      entry
	stack     []*entry // open blocks, excluding the root
	last      *entry   // the entry whose block the next '{' opens
	problems  []syntaxProblem
	wordCount int // words and braces so far
}

// syntaxProblem is text that keepalived interprets differently from what its author probably intended.
type syntaxProblem struct {
	at        position
	text, fix string
	lost      bool // part of the configuration was not read
}

func (t *tree) top() *entry {
	if n := len(t.stack); n > 0 {
		return t.stack[n-1]
	}
	return &t.root
}

func (t *tree) addProblem(at position, fix, format string, args ...any) {
	p := syntaxProblem{at: at, text: fmt.Sprintf(format, args...), fix: fix}
	if n := len(t.problems); n == 0 || t.problems[n-1] != p {
		t.problems = append(t.problems, p)
	}
}

// addLoss records a syntax problem that left part of the configuration unread.
func (t *tree) addLoss(at position, fix, format string, args ...any) {
	t.addProblem(at, fix, format, args...)
	t.problems[len(t.problems)-1].lost = true
}

// addLine adds a line, whose comment has already been removed, to the tree.
func (t *tree) addLine(at position, s string) {
	for s = strings.TrimSpace(s); s != ""; s = strings.TrimSpace(s) {
		i := indexBrace(s)
		switch i {
		case -1:
			t.addEntry(at, s)
			return
		case 0:
			if s[0] == '{' {
				t.openBlock(at)
			} else {
				t.closeBlock(at)
			}
			s = s[1:]
			t.wordCount++
		default:
			t.addEntry(at, s[:i])
			s = s[i:]
		}
	}
}

// indexBrace returns the index of the first brace outside double quotes, or -1.
func indexBrace(s string) int {
	quoted := false
	for i, r := range s {
		switch {
		case r == '"':
			quoted = !quoted
		case !quoted && (r == '{' || r == '}'):
			return i
		}
	}
	return -1
}

func (t *tree) addEntry(at position, s string) {
	s = strings.TrimSpace(s)
	list := splitWords(s)
	if len(list) == 0 {
		return
	}
	t.wordCount += len(list)
	e := &entry{at: at, text: s, words: list, usage: words.New(list)}
	top := t.top()
	top.block = append(top.block, e)
	t.last = e
}

func (t *tree) openBlock(at position) {
	if t.last == nil || t.last.hasBlock {
		t.addProblem(at, "add the keyword that the block belongs to", "this '{' does not follow a "+
			"keyword, so its block was ignored")
		t.last = &entry{at: at, text: "{", words: []string{"{"}}
	}
	t.last.hasBlock = true
	t.stack = append(t.stack, t.last)
	t.last = nil
}

func (t *tree) closeBlock(at position) {
	t.last = nil
	if len(t.stack) == 0 {
		t.addProblem(at, "remove it, or check whether an earlier block ends too soon", "this '}' does not close a block")
		return
	}
	t.stack = t.stack[:len(t.stack)-1]
}

// splitWords splits a line into words, as keepalived's alloc_strvec_r does. White space separates words, and
// double quotes begin and end a word.
func splitWords(s string) []string {
	var out []string
	for s = strings.TrimLeft(s, blanks); s != ""; s = strings.TrimLeft(s, blanks) {
		if s[0] == '"' {
			word, rest, _ := strings.Cut(s[1:], `"`)
			out = append(out, word)
			s = rest
			continue
		}
		i := strings.IndexAny(s, blanks+`"`)
		if i < 0 {
			i = len(s)
		}
		out = append(out, s[:i])
		s = s[i:]
	}
	return out
}

const blanks = " \t\r\f\v"

// stripComment removes a comment, which begins with '#' or '!' outside double quotes. continued is true if the
// line ends with a backslash, which continues a definition on the next line.
func stripComment(s string) (text string, continued bool) {
	var b strings.Builder
	quoted := false
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\' && i+1 == len(s):
			return strings.Trim(b.String(), blanks), true
		case c == '\\':
			i++
			if quoted || s[i] != '#' && s[i] != '!' {
				b.WriteByte(c)
			}
			b.WriteByte(s[i])
		case !quoted && (c == '#' || c == '!'):
			return strings.Trim(b.String(), blanks), false
		default:
			quoted = quoted != (c == '"')
			b.WriteByte(c)
		}
	}
	return strings.Trim(b.String(), blanks), false
}
