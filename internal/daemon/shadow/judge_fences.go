package shadow

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/devices"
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

// readOnlyDevice is the subset of a fence device's methods that cannot change the power state.
type readOnlyDevice interface {
	Describe() string
	Verify(ctx context.Context) (fencing.Status, error)
	CheckPassword() error
	LoginRefused() bool
	Close(ctx context.Context) error
}

// dryRunDevice is a fence device that never sends a power command. It queries only the identity and the power
// state of the real device.
type dryRunDevice struct{ readOnlyDevice }

// NewDryRunDevice returns a fence device that queries the configured device but only simulates power commands.
func NewDryRunDevice(d state.FenceDevice, params device.Params) device.Device {
	return dryRunDevice{devices.New(d, params)}
}

// The details that are reported for simulated power commands.
const (
	detailWouldPowerOff = "no command was sent: the machine is on and would have been powered off"
	detailAlreadyOff    = "no command was sent: the machine is off already"
	detailWouldPowerOn  = "no command was sent: the machine would have been powered on"
)

// Power simulates a power command. It succeeds if the real command would have been sent: the device responds,
// its identity is not a mismatch, and gate allows the attempt.
func (p dryRunDevice) Power(ctx context.Context, op fencing.Op, gate fencing.Gate) fencing.Report {
	began := time.Now()
	st, err := p.Verify(ctx)
	r := fencing.Report{Op: op, Outcome: fencing.OutcomeFailed, GUID: st.GUID, Identity: st.Identity, Login: st.Took}
	if r.Identity == "" {
		r.Identity = fencing.IdentityUnproven
	}
	if err == nil {
		err = gate(ctx)
		r.Outcome = fencing.OutcomeRefused
	}
	switch {
	case ctx.Err() != nil:
		r.Outcome, r.Detail = fencing.OutcomeExpired, fencing.ClipDetail("timed out: "+context.Cause(ctx).Error())
	case r.Identity == fencing.IdentityMismatch:
		r.Outcome = fencing.OutcomeRefused
		fallthrough
	case err != nil:
		r.Detail = fencing.ClipDetail(err.Error())
	case op == fencing.OpOn:
		r.Outcome, r.Detail = fencing.OutcomeOn, detailWouldPowerOn
		r.Sent = 1 // Otherwise the machine would appear to have come back by itself (rule 16).
	default:
		r.Outcome, r.Detail = fencing.OutcomeOff, detailWouldPowerOff
		r.OffReadings, r.AlreadyOff, r.Sent = fencing.NeedOffReadings, !st.On, 1 // as a real device would report
		if !st.On {
			r.Detail = detailAlreadyOff
		}
	}
	r.Took = time.Since(began)
	return r
}
