package process

import (
	"context"
	"errors"
	"testing"
)

// TestRememberRunning checks that a status timeout does not withdraw an earlier answer of "running".
func TestRememberRunning(t *testing.T) {
	late, runs := errors.New("status timed out"), errors.New("it still reports that the service is running")
	var answer Answer
	var err error
	ask := withStickyRunningAnswer(func(context.Context) (Answer, error) { return answer, err })
	for i, c := range []struct {
		says     Answer
		err      error
		want     Answer
		wantText error
	}{
		{AnswerUnknown, late, AnswerUnknown, late},
		{AnswerRunning, runs, AnswerRunning, runs},
		{AnswerUnknown, late, AnswerRunning, runs},
		{AnswerStopped, nil, AnswerStopped, nil},
		{AnswerUnknown, late, AnswerUnknown, late},
	} {
		answer, err = c.says, c.err
		if got, why := ask(t.Context()); got != c.want || !errors.Is(why, c.wantText) {
			t.Errorf("answer %d: %v, %v; want %v, %v", i, got, why, c.want, c.wantText)
		}
	}
}
