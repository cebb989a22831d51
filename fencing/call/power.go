package call

import (
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/internal/bounded"
)

// readPower reads the power status once and records the reading in the attempt.
func (d *Device) readPower(ctx context.Context, a *attempt, s Session) (bool, error) {
	a.update(func() {
		if a.report.OffReadings == 0 { // otherwise keep the stage, which explains why the query is repeated
			a.stage = "the power status query"
		}
		if a.powerStart.IsZero() {
			a.powerStart = time.Now()
		}
	})
	on, err := s.On(ctx)
	a.update(func() {
		switch {
		case err != nil && IsExpired(ctx): // The deadline interrupted this query, so the earlier readings remain valid.
		case err != nil:
			a.report.OffReadings = 0
		case on:
			a.lastReadOn, a.hasReading, a.report.OffReadings = true, true, 0
			a.report.AlreadyOff, a.statusUnreliable = false, false
		default:
			a.lastReadOn, a.hasReading = false, true
			a.report.OffReadings++
		}
	})
	return on, err
}

// readInitialPower reads the power status before any command is sent. If the device reports off but may not
// know yet that the machine is booting, readInitialPower polls until the device reports on, a reading fails or
// ctx is done.
func (d *Device) readInitialPower(ctx context.Context, a *attempt, s Session) (on bool, err error) {
	for on, err = d.readPower(ctx, a, s); err == nil && !on && a.report.Op == fencing.OpOff && d.Unsure && !d.HeardLately; on, err = d.readPower(ctx, a, s) {
		a.update(func() {
			a.stage = device.AwaitingStatus + ": it reports off, but may not know yet that the machine is booting, " +
				"until it has been up for " + device.AwakeFor.String()
		})
		if !bounded.Sleep(ctx, d.PollMax) {
			break
		}
	}
	return on, err
}

// switchPower implements Power once a session for the right machine is open. It sends the off command even if
// the status is already off, because a BMC that has just restarted, or whose machine has just been powered on,
// may report a running machine as off.
func (d *Device) switchPower(ctx context.Context, a *attempt, s Session, gate fencing.Gate) {
	on, err := d.readInitialPower(ctx, a, s)
	switch {
	case err == nil && ctx.Err() != nil, err != nil && a.report.OffReadings > 0: // the device kept answering until the deadline
		return
	case err != nil:
		d.finishWithError(ctx, a, err)
		return
	case on && a.report.Op == fencing.OpOn:
		d.finishWithSuccess(a, 0)
		return
	}
	isPresumedOn := d.Restarted && (d.HibernationAt.IsZero() || time.Now().Before(d.HibernationAt))
	a.update(func() {
		a.powerStart = time.Time{} // measure from the first command instead
		a.report.AlreadyOff = !on && a.report.Op == fencing.OpOff && !isPresumedOn
		a.statusUnreliable = !on && a.report.Op == fencing.OpOff && !d.SeenOn
	})
	for sent := 0; sent < fencing.MaxSent && ctx.Err() == nil; {
		if !d.checkGate(ctx, a, gate, sent) {
			return
		}
		wasSent, err := s.Switch(ctx, a.report.Op)
		if wasSent {
			sent++
		}
		fault := FaultOf(err)
		if err != nil && (!wasSent || fault == FaultPrivilege || fault == FaultProtocol || fault == FaultIdentity) {
			d.finishWithError(ctx, a, err)
			return
		}
		a.update(func() {
			a.refusedAsRedundant = a.refusedAsRedundant || fault == FaultState && (!a.statusUnreliable || d.Awake)
			if err == nil {
				a.accepted++
			}
		})
		// Read the status back even if the command was refused or unanswered, because it may have taken effect
		// anyway.
		wait := d.ResendAfter
		if err != nil {
			wait = d.PollMax
		}
		if sent == fencing.MaxSent {
			wait = d.Limit // no commands are left, so poll until the deadline
		}
		if !d.awaitReliableStatus(ctx, a, s) {
			continue
		}
		reached, err := d.pollUntilState(ctx, a, s, wait)
		switch {
		case reached:
			d.finishWithSuccess(a, sent)
			return
		case FaultOf(err) == FaultIdentity: // another command would reach the wrong machine, or none
			d.finishWithError(ctx, a, err)
			return
		}
	}
	if ctx.Err() == nil {
		err := d.server.Errorf(
			FaultTimeout,
			nil,
			"still reports off but accepted none of %d power commands, which does not confirm fencing",
			fencing.MaxSent,
		)
		a.finish(fencing.OutcomeFailed, err.Error(), err)
	}
}

