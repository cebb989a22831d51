package process

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
)

// MaxTail is the default number of bytes that are kept from the end of each output stream of a program. Earlier
// output is read and discarded.
const MaxTail = 16 << 10

// maxLineLen is the length, in bytes, at which SanitizeLine truncates a line.
const maxLineLen = 300

// redactedText returns the kept output with secrets replaced by "***". If the beginning of the stream was
// dropped, the first bytes may be the end of a secret, so it omits as many bytes as the longest secret has.
func redactedText(t *bounded.Tail, secrets []string) string {
	words := secretVariants(secrets)
	s := t.String()
	if t.Truncated && len(words) > 0 {
		s = s[min(len(s), len(words[0])):]
	}
	for _, w := range words {
		s = strings.ReplaceAll(s, w, "***")
	}
	return strings.ToValidUTF8(s, "?")
}

// secretVariants returns the strings to redact, longest first: each secret and each of its lines, in the forms
// in which programs print them.
func secretVariants(secrets []string) []string {
	var out []string
	for _, secret := range secrets {
		for _, w := range append(strings.Split(secret, "\n"), secret) {
			out = append(out, redact.Variants(strings.TrimSpace(w))...)
		}
	}
	slices.SortStableFunc(out, func(a, b string) int { return len(b) - len(a) })
	return out
}

// causePatterns match the output line that states the cause of a failure, with the strongest indication first.
// That line is often not the last one, because programs follow it with a stack trace or a pointer to more
// information.
var causePatterns = []*lazyregexp.Regexp{
	lazyregexp.New(`(?i)\b(fatal|panic|emerg|critical|crit|caused by)\b.*\w{3}`),
	lazyregexp.New(`(?i)(error|exception)\b.*\w{3}`),
	lazyregexp.New(`(?i)\b(cannot|can't|could not|unable|denied|refused|no such|not found|invalid|missing|in use|timed out|` +
		`failed to|does not|syntax|unknown (keyword|directive|option))\b|\[alert\]`),
	lazyregexp.New(`^(.*\w{3}.*\s.*\w)`), // several words, unlike "[FAILED]"
	lazyregexp.New(``),
}

// firstGenericPattern is the index of the first entry in causePatterns that does not indicate a cause.
const firstGenericPattern = 3

// hintPattern matches a line that only says where to find more information.
var hintPattern = lazyregexp.New(`(?i)^\W*(see|try|run|check|hint|for (more|details)|more information)\b|for (more )?(details|information)\W*$`)

// closingPattern matches a line with which a program gives up because of the errors that it has printed before.
var closingPattern = lazyregexp.New(`(?i)\berror(s|\(s\)) found in\b|\bfailed to [^:]*[.!] (exiting|aborting)\W*$`)

// Summary returns the output line that best explains a failure, sanitized by [MaskSecrets] and [SanitizeLine].
// Among equally good lines it prefers Stderr to Stdout, and later lines to earlier ones.
func (o Outcome) Summary() string {
	best, message := len(causePatterns), ""
	for _, s := range []string{o.Stderr, o.Stdout} {
		for _, l := range slices.Backward(strings.Split(MaskSecrets(s), "\n")) {
			if l = SanitizeLine(l); l == "" {
				continue
			}
			rank := slices.IndexFunc(causePatterns, func(r *lazyregexp.Regexp) bool { return r.MatchString(l) })
			if hintPattern.MatchString(l) {
				rank = len(causePatterns) - 1
			} else if closingPattern.MatchString(l) {
				rank = firstGenericPattern
			}
			if rank < best {
				best, message = rank, l
			}
		}
		if message != "" { // A line of Stdout beats one of Stderr only if it indicates a cause.
			best = min(best, firstGenericPattern)
		}
	}
	return message
}

// interpreterErrorPattern matches the messages with which interpreters abort a script. dash ("foo: 3: Syntax
// error: ...") and bash ("foo: line 3: syntax error ...") then exit with 2, except that bash exits with 1 for
// an unset variable. Python exits with 1.
var interpreterErrorPattern = lazyregexp.New(`(?im)^[^:\n]+: (line )?\d+: (.*: )?(syntax error|bad substitution|cannot open |` +
	`illegal number|.*numeric argument required|.*parameter not set|.*unbound variable)|^(Traceback |SyntaxError: )`)

// IsInterpreterFailure reports whether the shell could not run the program or an interpreter aborted it. The
// exit code then comes from the shell or interpreter and does not reflect the service's state.
func (o Outcome) IsInterpreterFailure() bool {
	return o.Code == 126 || o.Code == 127 || (o.Code == 1 || o.Code == 2) && interpreterErrorPattern.MatchString(o.Stderr)
}

// SanitizeLine turns untrusted text into one printable line of limited length.
func SanitizeLine(s string) string { return display.ShortLine(s, maxLineLen) }
