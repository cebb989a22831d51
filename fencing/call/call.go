// Package call is what every fence device does in one call, whatever protocol it uses: a login, the question which
// machine it switches, the gate, one power command, the status read back, and a verdict. A kind of device brings a
// [Server], which says how each of these is done there.
package call

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
)

// Server is where the power of a machine is switched.
type Server struct {
	// Kind and At name it in messages: "BMC" at "10.0.0.1:623".
	Kind, Address string
	// SilentHint says what to check if it does not answer, and OtherHint if it switches another machine.
	SilentHint, OtherHint string
	// Trusted says that, by the operator's word, it switches the right machine.
	Trusted bool
	// Login opens a session for one call. Before it sends anything it passes its connection to begun; if that reports
	// false the call is over. Its errors are [Error].
	Login func(ctx context.Context, begun func(Conn) bool) (Session, error)
}

// Session is one login. It is used by one goroutine.
type Session interface {
	// UUID is what the server calls the machine that this session switches, in any byte order; "" where it does not
	// tell. An error means that the session is over.
	UUID(ctx context.Context) (string, error)
	// On reads the power status. A machine that still has a memory that could run on is on: paused, suspended, crashed.
	On(ctx context.Context) (bool, error)
	// Switch sends one power command, which is never repeated by itself, and waits for the answer. sent tells whether
	// it left; a nil error that it was accepted, [FaultState] that the machine is in that state already.
	Switch(ctx context.Context, op fencing.Op) (sent bool, err error)
	// Close logs out, in bounded time whatever the server does.
	Close()
}

// Conn is the connection that power commands leave by. It is used by two goroutines: a call that is over forbids what
// is under way.
type Conn interface {
	// Forbid lets no power command out from now on, and returns how many have left.
	Forbid() int
	// Heard reports whether the server has answered anything.
	Heard() bool
}

// Device is one machine at one server. It may be used from many goroutines: calls are carried out one at a time, each
// in a session of its own, so that a BMC with four session slots is never exhausted. The exported fields are set before
// the first call and not changed after.
type Device struct {
	// PollMin and PollMax bound the pause between two readings of the power status: 100 ms, growing
	// to 500 ms. The first reading follows the command at once.
	PollMin, PollMax time.Duration
	// ConfirmGap is the pause between the first "off" and the reading that must agree; 25 ms.
	ConfirmGap time.Duration
	// SeenOn says that this device read on a moment ago: it follows the machine's state, and an "off" now is credible.
	SeenOn bool
	// Awake says that this device has not been restarted lately: if it refuses to switch off a machine because that is
	// off, it has looked.
	Awake bool
	// Unsure says that this device may call off a machine that runs, since it may have been restarted lately. A machine
	// that was HeardLately is switched off at once; if the device was Restarted, the machine counts as one that was on.
	// Any other may be booting by now, and is left alone until the device knows: to switch it off would prove the death
	// no sooner than its boot does.
	Unsure, Restarted, HeardLately bool
	// Settle is how long a machine that a device without SeenOn calls off is given to go off after the command, since
	// that status would not show it; 4.5 s: a power button that is held cuts the power after 4 s (ACPI, power button
	// override).
	Settle time.Duration
	// ResendAfter is how long a command that was accepted is given before it is sent again; 5 s.
	ResendAfter time.Duration
	// Limit bounds a call whose context has no earlier deadline; 1 min.
	Limit time.Duration

	server       Server
	node         ids.Node
	declaredUUID func() string
	log          *slog.Logger
	slot         chan struct{} // held by the one call that is being carried out, and by its logout
	loginRefused atomic.Bool   // the newest call ended at the login, which was refused
}

var _ fencing.Device = (*Device)(nil)

// New makes the device of a node. It opens nothing.
func New(s Server, params device.Params) *Device {
	if params.UUID == nil {
		params.UUID = func() string { return "" }
	}
	if params.Log == nil {
		params.Log = slog.New(slog.DiscardHandler)
	}
	d := &Device{
		PollMin:      100 * time.Millisecond,
		PollMax:      500 * time.Millisecond,
		ConfirmGap:   25 * time.Millisecond,
		Settle:       4500 * time.Millisecond,
		ResendAfter:  5 * time.Second,
		Limit:        time.Minute,
		SeenOn:       params.SeenOn,
		Awake:        params.Awake,
		Unsure:       params.Unsure && !params.SeenOn,
		Restarted:    params.Restarted,
		HeardLately:  params.HeardLately,
		server:       s,
		node:         params.Node,
		declaredUUID: params.UUID,
		log:          params.Log.With("fence", s.Kind, "node", string(params.Node)),
		slot:         make(chan struct{}, 1),
	}
	if params.Takeover {
		d.PollMin = 20 * time.Millisecond // a machine that is off is off: every poll waits on the way to a takeover
	}
	return d
}

