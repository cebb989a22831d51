package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/internal/waitfor"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/report/headline"
)

const (
	defaultWaitTimeout = 5 * time.Minute
	// minPollInterval and maxPollInterval bound the pause between two status requests, which grows while nothing
	// changes. The minimum also precedes the first request, because the leader may answer from a plan that is up
	// to 25 ms old and does not reflect a command yet.
	minPollInterval = 30 * time.Millisecond
	maxPollInterval = 500 * time.Millisecond
	// minPollTimeout is how long the daemon may take for a status even if the wait is about to time out.
	minPollTimeout = 5 * time.Second
	// lastCheckHeartbeatAge is the age up to which a heartbeat counts when there is no time left to wait for a new one.
	lastCheckHeartbeatAge = 2 * time.Second
	// progressDelay keeps a short wait silent.
	progressDelay = time.Second
	// maxFindingLines limits the findings in the text output.
	maxFindingLines = 10
)

// The values of waitReport.Result.
const (
	waitMet         = "met"
	waitTimeout     = "timeout"
	waitUnavailable = "unavailable"
	waitFailed      = "failed"
)

// waitReport is the result of a wait, and its JSON output.
type waitReport struct {
	Condition string            `json:"condition"`
	Met       bool              `json:"met"`
	Result    string            `json:"result"`
	ElapsedMS int64             `json:"elapsed_ms"`
	Missing   []waitfor.Finding `json:"missing"`
	Ignored   []waitfor.Finding `json:"ignored,omitempty"`
}

// waitUntil polls the status until c holds, c fails or the timeout expires, and reports progress on stderr. It
// keeps polling while the daemon is unavailable. A timeout of 0 checks once. The error is set only if the wait
// could not be carried out: it was interrupted, a name is unknown, or the user may not read the status. Pass the
// report to finishWait.
func (r *runner) waitUntil(ctx context.Context, c waitfor.Condition, timeout time.Duration) (waitReport, error) {
	return pollUntil(ctx, c, timeout, r.client().Status, r.notef)
}

// pollUntil implements waitUntil, with fetch as the source of the status and notef for the progress.
func pollUntil(ctx context.Context, c waitfor.Condition, timeout time.Duration,
	fetch func(context.Context) (control.Status, error), notef func(string, ...any)) (waitReport, error) {
	start := time.Now()
	var previous, shown []waitfor.Finding
	for pause := minPollInterval; ; {
		if !bounded.Sleep(ctx, pause) {
			return waitReport{}, ctx.Err()
		}
		elapsed := time.Since(start)
		isLast := elapsed >= timeout
		// Only a heartbeat from after the start of the wait shows that a node has not failed just before it.
		o := waitfor.Observation{MaxHeartbeatAge: elapsed}
		if isLast {
			o.MaxHeartbeatAge = max(elapsed, lastCheckHeartbeatAge)
		}
		pollCtx, cancel := context.WithTimeout(ctx, min(max(timeout-elapsed, minPollTimeout), requestTimeout))
		var err error
		o.Status, err = fetch(pollCtx)
		cancel()
		if ctx.Err() != nil {
			return waitReport{}, ctx.Err()
		}
		result, err := evaluateResponse(c, o, err)
		if err != nil {
			return waitReport{}, err
		}
		now := time.Since(start)
		// A request that has used up the time and failed is not repeated.
		if result.Outcome == waitfor.Met || result.Outcome == waitfor.Failed || isLast || now >= timeout && result.Outcome == waitfor.Unavailable {
			return newWaitReport(c, result, now), nil
		}
		if now >= progressDelay {
			if shown == nil {
				notef("waiting until %s (timeout %v)", c.Description, timeout)
			}
			for _, line := range findingLines(newFindings(result.Missing, shown)) {
				notef("  %s: %s", formatAge(now), line)
			}
			shown = result.Missing
		}
		if pause = min(pause*3/2, maxPollInterval); len(newFindings(result.Missing, previous)) > 0 {
			pause = minPollInterval
		}
		previous = result.Missing
		// A daemon that is slow to produce the status spends at most half of its time on this wait.
		pause = min(max(pause, now-elapsed), timeout-now)
	}
}

