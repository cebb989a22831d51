package status

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/internal/report/headline"
)

// fillLastPowerCut adds to out when the fence device last cut the power of node x, or marks the device as
// untested.
func fillLastPowerCut(out *control.FenceStatus, x state.Node) {
	if cut := x.LastPowerCut(out.Device); cut != nil {
		out.Cut, out.CutMS = TimeFromLogMillis(cut.At), cut.Took.Milliseconds()
		return
	}
	out.Untested = true
}

// markIfAttemptFailed marks a device as failed if its latest attempt in the open fence f failed after its last
// check. Devices are not checked while a fence is open, so the last check predates the attempt.
func markIfAttemptFailed(out *control.FenceStatus, f *state.Fence) {
	if f == nil || out.State != "ok" {
		return
	}
	for _, a := range slices.Backward(f.Attempts) {
		if a.Device != out.Device || a.Former || a.Report == nil {
			continue
		}
		if a.Report.Outcome == fencing.OutcomeFailed && TimeFromLogMillis(a.DoneAt).After(out.Checked) {
			out.State, out.By, out.Text, out.Checked = "failed", string(a.Executor), a.Report.Detail, TimeFromLogMillis(a.DoneAt)
			out.AgeMS = max(time.Since(out.Checked), 0).Milliseconds()
		}
		return
	}
}

// FenceHistory returns the fences that this node's state still stores, oldest first.
func (r *Status) FenceHistory(context.Context) ([]control.FenceRecord, error) {
	out := []control.FenceRecord{}
	s := r.node().State()
	for _, f := range s.Fences {
		rec := control.FenceRecord{
			Intent:   f.ID,
			Node:     string(f.Target.Node),
			BootID:   string(f.Target.Boot),
			Code:     string(f.Reason.Code),
			Text:     f.Reason.Text(),
			State:    "open",
			Opened:   TimeFromLogMillis(f.At),
			Operator: f.Operator,
			Attempts: []control.FenceAttempt{},
		}
		if f.Bound > 0 {
			rec.BoundS, rec.BoundSum, rec.BoundTick = f.Bound.Seconds(), f.BoundFormula(), f.TickIndex
		}
		for _, a := range f.Attempts {
			level := 0
			if d := f.DeviceOf(&a); d != nil {
				level = d.Level
			}
			x := control.FenceAttempt{
				Device:   a.Device,
				Level:    level,
				Executor: string(a.Executor),
				Outcome:  "running",
				Began:    TimeFromLogMillis(a.At),
			}
			if a.Report != nil {
				x.Outcome, x.Text, x.TookMS = string(a.Report.Outcome), a.Report.Detail, a.Report.Took.Milliseconds()
			}
			rec.Attempts = append(rec.Attempts, x)
		}
		if !f.IsOpen() {
			rec.State, rec.Closed, rec.Evidence = "confirmed", TimeFromLogMillis(f.DoneAt), string(f.Evidence.Kind)
			rec.EvidenceText = state.ConfirmationReason(&f).Text()
			if f.Evidence.Operator != "" {
				rec.Operator, rec.Reason = f.Evidence.Operator, f.Evidence.Why
			}
		}
		if f.Drill != "" {
			rec.Drill = renderDrill(&s, &f, time.Now())
		}
		out = append(out, rec)
	}
	return out, nil
}

// DescribeExistingFence describes the open or completed fence of the latest boot of node x, or returns "" if
// there is none. The text is shown to an operator who requests a second fence.
func DescribeExistingFence(s state.State, x *state.Node) string {
	if !s.IsMarkedForFencing(x.Name, x.Up.Boot) {
		return ""
	}
	f := s.OpenFence(x.Name, x.Up.Boot)
	if f == nil {
		text := fmt.Sprintf("%s has already been fenced and has not rejoined since", x.Name)
		for i := range s.Fences {
			if c := &s.Fences[i]; c.Evidence != nil && c.Target.Node == x.Name && c.Target.Boot == x.Up.Boot {
				text += ": " + state.ConfirmationReason(c).Text()
			}
		}
		return text
	}
	text := fmt.Sprintf("%s is already being fenced: %s", x.Name, f.Reason.Text())
	switch last := len(f.Attempts) - 1; {
	case last < 0 && len(f.Devices) == 0:
		text += "; it has no fence device; " + headline.Advice(reason.Remedy{confirmFenceStep(string(x.Name))})
	case last < 0:
	case f.Attempts[last].End == 0:
		text += fmt.Sprintf("; %s is trying %s now", f.Attempts[last].Executor, f.Attempts[last].Device)
	default:
		text += fmt.Sprintf("; the last attempt with %s from %s reported: %s", f.Attempts[last].Device, f.Attempts[last].Executor,
			f.Attempts[last].Report.Detail)
	}
	return text + " (see picket fence history)"
}

func confirmFenceStep(node string) reason.Step {
	return reason.Run("only if you have verified that it has no power, run", "picket fence confirm "+node).Risky()
}
