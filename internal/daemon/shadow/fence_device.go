package shadow

import (
	"context"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/devices"
)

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
