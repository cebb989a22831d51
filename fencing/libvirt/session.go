package libvirt

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/internal/clusterfile"
)

// logoutTimeout is the time limit for the logout. Without a logout, libvirtd would log an error for every
// check.
const logoutTimeout = 500 * time.Millisecond

// hypervisor describes the libvirt daemon that controls one machine.
type hypervisor struct {
	call.Server
	target
	domain string // a name or UUID, or "" to find the machine by the node's declared UUID
	params device.Params
}

func newHypervisor(o Options, params device.Params) *hypervisor {
	t, _, _ := parseURI(o.URI) // the URI was validated when the configuration was read
	if params.UUID == nil {
		params.UUID = func() string { return "" }
	}
	if params.Log == nil {
		params.Log = slog.New(slog.DiscardHandler)
	}
	h := &hypervisor{target: t, domain: o.Domain, params: params}
	h.Server = call.Server{
		Kind:       "libvirt",
		Address:    t.displayAddress(),
		Login:      h.login,
		SilentHint: "check the host, that libvirtd is listening there, and the firewall",
		OtherHint:  "check 'port', which refers to another machine",
	}
	return h
}

// session is one connection to libvirt. It implements [call.Session], and only one goroutine uses it.
type session struct {
	*hypervisor
	w                 *guardedConn
	l                 *libvirt.Libvirt
	machine           libvirt.Domain
	seenOn            bool // this session has seen the machine on
	destroyed         bool // this session has powered the machine off
	stopCloseOnCancel func() bool
}

func (h *hypervisor) login(ctx context.Context, register func(call.Conn) bool) (call.Session, error) {
	// Register the connection before dialing, so that a caller who gives up during the dial can still forbid
	// commands on it.
	w := newGuardedConn()
	if !register(w) {
		return nil, h.Errorf(call.FaultTimeout, nil, "was not contacted because the operation had ended")
	}
	c, err := h.dial(ctx, h.params)
	if err != nil {
		return nil, h.translateDialError(err)
	}
	w.Conn = c
	s := &session{hypervisor: h, w: w, l: libvirt.NewWithDialer(dialers.NewAlreadyConnected(w))}
	s.stopCloseOnCancel = context.AfterFunc(ctx, func() { _ = w.Close() }) // go-libvirt does not support contexts
	err = func() error {
		defer close(w.loginDone)
		return s.l.ConnectToURI(libvirt.ConnectURI(h.remoteURI))
	}()
	if err != nil {
		s.stopCloseOnCancel()
		_ = w.Close()
		return nil, h.translateError(ctx, w, "the login", err)
	}
	return s, nil
}

// UUID looks up the machine and returns its UUID according to libvirt.
func (s *session) UUID(ctx context.Context) (string, error) {
	declared := s.params.UUID()
	var err error
	switch orders := fencing.UUIDByteOrders(s.domain); {
	case len(orders) > 0:
		s.machine, err = s.l.DomainLookupByUUID(orders[0])
	case s.domain != "":
		s.machine, err = s.l.DomainLookupByName(s.domain)
	case fencing.IsFillerUUID(declared):
		return "", s.Errorf(call.FaultIdentity, nil,
			"cannot find %s, which has not reported its UUID: start picket on that node once, or set port:", s.params.Node)
	default:
		for _, u := range fencing.UUIDByteOrders(declared) {
			if s.machine, err = s.l.DomainLookupByUUID(u); !libvirt.IsNotFound(err) {
				break
			}
		}
	}
	if libvirt.IsNotFound(err) {
		name := s.domain
		if name == "" {
			name = "with the UUID of " + string(s.params.Node)
		}
		return "", s.Errorf(call.FaultIdentity, err,
			"has no machine %s: it may run on another host; check virsh list --all there", clip(name))
	}
	if err != nil {
		return "", s.translateError(ctx, s.w, "the machine lookup", err)
	}
	return fencing.FormatUUID(s.machine.UUID), nil
}