// Describe names the device: "BMC at 10.0.0.1:623".
func (d *Device) Describe() string { return d.server.describe() }

func (s *Server) describe() string { return s.Kind + " at " + s.Address }

// LoginRefused reports whether the login of the newest call was refused: user, password or privilege. Many devices
// block an address for some minutes after a few of these.
func (d *Device) LoginRefused() bool { return d.loginRefused.Load() }

// CheckPassword finds nothing wrong: a kind with a password has its own.
func (d *Device) CheckPassword() error { return nil }

// recordLoginRefusal notes how a call ended.
func (d *Device) recordLoginRefusal(a *attempt) {
	fault := FaultOf(a.err)
	d.loginRefused.Store(a.report.Login == 0 && (fault == FaultLogin || fault == FaultPrivilege))
}

// Close waits until no call and no logout is under way, or until ctx ends, which is its only error.
// The device can be used again afterwards.
func (d *Device) Close(ctx context.Context) error {
	select {
	case d.slot <- struct{}{}:
		<-d.slot
		return nil
	case <-ctx.Done():
		return fmt.Errorf("a request to %s is still in progress: %w", d.server.describe(), ctx.Err())
	}
}

// attempt is what one call has found so far. The worker fills it; the caller takes a copy when the
// worker is done or when time is up, whichever is first.
type attempt struct {
	start time.Time

	mu                 sync.Mutex
	report             fencing.Report
	err                error
	lastReadOn         bool // the newest reading
	hasReading         bool // there was one
	accepted           int  // commands that were accepted
	refusedAsRedundant bool // it refused the command because the machine is in that state already
	statusUnreliable   bool // it has read off from the start, and may be wrong
	stage              string
	conn               Conn
	powerStart         time.Time // the first power command, or the first reading
	sealed             bool
	done               chan struct{}
}

// update changes the attempt; it reports false, and does nothing, when the caller has gone.
func (a *attempt) update(f func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sealed {
		return false
	}
	f()
	return true
}

// finish sets the outcome.
func (a *attempt) finish(o fencing.Outcome, detail string, err error) {
	a.update(func() { a.report.Outcome, a.report.Detail, a.err = o, detail, err })
}

// seal ends the attempt for the caller. From here on the worker can send no power command.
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

// runInSession runs work in a session, in a goroutine of its own, and returns when it has set an outcome or when ctx ends.
// Everything in a library that can hang or panic runs there. The goroutine holds the slot until it has finished, so at
// most one is ever left behind per device.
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
		defer d.releaseCaller(a)
		s := d.openSession(ctx, a)
		if s == nil {
			return
		}
		defer d.logout(s)
		defer d.releaseCaller(a) // before the logout
		work(ctx, s)
	}()
	select {
	case <-a.done:
	case <-ctx.Done():
	}
	a.seal()
}

// releaseCaller releases the caller, and turns a panic of a library into a failure. It is deferred.
func (d *Device) releaseCaller(a *attempt) {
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

// logout logs out. A panic of the library here has no caller to tell any more.
func (d *Device) logout(s Session) {
	defer func() {
		if p := recover(); p != nil {
			d.log.Error("a fence device library panicked during logout",
				"code", reason.InternalError, "at", d.server.Address, "panic", fmt.Sprint(p))
		}
	}()
	s.Close()
}

// openSession logs in and reads the identity. On failure it sets the outcome and returns nil. On a
// mismatch it logs out and returns nil: nobody gets a session with the wrong machine.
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
	d.releaseCaller(a)
	d.logout(s)
	return nil
}

// checkIdentity compares what the server calls the machine with what the node declared.
func (d *Device) checkIdentity(uuid, declared string) fencing.Identity {
	switch {
	case fencing.MatchUUID(uuid, declared):
		return fencing.IdentityMatched
	case d.server.Trusted:
		return fencing.IdentityTrusted
	case fencing.IsFillerUUID(uuid), fencing.IsFillerUUID(declared): // nothing to compare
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
