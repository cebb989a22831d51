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
	opts         Options
	trusted      bool
	declaredUUID func() string
	server       call.Server
	callParams   device.Params
	offSemantics known.OffSemantics
}

// New makes the device of a node. It starts nothing.
func New(o Options, trusted bool, callParams device.Params) *Device {
	if callParams.UUID == nil {
		callParams.UUID = func() string { return "" }
	}
	if callParams.Lived == nil {
		callParams.Lived = func(context.Context) bool { return false }
	}
	d := &Device{opts: o, trusted: trusted, declaredUUID: callParams.UUID, callParams: callParams, offSemantics: known.OffSemanticsOf(o.Agent)}
	d.server = call.Server{
		Kind:       o.Agent,
		Address:    o.describeTarget(),
		Trusted:    trusted,
		SilentHint: "check the agent's parameters and the network path to the device",
		OtherHint:  "check 'port:'",
		Login:      d.login,
	}
	d.Device = call.New(d.server, callParams)
	// Each reading is a start of a program, which takes longer than any pause.
	_, defaultTimeout := o.powerTimeouts()
	d.PollMin, d.Limit = 100*time.Millisecond, cmp.Or(o.Timeout, defaultTimeout)
	// Who runs the machine knows what it is doing. What its "off" is worth all the same, doubt says.
	d.SeenOn = d.SeenOn || !d.offSemantics.MayBeStale
	return d
}

// describeTarget names what the agent switches.
func (o *Options) describeTarget() string {
	target := o.get("ip")
	if o.Port != "" {
		if target != "" {
			target += ", "
		}
		target += "port " + toPrintableLine(o.Port)
	}
	if target == "" {
		target = "its device"
	}
	return target
}

// CheckPassword says why the agent could not be used on this node: it is not installed, does not know its parameters,
// or has no secret. Nothing is sent.
func (d *Device) CheckPassword() error {
	ctx, cancel := context.WithTimeout(context.Background(), metadataTimeout)
	defer cancel()
	_, _, err := d.prepare(ctx)
	return err
}

func (d *Device) prepare(ctx context.Context) (path string, in agentInput, err error) {
	if err := d.opts.checkAllowed(); err != nil { // an older version took it
		return "", in, d.unusableError(err)
	}
	if path, _, err = findProgram(d.opts.Agent); err != nil {
		return "", in, d.unusableError(err)
	}
	m, err := loadMetadata(ctx, d.opts.Agent)
	if err != nil {
		return "", in, d.unusableError(err)
	}
	if in, err = d.opts.buildInput(m); err != nil {
		return "", in, d.unusableError(err)
	}
	return path, in, nil
}

func (d *Device) unusableError(err error) error {
	return call.NewError(call.FaultPassword, err, d.opts.Agent+" "+err.Error())
}

