package linkmon

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// awaitEvent consumes events until one for the named interface satisfies match.
func awaitEvent(t *testing.T, events <-chan Event, name, what string, match func(Event) bool) Event {
	t.Helper()
	deadline := time.After(5 * time.Second)
	var last []Event
	for {
		select {
		case e := <-events:
			if e.Interface == name && match(e) {
				return e
			}
			last = append(last, e)
		case <-deadline:
			t.Fatalf("%s: %s was not reported; got %+v", name, what, last)
		}
	}
}

func TestInvalidOptions(t *testing.T) {
	l := slog.New(slog.DiscardHandler)
	for name, o := range map[string]Options{
		"no interfaces": {Logger: l, OnEvent: func(Event) {}},
		"too many":      {Logger: l, OnEvent: func(Event) {}, Interfaces: make([]string, MaxInterfaces+1)},
		"no callback":   {Logger: l, Interfaces: []string{"eth0"}},
	} {
		if err := Run(t.Context(), o); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// TestOwnNamespace checks that the monitor works in the process's own namespace. It only observes the loopback
// interface.
func TestOwnNamespace(t *testing.T) {
	events := make(chan Event, 10)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- Run(ctx, Options{Interfaces: []string{"lo"}, Logger: slog.New(slog.DiscardHandler), OnEvent: func(e Event) { events <- e }})
	}()
	awaitEvent(t, events, "lo", "loopback", func(e Event) bool { return e.Present })
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
