package agent

import (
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
	"github.com/picket-ha/picket/internal/bounded"
)

// session holds the agent's path and parameters for one call. It implements [call.Session].
type session struct {
	*call.Counter
	d            *Device
	path         string
	in           agentInput
	offSemantics known.OffSemantics
	port         string
	uuid         string
	loginReading *bool // the status that login read, until On consumes it
	lastReadOn   bool  // the most recent reading
	// offRequested is true once Switch has been asked to power the machine off. From then on, an "off" status
	// that proves nothing is an error.
	offRequested bool
	notSuspended bool // the machine is known to be off without saved memory
}

// findTarget determines the port and the UUID of the machine, if the agent can identify machines. It skips the
// lookup for a trusted device with a configured port.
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
		s.port, s.uuid = declared, declared // the status query fails if there is no such machine
		return nil
	}
	got, err := s.runAction(ctx, "list")
	if err != nil || got.code != 0 {
		if s.port != "" && ctx.Err() == nil {
			return nil // the configured port may still work, but the identity stays unproven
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

// runAction runs the agent with the given action. extra holds additional lines of input.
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

// writeSNMPConfig writes conf to an snmp.conf file that only the current user can read, in a new temporary
// directory, and returns that directory. It prefers /run, so that the secrets stay in memory.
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

// actionError returns the error for a failed run of the agent.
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

// isDeviceListening reports whether the device accepts TCP connections. Agents print the same message for an
// unreachable device and for a refused login, but the two cases need different handling: an unreachable device
// is retried soon, whereas repeated refused logins can get this node's address blocked.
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

// readStatus runs the 'status' action. An "on" result resets the machine's history.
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

// UUID returns the machine's UUID according to the agent, or "" if it is unknown.
func (s *session) UUID(context.Context) (string, error) { return s.uuid, nil }

// On reads the power status. After a power-off request, it reports off only once the machine must have stopped,
// and returns an error for an "off" that proves nothing.
func (s *session) On(ctx context.Context) (bool, error) {
	on, err := false, error(nil)
	if s.loginReading != nil {
		on, s.loginReading = *s.loginReading, nil
	} else if on, err = s.readStatus(ctx); err != nil {
		return false, err
	}
	if s.offRequested && !on {
		if delay := s.offSemantics.StillOnFor; delay > 0 && !bounded.Sleep(ctx, delay-startOrReadOffTimer(s.historyKey(), s.d.callParams.Boot)) {
			return false, s.d.server.Errorf(call.FaultTimeout, ctx.Err(), "reports %s as off, but the machine may still be running", s.d.opts.Node)
		}
		err = s.checkOffIsProven(ctx)
	}
	return on, err
}

// checkOffIsProven returns an error if the machine's "off" status does not prove that it is down. It returns nil if the
// only doubt is a stale status from a board or an outlet, because sending the command resolves that doubt.
func (s *session) checkOffIsProven(ctx context.Context) error {
	if s.offSemantics.MayBeStale && !s.offSemantics.MemoryKept {
		return nil
	}
	if why := s.unprovenOffReason(ctx); why != "" {
		return s.d.server.Errorf(call.FaultIdentity, nil, "reports %s off without a fence command: %s; check, then run picket fence confirm %s",
			s.d.opts.Node, why, s.d.opts.Node)
	}
	return nil
}

// unprovenOffReason returns the reason why the machine's "off" status does not prove that it is down, or "" if
// it does.
func (s *session) unprovenOffReason(ctx context.Context) string {
	off := s.offSemantics
	off.MemoryKept = s.mayBeSuspended(ctx)
	return whyOffIsUnproven(off, offEvidence{
		history:      historyOf(s.historyKey()),
		boot:         s.d.callParams.Boot,
		deviceSteady: s.d.callParams.Awake,
		seenAlive:    func() bool { return s.d.callParams.Lived(ctx) },
	})
}

// mayBeSuspended reports whether a machine that is reported as off may be suspended with its memory saved.
func (s *session) mayBeSuspended(ctx context.Context) bool {
	if s.offSemantics.MemoryKept && !s.notSuspended {
		suspended, ok := s.isSuspended(ctx)
		s.notSuspended = ok && !suspended
	}
	return s.offSemantics.MemoryKept && !s.notSuspended
}

// isSuspended reports whether the machine is in the list of suspended machines. ok is false if there is no such
// list for this agent or the query failed.
func (s *session) isSuspended(ctx context.Context) (suspended, ok bool) {
	query := s.offSemantics.SuspendedList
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
	lister, err := (&Device{opts: o}).newSession(ctx)
	if err != nil {
		return false, false
	}
	lister.Counter, lister.port = s.Counter, s.port
	got, err := lister.runAction(ctx, "list", query.Param)
	return listContains(got.stdout, s.port), err == nil && got.code == 0
}

// Switch runs the agent to send one power command. If the machine is already in the requested state, an agent
// sends nothing, so Switch does not report the command as accepted.
func (s *session) Switch(ctx context.Context, op fencing.Op) (bool, error) {
	if op == fencing.OpOff {
		s.offRequested = true
		if s.lastReadOn && s.offSemantics.SkipsStatus { // the machine may have migrated since the last reading
			if _, err := s.readStatus(ctx); err != nil {
				return false, err
			}
		}
		if !s.lastReadOn {
			if err := s.checkOffIsProven(ctx); err != nil {
				return false, err
			}
		}
	}
	if !s.PermitSend() {
		return false, s.d.server.Errorf(call.FaultBusy, nil, "was sent no command because the timeout had expired")
	}
	got, err := s.runAction(ctx, string(op))
	switch {
	case err != nil || got.code != 0:
		return true, s.actionError(ctx, string(op), got, err)
	case alreadyPattern.MatchString(got.stdout):
		if op == fencing.OpOff {
			if err := s.checkOffIsProven(ctx); err != nil {
				return false, err
			}
			if why := s.unprovenOffReason(ctx); why != "" {
				return true, s.d.server.Errorf(call.FaultTimeout, nil, "reports that the machine is already off: %s", why)
			}
		}
		return true, s.d.server.Errorf(call.FaultState, nil, "reports that the machine is already %s", op)
	case op == fencing.OpOff && s.lastReadOn:
		if suspended, _ := s.isSuspended(ctx); suspended { // a suspend was already in progress
			return true, s.d.server.Errorf(call.FaultIdentity, nil, "has suspended %s, which could resume from its saved memory", s.d.opts.Node)
		}
		updateHistory(s.historyKey(), func(p *history) { p.endedBoot = &s.d.callParams.Boot })
	}
	return true, nil
}

// Close does nothing, because agents have no session to close.
func (s *session) Close() {}
