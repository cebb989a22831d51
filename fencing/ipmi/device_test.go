package ipmi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/internal/memnet"
	"github.com/picket-ha/picket/integration/bmcsim"
)

const (
	testUser = "admin"
	testPass = "s3cret-of-the-bmc"
	testGUID = "8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a6b"
)

type fakeMachine struct {
	on    atomic.Bool
	delay atomic.Int64 // duration of PowerOff, in nanoseconds
}

func (m *fakeMachine) IsOn() bool { return m.on.Load() }
func (m *fakeMachine) PowerOff() error {
	time.Sleep(time.Duration(m.delay.Load())) // simulates a slow power-off; this is not synchronization
	m.on.Store(false)
	return nil
}
func (m *fakeMachine) PowerOn() error { m.on.Store(true); return nil }

// fixture holds a simulated BMC and a device that talks to it. Unless a test gives the BMC a real socket, they
// are connected in memory, so that the test can run in virtual time.
type fixture struct {
	t       *testing.T
	bmc     *bmcsim.BMC
	machine *fakeMachine
	dev     *Device
	opts    state.IPMIOpts
	uuid    string
	logs    *strings.Builder
	net     *memnet.Network // nil with a real socket
}

func writePasswordFile(t *testing.T, text string) string {
	t.Helper()
	f := filepath.Join(t.TempDir(), "bmc.pass")
	if err := os.WriteFile(f, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return f
}

func newFixture(t *testing.T, change ...func(*state.IPMIOpts, *bmcsim.Options)) *fixture {
	t.Helper()
	r := &fixture{t: t, machine: &fakeMachine{}, uuid: testGUID, logs: &strings.Builder{}}
	r.machine.on.Store(true)
	opt := bmcsim.Options{User: testUser, Password: testPass, GUID: testGUID, Chassis: r.machine}
	r.opts = state.IPMIOpts{User: testUser, PasswordFile: writePasswordFile(t, testPass+"\n"), Privilege: Operator, Suite: 17, Interval: 300 * time.Millisecond, Retries: 4}
	for _, f := range change {
		f(&r.opts, &opt)
	}
	if opt.Conn == nil {
		r.net = &memnet.Network{}
		opt.Conn = r.net.ListenPacket()
	} else {
		t.Cleanup(func() { goleak.VerifyNone(t) }) // In virtual time, synctest detects leaked goroutines.
	}
	b, err := bmcsim.New(opt)
	if err != nil {
		t.Fatal(err)
	}
	r.bmc = b
	t.Cleanup(func() { b.Close() })
	a := b.Addr().(*net.UDPAddr)
	r.opts.Host, r.opts.Port = a.IP.String(), uint16(a.Port)
	r.dev = r.newDevice()
	return r
}

func (r *fixture) newDevice() *Device {
	h := slog.NewTextHandler(&lockedWriter{b: r.logs}, &slog.HandlerOptions{Level: slog.LevelDebug})
	params := device.Params{Node: "node2", UUID: func() string { return r.uuid }, Log: slog.New(h)}
	if r.net != nil {
		params.Dial = r.net.Dial
	}
	d := New(r.opts, params)
	if r.net != nil {
		// go-ipmi starts a goroutine for each request. The goroutine of an expired request only locks the
		// client's mutex and returns, but the logout may be holding that mutex, and virtual time does not
		// advance while a goroutine waits for a mutex. A sleep of any length lets the goroutine finish first.
		d.beforeLogout = func() { time.Sleep(time.Nanosecond) }
	}
	d.PollMin, d.PollMax, d.Settle = 20*time.Millisecond, 60*time.Millisecond, 300*time.Millisecond
	r.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := d.Close(ctx); err != nil {
			r.t.Error(err)
		}
	})
	return d
}

type lockedWriter struct {
	mu sync.Mutex
	b  *strings.Builder
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.b.Write(p)
}

func openGate(context.Context) error { return nil }

