package cli

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestSourceLine checks that the age is described as what it measures, which depends on the source.
func TestSourceLine(t *testing.T) {
	for _, c := range []struct {
		source string
		ms     int64
		want   string
	}{
		{control.SourceLeader, 0, "the leader"},
		{control.SourceLog, 60_000, "the local Raft log (last heartbeat from the leader 1m ago)"},
		{control.SourceLog, -1, "the local Raft log (no contact with a leader)"},
		{control.SourceStale, 60_000, "STALE: the local Raft log (last entry 1m ago)"},
		{control.SourceStale, -1, "STALE: a leader that no quorum has confirmed"},
	} {
		if got := colorize(dataFreshnessLine("node1", c.source, c.ms, testTime(0), testTime(2)), nil); got != c.want+", read on node1 2.0s ago" {
			t.Errorf("%s, %d ms: %q", c.source, c.ms, got)
		}
	}
}

// TestPastFailureIsANote checks a healthy cluster in which a group failed on another node earlier.
func TestPastFailureIsANote(t *testing.T) {
	s := control.Status{
		State:      control.StateOK,
		Source:     control.SourceLeader,
		Groups:     []control.GroupStatus{{Name: "web", State: "running", Owner: "node2"}},
		Conditions: []control.Condition{{Code: "FAILED_HERE", Severity: "info", Subject: "web", Text: "group web failed on node1"}},
	}
	const want = "state    OK\nnote     web is running on node2; earlier, group web failed on node1 [FAILED_HERE]\n"
	if got := colorize(fitToWidth(renderStatus(withHeadlines(s), testTime(0), false), maxWidth), nil); !strings.Contains(got, want) {
		t.Errorf("got:\n%s\nwant it to contain:\n%s", got, want)
	}
}
