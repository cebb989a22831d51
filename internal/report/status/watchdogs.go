package status

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// renderWatchdog describes the watchdog that node x has declared and whether it is currently acceptable as
// fencing evidence. It returns nil if the node has declared none.
func renderWatchdog(s state.State, x state.Node) *control.WatchdogStatus {
	w := x.Watchdog
	if w == nil {
		return nil
	}
	ok, _ := w.IsAdmissibleEvidence(s.Config.WatchdogEvidence == state.EvidenceAny)
	out := &control.WatchdogStatus{
		Device:     w.Device,
		Identity:   w.Identity,
		TimeoutS:   w.Timeout.Seconds(),
		Armed:      w.Armed,
		Admissible: ok,
		LongestS:   w.Longest.Seconds(),
		MeasuredS:  w.Measured.Seconds(),
		Held:       w.Held,
		Doubts:     []control.ReasonText{},
	}
	for _, d := range w.Doubts {
		out.Doubts = append(out.Doubts, ReasonText(reason.New(d, "node", string(x.Name))))
	}
	if ok {
		out.BoundS, out.BoundSum = watchdogBound(s.Config.Timing, w)
	}
	return out
}

// watchdogBound returns the bound W that a fence would use now for the declared watchdog w, in seconds, and the
// formula that yields it.
func watchdogBound(t state.Timing, w *state.Watchdog) (float64, string) {
	longest := max(w.Longest, w.Timeout+t.WatchdogMargin)
	return lease.WatchdogBound(longest, t.Drain, w.Held).Seconds(), lease.WatchdogBoundFormula(longest.Round(10*time.Millisecond), t.Drain, w.Held)
}

// watchdogConditions returns conditions for the configured watchdogs that are missing, untested or in doubt as
// fencing evidence.
func watchdogConditions(s state.State) []plan.Condition {
	var out []plan.Condition
	acceptAny := s.Config.WatchdogEvidence == state.EvidenceAny
	if acceptAny {
		out = append(out, plan.Condition{Reason: reason.New(reason.WatchdogAny)})
	}
	for _, nc := range s.Config.Nodes {
		x, name := s.Node(nc.Name), string(nc.Name)
		if nc.Watchdog == nil || x == nil || x.Up.IsZero() || x.Left || x.Role != state.Member ||
			s.IsMarkedForFencing(nc.Name, x.Up.Boot) {
			continue
		}
		if x.Watchdog == nil {
			out = append(out, plan.Condition{Subject: name, Reason: reason.New(reason.WatchdogMissing, "node", name)})
			continue
		}
		ok, why := x.Watchdog.IsAdmissibleEvidence(acceptAny)
		for _, d := range why {
			out = append(out, plan.Condition{Subject: name, Reason: reason.New(d, "node", name)})
		}
		if ok && x.Watchdog.Measured == 0 {
			out = append(out, plan.Condition{Subject: name, Reason: reason.New(reason.WatchdogUndrilled, "node", name)})
		}
	}
	return out
}

// CheckWatchdogTimeouts validates the timing of configuration c against the timeouts that the nodes' watchdogs
// actually have. A driver may have set a shorter timeout than was requested.
func CheckWatchdogTimeouts(c state.Config, s state.State) error {
	for _, x := range s.Nodes {
		requested := c.WatchdogTimeout(x.Name)
		if x.Watchdog == nil || requested == 0 || requested != s.Config.WatchdogTimeout(x.Name) || x.Watchdog.Timeout >= requested {
			continue
		}
		if err := state.CheckWatchdogTiming(c.Timing, x.Name, x.Watchdog.Timeout); err != nil {
			return fmt.Errorf("%w (a timeout of %s was requested, but the driver set %s)", err, requested, x.Watchdog.Timeout)
		}
	}
	return nil
}
