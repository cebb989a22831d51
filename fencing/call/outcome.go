package call

import (
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/fencing"
)

// finishWithError sets the outcome for err: OutcomeExpired if ctx has expired, and OutcomeFailed otherwise.
func (d *Device) finishWithError(ctx context.Context, a *attempt, err error) {
	o := fencing.OutcomeFailed
	if IsExpired(ctx) {
		o = fencing.OutcomeExpired
	}
	a.finish(o, err.Error(), err)
}

// setTimeoutOutcome sets the outcome and the error of an attempt that was sealed before the worker set an
// outcome.
func (d *Device) setTimeoutOutcome(a *attempt) {
	oldState := fencing.OpOn // the state if the command had no effect
	if a.report.Op == fencing.OpOn {
		oldState = fencing.OpOff
	}
	s := &d.server
	switch {
	case a.accepted > 0 && a.hasReading && a.lastReadOn == (oldState == fencing.OpOn):
		a.report.Outcome = fencing.OutcomeFailed
		a.err = &Error{
			Fault: FaultTimeout,
			msg: fmt.Sprintf("the %s accepted power %s but still reports %s: check %s and the machine manually",
				s.Kind, a.report.Op, oldState, s.Address),
		}
	case a.refusedAsRedundant && a.hasReading && a.lastReadOn:
		a.report.Outcome = fencing.OutcomeFailed
		a.err = &Error{
			Fault: FaultState,
			msg: fmt.Sprintf("the %s reports that power %s is not possible now and that the machine is %s: "+
				"check %s and the machine manually", s.Kind, a.report.Op, oldState, s.Address),
		}
	case a.conn == nil:
		a.report.Outcome = fencing.OutcomeExpired
		a.err = s.Errorf(FaultBusy, nil, "was not contacted: the timeout expired while %s", a.stage)
	default:
		a.report.Outcome = fencing.OutcomeExpired
		if !a.conn.Heard() {
			a.err = s.Errorf(FaultUnreachable, nil, "does not answer; %s", s.SilentHint)
		} else {
			a.err = s.Errorf(FaultTimeout, nil, "answered, but timed out during %s", a.stage)
		}
	}
	a.report.Detail = a.err.Error()
}

func newAttempt(op fencing.Op) *attempt {
	return &attempt{
		start:  time.Now(),
		report: fencing.Report{Op: op, Identity: fencing.IdentityUnproven},
		done:   make(chan struct{}),
	}
}

// Verify logs in, reads the identity and the power status, and logs out. It returns errors of type [*Error].
// After an identity mismatch, the returned status holds what was read.
func (d *Device) Verify(ctx context.Context) (fencing.Status, error) {
	a := newAttempt("")
	d.runInSession(ctx, a, func(ctx context.Context, s Session) {
		on, err := d.readPower(ctx, a, s)
		if err != nil {
			d.finishWithError(ctx, a, err)
			return
		}
		o := fencing.OutcomeOff
		if on {
			o = fencing.OutcomeOn
		}
		a.finish(o, "", nil)
	})
	if a.report.Outcome == "" {
		d.setTimeoutOutcome(a)
	}
	d.recordLoginRefusal(a)
	return fencing.Status{On: a.lastReadOn, GUID: a.report.GUID, Identity: a.report.Identity, Took: a.report.Took}, a.err
}

// Power performs op and reads the status back; see [fencing.Device]. ctx should allow at least 10 s, because
// many machines take 5 s to power off. Power sends at most [fencing.MaxSent] commands and calls gate before
// each one. No command is retransmitted without a new call to gate.
func (d *Device) Power(ctx context.Context, op fencing.Op, gate fencing.Gate) fencing.Report {
	a := newAttempt(op)
	switch {
	case op != fencing.OpOff && op != fencing.OpOn:
		a.report.Outcome, a.report.Detail = fencing.OutcomeRefused, "unknown power operation: no command was sent"
		return a.report
	case gate == nil:
		a.report.Outcome, a.report.Detail = fencing.OutcomeRefused, "no authorization check was provided: no command was sent"
		return a.report
	}
	d.runInSession(ctx, a, func(ctx context.Context, s Session) { d.switchPower(ctx, a, s, gate) })
	if a.report.Outcome == "" {
		d.setTimeoutOutcome(a)
	}
	d.recordLoginRefusal(a)
	a.report.Detail = fencing.ClipDetail(a.report.Detail)
	return a.report
}

// finishWithSuccess sets the outcome of an operation that the power status has confirmed.
func (d *Device) finishWithSuccess(a *attempt, sent int) {
	o, state := fencing.OutcomeOff, "off"
	if a.report.Op == fencing.OpOn {
		o, state = fencing.OutcomeOn, "on"
	}
	when := fmt.Sprintf("after %d power commands", sent)
	if sent == 1 {
		when = "after 1 power command"
	}
	switch {
	case sent == 0:
		when = "already"
	case a.report.AlreadyOff:
		when += ", and was already off before"
	}
	identityNote := ""
	switch a.report.Identity {
	case fencing.IdentityUnproven:
		identityNote = "; it is not verified that this device controls " + string(d.node)
	case fencing.IdentityTrusted:
		identityNote = "; this device is trusted, not verified, to control " + string(d.node)
	}
	a.finish(o, fmt.Sprintf("%s reports %s %s%s", d.server.Address, state, when, identityNote), nil)
}
