package process

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/picket-ha/picket/consensus/redact"
)

// MaxTail is how much of a program's output is kept, of each stream, in bytes, unless more is asked for. The rest is
// read and dropped.
const MaxTail = 16 << 10

// maxSaid is the longest sentence that Say makes of an output, in bytes.
const maxSaid = 300

// tail keeps the end of a stream.
type tail struct {
	most    int // bytes; 0 stands for MaxTail
	buf     []byte
	dropped bool
}

func (t *tail) Write(b []byte) (int, error) {
	n, most := len(b), t.most
	if most <= 0 {
		most = MaxTail
	}
	if len(b) > most {
		b, t.dropped = b[len(b)-most:], true
	}
	if over := len(t.buf) + len(b) - most; over > 0 {
		t.buf, t.dropped = t.buf[:copy(t.buf, t.buf[over:])], true
	}
	t.buf = append(t.buf, b...)
	return n, nil
}

// text is what is kept, without the secrets. Of a stream whose begin was dropped the first bytes may be the rest of a
// secret: as many as the longest one has are left out.
func (t *tail) text(hide []string) string {
	words := secretWords(hide)
	s := string(t.buf)
	if t.dropped && len(words) > 0 {
		s = s[min(len(s), len(words[0])):]
	}
	for _, w := range words {
		s = strings.ReplaceAll(s, w, "***")
	}
	return strings.ToValidUTF8(s, "?")
}

// secretWords are the texts to blot, longest first: each secret, and each of its lines, as programs write them.
func secretWords(hide []string) []string {
	var out []string
	for _, h := range hide {
		for _, w := range append(strings.Split(h, "\n"), h) {
			out = append(out, redact.Variants(strings.TrimSpace(w))...)
		}
	}
	slices.SortStableFunc(out, func(a, b string) int { return len(b) - len(a) })
	return out
}

// causePatterns find the line of an output that names a cause, the best sign first. Programs print more after it: a
// trace, or a hint where to read on.
var causePatterns = []*regexp.Regexp{
	regexp.MustCompile(`(?i)\b(fatal|panic|emerg|critical|crit|caused by)\b.*\w{3}`),
	regexp.MustCompile(`(?i)(error|exception)\b.*\w{3}`),
	regexp.MustCompile(`(?i)\b(cannot|can't|could not|unable|denied|refused|no such|not found|invalid|missing|in use|timed out|` +
		`failed to|does not|syntax)\b`),
	regexp.MustCompile(`^(.*\w{3}.*\s.*\w)`), // words, and not "[FAILED]"
	regexp.MustCompile(``),
}

// plainWords is the index of the first pattern that is no sign of a cause.
const plainWords = 3

// hint is a line that says only where to read more.
var hint = regexp.MustCompile(`(?i)^\W*(see|try|run|check|hint|for (more|details)|more information)\b|for (more )?(details|information)\W*$`)

// Say is the line of an output that tells most of what went wrong. Of equal ones it is the last, and stderr comes
// first. It is one clean line of at most 300 bytes.
func (o Outcome) Say() string {
	best, said := len(causePatterns), ""
	for _, s := range []string{o.Stderr, o.Stdout} {
		for _, l := range slices.Backward(strings.Split(s, "\n")) {
			if l = Clean(l); l == "" {
				continue
			}
			w := slices.IndexFunc(causePatterns, func(r *regexp.Regexp) bool { return r.MatchString(l) })
			if hint.MatchString(l) {
				w = len(causePatterns) - 1
			}
			if w < best {
				best, said = w, l
			}
		}
		if said != "" { // without a sign of a cause, what stands among the errors comes first
			best = min(best, plainWords)
		}
	}
	return said
}

// interpreterGaveUp matches how interpreters say that they gave up a script: dash ("foo: 3: Syntax error: ...") and
// bash ("foo: line 3: syntax error ...") end with 2 then, bash with 1 if a variable is not set, and Python with 1.
var interpreterGaveUp = regexp.MustCompile(`(?im)^[^:\n]+: (line )?\d+: (.*: )?(syntax error|bad substitution|cannot open |` +
	`illegal number|.*numeric argument required|.*parameter not set|.*unbound variable)|^(Traceback |SyntaxError: )`)

// Unread reports whether a shell could not run a program, or an interpreter gave it up. The exit code is theirs then,
// and says nothing of a service.
func (o Outcome) Unread() bool {
	return o.Code == 126 || o.Code == 127 || (o.Code == 1 || o.Code == 2) && interpreterGaveUp.MatchString(o.Stderr)
}

// Clean makes one printable line of a text of others: no control characters, at most 300 bytes.
func Clean(s string) string {
	s = strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case !unicode.IsPrint(r):
			return -1
		}
		return r
	}, s))
	if len(s) > maxSaid {
		s = strings.ToValidUTF8(s[:maxSaid], "") + "..."
	}
	return s
}
