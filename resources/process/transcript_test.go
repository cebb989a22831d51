package process

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

func TestLastScreen(t *testing.T) {
	text := strings.Repeat("old\n", 100) + "\x1b[31mred\x1b[0m\a\u202e\r\n\n  ^ here\nusing open\x00sesame9\npassword=hunter2x\n" + strings.Repeat("ab ", 999)
	got := LastScreen(text, []state.Param{{Name: "passwd", Value: "opensesame9"}})
	want := []string{"red", "  ^ here", "using ***", "password=***", strings.Repeat("ab ", 100) + "..."}
	if len(got) != ScreenLines || !slices.Equal(got[ScreenLines-len(want):], want) {
		t.Errorf("got %q, want %d lines that end with %q", got, ScreenLines, want)
	}
}

func TestTranscriptKeepsTheFailedAction(t *testing.T) {
	ctx, transcript := WithTranscript(t.Context())
	transcribe(ctx, Job{}, Outcome{Code: 3, Stdout: "not running"}, nil)
	transcribe(ctx, Job{Service: true, Keep: maxTraceSize}, Outcome{Code: 1, Stdout: "typo", Stderr: "+ KEY=x"}, nil)
	transcribe(ctx, Job{}, Outcome{Code: 3, Stdout: "not running"}, nil)
	if got := transcript.Text(); got != "typo" {
		t.Errorf("got %q", got)
	}
}