// evaluateResponse evaluates c for the daemon's response, which is either o or fetchErr. It returns an error if
// further waiting is pointless.
func evaluateResponse(c waitfor.Condition, o waitfor.Observation, fetchErr error) (waitfor.Result, error) {
	if fetchErr != nil {
		e := &control.Error{Text: fetchErr.Error()}
		if errors.As(fetchErr, &e) && (e.Class == control.ClassRefused || e.Class == control.ClassUsage) {
			return waitfor.Result{}, e
		}
		why := waitfor.Finding{ReasonText: control.ReasonText{Code: e.Code, Text: e.Text, Action: e.Action}}
		return waitfor.Result{Outcome: waitfor.Unavailable, Missing: []waitfor.Finding{why}}, nil
	}
	result := c.Evaluate(o)
	if result.Outcome == waitfor.UnknownName {
		why := result.Missing[0]
		return result, &control.Error{Class: control.ClassUsage, Code: why.Code, Text: why.Text, Action: why.Action}
	}
	return result, nil
}

func newWaitReport(c waitfor.Condition, result waitfor.Result, elapsed time.Duration) waitReport {
	return waitReport{
		Condition: c.Description,
		Met:       result.Outcome == waitfor.Met,
		Result: map[waitfor.Outcome]string{waitfor.Met: waitMet, waitfor.NotMet: waitTimeout,
			waitfor.Unavailable: waitUnavailable, waitfor.Failed: waitFailed}[result.Outcome],
		ElapsedMS: elapsed.Milliseconds(),
		Missing:   append([]waitfor.Finding{}, result.Missing...),
		Ignored:   result.Ignored,
	}
}

// newFindings returns the findings whose subject and code do not occur in old. It does not compare the texts,
// because many contain an age.
func newFindings(findings, old []waitfor.Finding) []waitfor.Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f waitfor.Finding) bool {
		return slices.ContainsFunc(old, func(o waitfor.Finding) bool { return o.Subject == f.Subject && o.Code == f.Code })
	})
}

// findingLines describes each of the first few findings in one line, and counts the others in a further line.
func findingLines(findings []waitfor.Finding) (lines []string) {
	for i, f := range findings {
		if i == maxFindingLines {
			return append(lines, fmt.Sprintf("and %d more; see: picket status", len(findings)-i))
		}
		line := f.Text
		if !strings.Contains(line, f.Subject) {
			line = f.Subject + ": " + line
		}
		lines = append(lines, display.Line(line+" "+bracketReasonCode(f.Code)))
	}
	return lines
}

// finishWait ends a command that has waited. It returns nil if the condition holds. Otherwise it prints what is
// missing to stderr and returns the exit code.
func (r *runner) finishWait(w waitReport) error {
	elapsed := formatAgeMS(w.ElapsedMS)
	code := control.ExitTimeout
	switch w.Result {
	case waitMet:
		return nil
	case waitFailed:
		code = control.ExitNotAchieved
		r.notef("picket: the command was accepted but did not succeed; stopped waiting until %s:", w.Condition)
	case waitUnavailable:
		code = control.ExitUnavailable
		r.notef("picket: timed out after %s without a current status, so it is unknown whether %s:", elapsed, w.Condition)
	default:
		r.notef("picket: timed out after %s waiting until %s:", elapsed, w.Condition)
	}
	for i, line := range findingLines(w.Missing) {
		r.notef("  %s", line)
		action := headline.Advice(w.Missing[i].Remedy())
		if action != "" && i < maxFindingLines {
			r.notef("    -> %s", action)
		}
	}
	return exitCode(code)
}
