// Package call implements the protocol-independent steps of a call to a fence device: it logs in, identifies
// the machine, consults the gate, sends a power command, reads the status back and determines the outcome. Each
// kind of device supplies a [Server] that performs these steps in its own protocol.
package call

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
)

// Server describes the endpoint that controls a machine's power, such as a BMC or a hypervisor.
type Server struct {
	// Kind and Address name the server in messages, as in "BMC at 10.0.0.1:623".
	Kind, Address string
	// SilentHint tells the operator what to check if the server does not answer. OtherHint does the same for a
	// server that controls a different machine.
	SilentHint, OtherHint string
	// Trusted is true if the configuration declares that the server controls the right machine.
	Trusted bool
	// Login opens a session for one call. Before it sends anything, Login must pass its connection to the
	// callback. If the callback returns false, the call has already ended. Login returns errors of type
	// [*Error].
	Login func(ctx context.Context, begun func(Conn) bool) (Session, error)
}

// Session is one login to a server. Only one goroutine uses it.
type Session interface {
	// UUID returns the UUID of the machine that this session controls, in any byte order, or "" if the server
	// does not report one. An error means that the session is no longer usable.
	UUID(ctx context.Context) (string, error)
	// On reads the power status. A machine counts as on while it has memory from which it could resume, for
	// example if it is paused, suspended or crashed.
	On(ctx context.Context) (bool, error)
	// Switch sends one power command and waits for the response. It never retransmits the command. sent reports
	// whether the command was transmitted. A nil error means that the server accepted the command, and an error
	// with [FaultState] means that the machine is already in the requested state.
	Switch(ctx context.Context, op fencing.Op) (sent bool, err error)
	// Close logs out. It returns within a bounded time, whatever the server does.
	Close()
}

// Conn is the connection over which a session sends power commands. It must be safe for concurrent use: when a
// call ends, the caller's goroutine uses it to stop the worker goroutine from sending commands.
type Conn interface {
	// Forbid blocks all further power commands and returns the number that have been sent.
	Forbid() int
	// Heard reports whether the server has sent any response.
	Heard() bool
}

// Device controls one machine through one [Server]. It is safe for concurrent use. Calls run one at a time,
// each in its own session, so that they never exhaust the four session slots of a BMC. The exported fields must
// not be changed after the first call.
type Device struct {
	// PollMin and PollMax bound the pause between two readings of the power status. By default, the pause
	// starts at 100 ms (20 ms during a failover) and grows to 500 ms. The first reading immediately follows the
	// command.
	PollMin, PollMax time.Duration
	// ConfirmGap is the pause between the first "off" reading and the reading that must confirm it. The default
	// is 25 ms.
	ConfirmGap time.Duration
	// SeenOn is true if the device reported the machine as on a moment ago. Such a device is tracking the
	// machine's state, so an "off" reading is credible.
	SeenOn bool
	// Awake is true if the device has not restarted recently. If such a device refuses to power off a machine
	// because it is already off, the device has checked the real state.
	Awake bool
	// Unsure is true if the device may have restarted recently and may therefore report a running machine as
	// off. In that case, a machine for which HeardLately is true is powered off immediately. Any other machine may already be booting, so it
	// is left alone until the device knows its state: powering it off would not confirm the fence any sooner
	// than its new boot does. If Restarted is true, a machine that is powered off is reported as having been on.
	Unsure, Restarted, HeardLately bool
	// HibernationAt, unless it is zero, is the earliest time at which the machine could have finished hibernating. A machine
	// that first reads as off after that time is reported as having been off, so that it is not powered on again.
	HibernationAt time.Time
	// Settle is how long to wait after a power-off command if the device reported off before the command and
	// SeenOn is false, because such a status would not show when the machine goes off. The default is 4.5 s,
	// because holding the power button cuts the power after 4 s (the ACPI power button override).
	Settle time.Duration
	// ResendAfter is how long to wait for an accepted command to take effect before sending it again. The
	// default is 5 s.
	ResendAfter time.Duration
	// Limit is the maximum duration of a call whose context has no earlier deadline. The default is 1 minute.
	Limit time.Duration

	server       Server
	node         ids.Node
	declaredUUID func() string
	log          *slog.Logger
	slot         chan struct{} // held by the current call until it has logged out
	loginRefused atomic.Bool   // whether the most recent call's login was refused
}

var _ fencing.Device = (*Device)(nil)

// New returns a device that controls params.Node through s. It does not contact the server.
func New(s Server, params device.Params) *Device {
	if params.UUID == nil {
		params.UUID = func() string { return "" }
	}
	if params.Log == nil {
		params.Log = slog.New(slog.DiscardHandler)
	}
	d := &Device{
		PollMin:       100 * time.Millisecond,
		PollMax:       500 * time.Millisecond,
		ConfirmGap:    25 * time.Millisecond,
		Settle:        4500 * time.Millisecond,
		ResendAfter:   5 * time.Second,
		Limit:         time.Minute,
		SeenOn:        params.SeenOn,
		Awake:         params.Awake,
		Unsure:        params.Unsure && !params.SeenOn,
		Restarted:     params.Restarted,
		HeardLately:   params.HeardLately,
		HibernationAt: params.HibernationAt,
		server:        s,
		node:          params.Node,
		declaredUUID:  params.UUID,
		log:           params.Log.With("fence", s.Kind, "node", string(params.Node)),
		slot:          make(chan struct{}, 1),
	}
	if params.Takeover {
		d.PollMin = 20 * time.Millisecond // every pause between readings delays the failover
	}
	return d
}

// Describe returns the name of the device, such as "BMC at 10.0.0.1:623".
func (d *Device) Describe() string { return d.server.describe() }

func (s *Server) describe() string { return s.Kind + " at " + s.Address }

// LoginRefused reports whether the most recent call's login was refused because of the user name, the password
// or the privilege level. Many devices block a client address for several minutes after a few refusals.
func (d *Device) LoginRefused() bool { return d.loginRefused.Load() }

// CheckPassword always returns nil. Kinds of device that use a password override it.
func (d *Device) CheckPassword() error { return nil }

// recordLoginRefusal records whether the attempt ended with a refused login.
func (d *Device) recordLoginRefusal(a *attempt) {
	fault := FaultOf(a.err)
	d.loginRefused.Store(a.report.Login == 0 && (fault == FaultLogin || fault == FaultPrivilege))
}

// Close waits until no call or logout is in progress. It returns an error only if ctx is done first. The device
// remains usable afterward.
func (d *Device) Close(ctx context.Context) error {
	select {
	case d.slot <- struct{}{}:
		<-d.slot
		return nil
	case <-ctx.Done():
		return fmt.Errorf("a request to %s is still in progress: %w", d.server.describe(), ctx.Err())
	}
}
