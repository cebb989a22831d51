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

// logoutWait bounds the logout: without one libvirtd writes an error into its log for every check.
const logoutWait = 500 * time.Millisecond

// hypervisor is the libvirt that is asked for one machine.
type hypervisor struct {
	call.Server
	target
	domain string // a name or a UUID; "" where the machine is found by the UUID that its node declared
	use    device.Params
}

func newHost(o Options, use device.Params) *hypervisor {
	t, _, _ := parse(o.URI) // it was read before: a wrong one does not get this far
	if use.UUID == nil {
		use.UUID = func() string { return "" }
	}
	if use.Log == nil {
		use.Log = slog.New(slog.DiscardHandler)
	}
	h := &hypervisor{target: t, domain: o.Domain, use: use}
	h.Server = call.Server{
		Kind:       "libvirt",
		Address:    t.at(),
		Login:      h.login,
		SilentHint: "check the host, that libvirtd is listening there, and the firewall",
		OtherHint:  "check 'port', which refers to another machine",
	}
	return h
}

// session is one connection. It is used by one goroutine.
type session struct {
	*hypervisor
	w       *wire
	l       *libvirt.Libvirt
	machine libvirt.Domain
	seenOn  bool // it was on in this session
	ended   bool // it was switched off by this session
	release func() bool
}

func (h *hypervisor) login(ctx context.Context, begun func(call.Conn) bool) (call.Session, error) {
	// The line first: whoever gives up while the connection is made must find it forbidden.
	w := newWire()
	if !begun(w) {
		return nil, h.Errorf(call.FaultTimeout, nil, "was not contacted because the operation had ended")
	}
	c, err := h.dial(ctx, h.use)
	if err != nil {
		return nil, h.explainDial(err)
	}
	w.Conn = c
	s := &session{hypervisor: h, w: w, l: libvirt.NewWithDialer(dialers.NewAlreadyConnected(w))}
	s.release = context.AfterFunc(ctx, func() { _ = w.Close() }) // the library knows no ctx
	err = func() error {
		defer close(w.ready)
		return s.l.ConnectToURI(libvirt.ConnectURI(h.open))
	}()
	if err != nil {
		s.release()
		_ = w.Close()
		return nil, h.explain(ctx, w, "the login", err)
	}
	return s, nil
}

// UUID finds the machine, and returns what libvirt calls it.
func (s *session) UUID(ctx context.Context) (string, error) {
	declared := s.use.UUID()
	var err error
	switch orders := fencing.UUIDByteOrders(s.domain); {
	case len(orders) > 0:
		s.machine, err = s.l.DomainLookupByUUID(orders[0])
	case s.domain != "":
		s.machine, err = s.l.DomainLookupByName(s.domain)
	case fencing.IsFillerUUID(declared):
		return "", s.Errorf(call.FaultIdentity, nil,
			"cannot find %s, which has not reported its UUID: start picket on that node once, or set port:", s.use.Node)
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
			name = "with the UUID of " + string(s.use.Node)
		}
		return "", s.Errorf(call.FaultIdentity, err,
			"has no machine %s: it may run on another host; check virsh list --all there", clip(name))
	}
	if err != nil {
		return "", s.explain(ctx, s.w, "the machine lookup", err)
	}
	return fencing.FormatUUID(s.machine.UUID), nil
}

// look reads the machine's state, and returns an error where it proves nothing.
func (s *session) look(ctx context.Context) (bool, error) {
	state, reason, err := s.l.DomainGetState(s.machine, 0)
	r := reading{state: libvirt.DomainState(state), reason: reason, gone: libvirt.IsNotFound(err)}
	if err != nil && !r.gone {
		return false, s.explain(ctx, s.w, "the machine state query", err)
	}
	v := judge(r, s.ended)
	if why, ok := inconclusive[v]; ok {
		return false, s.Errorf(why.fault, nil, why.text, clip(s.machine.Name))
	}
	s.seenOn = s.seenOn || v == on
	return v == on, nil
}

func (s *session) On(ctx context.Context) (bool, error) { return s.look(ctx) }

// Switch reads the state once more before it destroys: a machine whose memory has just reached another host goes on
// there. A machine that is off already is believed only if a check saw it on.
func (s *session) Switch(ctx context.Context, op fencing.Op) (sent bool, err error) {
	running, err := s.look(ctx)
	if err != nil {
		return false, err
	}
	if op == fencing.OpOff && !running && !s.seenOn && !s.use.SeenOn {
		return false, s.Errorf(call.FaultIdentity, nil,
			"reports %s as shut off for some time, so another host may have started it: check, then virsh start it",
			clip(s.machine.Name))
	}
	before := s.w.sent()
	if op == fencing.OpOn {
		err = s.l.DomainCreate(s.machine)
	} else {
		err = s.l.DomainDestroy(s.machine)
	}
	sent = s.w.sent() > before
	s.ended = op == fencing.OpOff && (s.ended || err == nil)
	if err != nil {
		err = s.explain(ctx, s.w, "the power command", err)
		s.use.Log.Info("libvirt did not carry out a power command", "node", s.use.Node, "op", op, "err", err)
	}
	return sent, err
}

// Close says goodbye, and waits until the library's goroutines have ended.
func (s *session) Close() {
	s.release()
	t := time.AfterFunc(logoutWait, func() { _ = s.w.Close() })
	defer t.Stop()
	_ = s.l.Disconnect()
	_ = s.w.Close()
	<-s.l.Disconnected()
}

// explain makes a sentence of what the library returned.
func (h *hypervisor) explain(ctx context.Context, w *wire, stage string, err error) error {
	sasl, strange := w.facts()
	var e libvirt.Error
	switch {
	case strange:
		return h.Errorf(call.FaultProtocol, err,
			"sent a response that is not libvirt's protocol: check the port and the transport")
	case errors.As(err, &e):
		k, text := refusal(libvirt.ErrorNumber(e.Code), e.Message, sasl)
		return h.Errorf(k, err, "%s", text)
	case call.IsExpired(ctx) && !w.Heard():
		return h.Errorf(call.FaultUnreachable, err, "does not answer; %s", h.SilentHint)
	case call.IsExpired(ctx):
		return h.Errorf(call.FaultTimeout, err, "answered, but timed out during %s", stage)
	}
	return h.Errorf(call.FaultUnreachable, err,
		"closed the connection during %s: on the hypervisor, run journalctl -u libvirtd", stage)
}