// power performs one operation and checks that it returns in time, with a valid report that does not contain
// the password.
func (r *fixture) power(op fencing.Op, within time.Duration, gate fencing.Gate) fencing.Report {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), within)
	defer cancel()
	start := time.Now()
	rep := r.dev.Power(ctx, op, gate)
	if took := time.Since(start); took > within {
		r.t.Errorf("Power returned after %v, want at most %v", took, within)
	}
	if err := rep.Check(); err != nil {
		r.t.Errorf("report %+v: %v", rep, err)
	}
	if strings.Contains(fmt.Sprintf("%+v", rep), testPass) {
		r.t.Errorf("the report contains the password: %+v", rep)
	}
	return rep
}

// recordedCommands returns the power commands that the BMC has received, separated by spaces.
func (r *fixture) recordedCommands() string {
	var s []string
	for _, e := range r.bmc.PowerCommands() {
		s = append(s, e.Op)
	}
	return strings.Join(s, " ")
}

func (r *fixture) expect(rep fencing.Report, o fencing.Outcome, id fencing.Identity, sent int, detail, record string) {
	r.t.Helper()
	if rep.Outcome != o || rep.Identity != id || rep.Sent != sent || !strings.Contains(rep.Detail, detail) {
		r.t.Errorf("got %+v\nwant outcome %s, identity %s, sent %d, detail with %q", rep, o, id, sent, detail)
	}
	if got := r.recordedCommands(); got != record {
		r.t.Errorf("the BMC recorded %q, want %q", got, record)
	}
}

// TestOff checks a power-off with each cipher suite and each GUID byte order.
func TestOff(t *testing.T) {
	for _, suite := range []int{3, 17} {
		for _, order := range []bmcsim.GUIDOrder{bmcsim.OrderSMBIOS, bmcsim.OrderRFC4122, bmcsim.OrderIPMI} {
			t.Run(fmt.Sprintf("suite %d order %d", suite, order), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newFixture(t, func(o *state.IPMIOpts, b *bmcsim.Options) { o.Suite, b.Order = suite, order })
					rep := r.power(fencing.OpOff, 5*time.Second, openGate)
					r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "reports off", "down")
					if rep.OffReadings < 2 || rep.AlreadyOff || rep.Login <= 0 || rep.Power <= 0 || !fencing.MatchUUID(rep.GUID, testGUID) {
						t.Errorf("%+v", rep)
					}
					if r.machine.IsOn() {
						t.Error("the machine is still on")
					}
				})
			})
		}
	}
}

func TestOffSlowMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		const delay = 400 * time.Millisecond
		r.machine.delay.Store(int64(delay))
		rep := r.power(fencing.OpOff, 5*time.Second, openGate)
		r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down")
		if rep.Power < delay {
			t.Errorf("the power-off was reported after %v, but the machine needs %v to power off", rep.Power, delay)
		}
	})
}

func TestOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		r.machine.on.Store(false)
		rep := r.power(fencing.OpOn, 5*time.Second, openGate)
		r.expect(rep, fencing.OutcomeOn, fencing.IdentityMatched, 1, "reports on", "up")
		rep = r.power(fencing.OpOn, 5*time.Second, openGate)
		r.expect(rep, fencing.OutcomeOn, fencing.IdentityMatched, 0, "already", "up")
	})
}

func TestVerify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		for _, want := range []bool{true, false} {
			r.machine.on.Store(want)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			st, err := r.dev.Verify(ctx)
			cancel()
			if err != nil || st.On != want || st.Identity != fencing.IdentityMatched || st.GUID == "" || st.Took <= 0 {
				t.Errorf("%+v, %v", st, err)
			}
		}
		if c := r.recordedCommands(); c != "" {
			t.Errorf("Verify sent the power commands %q, want none", c)
		}
	})
}

func TestGateRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		rep := r.power(fencing.OpOff, 5*time.Second, func(context.Context) error { return errors.New("not the leader any more") })
		r.expect(rep, fencing.OutcomeRefused, fencing.IdentityMatched, 0, "not the leader any more", "")
		if rep := r.dev.Power(t.Context(), fencing.OpOff, nil); rep.Outcome != fencing.OutcomeRefused {
			t.Errorf("Power with a nil gate = %+v, want a refusal", rep)
		}
		if rep := r.dev.Power(t.Context(), "cycle", openGate); rep.Outcome != fencing.OutcomeRefused {
			t.Errorf("cycle: %+v", rep)
		}
		if c := r.recordedCommands(); c != "" || !r.machine.IsOn() {
			t.Errorf("commands %q", c)
		}
	})
}

