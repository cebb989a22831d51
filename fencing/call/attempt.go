package call

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// attempt holds the progress of one call. The worker goroutine updates it. The caller seals and reads it when
// the worker has finished or the deadline has passed, whichever happens first.
type attempt struct {
	start time.Time

	mu                 sync.Mutex
	report             fencing.Report
	err                error
	lastReadOn         bool // the most recent reading
	hasReading         bool // whether lastReadOn is valid
	accepted           int  // number of commands that the server accepted
	refusedAsRedundant bool // the server refused a command because the machine is already in that state
	statusUnreliable   bool // every reading so far was off, and may be wrong
	stage              string
	conn               Conn
	powerStart         time.Time // time of the first power command, or else the first reading
	sealed             bool
	done               chan struct{}
}

// update calls f with the attempt locked and returns true. If the attempt is already sealed, update does
// nothing and returns false.
func (a *attempt) update(f func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sealed {
		return false
	}
	f()
	return true
}

// finish sets the outcome, unless the attempt is already sealed.
func (a *attempt) finish(o fencing.Outcome, detail string, err error) {
	a.update(func() { a.report.Outcome, a.report.Detail, a.err = o, detail, err })
}

// seal ends the attempt on behalf of the caller. After seal, the worker can neither change the attempt nor send
// a power command.
func (a *attempt) seal() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sealed = true
	if a.conn != nil {
		a.report.Sent = a.conn.Forbid()
	}
	now := time.Now()
	a.report.Took = now.Sub(a.start)
	if !a.powerStart.IsZero() {
		a.report.Power = now.Sub(a.powerStart)
	}
}

// runInSession opens a session and calls work with it in a new worker goroutine. It returns when the worker is
// done with the attempt or ctx is done. All library code that could hang or panic runs in the worker. The
// worker holds d.slot until it exits, so each device leaves at most one goroutine behind.
func (d *Device) runInSession(ctx context.Context, a *attempt, work func(context.Context, Session)) {
	ctx, cancel := context.WithTimeout(ctx, d.Limit)
	a.stage = "waiting for an earlier request to finish"
	select {
	case d.slot <- struct{}{}:
	case <-ctx.Done():
		cancel()
		a.seal()
		return
	}
	go func() {
		defer func() { <-d.slot }()
		defer cancel()
		defer d.recoverAndReleaseCaller(a)
		s := d.openSession(ctx, a)
		if s == nil {
			return
		}
		defer d.logout(s)
		defer d.recoverAndReleaseCaller(a) // release the caller before logging out
		work(ctx, s)
	}()
	select {
	case <-a.done:
	case <-ctx.Done():
	}
	a.seal()
}

// recoverAndReleaseCaller unblocks the caller and converts a panic in a client library into a failed outcome. It must be
// called directly by a defer statement.
func (d *Device) recoverAndReleaseCaller(a *attempt) {
	if p := recover(); p != nil {
		d.log.Error("a fence device library panicked", "code", reason.InternalError, "at", d.server.Address, "panic", fmt.Sprint(p))
		err := d.server.Errorf(FaultProtocol, nil, "sent a response that crashed the client library; check its firmware")
		a.finish(fencing.OutcomeFailed, err.Error(), err)
	}
	select {
	case <-a.done:
	default:
		close(a.done)
	}
}

// logout closes the session. It only logs a panic in the client library, because there is no longer a caller to
// report it to.
func (d *Device) logout(s Session) {
	defer func() {
		if p := recover(); p != nil {
			d.log.Error("a fence device library panicked during logout",
				"code", reason.InternalError, "at", d.server.Address, "panic", fmt.Sprint(p))
		}
	}()
	s.Close()
}

// openSession logs in and checks the machine's identity. On failure, it sets the outcome and returns nil. An
// identity mismatch is a failure, and openSession then logs out, so that no other code ever gets a session for
// the wrong machine.
func (d *Device) openSession(ctx context.Context, a *attempt) Session {
	a.update(func() { a.stage = "the login" })
	s, err := d.server.Login(ctx, func(c Conn) bool { return a.update(func() { a.conn = c }) })
	if err != nil {
		d.finishWithError(ctx, a, err)
		return nil
	}
	a.update(func() { a.report.Login, a.stage = time.Since(a.start), "the identity query" })
	uuid, err := s.UUID(ctx)
	if err != nil {
		d.finishWithError(ctx, a, err)
		d.logout(s)
		return nil
	}
	declared := d.declaredUUID()
	id := d.checkIdentity(uuid, declared)
	a.update(func() { a.report.GUID, a.report.Identity = uuid, id })
	if id != fencing.IdentityMismatch {
		return s
	}
	err = d.server.Errorf(FaultIdentity, nil, "controls machine %s, but %s is %s: no command was sent; %s", uuid, d.node,
		formatUUIDForMessage(declared), d.server.OtherHint)
	a.finish(fencing.OutcomeRefused, err.Error(), err)
	d.recoverAndReleaseCaller(a)
	d.logout(s)
	return nil
}

// checkIdentity compares the UUID that the server reports with the one that the node declared.
func (d *Device) checkIdentity(uuid, declared string) fencing.Identity {
	switch {
	case fencing.MatchUUID(uuid, declared):
		return fencing.IdentityMatched
	case d.server.Trusted:
		return fencing.IdentityTrusted
	case fencing.IsFillerUUID(uuid), fencing.IsFillerUUID(declared): // a filler can neither match nor mismatch
		return fencing.IdentityUnproven
	}
	return fencing.IdentityMismatch
}

func formatUUIDForMessage(uuid string) string {
	if c, err := fencing.CanonicalUUID(uuid); err == nil {
		return c
	}
	return "unknown"
}
