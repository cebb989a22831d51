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
)

const (
	// maxLogins bounds the logins of one call, each on a socket of its own.
	maxLogins = 3
	// loginPause is the pause before another login where the BMC had no free session.
	loginPause = 300 * time.Millisecond
)

// session is one login. It is used by one goroutine.
type session struct {
	d *Device
	c *client.Client
	w *guardedConn
}

// suiteAlgorithms gives the three algorithms of a cipher suite.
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

// login opens a session. A login is repeated, on a new socket and with more patience, where the
// failure may be the network's: the handshake has no transaction numbers, so a repeated packet can
// make a good password look wrong.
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
			retry = call.Pause(ctx, loginPause)
		}
		if !retry {
			return nil, err
		}
	}
}

// errHandshakeRepeated marks a login that failed after some packet of it had gone out twice.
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
			s.Close() // the login itself worked: give the slot back
		}
		w.shutdown()
		if f.repeated && f.heard {
			out = call.NewError(call.FaultOf(out), errHandshakeRepeated, out.Error())
		}
		return nil, out
	}
	return s, nil
}

// Close logs out and closes the socket, in bounded time whatever the BMC does. The client's Close
// panics when called twice and waits for an answer as long as it is let: it is called once, here.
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

// UUID reads the System GUID (IPMI 2.0 section 22.14), in the byte order sent. Empty: the BMC does
// not tell. An error: the session or the call is over.
func (s *session) UUID(ctx context.Context) (string, error) {
	r, err := s.c.GetSystemGUID(ctx)
	if err != nil {
		// The library reads until the context's deadline, and may be back before the context has ended.
		if end, ok := ctx.Deadline(); ctx.Err() != nil || ok && !time.Now().Before(end) {
			return "", s.d.translateError(ctx, s.w, "the GUID query", err)
		}
		s.d.log.Debug("the BMC does not report its GUID", "bmc", s.d.addr)
		return "", nil
	}
	return fencing.FormatUUID(r.GUID), nil
}

// On reads the power status (IPMI 2.0 section 28.2).
func (s *session) On(ctx context.Context) (bool, error) {
	r, err := s.c.GetChassisStatus(ctx)
	if err != nil {
		return false, s.d.translateError(ctx, s.w, "the power status query", err)
	}
	return r.PowerIsOn, nil
}

// Switch sends one power command, in one packet that is never repeated, and waits for the answer.
// sent tells whether it left; a nil error that the BMC accepted it.
func (s *session) Switch(ctx context.Context, op fencing.Op) (sent bool, err error) {
	c := chassis.ChassisControlPowerDown
	if op == fencing.OpOn {
		c = chassis.ChassisControlPowerUp
	}
	before := s.w.disarm()
	if !s.w.arm(c) {
		return false, s.d.errorf(call.FaultTimeout, nil, "was sent no command because the operation had ended")
	}
	s.c.WithRetry(0)
	_, err = s.c.ChassisControl(ctx, c)
	s.c.WithRetry(s.d.opts.Retries)
	sent = s.w.disarm() > before
	if err != nil {
		err = s.d.translateError(ctx, s.w, "the power command", err)
	}
	return sent, err
}
