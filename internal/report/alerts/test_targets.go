package alerts

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
)

const (
	// callTest is the RPC method that makes a node send a test alert to every target.
	callTest = "test-alerts"
	// testTimeout bounds a test, so that it ends within the one minute that is allowed for an operator's
	// request.
	testTimeout = 40 * time.Second
)

// testResult holds the results of the test alerts that one node sent.
type testResult struct {
	By      ids.Node `json:"by"`
	Targets []string `json:"targets"`
	Errors  []string `json:"whys"` // parallel to Targets; "" if the alert was sent
	// Doubts holds, by target, a problem that may keep alerts from arriving even though the test alert was
	// accepted.
	Doubts map[string]string `json:"doubts,omitempty"`
}

// SendTestAlerts makes every node send a test alert to every target, because any node may be the leader when a problem
// occurs.
func (r *Notifier) SendTestAlerts(ctx context.Context) (control.Answer, error) {
	s := r.knownState()
	if len(s.Config.Alerts) == 0 {
		return control.Answer{}, control.Refused("", "the cluster configuration has no alert targets",
			"add one, such as 'alerts: [{mail: admin@example.org}]' (see docs/how-to/monitoring.md), then run: picket apply FILE")
	}
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	all := []testResult{{By: r.Self()}}
	for _, x := range s.Nodes {
		if x.Name != r.Self() && !x.Up.IsZero() && !x.Left {
			all = append(all, testResult{By: x.Name})
		}
	}
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i := range all[1:] {
		wg.Go(func() {
			t := &all[i+1]
			by := t.By
			b, err := r.Call(ctx, by, callTest, nil)
			if err == nil {
				err = json.Unmarshal(b, t)
			}
			t.By, errs[i+1] = by, err
		})
	}
	all[0] = r.sendLocalTestAlerts(ctx)
	wg.Wait()
	return formatTestResults(all, errs)
}

// formatTestResults returns the answer for the operator, or an error if any test alert failed. errs[i] is set
// if the node of all[i] did not run the test.
func formatTestResults(all []testResult, errs []error) (control.Answer, error) {
	var lines, notes []string
	anyFailed := false
	for i, t := range all {
		if errs[i] != nil {
			notes = append(notes, display.Line(fmt.Sprintf("%s did not run the test: %s", t.By, errs[i])))
			continue
		}
		for j, target := range t.Targets {
			text := "sent"
			if j < len(t.Errors) && t.Errors[j] != "" {
				text, anyFailed = "FAILED: "+t.Errors[j], true
			} else if warning := t.Doubts[target]; warning != "" {
				text += ", but " + warning
			}
			lines = append(lines, display.Line(fmt.Sprintf("%s from %s: %s", state.RedactTargets(target), t.By, text)))
		}
	}
	slices.Sort(lines)
	if anyFailed { // List the failures last, because the remedy follows the last line.
		failed := func(l string) int { return min(strings.Count(l, ": FAILED: "), 1) }
		slices.SortStableFunc(lines, func(a, b string) int { return failed(a) - failed(b) })
		return control.Answer{}, control.Refused(string(reason.AlertsFail),
			"some test alerts could not be sent\n"+strings.Join(append(notes, lines...), "\n"),
			"fix the errors on the nodes that failed, because any node may have to send an alert")
	}
	return control.Answer{Text: strings.Join(lines, "\n"), Notes: notes}, nil
}

// sendLocalTestAlerts sends a test alert from this node to all targets concurrently. Status scripts are only checked, not
// run.
func (r *Notifier) sendLocalTestAlerts(ctx context.Context) testResult {
	s := r.knownState()
	out := testResult{By: r.Self()}
	now := time.Now()
	l := compose.NewNotification(&s, &state.AlertMessage{At: now.UnixMilli()}, &state.AlertTarget{}, r.Self(), r.ID)
	l.Alone = fmt.Sprintf("test-%s-%d", r.Self(), now.UnixNano())
	l.ID = "picket-" + r.ID + "-" + l.Alone
	l.Items = []state.AlertItem{eventItem("test", reason.Info, reason.New(reason.AlertTest, "node", string(r.Self())))}
	out.Errors = make([]string, len(s.Config.Alerts))
	var wg sync.WaitGroup
	for i := range s.Config.Alerts {
		t := &s.Config.Alerts[i]
		out.Targets = append(out.Targets, t.ID)
		wg.Go(func() {
			var err error
			if t.RCD != "" {
				err = checkStatusScript(t.RCD)
			} else {
				err = r.sendOnce(ctx, t, l)
			}
			if err != nil {
				out.Errors[i] = display.Line(err.Error())
				return
			}
			r.markTargetWorking(&s, t.ID)
		})
	}
	out.Doubts = r.Sender.CheckTargets(ctx, s.Config.Alerts)
	wg.Wait()
	return out
}

// markTargetWorking ends the backoff of a target that has accepted a test alert, and stops reporting its abandoned deliveries.
func (r *Notifier) markTargetWorking(s *state.State, target string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.retryAfter, target)
	if r.keepalives[target].failures > 0 {
		delete(r.keepalives, target)
	}
	for k, w := range r.deliveries {
		if k.target == target && w.attempts > 0 {
			w.nextAttempt = 0
		}
	}
	for _, m := range s.Alerts.Messages {
		if d := m.Delivery(target); d != nil && d.State == state.DeliveryGivenUp {
			r.testedAfter[target] = m.ID
		}
	}
	cluster.Wake(r.wake)
}