// readPowerState reports whether the machine is on. It returns an error if the machine's state is inconclusive.
func (s *session) readPowerState(ctx context.Context) (bool, error) {
	state, reason, err := s.l.DomainGetState(s.machine, 0)
	r := stateReading{state: libvirt.DomainState(state), reason: reason, notFound: libvirt.IsNotFound(err)}
	if err != nil && !r.notFound {
		return false, s.translateError(ctx, s.w, "the machine state query", err)
	}
	v := classifyState(r, s.destroyed)
	if why, ok := inconclusiveStates[v]; ok {
		return false, s.Errorf(why.fault, nil, why.text, clip(s.machine.Name))
	}
	s.seenOn = s.seenOn || v == machineOn
	return v == machineOn, nil
}

func (s *session) On(ctx context.Context) (bool, error) { return s.readPowerState(ctx) }

// Switch destroys or starts the machine. It first reads the state again, because a machine whose memory has
// just reached another host continues to run there. A machine that is already off counts as down only if this
// session or an earlier check saw it on.
func (s *session) Switch(ctx context.Context, op fencing.Op) (sent bool, err error) {
	running, err := s.readPowerState(ctx)
	if err != nil {
		return false, err
	}
	if op == fencing.OpOff && !running && !s.seenOn && !s.params.SeenOn {
		return false, s.Errorf(call.FaultIdentity, nil,
			"reports %s as shut off for some time, so another host may have started it: check, then virsh start it",
			clip(s.machine.Name))
	}
	before := s.w.powerCommandCount()
	if op == fencing.OpOn {
		err = s.l.DomainCreate(s.machine)
	} else {
		err = s.l.DomainDestroy(s.machine)
	}
	sent = s.w.powerCommandCount() > before
	s.destroyed = op == fencing.OpOff && (s.destroyed || err == nil)
	if err != nil {
		err = s.translateError(ctx, s.w, "the power command", err)
		s.params.Log.Info("libvirt did not carry out a power command", "node", s.params.Node, "op", op, "err", err)
	}
	return sent, err
}

// Close logs out and waits until go-libvirt's goroutines have exited.
func (s *session) Close() {
	s.stopCloseOnCancel()
	t := time.AfterFunc(logoutTimeout, func() { _ = s.w.Close() })
	defer t.Stop()
	_ = s.l.Disconnect()
	_ = s.w.Close()
	<-s.l.Disconnected()
}

// translateError converts an error from go-libvirt into a [*call.Error]. stage names the step that failed.
func (h *hypervisor) translateError(ctx context.Context, w *guardedConn, stage string, err error) error {
	sasl, violation := w.failureCauses()
	var e libvirt.Error
	switch {
	case violation:
		return h.Errorf(call.FaultProtocol, err,
			"sent a response that is not libvirt's protocol: check the port and the transport")
	case errors.As(err, &e):
		fault, text := classifyError(libvirt.ErrorNumber(e.Code), e.Message, sasl)
		return h.Errorf(fault, err, "%s", text)
	case call.IsExpired(ctx) && !w.Heard():
		return h.Errorf(call.FaultUnreachable, err, "does not answer; %s", h.SilentHint)
	case call.IsExpired(ctx):
		return h.Errorf(call.FaultTimeout, err, "answered, but timed out during %s", stage)
	}
	return h.Errorf(call.FaultUnreachable, err,
		"closed the connection during %s: on the hypervisor, run journalctl -u libvirtd", stage)
}

var clip = clusterfile.Clip

