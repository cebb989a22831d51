package shadow

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

const (
	// fenceSettleTime is how long a fencing operation may stay unconfirmed before it is reported anyway.
	fenceSettleTime = 20 * time.Second
	// fenceResultWait is how long to wait for the return of a machine that the other cluster manager may also
	// have fenced.
	fenceResultWait = 5 * time.Minute
	// outcomePending is the value of ShadowRecord.Other during that wait. It is stored in records and compared
	// later.
	outcomePending = "is not known yet: its machine does not answer"
)

// CompareFences returns findings for the nodes that picket would have fenced. Each record gives the reason,
// whether the fence device would have worked, and whether the other cluster manager did the same, which is
// inferred from the machine's real boot ID.
func (j *Judge) CompareFences(now time.Time, s state.State, observations map[ids.Node]Observation, past []control.ShadowRecord) (out []Finding) {
	if j.Machines == nil || j.Fenced == nil {
		j.Machines, j.Fenced = map[ids.Node]ids.Boot{}, map[string]ids.Boot{}
	}
	for i := range s.Fences {
		f := &s.Fences[i]
		at := time.UnixMilli(f.At)
		if f.NoPower || f.Drill != "" || f.Operator != "" || f.IsOpen() && now.Sub(at) < fenceSettleTime {
			continue // picket did not decide to power off the node, or the outcome is still open
		}
		id := fmt.Sprintf("fence-%d", f.ID)
		existing := slices.IndexFunc(past, func(r control.ShadowRecord) bool { return r.ID == id })
		if existing >= 0 && past[existing].Other != outcomePending {
			continue
		}
		if _, ok := j.Fenced[id]; !ok {
			j.Fenced[id] = j.Machines[f.Target.Node]
		}
		device := deviceVerdict(f)
		r := &control.ShadowRecord{
			ID:     id,
			Time:   at,
			Kind:   control.ShadowFence,
			Node:   string(f.Target.Node),
			Times:  1,
			Picket: "would have fenced it: " + device,
			Why:    f.Reason.Text(),
		}
		r.Other, r.Same = j.otherManagerOutcome(now, f, observations[f.Target.Node].Machine, j.Fenced[id])
		if existing >= 0 && r.Other == outcomePending {
			continue
		}
		found := Finding{Node: f.Target.Node, Record: r}
		if existing < 0 {
			found.Say = reason.New(reason.ShadowFence, "node", string(f.Target.Node), "why", f.Reason.Text(), "device",
				device)
		}
		out = append(out, found)
	}
	for n, x := range observations {
		if x.Machine != "" {
			j.Machines[n] = x.Machine
		}
	}
	return out
}

// otherManagerOutcome describes what really happened to a machine that picket would have fenced, and reports
// whether that is equivalent to fencing. currentBoot is empty if the machine has not been observed in this
// poll.
func (j *Judge) otherManagerOutcome(now time.Time, f *state.Fence, currentBoot, bootAtFence ids.Boot) (string, bool) {
	switch {
	case slices.ContainsFunc(f.Attempts, func(a state.Attempt) bool { return a.Report != nil && a.Report.Detail == detailAlreadyOff }):
		return "had already powered it off, or it had lost power", true
	case currentBoot != "" && currentBoot == bootAtFence:
		return "left it running", false
	case currentBoot != "" && bootAtFence != "":
		return "restarted it, or it restarted on its own", true
	case currentBoot == "" && now.Sub(time.UnixMilli(f.At)) < fenceResultWait:
		return outcomePending, false
	}
	return "left it down", true
}

// deviceVerdict describes whether a fence device would have powered off the node.
func deviceVerdict(f *state.Fence) string {
	text := "the node has no fence device"
	for _, a := range f.Attempts {
		if a.Op != fencing.OpOff || a.Report == nil {
			continue
		}
		if a.Report.Outcome == fencing.OutcomeOff {
			return "its fence device " + a.Device + " would have succeeded"
		}
		text = fmt.Sprintf("its fence device %s would have failed: %s", a.Device, a.Report.Detail)
	}
	return text
}
