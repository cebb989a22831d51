// Package agent switches a node's power by a fence agent: a program fence_NAME, as Debian's fence-agents and
// Pacemaker's users have them. It reads what it is to do from its standard input. What it says is not believed before
// the status was read back.
package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
)

// metadataTimeout is how long an agent may take to describe itself.
const metadataTimeout = 3 * time.Second

// Device is one machine that an agent switches.
type Device struct {
	*call.Device
	opts     Options
	trusted  bool
	declared func() string
	server   call.Server
	use      device.Params
	off      known.OffSemantics
}

// New makes the device of a node. It starts nothing.
func New(o Options, trusted bool, use device.Params) *Device {
	if use.UUID == nil {
		use.UUID = func() string { return "" }
	}
	if use.Lived == nil {
		use.Lived = func(context.Context) bool { return false }
	}
	d := &Device{opts: o, trusted: trusted, declared: use.UUID, use: use, off: known.OffSemanticsOf(o.Agent)}
	d.server = call.Server{
		Kind:       o.Agent,
		Address:    o.where(),
		Trusted:    trusted,
		SilentHint: "check the agent's parameters and the network path to the device",
		OtherHint:  "check 'port:'",
		Login:      d.login,
	}
	d.Device = call.New(d.server, use)
	// Each reading is a start of a program, which takes longer than any pause.
	_, usual := o.expectedTime()
	d.PollMin, d.Limit = 100*time.Millisecond, cmp.Or(o.Timeout, usual)
	// Who runs the machine knows what it is doing. What its "off" is worth all the same, doubt says.
	d.SeenOn = d.SeenOn || !d.off.MayBeStale
	return d
}

// where names what the agent switches.
func (o *Options) where() string {
	at := o.get("ip")
	if o.Port != "" {
		if at != "" {
			at += ", "
		}
		at += "port " + oneLine(o.Port)
	}
	if at == "" {
		at = "its device"
	}
	return at
}

// CheckPassword says why the agent could not be used on this node: it is not installed, does not know its parameters,
// or has no secret. Nothing is sent.
func (d *Device) CheckPassword() error {
	ctx, cancel := context.WithTimeout(context.Background(), metadataTimeout)
	defer cancel()
	_, _, err := d.prepare(ctx)
	return err
}

func (d *Device) prepare(ctx context.Context) (path string, in input, err error) {
	if err := d.opts.refused(); err != nil { // an older version took it
		return "", in, d.unusable(err)
	}
	if path, _, err = program(d.opts.Agent); err != nil {
		return "", in, d.unusable(err)
	}
	m, err := describe(ctx, d.opts.Agent)
	if err != nil {
		return "", in, d.unusable(err)
	}
	if in, err = d.opts.input(m); err != nil {
		return "", in, d.unusable(err)
	}
	return path, in, nil
}

func (d *Device) unusable(err error) error {
	return call.NewError(call.FaultPassword, err, d.opts.Agent+" "+err.Error())
}

