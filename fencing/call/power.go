package call

import (
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
)

// readPower asks for the power status once and notes the answer.
func (d *Device) readPower(ctx context.Context, a *attempt, s Session) (bool, error) {
	a.update(func() {
		if a.report.OffReadings == 0 { // else the stage says what the question is repeated for
			a.stage = "the power status query"
		}
		if a.powerStart.IsZero() {
			a.powerStart = time.Now()
		}
	})
	on, err := s.On(ctx)
	a.update(func() {
		switch {
		case err != nil && IsExpired(ctx): // cut short by the caller: the readings before it stand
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

// readInitialPower reads the status before any command. A device that may not know yet that its machine boots is asked
// until it does.
func (d *Device) readInitialPower(ctx context.Context, a *attempt, s Session) (on bool, err error) {
	for on, err = d.readPower(ctx, a, s); err == nil && !on && a.report.Op == fencing.OpOff && d.Unsure && !d.HeardLately; on, err = d.readPower(ctx, a, s) {
		a.update(func() {
			a.stage = device.AwaitingStatus + ": it reports off, but may not know yet that the machine is booting, " +
				"until it has been up for " + device.AwakeFor.String()
		})
		if !Pause(ctx, d.PollMax) {
			break
		}
	}
	return on, err
}

// switchPower is Power within a session of the right machine. Off is sent whatever the status says: a BMC that has just
// been restarted, or whose machine has just been switched on, says off for one that runs.
func (d *Device) switchPower(ctx context.Context, a *attempt, s Session, gate fencing.Gate) {
	on, err := d.readInitialPower(ctx, a, s)
	switch {
	case err == nil && ctx.Err() != nil, err != nil && a.report.OffReadings > 0: // it answered until the time was up
		return
	case err != nil:
		d.finishWithError(ctx, a, err)
		return
	case on && a.report.Op == fencing.OpOn:
		d.finishWithSuccess(a, 0)
		return
	}
	a.update(func() {
		a.powerStart = time.Time{} // counted from the first command
		a.report.AlreadyOff = !on && a.report.Op == fencing.OpOff && !(d.Unsure && d.Restarted)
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
		// Not accepted, or lost on the way: read back all the same, for it may have arrived.
		wait := d.ResendAfter
		if err != nil {
			wait = d.PollMax
		}
		if sent == fencing.MaxSent {
			wait = d.Limit // nothing left to send: watch until time is up
		}
		if !d.awaitReliableStatus(ctx, a, s) {
			continue
		}
		reached, err := d.pollUntilState(ctx, a, s, wait)
		switch {
		case reached:
			d.finishWithSuccess(a, sent)
			return
		case FaultOf(err) == FaultIdentity: // it would be sent to another machine, or to none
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

// checkGate asks the gate before a command. Without a yes it sets the outcome and reports false.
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

// awaitReliableStatus waits until the status can prove that a command took effect, and reports false if it will not. A doubtful
// status proves nothing unless the command was accepted, and then only after the machine has had the time to go off. A
// BMC that refuses the command because the machine is off has looked for itself, unless it may have been restarted a
// moment ago.
func (d *Device) awaitReliableStatus(ctx context.Context, a *attempt, s Session) bool {
	for end := time.Now().Add(d.Settle); a.statusUnreliable && !a.refusedAsRedundant; {
		if a.accepted > 0 && !time.Now().Before(end) {
			break
		}
		if !Pause(ctx, d.PollMax) {
			return false
		}
		_, _ = d.readPower(ctx, a, s) // one that fails says nothing, and the next one may
		if a.accepted == 0 && a.statusUnreliable {
			return false
		}
	}
	return true
}

// confirmState reports whether the machine is already in the wanted state: on once, or off twice.
func (d *Device) confirmState(ctx context.Context, a *attempt, s Session) (bool, error) {
	want := a.report.Op == fencing.OpOn
	on, err := d.readPower(ctx, a, s)
	if err != nil || on != want {
		return false, err
	}
	for range fencing.NeedOffReadings - 1 {
		if want {
			break
		}
		if !Pause(ctx, d.ConfirmGap) {
			return false, d.server.Errorf(FaultTimeout, ctx.Err(), "reported off once, but the timeout expired before a second reading")
		}
		if on, err = d.readPower(ctx, a, s); err != nil || on {
			return false, err
		}
	}
	return true, nil
}

// pollUntilState reads the status until it is as wanted (true), or until wait is over with the machine still in the other state,
// or it turns out that the machine is elsewhere, or ctx ends. Any other reading that fails is not the end: at the
// moment of power-off many BMCs that share the machine's network port lose their link for seconds.
func (d *Device) pollUntilState(ctx context.Context, a *attempt, s Session, wait time.Duration) (bool, error) {
	end := time.Now().Add(wait)
	gap := d.PollMin
	for ctx.Err() == nil {
		reached, err := d.confirmState(ctx, a, s)
		if reached || FaultOf(err) == FaultIdentity || err == nil && time.Now().After(end) {
			return reached, err
		}
		if !Pause(ctx, gap) {
			break
		}
		gap = min(gap*3/2, d.PollMax)
	}
	return false, nil
}

// Pause waits, and reports false when ctx ended first.
func Pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
