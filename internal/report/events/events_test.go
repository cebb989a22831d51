package events

import (
	"context"
	"fmt"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestEventLogHistory checks that a reader that starts from the beginning first receives the history, with a
// gap for its discarded part, and that a reader that resumes after an event does not.
func TestEventLogHistory(t *testing.T) {
	l := NewEventLog(4)
	l.Append(control.Event{Text: "a link is up"})
	read := func(since uint64) string {
		var got []string
		if err := l.Events(context.Background(), since, false, func(e control.Event) error {
			got = append(got, fmt.Sprintf("%d:%s", e.Seq, e.Text))
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(got)
	}
	want := func(since uint64, want string) {
		t.Helper()
		if got := read(since); got != want {
			t.Errorf("since %d: %s, want %s", since, got, want)
		}
	}
	for i := range 3 {
		l.AppendHistory(control.Event{Text: fmt.Sprint("old", i)})
	}
	want(0, "[0:old0 0:old1 0:old2 1:a link is up]")
	for i := range 6 {
		l.AppendHistory(control.Event{Text: fmt.Sprint("older", i)})
	}
	want(0, "[0:4 older events have been discarded 0:older1 0:older2 0:older3 0:older4 0:older5 1:a link is up]")
	l.Append(control.Event{Text: "now"})
	want(1, "[2:now]")
	want(9, "[1:a link is up 2:now]")
}
