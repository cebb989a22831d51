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

// maxLineLen is the longest sentence that Say makes of an output, in bytes.
const maxLineLen = 300

// tailBuffer keeps the end of a stream.
type tailBuffer struct {
	limit   int // bytes; 0 stands for MaxTail
	buf     []byte
	dropped bool
}

func (t *tailBuffer) Write(b []byte) (int, error) {
	n, limit := len(b), t.limit
	if limit <= 0 {
		limit = MaxTail
	}
	if len(b) > limit {
		b, t.dropped = b[len(b)-limit:], true
	}
	if over := len(t.buf) + len(b) - limit; over > 0 {
		t.buf, t.dropped = t.buf[:copy(t.buf, t.buf[over:])], true
	}
	t.buf = append(t.buf, b...)
	return n, nil
}

// redactedText is what is kept, without the secrets. Of a stream whose begin was dropped the first bytes may be the rest of a
// secret: as many as the longest one has are left out.
func (t *tailBuffer) redactedText(secrets []string) string {
	words := secretVariants(secrets)
	s := string(t.buf)
	if t.dropped && len(words) > 0 {
		s = s[min(len(s), len(words[0])):]
	}
	for _, w := range words {
		s = strings.ReplaceAll(s, w, "***")
	}
	return strings.ToValidUTF8(s, "?")
}

// secretVariants are the texts to blot, longest first: each secret, and each of its lines, as programs write them.
func secretVariants(secrets []string) []string {
	var out []string
	for _, sv := range secrets {
		for _, w := range append(strings.Split(sv, "\n"), sv) {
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

// firstGenericPattern is the index of the first pattern that is no sign of a cause.
const firstGenericPattern = 3

// hintPattern is a line that says only where to read more.
var hintPattern = regexp.MustCompile(`(?i)^\W*(see|try|run|check|hint|for (more|details)|more information)\b|for (more )?(details|information)\W*$`)

// Summary is the line of an output that tells most of what went wrong. Of equal ones it is the last, and stderr comes
// first. It is one clean line of at most 300 bytes.
func (o Outcome) Summary() string {
	best, message := len(causePatterns), ""
	for _, s := range []string{o.Stderr, o.Stdout} {
		for _, l := range slices.Backward(strings.Split(s, "\n")) {
			if l = SanitizeLine(l); l == "" {
				continue
			}
			rank := slices.IndexFunc(causePatterns, func(r *regexp.Regexp) bool { return r.MatchString(l) })
			if hintPattern.MatchString(l) {
				rank = len(causePatterns) - 1
			}
			if rank < best {
				best, message = rank, l
			}
		}
		if message != "" { // without a sign of a cause, what stands among the errors comes first
			best = min(best, firstGenericPattern)
		}
	}
	return message
}

// interpreterErrorPattern matches how interpreters say that they gave up a script: dash ("foo: 3: Syntax error: ...") and
// bash ("foo: line 3: syntax error ...") end with 2 then, bash with 1 if a variable is not set, and Python with 1.
var interpreterErrorPattern = regexp.MustCompile(`(?im)^[^:\n]+: (line )?\d+: (.*: )?(syntax error|bad substitution|cannot open |` +
	`illegal number|.*numeric argument required|.*parameter not set|.*unbound variable)|^(Traceback |SyntaxError: )`)

// IsInterpreterFailure reports whether a shell could not run a program, or an interpreter gave it up. The exit code is theirs then,
// and says nothing of a service.
func (o Outcome) IsInterpreterFailure() bool {
	return o.Code == 126 || o.Code == 127 || (o.Code == 1 || o.Code == 2) && interpreterErrorPattern.MatchString(o.Stderr)
}

// SanitizeLine makes one printable line of a text of others: no control characters, at most 300 bytes.
func SanitizeLine(s string) string {
	s = strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case !unicode.IsPrint(r):
			return -1
		}
		return r
	}, s))
	if len(s) > maxLineLen {
		s = strings.ToValidUTF8(s[:maxLineLen], "") + "..."
	}
	return s
}
