package process

import (
	"context"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
)

// ScreenLines is the number of lines that [LastScreen] keeps.
const ScreenLines = 24

// A Transcript collects the output that may explain the failure of one operation on a resource. An operation runs several
// programs, and its error has room for only one line.
type Transcript struct {
	mu           sync.Mutex
	action       string // the output of the program that changed the service
	actionFailed bool
	probe        string // the output of the last probe since then, if it failed
	reply        string // see RecordReply
}

type transcriptKey struct{}

// WithTranscript returns a context in which [Supervisor.Run] adds the output of programs to the returned Transcript.
func WithTranscript(ctx context.Context) (context.Context, *Transcript) {
	t := &Transcript{}
	return context.WithValue(ctx, transcriptKey{}, t), t
}

// Text returns the output, in which only the secrets of [Job.Hide] are masked. Pass it through [LastScreen] for display.
func (t *Transcript) Text() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.Trim(t.action+"\n"+t.probe, "\n")
}

// Reply returns the text of the last [RecordReply]. It may contain a service's data, so it must not be logged.
func (t *Transcript) Reply() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.reply
}

// RecordReply adds the beginning of a server's unexpected reply to the Transcript of ctx, if there is one. It masks the given
// secrets, and anything else that looks like one.
func RecordReply(ctx context.Context, reply []byte, secrets ...string) {
	const maxBytes, maxLines = 4 << 10, 8
	t, ok := ctx.Value(transcriptKey{}).(*Transcript)
	if !ok {
		return
	}
	var known redact.Set
	for _, s := range secrets {
		known.Add("", s)
	}
	text := stripControls(string(reply[:min(len(reply), maxBytes)]))
	lines := printableLines(redact.Replace(text, known.Find(text), "***"))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reply = strings.Join(lines[:min(len(lines), maxLines)], "\n")
}

// transcribe adds the result of a job to the Transcript of ctx, if there is one.
func transcribe(ctx context.Context, j Job, out Outcome, err error) {
	t, ok := ctx.Value(transcriptKey{}).(*Transcript)
	if !ok || slices.Contains(j.Args, unknownAction) || j.Keep != 0 && !j.Service {
		return // Such a probe examines the program rather than the service.
	}
	if j.Keep != 0 {
		out.Stderr = "" // It is a shell trace, which shows the value of every variable.
	}
	text, failed := out.Stdout+"\n"+out.Stderr, err != nil || out.Code != 0
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.actionFailed: // The programs that follow only clean up.
	case j.Service:
		t.action, t.actionFailed, t.probe = text, failed, ""
	case failed:
		t.probe = text
	}
}

// terminalEscape matches the control sequences that set colors, move the cursor or set a window's title.
var terminalEscape = lazyregexp.New(`\x1b(\[[0-?]*[ -/]*[@-~]|\][^\a\x1b\n]*(\a|\x1b\\))`)

// LastScreen returns the last [ScreenLines] lines of untrusted text that are not empty, without control characters and
// truncated like those of [SanitizeLine]. It masks the secrets among params, and anything else that looks like a secret.
func LastScreen(text string, params []state.Param) []string {
	lines := printableLines(redact.MaskParams(stripControls(text), params))
	return slices.Clone(lines[max(0, len(lines)-ScreenLines):])
}

// stripControls removes control characters. It must precede masking, because they can split a secret.
func stripControls(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsSpace(r) && !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, terminalEscape.ReplaceAllString(text, ""))
}

// MaskSecrets returns a program's output without anything that looks like a secret.
func MaskSecrets(text string) string {
	text = stripControls(text)
	found, _ := redact.FindByPattern(text)
	return redact.Replace(text, found, "***")
}

// printableLines masks anything that looks like a secret, and then returns the truncated lines that are not empty.
func printableLines(text string) (lines []string) {
	for line := range strings.FieldsFuncSeq(MaskSecrets(text), func(r rune) bool { return r == '\n' || r == '\r' }) {
		if clean := SanitizeLine(line); clean != "" {
			const maxIndent = 80 // Indentation is kept because parsers point at a mistake in the line above.
			indent := len(line) - len(strings.TrimLeft(line, " \t"))
			lines = append(lines, strings.Repeat(" ", min(indent, maxIndent))+clean)
		}
	}
	return lines
}
