package keepalived

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert/internal/words"
)

// Limits of a configuration: a definition can be used, and a sequence repeated, thousands of times.
const (
	maxLines  = 50000 // of a node, after definitions and sequences
	maxLength = 16 << 10
	maxDepth  = 24 // definitions, sequences and included files inside one another
)

// place is a line of a file.
type place struct {
	file string
	line int
}

// entry is a line of the configuration, with the block in braces behind it.
type entry struct {
	at    place
	text  string   // as it stands, without its comment
	words []string // what is between double quotes is one word
	block []*entry
	open  bool // it has a block, maybe an empty one

	usage     *words.List // see usage.go
	discarded bool
}

func (e *entry) key() string { return e.words[0] }

// arg is the n-th word behind the keyword, "" where there is none.
func (e *entry) arg(n int) string {
	if n < len(e.words) {
		return e.words[n]
	}
	return ""
}

// each returns the entries of the block that have a keyword.
func (e *entry) each(key string) []*entry {
	var out []*entry
	for _, c := range e.block {
		if c.key() == key {
			out = append(out, c)
		}
	}
	return out
}

// tree puts lines into blocks as read_line of keepalived does (lib/parser.c): a brace outside of double quotes ends a
// line, wherever it stands. Single quotes mean nothing to it.
type tree struct {
	root  entry
	stack []*entry // the open blocks, without the root
	last  *entry   // the entry that a brace opens a block for
	odd   []oddity
}

// oddity is something that keepalived reads in another way than was most likely meant.
type oddity struct {
	at        place
	text, fix string
	lost      bool // a part of the configuration was not read
}

func (t *tree) top() *entry {
	if n := len(t.stack); n > 0 {
		return t.stack[n-1]
	}
	return &t.root
}

func (t *tree) say(at place, fix, format string, args ...any) {
	t.odd = append(t.odd, oddity{at: at, text: fmt.Sprintf(format, args...), fix: fix})
}

// miss notes a part of the configuration that was not read.
func (t *tree) miss(at place, fix, format string, args ...any) {
	t.say(at, fix, format, args...)
	t.odd[len(t.odd)-1].lost = true
}

// line adds a line without its comment.
func (t *tree) line(at place, s string) {
	for s = strings.TrimSpace(s); s != ""; s = strings.TrimSpace(s) {
		i := brace(s)
		switch i {
		case -1:
			t.entry(at, s)
			return
		case 0:
			if s[0] == '{' {
				t.open(at)
			} else {
				t.close(at)
			}
			s = s[1:]
		default:
			t.entry(at, s[:i])
			s = s[i:]
		}
	}
}

// brace is the index of the first brace outside of double quotes, or -1.
func brace(s string) int {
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

func (t *tree) entry(at place, s string) {
	s = strings.TrimSpace(s)
	list := fields(s)
	if len(list) == 0 {
		return
	}
	e := &entry{at: at, text: s, words: list, usage: words.New(list)}
	top := t.top()
	top.block = append(top.block, e)
	t.last = e
}

func (t *tree) open(at place) {
	if t.last == nil || t.last.open {
		t.say(at, "add the keyword that the block belongs to", "this '{' does not follow a "+
			"keyword, so its block was ignored")
		t.last = &entry{at: at, text: "{", words: []string{"{"}}
	}
	t.last.open = true
	t.stack = append(t.stack, t.last)
	t.last = nil
}

func (t *tree) close(at place) {
	t.last = nil
	if len(t.stack) == 0 {
		t.say(at, "remove it, or check whether an earlier block ends too soon", "this '}' does not close a block")
		return
	}
	t.stack = t.stack[:len(t.stack)-1]
}

// fields splits a line into words. Blanks separate them, and double quotes begin and end one (alloc_strvec_r).
func fields(s string) []string {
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

// decomment removes a comment, which '#' or '!' begins outside of double quotes. more says that the line ends with a
// backslash: then a definition goes on in the next line.
func decomment(s string) (text string, more bool) {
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