// TestGateBeforeEachCommand checks that the gate is called before each command, after all earlier commands have
// arrived, and that a refusal stops the remaining commands.
func TestGateBeforeEachCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		r.bmc.SetFaults(bmcsim.Faults{LieOK: true})
		r.dev.ResendAfter = 50 * time.Millisecond
		asked := 0
		rep := r.power(fencing.OpOff, 5*time.Second, func(context.Context) error {
			if n := len(r.bmc.PowerCommands()); n != asked {
				t.Errorf("the gate was called %d times before, but the BMC recorded %d commands; want one call before each command", asked, n)
			}
			if asked++; asked == 3 {
				return errors.New("deposed")
			}
			return nil
		})
		r.expect(rep, fencing.OutcomeRefused, fencing.IdentityMatched, 2, "no further power command", "down down")
	})
}

// TestGateHangs checks that a blocked gate does not block the caller past its deadline, and that no command is
// sent when the gate finally returns.
func TestGateHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		release := make(chan struct{})
		rep := r.power(fencing.OpOff, 300*time.Millisecond, func(context.Context) error { <-release; return nil })
		r.expect(rep, fencing.OutcomeExpired, fencing.IdentityMatched, 0, "still authorized", "")
		rep = r.power(fencing.OpOff, 200*time.Millisecond, openGate)
		r.expect(rep, fencing.OutcomeExpired, fencing.IdentityUnproven, 0, "earlier request", "")
		close(release)
		if err := r.dev.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if c := r.recordedCommands(); c != "" || !r.machine.IsOn() {
			t.Errorf("a power command was sent after the deadline: %q", c)
		}
	})
}

// TestCommandAcceptedButIgnored checks that the attempt fails after three commands if the BMC accepts them but
// the machine stays on.
func TestCommandAcceptedButIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		r.bmc.SetFaults(bmcsim.Faults{LieOK: true})
		r.dev.ResendAfter = 100 * time.Millisecond
		rep := r.power(fencing.OpOff, time.Second, openGate)
		r.expect(rep, fencing.OutcomeFailed, fencing.IdentityMatched, 3, "the BMC accepted power off but still reports on", "down down down")
	})
}

// TestFalseOffStatusIsBelieved checks that a BMC is believed if it accepts the command, does nothing and then
// reports off. No query to the BMC could detect this. Instead, the heartbeats of the running machine prevent
// the fence from being confirmed.
func TestFalseOffStatusIsBelieved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		r.bmc.SetFaults(bmcsim.Faults{LieOff: true})
		rep := r.power(fencing.OpOff, 5*time.Second, openGate)
		r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "reports off", "down")
		if !r.machine.IsOn() {
			t.Error("the machine was powered off, but the simulated BMC should only report off")
		}
	})
}

func TestSilentBMC(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		r.bmc.SetFaults(bmcsim.Faults{Dead: true})
		rep := r.power(fencing.OpOff, 500*time.Millisecond, openGate)
		r.expect(rep, fencing.OutcomeExpired, fencing.IdentityUnproven, 0, "does not answer", "")
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, cancel)
		start := time.Now()
		if _, err := r.dev.Verify(ctx); call.FaultOf(err) != call.FaultUnreachable && call.FaultOf(err) != call.FaultBusy {
			t.Errorf("verify: %v", err)
		}
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("cancellation took %v, want at most 100ms", took)
		}
		r.bmc.SetFaults(bmcsim.Faults{})
		rep = r.power(fencing.OpOff, 5*time.Second, openGate)
		r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down")
	})
}

// TestSilentBMCWithoutDeadline checks that a call to an unresponsive BMC ends even if the context has no
// deadline.
func TestSilentBMCWithoutDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		r.bmc.SetFaults(bmcsim.Faults{Dead: true})
		r.dev.Limit = 300 * time.Millisecond
		if rep := r.dev.Power(context.Background(), fencing.OpOff, openGate); rep.Outcome != fencing.OutcomeExpired || rep.Took > r.dev.Limit {
			t.Errorf("%+v", rep)
		}
	})
}