// classifyError returns the fault and the message for a libvirt error code (see virterror.h). sasl indicates
// that the server requires SASL authentication.
func classifyError(code libvirt.ErrorNumber, message string, sasl bool) (call.Fault, string) {
	detail := clip(message)
	switch code {
	case libvirt.ErrOperationInvalid:
		return call.FaultState, "refuses the operation in the machine's current state: " + detail
	case libvirt.ErrAccessDenied, libvirt.ErrOperationDenied:
		return call.FaultPrivilege, "denies this login the operation; check the polkit rules on the host: " + detail
	case libvirt.ErrAuthFailed, libvirt.ErrAuthCancelled, libvirt.ErrAuthUnavailable:
		return call.FaultLogin, "refuses the login; check the polkit rules on the host: " + detail
	case libvirt.ErrRPC:
		if sasl || strings.Contains(message, "authentication required") {
			return call.FaultLogin,
				`requires a password (SASL), which is not supported: use ssh, or certificates with auth_tls = "none"`
		}
	case libvirt.ErrNoConnect, libvirt.ErrNoSupport:
		return call.FaultProtocol, "does not support the driver or the operation: " + detail
	}
	return call.FaultBusy, "could not perform the operation: " + detail
}

// stateReading is the state of a machine as libvirt reports it.
type stateReading struct {
	state  libvirt.DomainState
	reason int32
	// notFound is true if libvirt no longer knows the machine.
	notFound bool
}

// machineState is the conclusion that can be drawn from a stateReading.
type machineState int

const (
	// machineOn means that the machine is running or has memory from which it could resume.
	machineOn machineState = iota
	// machineOff means that the machine's most recent run on this host has ended.
	machineOff
	// machineMigrating means that the machine is starting or is migrating to or from this host, so it is not
	// yet certain which host runs it.
	machineMigrating
	// machineMigrated means that the machine has migrated to another host.
	machineMigrated
	// machineSaved means that the machine's memory is saved in a file, from which it could resume.
	machineSaved
	// machineUnknown means that libvirt has no record that the machine ever ran on this host. Another host may
	// be running it.
	machineUnknown
	// machineVanished means that the machine no longer exists on this host, and that this session did not
	// destroy it.
	machineVanished
)

// inconclusiveStates holds the fault and the message for each state that proves neither on nor off. Each
// message explains the state and what to do, with %s for the machine's name.
var inconclusiveStates = map[machineState]struct {
	fault call.Fault
	text  string
}{
	machineMigrating: {call.FaultBusy,
		"is starting or migrating %s: wait, or check virsh domjobinfo"},
	machineMigrated: {call.FaultIdentity,
		"has migrated %s to another host, where it is running: specify that host in the cluster configuration"},
	machineSaved: {call.FaultIdentity,
		"has saved the memory of %s to a file, so the machine could resume: virsh start it"},
	machineUnknown: {call.FaultIdentity,
		"has no record that %s ever ran there: check whether another host has it, then virsh start it"},
	machineVanished: {call.FaultIdentity,
		"no longer has %s, which may be running on another host: virsh define it where it runs"},
}

// classifyState returns what r proves about the machine. destroyed indicates that this session has powered the
// machine off.
func classifyState(r stateReading, destroyed bool) machineState {
	switch {
	case r.notFound && destroyed: // a transient machine disappears when it stops
		return machineOff
	case r.notFound:
		return machineVanished
	case r.state == libvirt.DomainPaused:
		switch libvirt.DomainPausedReason(r.reason) {
		case libvirt.DomainPausedMigration, libvirt.DomainPausedPostcopy, libvirt.DomainPausedPostcopyFailed,
			libvirt.DomainPausedStartingUp:
			return machineMigrating
		}
		return machineOn
	case r.state != libvirt.DomainShutoff:
		return machineOn // includes crashed: <on_crash>preserve</on_crash> keeps QEMU and its memory
	}
	switch libvirt.DomainShutoffReason(r.reason) {
	case libvirt.DomainShutoffMigrated:
		return machineMigrated
	case libvirt.DomainShutoffSaved:
		return machineSaved
	case libvirt.DomainShutoffShutdown, libvirt.DomainShutoffDestroyed, libvirt.DomainShutoffCrashed,
		libvirt.DomainShutoffDaemon:
		return machineOff
	}
	return machineUnknown
}