// login finds the machine and reads its power status: an agent has no session, so only that shows whether it works.
func (d *Device) login(ctx context.Context, register func(call.Conn) bool) (call.Session, error) {
	path, in, err := d.prepare(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{Counter: &call.Counter{}, d: d, path: path, in: in, port: d.opts.Port}
	if !register(s.Counter) {
		return nil, d.server.Errorf(call.FaultBusy, nil, "was not contacted because the timeout had expired")
	}
	if err := s.findTarget(ctx); err != nil {
		return nil, err
	}
	on, err := s.readStatus(ctx)
	if err != nil {
		return nil, err
	}
	s.loginReading = &on
	return s, nil
}

// session is the agent with its parameters, for one call.
type session struct {
	*call.Counter
	d            *Device
	path         string
	in           agentInput
	port         string
	uuid         string
	loginReading *bool // by the login, and not yet asked for
	lastReadOn   bool  // as read last
	// offRequested: off was asked for. From then on an "off" that proves nothing is an error.
	offRequested bool
	notSuspended bool // it is off, and no memory of it is kept
}

// findTarget finds out which machine is switched, if the agent can tell. One with the operator's word need not be asked.
func (s *session) findTarget(ctx context.Context) error {
	method := known.Finds[s.d.opts.Agent]
	if method == known.ByPort || s.port != "" && (s.d.trusted || method == known.ByUUID) {
		return nil
	}
	declared, err := fencing.CanonicalUUID(s.d.declaredUUID())
	if s.port == "" && (err != nil || fencing.IsFillerUUID(declared)) {
		return s.d.server.Errorf(
			call.FaultIdentity,
			err,
			"cannot find the machine because %s has not reported its UUID: set 'port:'",
			s.d.opts.Node,
		)
	}
	if method == known.ByUUID {
		s.port, s.uuid = declared, declared // the status that follows fails if there is no such machine
		return nil
	}
	got, err := s.runAction(ctx, "list")
	if err != nil || got.code != 0 {
		if s.port != "" && ctx.Err() == nil {
			return nil // it may be able to switch all the same: the identity stays unproven
		}
		return s.actionError(ctx, "list", got, err)
	}
	m, err := findMachine(parseMachines(got.stdout, method), s.port, declared)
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

func (s *session) runAction(ctx context.Context, action string, extra ...string) (runResult, error) {
	j := invocation{path: s.path, input: s.in.render(action, s.port, extra...)}
	if len(s.in.snmpConf) > 0 {
		dir, err := writeSNMPConfig(s.in.snmpConf)
		if err != nil {
			return runResult{}, err
		}
		defer os.RemoveAll(dir)
		j.env = []string{"SNMPCONFPATH=" + dir, "SNMP_PERSISTENT_DIR=" + dir}
	}
	got, err := runAgent(ctx, j)
	if err == nil && got.code < 128 {
		s.MarkAnswered()
	}
	return got, err
}

// writeSNMPConfig makes a directory with an snmp.conf that only this user can read, in memory where that is possible.
func writeSNMPConfig(conf []string) (string, error) {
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

// actionError makes an error of how an agent ended.
func (s *session) actionError(ctx context.Context, action string, got runResult, err error) error {
	if err != nil {
		return s.d.server.Errorf(call.FaultTimeout, err, "ran '%s' and %v", action, err)
	}
	fault := classifyFailure(got)
	if fault == call.FaultLogin && !s.isDeviceListening(ctx) {
		fault = call.FaultUnreachable
	}
	how := fmt.Sprintf("exited with code %d", got.code)
	if got.code > 128 {
		how = fmt.Sprintf("was killed by signal %d", got.code-128)
	}
	return s.d.server.Errorf(fault, nil, "ran '%s' and %s: %s", action, how, errorLine(got, s.in.secrets))
}

// isDeviceListening reports whether the device takes connections. Agents have one message for a device that is not reached and
// one that refuses the login. They need different treatment: the one is tried again soon, the other blocks addresses
// with many refused logins.
func (s *session) isDeviceListening(ctx context.Context) bool {
	host, port := s.d.opts.get("ip"), s.d.opts.get("ipport")
	if m, err := loadMetadata(ctx, s.d.opts.Agent); err == nil && port == "" {
		if k := m.lookupParam("ipport"); k != nil {
			port = k.defaultValue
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

func (s *session) readStatus(ctx context.Context) (bool, error) {
	got, err := s.runAction(ctx, "status")
	if err == nil {
		if on, ok := parseStatus(got); ok {
			if s.lastReadOn = on; on {
				updateHistory(s.historyKey(), func(p *history) { *p = history{seenOn: true} })
			}
			return on, nil
		}
	}
	return false, s.actionError(ctx, "status", got, err)
}

// UUID is what the agent calls the machine.
func (s *session) UUID(context.Context) (string, error) { return s.uuid, nil }

// On reads the power status.
func (s *session) On(ctx context.Context) (bool, error) {
	on, err := false, error(nil)
	if s.loginReading != nil {
		on, s.loginReading = *s.loginReading, nil
	} else if on, err = s.readStatus(ctx); err != nil {
		return false, err
	}
	if s.offRequested && !on {
		if delay := s.d.offSemantics.StillOnFor; delay > 0 && !call.Pause(ctx, delay-timeSinceReportedOff(s.historyKey(), s.d.callParams.Boot)) {
			return false, s.d.server.Errorf(call.FaultTimeout, ctx.Err(), "reports %s as off, but the machine may still be running", s.d.opts.Node)
		}
		err = s.checkOff(ctx)
	}
	return on, err
}

// checkOff returns an error if the machine is off and that proves nothing. If only the status of a board or an outlet
// may be old, the command is sent first instead.
func (s *session) checkOff(ctx context.Context) error {
	if s.d.offSemantics.MayBeStale && !s.d.offSemantics.MemoryKept {
		return nil
	}
	if why := s.unprovenOffReason(ctx); why != "" {
		return s.d.server.Errorf(call.FaultIdentity, nil, "reports %s off without a fence command: %s; check, then run picket fence confirm %s",
			s.d.opts.Node, why, s.d.opts.Node)
	}
	return nil
}

func (s *session) unprovenOffReason(ctx context.Context) string {
	off := s.d.offSemantics
	off.MemoryKept = s.mayKeepMemory(ctx)
	return whyOffIsUnproven(off, offEvidence{
		history:      historyOf(s.historyKey()),
		boot:         s.d.callParams.Boot,
		deviceSteady: s.d.callParams.Awake,
		seenAlive:    func() bool { return s.d.callParams.Lived(ctx) },
	})
}

// mayKeepMemory reports whether the memory of a machine that is off may be kept.
func (s *session) mayKeepMemory(ctx context.Context) bool {
	if s.d.offSemantics.MemoryKept && !s.notSuspended {
		suspended, ok := s.isSuspended(ctx)
		s.notSuspended = ok && !suspended
	}
	return s.d.offSemantics.MemoryKept && !s.notSuspended
}

// isSuspended reports whether the machine is among those whose memory is kept, if there is a list of them.
func (s *session) isSuspended(ctx context.Context) (suspended, ok bool) {
	query := s.d.offSemantics.SuspendedList
	if query.Agent == "" {
		return false, false
	}
	m, err := loadMetadata(ctx, query.Agent)
	if err != nil {
		return false, false
	}
	o := Options{Agent: query.Agent}
	for _, p := range s.d.opts.Params {
		name := p.Name
		if base, ok := secretParamOf(name); ok {
			name = base
		}
		if m.lookupParam(name) != nil {
			o.Params = append(o.Params, p)
		}
	}
	lister := session{Counter: s.Counter, d: &Device{opts: o}, port: s.port}
	if lister.path, lister.in, err = lister.d.prepare(ctx); err != nil {
		return false, false
	}
	got, err := lister.runAction(ctx, "list", query.Param)
	return listContains(got.stdout, s.port), err == nil && got.code == 0
}

// Switch has the agent send one power command. Agents send none if the machine is in that state already: then no
// command was accepted.
func (s *session) Switch(ctx context.Context, op fencing.Op) (bool, error) {
	if op == fencing.OpOff {
		s.offRequested = true
		if s.lastReadOn && s.d.offSemantics.SkipsStatus { // it may have moved since
			if _, err := s.readStatus(ctx); err != nil {
				return false, err
			}
		}
		if !s.lastReadOn {
			if err := s.checkOff(ctx); err != nil {
				return false, err
			}
		}
	}
	if !s.TrySend() {
		return false, s.d.server.Errorf(call.FaultBusy, nil, "was sent no command because the timeout had expired")
	}
	got, err := s.runAction(ctx, string(op))
	switch {
	case err != nil || got.code != 0:
		return true, s.actionError(ctx, string(op), got, err)
	case alreadyPattern.MatchString(got.stdout):
		if op == fencing.OpOff {
			if err := s.checkOff(ctx); err != nil {
				return false, err
			}
			if why := s.unprovenOffReason(ctx); why != "" {
				return true, s.d.server.Errorf(call.FaultTimeout, nil, "reports that the machine is already off: %s", why)
			}
		}
		return true, s.d.server.Errorf(call.FaultState, nil, "reports that the machine is already %s", op)
	case op == fencing.OpOff && s.lastReadOn:
		if suspended, _ := s.isSuspended(ctx); suspended { // that was under way
			return true, s.d.server.Errorf(call.FaultIdentity, nil, "has suspended %s, which could resume from its saved memory", s.d.opts.Node)
		}
		updateHistory(s.historyKey(), func(p *history) { p.endedBoot = &s.d.callParams.Boot })
	}
	return true, nil
}

// Close has nothing to log out of.
func (s *session) Close() {}
