package ocf

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/resources/process"
)

// TestProbe: what the look at a foreign service rests on asks for a probe, and for nothing else.
func TestProbe(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	a := s.agent("")
	if says, err := a.ask(t.Context()); says != process.Gone {
		t.Fatalf("it says %v, %v", says, err)
	}
	if calls := s.read("calls"); !strings.HasPrefix(calls, "monitor 0 ") || strings.Contains(calls, "\n") {
		t.Errorf("the agent was asked for %q", calls)
	}
}
