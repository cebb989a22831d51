package shadow

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/devices"
)

// readOnlyDevice has those methods of a fence device that only read.
type readOnlyDevice interface {
	Describe() string
	Verify(ctx context.Context) (fencing.Status, error)
	CheckPassword() error
	LoginRefused() bool
	Close(ctx context.Context) error
}

// dryRunDevice is a fence device that is never sent a power command. It is only asked who it is and whether its machine
// has power.
type dryRunDevice struct{ readOnlyDevice }

// NewDryRunDevice makes a fence device that switches nothing.
func NewDryRunDevice(d state.FenceDevice, params device.Params) device.Device {
	return dryRunDevice{devices.New(d, params)}
}

// Results of power commands that were not sent.
const (
	detailWouldPowerOff = "no command was sent: the machine is on and would have been powered off"
	detailAlreadyOff    = "no command was sent: the machine is off already"
	detailWouldPowerOn  = "no command was sent: the machine would have been powered on"
)

// Power succeeds where the real device would have: it answers, proves its identity, and the gate lets the attempt pass.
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
	default:
		r.Outcome, r.Detail = fencing.OutcomeOff, detailWouldPowerOff
		r.OffReadings, r.AlreadyOff, r.Sent = fencing.NeedOffReadings, !st.On, 1 // what the real one would have said
		if !st.On {
			r.Detail = detailAlreadyOff
		}
	}
	r.Took = time.Since(began)
	return r
}
