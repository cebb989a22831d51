package call

import (
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/fencing"
)

// failed sets the outcome of an error: expired when time was up, failed otherwise.
func (d *Device) failed(ctx context.Context, a *attempt, err error) {
	o := fencing.OutcomeFailed
	if Over(ctx) {
		o = fencing.OutcomeExpired
	}
	a.finish(o, err.Error(), err)
}

// expired writes the verdict on an attempt that was sealed before it had an outcome.
func (d *Device) expired(a *attempt) {
	other := fencing.OpOn // what it reads if nothing happened
	if a.rep.Op == fencing.OpOn {
		other = fencing.OpOff
	}
	s := &d.server
	switch {
	case a.accepted > 0 && a.read && a.on == (other == fencing.OpOn):
		a.rep.Outcome = fencing.OutcomeFailed
		a.err = &Error{
			Fault: FaultTimeout,
			msg: fmt.Sprintf("the %s accepted power %s but still reports %s: check %s and the machine manually",
				s.Kind, a.rep.Op, other, s.Address),
		}
	case a.alreadySo && a.read && a.on:
		a.rep.Outcome = fencing.OutcomeFailed
		a.err = &Error{
			Fault: FaultState,
			msg: fmt.Sprintf("the %s reports that power %s is not possible now and that the machine is %s: "+
				"check %s and the machine manually", s.Kind, a.rep.Op, other, s.Address),
		}
	case a.conn == nil:
		a.rep.Outcome = fencing.OutcomeExpired
		a.err = s.Fail(FaultBusy, nil, "was not contacted: the timeout expired while %s", a.stage)
	default:
		a.rep.Outcome = fencing.OutcomeExpired
		if !a.conn.Heard() {
			a.err = s.Fail(FaultUnreachable, nil, "does not answer; %s", s.SilentHint)
		} else {
			a.err = s.Fail(FaultTimeout, nil, "answered, but timed out during %s", a.stage)
		}
	}
	a.rep.Detail = a.err.Error()
}

func newAttempt(op fencing.Op) *attempt {
	return &attempt{
		start: time.Now(),
		rep:   fencing.Report{Op: op, Identity: fencing.IdentityUnproven},
		done:  make(chan struct{}),
	}
}

// Verify logs in, reads the identity and the power status, and logs out. Errors are [Error]; on a
// mismatch the status holds what was read.
func (d *Device) Verify(ctx context.Context) (fencing.Status, error) {
	a := newAttempt("")
	d.do(ctx, a, func(ctx context.Context, s Session) {
		on, err := d.readPower(ctx, a, s)
		if err != nil {
			d.failed(ctx, a, err)
			return
		}
		o := fencing.OutcomeOff
		if on {
			o = fencing.OutcomeOn
		}
		a.finish(o, "", nil)
	})
	if a.rep.Outcome == "" {
		d.expired(a)
	}
	d.noteRefusal(a)
	return fencing.Status{On: a.on, GUID: a.rep.GUID, Identity: a.rep.Identity, Took: a.rep.Took}, a.err
}

// Power performs op and reads the result back; see [fencing.Device]. ctx should leave it 10 s or
// more: many machines take 5 s to go off. The gate is asked before each of at most
// [fencing.MaxSent] commands; each command is sent once, and never repeated on its own.
func (d *Device) Power(ctx context.Context, op fencing.Op, gate fencing.Gate) fencing.Report {
	a := newAttempt(op)
	switch {
	case op != fencing.OpOff && op != fencing.OpOn:
		a.rep.Outcome, a.rep.Detail = fencing.OutcomeRefused, "unknown power operation: no command was sent"
		return a.rep
	case gate == nil:
		a.rep.Outcome, a.rep.Detail = fencing.OutcomeRefused, "no authorization check was provided: no command was sent"
		return a.rep
	}
	d.do(ctx, a, func(ctx context.Context, s Session) { d.switchTo(ctx, a, s, gate) })
	if a.rep.Outcome == "" {
		d.expired(a)
	}
	d.noteRefusal(a)
	a.rep.Detail = fencing.ClipDetail(a.rep.Detail)
	return a.rep
}

// succeed writes the outcome of an operation that was read back.
func (d *Device) succeed(a *attempt, sent int) {
	o, state := fencing.OutcomeOff, "off"
	if a.rep.Op == fencing.OpOn {
		o, state = fencing.OutcomeOn, "on"
	}
	how := fmt.Sprintf("after %d power commands", sent)
	if sent == 1 {
		how = "after 1 power command"
	}
	switch {
	case sent == 0:
		how = "already"
	case a.rep.AlreadyOff:
		how += ", and was already off before"
	}
	id := ""
	switch a.rep.Identity {
	case fencing.IdentityUnproven:
		id = "; it is not verified that this device controls " + string(d.node)
	case fencing.IdentityTrusted:
		id = "; this device is trusted, not verified, to control " + string(d.node)
	}
	a.finish(o, fmt.Sprintf("%s reports %s %s%s", d.server.Address, state, how, id), nil)
}