// TestBMCFailsAfterGate checks that the outcome is not "off" if the BMC stops answering just before the
// command.
func TestBMCFailsAfterGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		rep := r.power(fencing.OpOff, 700*time.Millisecond, func(context.Context) error {
			r.bmc.SetFaults(bmcsim.Faults{Dead: true})
			return nil
		})
		r.expect(rep, fencing.OutcomeExpired, fencing.IdentityMatched, 1, "answered, but timed out", "")
	})
}

func TestSlowBMC(t *testing.T) {
	for _, slow := range []time.Duration{50 * time.Millisecond, 450 * time.Millisecond} { // below and above Interval
		t.Run(slow.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t)
				r.bmc.SetFaults(bmcsim.Faults{Slow: slow})
				rep := r.power(fencing.OpOff, 30*time.Second, openGate)
				if rep.Outcome != fencing.OutcomeOff || rep.Identity != fencing.IdentityMatched || r.machine.IsOn() {
					t.Errorf("%+v", rep)
				}
				if got := len(r.bmc.PowerCommands()); got != rep.Sent {
					t.Errorf("the BMC recorded %d commands, but the report says %d", got, rep.Sent)
				}
			})
		})
	}
}

func TestDroppedResponses(t *testing.T) {
	for n := 1; n <= 4; n++ {
		t.Run(fmt.Sprintf("login %d", n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t)
				r.bmc.SetFaults(bmcsim.Faults{DropResponses: n})
				rep := r.power(fencing.OpOff, 20*time.Second, openGate)
				r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down")
			})
		})
		t.Run(fmt.Sprintf("command %d", n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t)
				once := sync.Once{}
				rep := r.power(fencing.OpOff, 20*time.Second, func(context.Context) error {
					once.Do(func() { r.bmc.SetFaults(bmcsim.Faults{DropResponses: n}) })
					return nil
				})
				r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down")
			})
		})
	}
}

func TestWrongPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		r.bmc.SetFaults(bmcsim.Faults{RejectLogin: true})
		rep := r.power(fencing.OpOff, 10*time.Second, openGate)
		r.expect(rep, fencing.OutcomeFailed, fencing.IdentityUnproven, 0, "check the user name and the password file", "")
		if rep.Took > time.Second {
			t.Errorf("took %v", rep.Took)
		}
		r.bmc.SetFaults(bmcsim.Faults{})
		r.opts.User = "nobody"
		r.dev = r.newDevice()
		rep = r.power(fencing.OpOff, 10*time.Second, openGate)
		r.expect(rep, fencing.OutcomeFailed, fencing.IdentityUnproven, 0, "user nobody", "")
	})
}

func TestIdentity(t *testing.T) {
	for _, c := range []struct {
		name     string
		faults   bmcsim.Faults
		declared string
		trust    bool
		outcome  fencing.Outcome
		id       fencing.Identity
		sent     int
		detail   string
		record   string
	}{
		{"wrong", bmcsim.Faults{WrongGUID: true}, testGUID, false, fencing.OutcomeRefused, fencing.IdentityMismatch, 0, "no command was sent", ""},
		{"other node", bmcsim.Faults{}, "11111111-0d2b-4e6f-9a7c-1b2d3e4f5a6b", false, fencing.OutcomeRefused, fencing.IdentityMismatch, 0, "no command was sent", ""},
		{"wrong but trusted", bmcsim.Faults{WrongGUID: true}, testGUID, true, fencing.OutcomeOff, fencing.IdentityTrusted, 1, "trusted, not verified", "down"},
		{"none", bmcsim.Faults{NoGUID: true}, testGUID, false, fencing.OutcomeOff, fencing.IdentityUnproven, 1, "not verified", "down"},
		{"none but trusted", bmcsim.Faults{NoGUID: true}, testGUID, true, fencing.OutcomeOff, fencing.IdentityTrusted, 1, "", "down"},
		{"undeclared", bmcsim.Faults{}, "", false, fencing.OutcomeOff, fencing.IdentityUnproven, 1, "not verified", "down"},
		{"filler declared", bmcsim.Faults{}, "03000200-0400-0500-0006-000700080009", false, fencing.OutcomeOff, fencing.IdentityUnproven, 1, "not verified", "down"},
		{"upper case", bmcsim.Faults{}, strings.ToUpper(testGUID), true, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t, func(o *state.IPMIOpts, _ *bmcsim.Options) { o.TrustIdentity = c.trust })
				r.bmc.SetFaults(c.faults)
				r.uuid = c.declared
				rep := r.power(fencing.OpOff, 5*time.Second, openGate)
				r.expect(rep, c.outcome, c.id, c.sent, c.detail, c.record)
				if c.faults.NoGUID != (rep.GUID == "") {
					t.Errorf("guid %q", rep.GUID)
				}
				if _, err := r.dev.Verify(t.Context()); (call.FaultOf(err) == call.FaultIdentity) != (c.id == fencing.IdentityMismatch) {
					t.Errorf("verify: %v", err)
				}
			})
		})
	}
}