// login finds the machine and reads its power status: an agent has no session, so only that shows whether it works.
func (d *Device) login(ctx context.Context, begun func(call.Conn) bool) (call.Session, error) {
	path, in, err := d.prepare(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{Counter: &call.Counter{}, d: d, path: path, in: in, port: d.opts.Port}
	if !begun(s.Counter) {
		return nil, d.server.Errorf(call.FaultBusy, nil, "was not contacted because the timeout had expired")
	}
	if err := s.find(ctx); err != nil {
		return nil, err
	}
	on, err := s.status(ctx)
	if err != nil {
		return nil, err
	}
	s.read = &on
	return s, nil
}

// session is the agent with its parameters, for one call.
type session struct {
	*call.Counter
	d    *Device
	path string
	in   input
	port string
	uuid string
	read *bool // by the login, and not yet asked for
	on   bool  // as read last
	// ordered: off was asked for. From then on an "off" that proves nothing is an error.
	ordered bool
	gone    bool // it is off, and no memory of it is kept
}

// find finds out which machine is switched, if the agent can tell. One with the operator's word need not be asked.
func (s *session) find(ctx context.Context) error {
	how := known.Finds[s.d.opts.Agent]
	if how == known.ByPort || s.port != "" && (s.d.trusted || how == known.ByUUID) {
		return nil
	}
	declared, err := fencing.CanonicalUUID(s.d.declared())
	if s.port == "" && (err != nil || fencing.IsFillerUUID(declared)) {
		return s.d.server.Errorf(
			call.FaultIdentity,
			err,
			"cannot find the machine because %s has not reported its UUID: set 'port:'",
			s.d.opts.Node,
		)
	}
	if how == known.ByUUID {
		s.port, s.uuid = declared, declared // the status that follows fails if there is no such machine
		return nil
	}
	got, err := s.run(ctx, "list")
	if err != nil || got.code != 0 {
		if s.port != "" && ctx.Err() == nil {
			return nil // it may be able to switch all the same: the identity stays unproven
		}
		return s.failed(ctx, "list", got, err)
	}
	m, err := findMachine(parseMachines(got.out, how), s.port, declared)
	if err != nil {
		return s.d.server.Errorf(call.FaultIdentity, err, "%v", err)
	}
	if s.port == "" {
		s.port = m.port
	}
	if m.uuid != "" {
		s.uuid, err = fencing.CanonicalUUID(m.uuid)
	}
	return err
}

func (s *session) run(ctx context.Context, action string, more ...string) (outcome, error) {
	j := job{path: s.path, input: s.in.text(action, s.port, more...)}
	if len(s.in.conf) > 0 {
		dir, err := snmpDir(s.in.conf)
		if err != nil {
			return outcome{}, err
		}
		defer os.RemoveAll(dir)
		j.env = []string{"SNMPCONFPATH=" + dir, "SNMP_PERSISTENT_DIR=" + dir}
	}
	got, err := run(ctx, j)
	if err == nil && got.code < 128 {
		s.MarkAnswered()
	}
	return got, err
}

// snmpDir makes a directory with an snmp.conf that only this user can read, in memory where that is possible.
func snmpDir(conf []string) (string, error) {
	dir, err := os.MkdirTemp("/run", "picket-snmp-")
	if err != nil {
		dir, err = os.MkdirTemp("", "picket-snmp-")
	}
	if err != nil {
		return "", fmt.Errorf("the agent's secrets cannot be written: %w", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "snmp.conf"), []byte(strings.Join(conf, "\n")+"\n"), 0o600); err != nil {
		return "", errors.Join(fmt.Errorf("the agent's secrets cannot be written: %w", err), os.RemoveAll(dir))
	}
	return dir, nil
}

// failed makes an error of how an agent ended.
func (s *session) failed(ctx context.Context, action string, got outcome, err error) error {
	if err != nil {
		return s.d.server.Errorf(call.FaultTimeout, err, "ran '%s' and %v", action, err)
	}
	k := faultOf(got)
	if k == call.FaultLogin && !s.listens(ctx) {
		k = call.FaultUnreachable
	}
	how := fmt.Sprintf("exited with code %d", got.code)
	if got.code > 128 {
		how = fmt.Sprintf("was killed by signal %d", got.code-128)
	}
	return s.d.server.Errorf(k, nil, "ran '%s' and %s: %s", action, how, errorLine(got, s.in.hide))
}

// listens reports whether the device takes connections. Agents have one message for a device that is not reached and
// one that refuses the login. They need different treatment: the one is tried again soon, the other blocks addresses
// with many refused logins.
func (s *session) listens(ctx context.Context) bool {
	host, port := s.d.opts.get("ip"), s.d.opts.get("ipport")
	if m, err := describe(ctx, s.d.opts.Agent); err == nil && port == "" {
		if k := m.param("ipport"); k != nil {
			port = k.def
		}
	}
	if host == "" || port == "" {
		return false
	}
	d := net.Dialer{Timeout: time.Second}
	c, err := d.DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}

func (s *session) status(ctx context.Context) (bool, error) {
	got, err := s.run(ctx, "status")
	if err == nil {
		if on, ok := parseStatus(got); ok {
			if s.on = on; on {
				updateHistory(s.key(), func(p *history) { *p = history{seenOn: true} })
			}
			return on, nil
		}
	}
	return false, s.failed(ctx, "status", got, err)
}

// UUID is what the agent calls the machine.
func (s *session) UUID(context.Context) (string, error) { return s.uuid, nil }

// On reads the power status.
func (s *session) On(ctx context.Context) (bool, error) {
	on, err := false, error(nil)
	if s.read != nil {
		on, s.read = *s.read, nil
	} else if on, err = s.status(ctx); err != nil {
		return false, err
	}
	if s.ordered && !on {
		if early := s.d.off.StillOnFor; early > 0 && !call.Pause(ctx, early-offFor(s.key(), s.d.use.Boot)) {
			return false, s.d.server.Errorf(call.FaultTimeout, ctx.Err(), "reports %s as off, but the machine may still be running", s.d.opts.Node)
		}
		err = s.checkOff(ctx)
	}
	return on, err
}

// checkOff returns an error if the machine is off and that proves nothing. If only the status of a board or an outlet
// may be old, the command is sent first instead.
func (s *session) checkOff(ctx context.Context) error {
	if s.d.off.MayBeStale && !s.d.off.MemoryKept {
		return nil
	}
	if why := s.offDoubt(ctx); why != "" {
		return s.d.server.Errorf(call.FaultIdentity, nil, "reports %s off without a fence command: %s; check, then run picket fence confirm %s",
			s.d.opts.Node, why, s.d.opts.Node)
	}
	return nil
}

func (s *session) offDoubt(ctx context.Context) string {
	off := s.d.off
	off.MemoryKept = s.keepsMemory(ctx)
	return whyNotDead(off, evidence{
		history:      historyOf(s.key()),
		boot:         s.d.use.Boot,
		deviceSteady: s.d.use.Awake,
		seenAlive:    func() bool { return s.d.use.Lived(ctx) },
	})
}

// keepsMemory reports whether the memory of a machine that is off may be kept.
func (s *session) keepsMemory(ctx context.Context) bool {
	if s.d.off.MemoryKept && !s.gone {
		is, known := s.suspended(ctx)
		s.gone = known && !is
	}
	return s.d.off.MemoryKept && !s.gone
}

// suspended reports whether the machine is among those whose memory is kept, if there is a list of them.
func (s *session) suspended(ctx context.Context) (is, known bool) {
	ask := s.d.off.SuspendedList
	if ask.Agent == "" {
		return false, false
	}
	m, err := describe(ctx, ask.Agent)
	if err != nil {
		return false, false
	}
	o := Options{Agent: ask.Agent}
	for _, p := range s.d.opts.Params {
		name := p.Name
		if base, ok := secretOf(name); ok {
			name = base
		}
		if m.param(name) != nil {
			o.Params = append(o.Params, p)
		}
	}
	other := session{Counter: s.Counter, d: &Device{opts: o}, port: s.port}
	if other.path, other.in, err = other.d.prepare(ctx); err != nil {
		return false, false
	}
	got, err := other.run(ctx, "list", ask.Param)
	return listHas(got.out, s.port), err == nil && got.code == 0
}

// Switch has the agent send one power command. Agents send none if the machine is in that state already: then no
// command was accepted.
func (s *session) Switch(ctx context.Context, op fencing.Op) (bool, error) {
	if op == fencing.OpOff {
		s.ordered = true
		if s.on && s.d.off.SkipsStatus { // it may have moved since
			if _, err := s.status(ctx); err != nil {
				return false, err
			}
		}
		if !s.on {
			if err := s.checkOff(ctx); err != nil {
				return false, err
			}
		}
	}
	if !s.TrySend() {
		return false, s.d.server.Errorf(call.FaultBusy, nil, "was sent no command because the timeout had expired")
	}
	got, err := s.run(ctx, string(op))
	switch {
	case err != nil || got.code != 0:
		return true, s.failed(ctx, string(op), got, err)
	case saysDone.MatchString(got.out):
		if op == fencing.OpOff {
			if err := s.checkOff(ctx); err != nil {
				return false, err
			}
			if why := s.offDoubt(ctx); why != "" {
				return true, s.d.server.Errorf(call.FaultTimeout, nil, "reports that the machine is already off: %s", why)
			}
		}
		return true, s.d.server.Errorf(call.FaultState, nil, "reports that the machine is already %s", op)
	case op == fencing.OpOff && s.on:
		if is, _ := s.suspended(ctx); is { // that was under way
			return true, s.d.server.Errorf(call.FaultIdentity, nil, "has suspended %s, which could resume from its saved memory", s.d.opts.Node)
		}
		updateHistory(s.key(), func(p *history) { p.endedBoot = &s.d.use.Boot })
	}
	return true, nil
}

// Close has nothing to log out of.
func (s *session) Close() {}
