package process

import (
	"context"
	"errors"
	"testing"
)

// TestSteadfast: a service that is known by its program's word alone has not stopped because that word came too late.
func TestSteadfast(t *testing.T) {
	late, runs := errors.New("status timed out"), errors.New("it still reports that the service is running")
	var says Answer
	var err error
	ask := rememberRunning(func(context.Context) (Answer, error) { return says, err })
	for i, c := range []struct {
		says     Answer
		err      error
		want     Answer
		wantText error
	}{
		{Unsure, late, Unsure, late},
		{Runs, runs, Runs, runs},
		{Unsure, late, Runs, runs},
		{Gone, nil, Gone, nil},
		{Unsure, late, Unsure, late},
	} {
		says, err = c.says, c.err
		if got, why := ask(t.Context()); got != c.want || !errors.Is(why, c.wantText) {
			t.Errorf("answer %d: %v, %v; want %v, %v", i, got, why, c.want, c.wantText)
		}
	}
}