// checkGate consults the gate and reports whether the next command may be sent. If the gate refuses before ctx
// is done, checkGate also sets the outcome.
func (d *Device) checkGate(ctx context.Context, a *attempt, gate fencing.Gate, sent int) bool {
	a.update(func() { a.stage = "the check that the attempt is still authorized" })
	if err := gate(ctx); err != nil {
		if ctx.Err() == nil {
			further := ""
			if sent > 0 {
				further = "further "
			}
			text := fmt.Sprintf("no %spower command was sent to %s: %v", further, d.server.Address, err)
			a.finish(fencing.OutcomeRefused, text, err)
		}
		return false
	}
	if ctx.Err() != nil {
		return false
	}
	a.update(func() {
		a.stage, a.report.OffReadings, a.hasReading = "the power command", 0, false
		if a.powerStart.IsZero() {
			a.powerStart = time.Now()
		}
	})
	return true
}

// awaitReliableStatus waits until a status reading can prove that a command took effect, and returns false if
// that will not happen. An unreliable status counts only if the server accepted a command, and only after the
// machine has had d.Settle to go off. No wait is needed if a BMC refused the command because the machine is
// already off: such a BMC has checked the real state, unless it may have restarted recently.
func (d *Device) awaitReliableStatus(ctx context.Context, a *attempt, s Session) bool {
	for end := time.Now().Add(d.Settle); a.statusUnreliable && !a.refusedAsRedundant; {
		if a.accepted > 0 && !time.Now().Before(end) {
			break
		}
		if !bounded.Sleep(ctx, d.PollMax) {
			return false
		}
		_, _ = d.readPower(ctx, a, s) // ignore a failed reading; the next one may succeed
		if a.accepted == 0 && a.statusUnreliable {
			return false
		}
	}
	return true
}

// isInRequestedState reports whether the machine is in the requested state, which requires one "on" reading or two
// consecutive "off" readings.
func (d *Device) isInRequestedState(ctx context.Context, a *attempt, s Session) (bool, error) {
	want := a.report.Op == fencing.OpOn
	on, err := d.readPower(ctx, a, s)
	if err != nil || on != want {
		return false, err
	}
	for range fencing.NeedOffReadings - 1 {
		if want {
			break
		}
		if !bounded.Sleep(ctx, d.ConfirmGap) {
			return false, d.server.Errorf(FaultTimeout, ctx.Err(), "reported off once, but the timeout expired before a second reading")
		}
		if on, err = d.readPower(ctx, a, s); err != nil || on {
			return false, err
		}
	}
	return true, nil
}

// pollUntilState polls the power status and returns true once the machine is in the requested state. It returns
// false if the machine is still in the other state after wait, if a reading fails with FaultIdentity, or if ctx
// is done. It tolerates all other failed readings, because many BMCs that share the machine's network port lose
// their link for several seconds at power-off.
func (d *Device) pollUntilState(ctx context.Context, a *attempt, s Session, wait time.Duration) (bool, error) {
	end := time.Now().Add(wait)
	gap := d.PollMin
	for ctx.Err() == nil {
		reached, err := d.isInRequestedState(ctx, a, s)
		if reached || FaultOf(err) == FaultIdentity || err == nil && time.Now().After(end) {
			return reached, err
		}
		if !bounded.Sleep(ctx, gap) {
			break
		}
		gap = min(gap*3/2, d.PollMax)
	}
	return false, nil
}
