package status

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// TestWatchdogConditions checks that each doubt about a watchdog is reported once, except those that
// "watchdog_evidence: any" overrides.
func TestWatchdogConditions(t *testing.T) {
	good := func() *state.Watchdog {
		return &state.Watchdog{
			Device:   "/dev/watchdog0",
			Identity: "iTCO_wdt",
			Timeout:  5 * time.Second,
			Longest:  6 * time.Second,
			Measured: 5200 * time.Millisecond,
		}
	}
	soft := good()
	soft.Doubts = []reason.Code{reason.WatchdogSoft, reason.WatchdogSystemd}
	fresh := good()
	fresh.Measured = 0
	for _, c := range []struct {
		name   string
		w1, w2 *state.Watchdog
		any    bool
		want   string
	}{
		{"well", good(), good(), false, ""},
		{"missing", good(), nil, false, "n2:WATCHDOG_MISSING"},
		{"doubts", soft, good(), false, "n1:WATCHDOG_SOFT n1:WATCHDOG_SYSTEMD"},
		{"any", soft, good(), true, ":WATCHDOG_EVIDENCE_ANY n1:WATCHDOG_SYSTEMD"},
		{"never drilled", good(), fresh, false, "n2:WATCHDOG_NOT_DRILLED"},
	} {
		s := statustest.StateWithWatchdogs(c.w1, c.w2)
		if c.any {
			s.Config.WatchdogEvidence = state.EvidenceAny
		}
		var got []string
		for _, x := range watchdogConditions(s) {
			got = append(got, x.Subject+":"+string(x.Reason.Code))
			if text := x.Reason.Text(); strings.Contains(text, "{") || x.Reason.Advice() == "" ||
				strings.Contains(x.Reason.Advice(), "{") {
				t.Errorf("%s: %q, %q", c.name, text, x.Reason.Advice())
			}
		}
		if g := strings.Join(got, " "); g != c.want {
			t.Errorf("%s: %q, want %q", c.name, g, c.want)
		}
	}
}

// TestRenderWatchdog checks that the displayed bound is the one that a fence would use, and that an
// inadmissible watchdog has none.
func TestRenderWatchdog(t *testing.T) {
	w := &state.Watchdog{
		Device:   "/dev/watchdog0",
		Identity: "iTCO_wdt",
		Timeout:  5 * time.Second,
		Longest:  7 * time.Second,
		Measured: 6500 * time.Millisecond,
		Armed:    true,
		Held:     true,
	}
	s := statustest.StateWithWatchdogs(w, nil)
	got := renderWatchdog(s, s.Nodes[0])
	if got.BoundS != 16.016 || got.BoundSum != "1.001 x (2 x 7s + 2s)" || !got.Admissible || !got.Armed || !got.Held ||
		got.TimeoutS != 5 ||
		got.MeasuredS != 6.5 {
		t.Errorf("%+v", got)
	}
	w.Doubts = []reason.Code{reason.WatchdogVirtual}
	if got = renderWatchdog(s, s.Nodes[0]); got.BoundS != 0 || got.Admissible || len(got.Doubts) != 1 ||
		got.Doubts[0].Text == "" {
		t.Errorf("%+v", got)
	}
	if renderWatchdog(s, s.Nodes[1]) != nil {
		t.Error("a watchdog is reported for a node that has none")
	}
}

// TestCheckWatchdogTimeouts checks that a shorter timeout set by the driver applies until the configuration
// requests a different timeout.
func TestCheckWatchdogTimeouts(t *testing.T) {
	w := &state.Watchdog{Device: "/dev/watchdog0", Timeout: 4 * time.Second, Longest: 6 * time.Second}
	s := statustest.StateWithWatchdogs(w, nil)
	err := CheckWatchdogTimeouts(s.Config, s)
	if err == nil ||
		!strings.Contains(err.Error(), "lease <= watchdog timeout of n1 is violated: 5s > 4s (a timeout of 5s was requested, but the driver set 4s)") {
		t.Error(err)
	}
	c := s.Config
	c.Nodes = append(c.Nodes[:0:0], c.Nodes...)
	c.Nodes[0].Watchdog = &state.WatchdogConfig{Timeout: 6 * time.Second}
	if err := CheckWatchdogTimeouts(c, s); err != nil {
		t.Error(err)
	}
	c = s.Config
	c.Timing, _ = state.Profile("fast")
	c.Timing.Watchdog = s.Config.Timing.Watchdog
	if err := CheckWatchdogTimeouts(c, s); err != nil {
		t.Error(err)
	}
	w.Timeout = 5 * time.Second
	if err := CheckWatchdogTimeouts(s.Config, s); err != nil {
		t.Error(err)
	}
}
