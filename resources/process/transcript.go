package process

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/picket-ha/picket/consensus/redact"
	"github.com/picket-ha/picket/consensus/state"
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
var terminalEscape = regexp.MustCompile(`\x1b(\[[0-?]*[ -/]*[@-~]|\][^\a\x1b\n]*(\a|\x1b\\))`)

// LastScreen returns the last [ScreenLines] lines of untrusted text that are not empty, without control characters and
// truncated like those of [SanitizeLine]. It masks the secrets among params, and anything else that looks like a secret.
func LastScreen(text string, params []state.Param) (lines []string) {
	// Masking follows the removal of control characters, which can split a secret, and precedes any truncation.
	text = strings.Map(func(r rune) rune {
		if !unicode.IsSpace(r) && !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, terminalEscape.ReplaceAllString(text, ""))
	text = redact.MaskParams(text, params)
	found, _ := redact.FindByPattern(text)
	for line := range strings.FieldsFuncSeq(redact.Replace(text, found, "***"), func(r rune) bool { return r == '\n' || r == '\r' }) {
		if clean := SanitizeLine(line); clean != "" {
			const maxIndent = 80 // Indentation is kept because parsers point at a mistake in the line above.
			indent := len(line) - len(strings.TrimLeft(line, " \t"))
			lines = append(lines, strings.Repeat(" ", min(indent, maxIndent))+clean)
		}
	}
	return slices.Clone(lines[max(0, len(lines)-ScreenLines):])
}
