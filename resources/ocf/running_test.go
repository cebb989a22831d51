package ocf

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/resources/process"
)

// TestProbe checks that probe, which also detects services that picket did not start, runs one monitor with
// interval 0 and no other action.
func TestProbe(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	a := s.installAgent("")
	if answer, err := a.probe(t.Context()); answer != process.AnswerStopped {
		t.Fatalf("probe() = %v, %v; want AnswerStopped", answer, err)
	}
	if calls := s.readFile("calls"); !strings.HasPrefix(calls, "monitor 0 ") || strings.Contains(calls, "\n") {
		t.Errorf("agent calls = %q, want a single monitor with interval 0", calls)
	}
}