// TestConcurrentCalls checks that concurrent calls run one at a time, that each sends one command, and that no
// session is left open.
func TestConcurrentCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				if rep := r.dev.Power(ctx, fencing.OpOff, openGate); rep.Outcome != fencing.OutcomeOff {
					t.Errorf("%+v", rep)
				}
			})
		}
		wg.Wait()
		if c := r.recordedCommands(); c != strings.TrimSpace(strings.Repeat("down ", 8)) {
			t.Errorf("record %q", c)
		}
		if err := r.dev.Close(t.Context()); err != nil || r.bmc.SessionCount() != 0 {
			t.Errorf("Close = %v with %d sessions left open, want nil and 0", err, r.bmc.SessionCount())
		}
	})
}

// TestCrashedConsoles checks that sessions left open by crashed clients do not prevent fencing.
func TestCrashedConsoles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		for range 6 {
			s, err := r.dev.login(t.Context(), func(*guardedConn) bool { return true })
			if err != nil {
				t.Fatal(err)
			}
			s.w.shutdown() // the client disappears without notifying the BMC
			s.Close()      // stops go-ipmi's keepalive
		}
		if n := r.bmc.SessionCount(); n != 4 {
			t.Errorf("the BMC has %d open sessions, want 4", n)
		}
		rep := r.power(fencing.OpOff, 5*time.Second, openGate)
		r.expect(rep, fencing.OutcomeOff, fencing.IdentityMatched, 1, "", "down")
	})
}

