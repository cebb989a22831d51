package libvirt

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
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
