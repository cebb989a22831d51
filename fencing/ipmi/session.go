package ipmi

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/bougou/go-ipmi/pkg/client"
	"github.com/bougou/go-ipmi/pkg/command/chassis"
	"github.com/bougou/go-ipmi/pkg/types"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/internal/bounded"
)

const (
	// maxLogins is the maximum number of login attempts in one call. Each attempt uses a new socket.
	maxLogins = 3
	// loginPause is the pause before a login is retried because the BMC had no free session slot.
	loginPause = 300 * time.Millisecond
)

// session is one login to a BMC. It implements [call.Session], and only one goroutine uses it.
type session struct {
	d *Device
	c *client.Client
	w *guardedConn
}

// suiteAlgorithms returns the three algorithms of a cipher suite, or an error if the suite is not supported.
func suiteAlgorithms(suite int) (algorithms, error) {
	if suite != 3 && suite != 17 {
		return algorithms{}, fmt.Errorf("cipher suite %d is not supported: use 3 or 17", suite)
	}
	a, i, c, ok := types.GetCipherSuiteAlgorithms(types.CipherSuiteID(suite))
	if !ok {
		return algorithms{}, fmt.Errorf("unknown cipher suite %d", suite)
	}
	return algorithms{a, i, c}, nil
}

// login opens a session. If the network may have caused a failure, login retries on a new socket with a longer
// timeout. This is necessary because the handshake has no transaction numbers, so a retransmitted packet can
// make a correct password look wrong. login also retries if the BMC is busy. It passes each new connection to
// register, and gives up if register returns false.
func (d *Device) login(ctx context.Context, register func(*guardedConn) bool) (*session, error) {
	password, err := d.readPassword()
	if err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		s, err := d.loginOnce(ctx, password, try, register)
		if err == nil || call.IsExpired(ctx) || try == maxLogins {
			return s, err
		}
		retry := errors.Is(err, errHandshakeRepeated)
		if call.FaultOf(err) == call.FaultBusy {
			retry = bounded.Sleep(ctx, loginPause)
		}
		if !retry {
			return nil, err
		}
	}
}

// errHandshakeRepeated marks a login that failed after one of its packets had been retransmitted.
var errHandshakeRepeated = errors.New("a handshake packet was repeated")

func (d *Device) loginOnce(ctx context.Context, password string, try int, register func(*guardedConn) bool) (*session, error) {
	alg, err := suiteAlgorithms(d.opts.Suite)
	if err != nil {
		return nil, d.errorf(call.FaultSuite, err, "cannot be used: %v", err)
	}
	level := types.PrivilegeLevelOperator
	if d.opts.Privilege == Administrator {
		level = types.PrivilegeLevelAdministrator
	}
	w := &guardedConn{alg: alg, password: password}
	if !register(w) {
		return nil, d.errorf(call.FaultTimeout, nil, "was not contacted because the operation had ended")
	}
	c, err := client.NewClient(d.opts.Host, int(d.opts.Port), d.opts.User, password)
	if err != nil {
		return nil, d.errorf(call.FaultLogin, err, "cannot be used: the user name is longer than %d bytes", MaxUser)
	}
	c.WithUDPProxy(&dialer{ctx: ctx, addr: d.addr, params: d.params, w: w}).
		WithCipherSuiteID(types.CipherSuiteID(d.opts.Suite)).
		WithMaxPrivilegeLevel(level).
		WithTimeout(d.opts.Interval * time.Duration(try)).
		WithRetry(d.opts.Retries)
	s := &session{d: d, c: c, w: w}
	if err := c.Connect(ctx); err != nil {
		f := w.observations()
		out := d.translateError(ctx, w, "the login", err)
		if f.inSession {
			s.Close() // the handshake succeeded, so free the BMC's session slot
		}
		w.shutdown()
		if f.repeated && f.heard {
			out = call.NewError(call.FaultOf(out), errHandshakeRepeated, out.Error())
		}
		return nil, out
	}
	return s, nil
}

// Close logs out and closes the socket within a bounded time, whatever the BMC does. It is the only caller of
// the go-ipmi client's Close method, which panics if it is called twice and waits for a response for as long as
// its context allows.
func (s *session) Close() {
	defer s.w.shutdown()
	if s.d.beforeLogout != nil {
		s.d.beforeLogout()
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.d.CloseWait)
	defer cancel()
	s.c.WithRetry(0)
	if err := s.c.Close(ctx); err != nil {
		s.d.log.Debug("the BMC did not answer the logout", "bmc", s.d.addr)
	}
}

// UUID reads the System GUID (IPMI 2.0 section 22.14) and returns it in the byte order that the BMC sent. It
// returns "" if the BMC does not report a GUID, and an error only if the call has ended.
func (s *session) UUID(ctx context.Context) (string, error) {
	r, err := s.c.GetSystemGUID(ctx)
	if err != nil {
		// go-ipmi reads until the context's deadline, and may return before the context is done.
		if end, ok := ctx.Deadline(); ctx.Err() != nil || ok && !time.Now().Before(end) {
			return "", s.d.translateError(ctx, s.w, "the GUID query", err)
		}
		s.d.log.Debug("the BMC does not report its GUID", "bmc", s.d.addr)
		return "", nil
	}
	return fencing.FormatUUID(r.GUID), nil
}

// On reads the power status with Get Chassis Status (IPMI 2.0 section 28.2).
func (s *session) On(ctx context.Context) (bool, error) {
	r, err := s.c.GetChassisStatus(ctx)
	if err != nil {
		return false, s.d.translateError(ctx, s.w, "the power status query", err)
	}
	return r.PowerIsOn, nil
}

// Switch sends one power command in a single packet, which is never retransmitted, and waits for the response.
// sent reports whether the packet was transmitted. A nil error means that the BMC accepted the command.
func (s *session) Switch(ctx context.Context, op fencing.Op) (sent bool, err error) {
	c := chassis.ChassisControlPowerDown
	if op == fencing.OpOn {
		c = chassis.ChassisControlPowerUp
	}
	before := s.w.revokePowerPermission()
	if !s.w.allowOnePowerCommand(c) {
		return false, s.d.errorf(call.FaultTimeout, nil, "was sent no command because the operation had ended")
	}
	s.c.WithRetry(0)
	_, err = s.c.ChassisControl(ctx, c)
	s.c.WithRetry(s.d.opts.Retries)
	sent = s.w.revokePowerPermission() > before
	if err != nil {
		err = s.d.translateError(ctx, s.w, "the power command", err)
	}
	return sent, err
}