func TestNothingListens(t *testing.T) {
	// A connected socket reserves the port, and the kernel refuses datagrams from any sender but its peer.
	peer, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	held, err := net.DialUDP("udp", nil, peer.LocalAddr().(*net.UDPAddr))
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	r := newFixture(t, func(_ *state.IPMIOpts, b *bmcsim.Options) { b.Conn = peer })
	r.opts.Port = uint16(held.LocalAddr().(*net.UDPAddr).Port)
	r.dev = r.newDevice()
	rep := r.power(fencing.OpOff, time.Minute, openGate)
	r.expect(rep, fencing.OutcomeFailed, fencing.IdentityUnproven, 0, "refuses connections", "")

	r.opts.Host = "no-such-host.invalid"
	dialer := net.Dialer{Resolver: &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no name server")
	}}}
	d := New(r.opts, device.Params{Node: "node2", Dial: dialer.DialContext})
	if _, err := d.Verify(t.Context()); call.FaultOf(err) != call.FaultUnreachable {
		t.Errorf("Verify of an unknown host = %v, want FaultUnreachable", err)
	}
	if err := d.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestPasswordSources(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		verify := func(o func(*state.IPMIOpts)) error {
			opts := r.opts
			o(&opts)
			d := New(opts, device.Params{Node: "node2", UUID: func() string { return testGUID }, Dial: r.net.Dial})
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err := d.Verify(ctx)
			if err := d.Close(ctx); err != nil {
				t.Error(err)
			}
			return err
		}
		file := func(text string, mode os.FileMode) func(*state.IPMIOpts) {
			f := writePasswordFile(t, text)
			if err := os.Chmod(f, mode); err != nil {
				t.Fatal(err)
			}
			return func(o *state.IPMIOpts) { o.PasswordFile = f }
		}
		for _, c := range []struct {
			name string
			o    func(*state.IPMIOpts)
			want string
		}{
			{"plain", file(testPass, 0o600), ""},
			{"newline", file(testPass+"\r\n", 0o400), ""},
			{"with an editor's mark", file("\ufeff"+testPass+"\r\n", 0o600), ""},
			{"UTF-16", file("\xff\xfea\x00", 0o600), "save it as UTF-8"},
			{"group readable", file(testPass, 0o640), "chmod 600"},
			{"world readable", file(testPass, 0o604), "chmod 600"},
			{"too long", file(testPass+"-and-more", 0o600), "IPMI 2.0 allows 20"},
			{"empty", file("\n", 0o600), "empty"},
			{"two lines", file(testPass+"\nx\n", 0o600), "more than one line"},
			{"NUL byte", file("a\x00b", 0o600), "NUL byte"},
			{"directory", func(o *state.IPMIOpts) { o.PasswordFile = t.TempDir() }, "not a regular file"},
			{"missing", func(o *state.IPMIOpts) { o.PasswordFile = "/nonexistent/p" }, "cannot be opened"},
			{"nothing", func(o *state.IPMIOpts) { o.PasswordFile = "" }, "add -f FILE"},
			{"environment unset", func(o *state.IPMIOpts) { o.PasswordFile, o.PasswordEnv = "", true }, "neither IPMITOOL_PASSWORD"},
		} {
			err := verify(c.o)
			if c.want == "" && err != nil || c.want != "" && (call.FaultOf(err) != call.FaultPassword || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%s: %v, want %q", c.name, err, c.want)
			}
			if err != nil && strings.Contains(err.Error(), testPass) {
				t.Errorf("%s: leaks: %v", c.name, err)
			}
		}
		t.Setenv("IPMI_PASSWORD", testPass)
		if err := verify(func(o *state.IPMIOpts) { o.PasswordFile, o.PasswordEnv = "", true }); err != nil {
			t.Errorf("environment: %v", err)
		}
	})
}

// TestDNSFailureIsReported checks that a failed name lookup is reported as a DNS problem, not as a problem with
// the BMC.
func TestDNSFailureIsReported(t *testing.T) {
	for _, c := range []struct {
		why  net.DNSError
		want string
	}{
		{net.DNSError{Err: "no such host", Name: "bmc1", IsNotFound: true}, "cannot be resolved: DNS cannot resolve that name"},
		{net.DNSError{Err: "no answer", Name: "bmc1", IsTimeout: true}, "cannot be resolved: DNS does not answer this node"},
	} {
		d := New(state.IPMIOpts{Host: "bmc1", User: testUser, PasswordFile: writePasswordFile(t, testPass+"\n")},
			device.Params{Node: "node2", Dial: func(context.Context, string, string) (net.Conn, error) {
				return nil, &net.OpError{Op: "dial", Net: "udp", Err: &c.why}
			}})
		rep := d.Power(t.Context(), fencing.OpOff, func(context.Context) error { return nil })
		if rep.Outcome != fencing.OutcomeFailed || !strings.Contains(rep.Detail, c.want) {
			t.Errorf("got %+v, want %q", rep, c.want)
		}
	}
}

// TestTwoLoginsAfterRefusals checks that two nodes can log in at the same time once the password is correct
// again, although refused logins occupy the BMC's session slots for a while.
func TestTwoLoginsAfterRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r.bmc.SetFaults(bmcsim.Faults{RejectLogin: true})
		for range 4 {
			if _, err := r.dev.Verify(ctx); call.FaultOf(err) != call.FaultLogin {
				t.Fatalf("Verify with a wrong password = %v, want FaultLogin", err)
			}
		}
		r.bmc.SetFaults(bmcsim.Faults{})
		first, err := r.dev.login(ctx, func(*guardedConn) bool { return true })
		if err != nil {
			t.Fatal(err)
		}
		defer first.Close()
		if _, err := r.newDevice().Verify(ctx); err != nil {
			t.Errorf("the second login failed: %v", err)
		}
		if on, err := first.On(ctx); err != nil || !on {
			t.Errorf("On in the first session after a second login = %v, %v; want true, nil", on, err)
		}
	})
}
