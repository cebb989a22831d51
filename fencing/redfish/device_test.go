package redfish

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/https"
	"github.com/picket-ha/picket/fencing/internal/memnet"
	"github.com/picket-ha/picket/integration/httpsim"
	"github.com/picket-ha/picket/integration/redfishsim"
	"github.com/picket-ha/picket/integration/testlog"
)

const (
	testUser  = "picket"
	testPass  = "s3cret-of-the-bmc"
	testUUID  = "8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a6b"
	otherUUID = "11d7a6de-7a3a-4c64-8d0a-5cf4a70c2f5e"
)

// fixture holds a simulated BMC and a device that talks to it. Tests connect them in memory and run in virtual
// time, whereas benchmarks use the loopback interface.
type fixture struct {
	t      testing.TB
	b      *redfishsim.BMC
	o      Options
	params device.Params
	d      Device
	trust  bool
	logs   *testlog.Log
}

func newFixture(t testing.TB, change ...func(*fixture, *redfishsim.Options)) *fixture {
	t.Helper()
	r := &fixture{t: t, logs: &testlog.Log{}}
	r.params = device.Params{
		Node:   "node2",
		UUID:   func() string { return testUUID },
		SeenOn: true,
		Log:    slog.New(slog.NewTextHandler(r.logs, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}
	opt := redfishsim.Options{
		User:     testUser,
		Password: testPass,
		Systems:  []*redfishsim.System{{ID: "1", UUID: testUUID, On: true}},
	}
	if _, bench := t.(*testing.B); !bench {
		network := &memnet.Network{}
		opt.Listener, r.params.Dial = network.Listen(), network.Dial
	}
	r.o = Options{User: testUser, PasswordFile: filepath.Join(t.TempDir(), "bmc")}
	if err := os.WriteFile(r.o.PasswordFile, []byte(testPass+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, f := range change {
		f(r, &opt)
	}
	b, err := redfishsim.New(opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	r.b = b
	r.o.Host, r.o.Port = b.Addr().Addr().String(), b.Addr().Port()
	if r.o.Trust.CAFile == "" && r.o.Trust.Fingerprints == nil {
		r.o.Trust.Fingerprints = []string{b.Fingerprint()}
	}
	r.resetDevice()
	return r
}

// resetDevice creates a new device from the current options, as the daemon does for each call.
func (r *fixture) resetDevice() {
	d := New(r.o, r.trust, r.params)
	d.PollMin, d.PollMax, d.Settle = 10*time.Millisecond, 30*time.Millisecond, 200*time.Millisecond
	r.d = d
	r.t.Cleanup(r.waitIdle)
}

// waitIdle waits until the device has logged out.
func (r *fixture) waitIdle() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := r.d.Close(ctx); err != nil {
		r.t.Error(err)
	}
}

// TestMain fails the run if a test leaks a goroutine.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func openGate(context.Context) error { return nil }

// checkNoPassword checks that neither the given text nor the log contains the password, in any form in which it
// was sent.
func (r *fixture) checkNoPassword(what string) {
	r.t.Helper()
	for _, s := range []string{testPass, "cGlja2V0OnMzY3JldC1vZi10aGUtYm1j"} { // the encoding for basic authentication
		if strings.Contains(what, s) || strings.Contains(r.logs.String(), s) {
			r.t.Errorf("the message or the log contains the password: %s\n%s", what, r.logs)
		}
	}
}

func (r *fixture) power(op fencing.Op, within time.Duration) fencing.Report {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	rep := r.d.Power(ctx, op, openGate)
	if err := rep.Check(); err != nil {
		r.t.Errorf("report %+v: %v", rep, err)
	}
	r.checkNoPassword(fmt.Sprintf("%+v", rep))
	return rep
}

func (r *fixture) expect(rep fencing.Report, o fencing.Outcome, id fencing.Identity, detail string, commands ...string) {
	r.t.Helper()
	if rep.Outcome != o || rep.Identity != id || !strings.Contains(rep.Detail, detail) {
		r.t.Errorf("got %s, %s, %q; want %s, %s, %q", rep.Outcome, rep.Identity, rep.Detail, o, id, detail)
	}
	if got := r.b.Commands(); !slices.Equal(got, commands) {
		r.t.Errorf("the BMC received %q, want %q", got, commands)
	}
	if rep.Sent != len(commands) {
		r.t.Errorf("%d commands reported, want %d", rep.Sent, len(commands))
	}
}

const (
	forceOffCommand = "ForceOff of 1"
	longTimeout     = 20 * time.Second // a timeout that is never reached
)

func TestOffAndOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		r.expect(r.power(fencing.OpOff, longTimeout), fencing.OutcomeOff, fencing.IdentityMatched, "reports off after 1", forceOffCommand)
		if r.b.IsRunning(0) {
			t.Error("the machine is still on")
		}
		if want := []string{"GET /redfish/v1/Systems", "GET /redfish/v1/Systems/1",
			"POST /redfish/v1/Systems/1/Actions/ComputerSystem.Reset", "GET /redfish/v1/Systems/1",
			"GET /redfish/v1/Systems/1"}; !slices.Equal(r.b.Requests(), want) {
			t.Errorf("asked %q", r.b.Requests())
		}
		rep := r.power(fencing.OpOn, longTimeout)
		if rep.Outcome != fencing.OutcomeOn || !r.b.IsRunning(0) {
			t.Errorf("%+v", rep)
		}
		if _, n := r.b.Traffic(); n != 2 {
			t.Errorf("two calls opened %d connections, want 2", n)
		}
	})
}

// TestPower checks the report and the commands sent for various behaviors of a BMC.
func TestPower(t *testing.T) {
	sys := func(f func(*redfishsim.System)) func(*fixture, *redfishsim.Options) {
		return func(_ *fixture, o *redfishsim.Options) { f(o.Systems[0]) }
	}
	alreadyOff := func(awake bool, refuses string) func(*fixture, *redfishsim.Options) {
		return func(r *fixture, o *redfishsim.Options) {
			r.params.SeenOn, r.params.Awake = false, awake
			o.AlreadyOffError, o.Systems[0].On = refuses, false
		}
	}
	for name, c := range map[string]struct {
		with     func(*fixture, *redfishsim.Options)
		fault    []httpsim.Fault
		within   time.Duration
		outcome  fencing.Outcome
		identity fencing.Identity
		detail   string
		commands []string
	}{
		"powers off for a while": {
			with:     sys(func(s *redfishsim.System) { s.PowerOffDelay = 300 * time.Millisecond }),
			outcome:  fencing.OutcomeOff,
			commands: []string{forceOffCommand},
		},
		"says OK and does nothing": {
			with:     sys(func(s *redfishsim.System) { s.IgnoresCommands = true }),
			within:   time.Second,
			outcome:  fencing.OutcomeFailed,
			detail:   "accepted power off but still reports on",
			commands: []string{forceOffCommand},
		},
		"says off while the power button is held": {
			with: sys(func(s *redfishsim.System) {
				s.ReportsOffEarly, s.PowerOffDelay = true, 300*time.Millisecond
			}),
			outcome:  fencing.OutcomeOff,
			commands: []string{forceOffCommand},
		},
		"says off, and the power stays": {
			with: sys(func(s *redfishsim.System) {
				s.ReportsOffEarly, s.PowerOffDelay = true, time.Hour
			}),
			within:   time.Second,
			outcome:  fencing.OutcomeFailed,
			detail:   "still reports on",
			commands: []string{forceOffCommand},
		},
		"paused is not off": {
			with:     sys(func(s *redfishsim.System) { s.ReportedState = "Paused" }),
			within:   time.Second,
			outcome:  fencing.OutcomeFailed,
			detail:   "still reports on",
			commands: []string{forceOffCommand},
		},
		"off already": {
			with:     alreadyOff(false, ""),
			outcome:  fencing.OutcomeOff,
			detail:   "was already off before",
			commands: []string{forceOffCommand},
		},
		"off already, says an iDRAC": {with: alreadyOff(true, "dell"), outcome: fencing.OutcomeOff, commands: []string{forceOffCommand}},
		"off already, says an iLO":   {with: alreadyOff(true, "hpe"), outcome: fencing.OutcomeOff, commands: []string{forceOffCommand}},
		"off already, says an iDRAC that may have been restarted": {
			with:     alreadyOff(false, "dell"),
			outcome:  fencing.OutcomeFailed,
			detail:   "does not confirm fencing",
			commands: []string{forceOffCommand, forceOffCommand, forceOffCommand},
		},
		"off since a moment ago, and a refusal that may mean anything": {
			with: func(r *fixture, o *redfishsim.Options) {
				o.AlreadyOffError, o.Systems[0].On = "vague", false
			},
			outcome:  fencing.OutcomeOff,
			commands: []string{forceOffCommand},
		},
		"a vague refusal": {
			with:     alreadyOff(true, "vague"),
			outcome:  fencing.OutcomeFailed,
			detail:   "does not confirm fencing",
			commands: []string{forceOffCommand, forceOffCommand, forceOffCommand},
		},
		"a refusal that may mean anything": {
			with:     alreadyOff(true, "busy"),
			outcome:  fencing.OutcomeFailed,
			detail:   "does not confirm fencing",
			commands: []string{forceOffCommand, forceOffCommand, forceOffCommand},
		},
		"another machine": {
			with:     sys(func(s *redfishsim.System) { s.UUID = otherUUID }),
			outcome:  fencing.OutcomeRefused,
			identity: fencing.IdentityMismatch,
			detail:   "controls machine " + otherUUID,
		},
		"another byte order": {
			with: sys(func(s *redfishsim.System) {
				s.UUID = "1E5C3A8F-2B0D-6F4E-9A7C-1B2D3E4F5A6B"
			}),
			outcome:  fencing.OutcomeOff,
			commands: []string{forceOffCommand},
		},
		"no UUID": {
			with:     sys(func(s *redfishsim.System) { s.UUID = "" }),
			outcome:  fencing.OutcomeOff,
			identity: fencing.IdentityUnproven,
			commands: []string{forceOffCommand},
		},
		"trusted": {
			with:     func(r *fixture, o *redfishsim.Options) { r.trust, o.Systems[0].UUID = true, otherUUID },
			outcome:  fencing.OutcomeOff,
			identity: fencing.IdentityTrusted,
			commands: []string{forceOffCommand},
		},
		"only a button": {
			with:    sys(func(s *redfishsim.System) { s.ResetTypes = []string{"On", "PushPowerButton"} }),
			outcome: fencing.OutcomeFailed,
			detail:  "offers no reset of type ForceOff",
		},
		"lost answer": {
			fault:    []httpsim.Fault{{Path: "POST", Times: 1, DropResponse: true}},
			outcome:  fencing.OutcomeOff,
			commands: []string{forceOffCommand},
		},
		"lost readings": {
			fault: []httpsim.Fault{{Path: "GET /redfish/v1/Systems/1", Times: 1, Delay: time.Millisecond},
				{Path: "GET /redfish/v1/Systems/1", Times: 3, Status: 500}},
			outcome:  fencing.OutcomeOff,
			commands: []string{forceOffCommand},
		},
		"may not": {
			fault:    []httpsim.Fault{{Path: "POST", Status: 403}},
			outcome:  fencing.OutcomeFailed,
			detail:   "denied this account's request for power control",
			commands: nil,
		},
		"silent": {
			fault:    []httpsim.Fault{{Hang: true}},
			within:   300 * time.Millisecond,
			outcome:  fencing.OutcomeExpired,
			identity: fencing.IdentityUnproven,
			detail:   "time",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if c.with == nil {
					c.with = func(*fixture, *redfishsim.Options) {}
				}
				r := newFixture(t, c.with)
				r.b.InjectFaults(c.fault...)
				if c.identity == "" {
					c.identity = fencing.IdentityMatched
				}
				if c.within == 0 {
					c.within = longTimeout
				}
				rep := r.power(fencing.OpOff, c.within)
				if rep.Outcome == fencing.OutcomeOff && r.b.IsRunning(0) {
					t.Error("the machine was reported off, but is still on")
				}
				if name == "may not" { // the command was sent, but the injected fault rejected it before the BMC recorded it
					rep.Sent--
				}
				r.expect(rep, c.outcome, c.identity, c.detail, c.commands...)
			})
		})
	}
}

// TestVerify checks the result of Verify for various behaviors of a BMC, and that Verify sends no power command
// and leaves no session open.
func TestVerify(t *testing.T) {
	otherServer := "https://127.0.0.1:1/" + testPass
	for name, c := range map[string]struct {
		with   func(*fixture, *redfishsim.Options)
		fault  httpsim.Fault
		want   call.Fault
		detail string
	}{
		"right": {},
		"wrong password": {
			with:   func(_ *fixture, o *redfishsim.Options) { o.Password = "another" },
			want:   call.FaultLogin,
			detail: "check the user and its password",
		},
		"no basic authentication": {with: func(_ *fixture, o *redfishsim.Options) { o.NoBasic = true }},
		"all sessions taken": {
			with:   func(_ *fixture, o *redfishsim.Options) { o.NoBasic, o.MaxSessions = true, -1 },
			want:   call.FaultBusy,
			detail: "is busy",
		},
		"may not look": {fault: httpsim.Fault{Status: 403}, want: call.FaultPrivilege, detail: "check its role"},
		"no Redfish":   {fault: httpsim.Fault{Status: 404}, want: call.FaultProtocol, detail: "HTTP 404"},
		"broken":       {fault: httpsim.Fault{Status: 500}, want: call.FaultBusy, detail: "HTTP 500"},
		"booting":      {fault: httpsim.Fault{Status: 503}, want: call.FaultBusy, detail: "still starting"},
		"wrong JSON": {
			fault:  httpsim.Fault{Status: 200, Body: "<html>"},
			want:   call.FaultProtocol,
			detail: "lists no systems",
		},
		"wrong system": {
			fault:  httpsim.Fault{Path: "Systems/1", Status: 200, Body: `[]`},
			want:   call.FaultProtocol,
			detail: "not a Redfish system",
		},
		"no power state": {
			fault:  httpsim.Fault{Path: "Systems/1", Status: 200, Body: `{"PowerState":null}`},
			want:   call.FaultProtocol,
			detail: "may be starting",
		},
		"megabytes": {
			fault:  httpsim.Fault{Status: 200, Body: strings.Repeat(" ", 5<<20)},
			want:   call.FaultProtocol,
			detail: "larger than 4 MiB",
		},
		"sent away": {
			fault:  httpsim.Fault{Status: 307, Header: map[string]string{"Location": otherServer}},
			want:   call.FaultProtocol,
			detail: "redirected the request",
		},
		"sent to another path": {fault: httpsim.Fault{
			Status: 308,
			Times:  1,
			Header: map[string]string{"Location": "/redfish/v1/Systems/"},
		}},
		"cut": {fault: httpsim.Fault{Disconnect: true}, want: call.FaultTimeout, detail: "closed the connection"},
		"echo": {
			fault:  httpsim.Fault{Status: 400, Body: testPass, Header: map[string]string{"Location": testPass}},
			want:   call.FaultProtocol,
			detail: "refused",
		},
		"named system": {with: func(r *fixture, _ *redfishsim.Options) { r.o.System = "1" }},
		"no such system": {
			with:   func(r *fixture, _ *redfishsim.Options) { r.o.System = "7" },
			want:   call.FaultIdentity,
			detail: "has no system '7': set 'port' to one of: 1",
		},
		"no chassis that tells when the power is gone": {
			fault: httpsim.Fault{
				Path:   "Systems/1",
				Status: 200,
				Body:   `{"PowerState":"On","Links":{"ManagedBy":[{"@odata.id":"/redfish/v1/Managers/bmc"}]}}`,
			},
			want:   call.FaultProtocol,
			detail: "use ipmitool",
		},
		"types in a document of their own": {
			with: func(_ *fixture, o *redfishsim.Options) {
				o.Systems[0].UsesActionInfo, o.Systems[0].ResetTypes = true, []string{"PushPowerButton"}
			},
			want:   call.FaultProtocol,
			detail: "offers no reset of type ForceOff",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if c.with == nil {
					c.with = func(*fixture, *redfishsim.Options) {}
				}
				r := newFixture(t, c.with)
				if c.fault.Status != 0 || c.fault.Disconnect {
					r.b.InjectFaults(c.fault)
				}
				ctx, cancel := context.WithTimeout(context.Background(), longTimeout)
				defer cancel()
				st, err := r.d.Verify(ctx)
				r.checkNoPassword(fmt.Sprint(st, err))
				if call.FaultOf(err) != c.want || err != nil && !strings.Contains(err.Error(), c.detail) {
					t.Errorf("got %q, %v; want %q, %q", call.FaultOf(err), err, c.want, c.detail)
				}
				if c.want == "" && (!st.On || st.Identity != fencing.IdentityMatched) {
					t.Errorf("%+v", st)
				}
				r.waitIdle()
				if n := r.b.Sessions(); n != 0 {
					t.Errorf("%d sessions were left open", n)
				}
				if refused := r.b.FailedLogins(); c.want == call.FaultLogin && (refused != 1 || !r.d.LoginRefused()) {
					t.Errorf("the BMC saw %d failed logins, want exactly 1 and LoginRefused() = true", refused)
				}
				if len(r.b.Commands()) > 0 {
					t.Errorf("Verify sent the commands %q, want none", r.b.Commands())
				}
			})
		})
	}
}

// TestSystemSelection checks that if a BMC has several systems, the node's UUID selects one and the others
// receive no command.
func TestSystemSelection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blade := func(_ *fixture, o *redfishsim.Options) {
			o.Systems = []*redfishsim.System{{ID: "a", UUID: otherUUID, On: true}, {ID: "b", UUID: testUUID, On: true}}
		}
		r := newFixture(t, blade)
		r.b.InjectFaults(httpsim.Fault{Path: "Systems/a", Times: 1, Status: 500})
		r.expect(r.power(fencing.OpOff, longTimeout), fencing.OutcomeOff, fencing.IdentityMatched, "", "ForceOff of b")
		r.o.System = "a"
		r.resetDevice()
		rep := r.power(fencing.OpOff, longTimeout)
		if rep.Outcome != fencing.OutcomeRefused || !r.b.IsRunning(0) {
			t.Errorf("%+v", rep)
		}
		r.o.System, r.params.UUID = "", func() string { return "" }
		r.resetDevice()
		_, err := r.d.Verify(context.Background())
		if err == nil || !strings.Contains(err.Error(), "select the right one with 'port'") {
			t.Error(err)
		}
	})
}

// TestPagedSystemList checks that a paginated list is read completely, up to the limit, and that a bad link to
// the next page is tolerated.
func TestPagedSystemList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		many := func(n int) func(*fixture, *redfishsim.Options) {
			return func(_ *fixture, o *redfishsim.Options) {
				o.PageSize, o.Systems = 2, nil
				for i := range n {
					o.Systems = append(o.Systems, &redfishsim.System{ID: fmt.Sprint("blade", i), UUID: otherUUID, On: true})
				}
				o.Systems[n-1].UUID = testUUID
			}
		}
		r := newFixture(t, many(5))
		r.expect(r.power(fencing.OpOff, longTimeout), fencing.OutcomeOff, fencing.IdentityMatched, "", "ForceOff of blade4")
		r = newFixture(t, many(maxSystems+1))
		_, err := r.d.Verify(context.Background())
		if want := "has more than 32 systems, but none of those that picket checked has the UUID"; err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		for _, next := range []string{"/redfish/v1/Systems", "https://elsewhere/", "/redfish/v1/nothing"} {
			r = newFixture(t)
			r.b.InjectFaults(httpsim.Fault{Path: "Systems/1", Delay: time.Millisecond}, httpsim.Fault{
				Path:   "Systems",
				Status: 200,
				Body:   `{"Members":[{"@odata.id":"/redfish/v1/Systems/1"}],"Members@odata.nextLink":"` + next + `"}`,
			})
			if _, err := r.d.Verify(context.Background()); err != nil || len(r.b.Requests()) > 3 {
				t.Errorf("next link %s: Verify = %v after %d requests, want nil after at most 3", next, err, len(r.b.Requests()))
			}
		}
	})
}

// TestFillerUUIDAfterPowerOff checks that a BMC that reports an all-zero UUID while the machine is off does not
// cause an identity mismatch.
func TestFillerUUIDAfterPowerOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		const zeros = `{"UUID":"00000000-0000-0000-0000-000000000000","PowerState":"Off"}`
		r.b.InjectFaults(httpsim.Fault{Path: "GET /redfish/v1/Systems/1", Times: 1, Delay: time.Millisecond},
			httpsim.Fault{Path: "GET /redfish/v1/Systems/1", Status: 200, Body: zeros})
		r.expect(r.power(fencing.OpOff, longTimeout), fencing.OutcomeOff, fencing.IdentityMatched, "", forceOffCommand)
	})
}

// TestNoCommandAfterCallEnds checks that no command is sent if the call ends while the gate is blocked, or if
// the gate refuses.
func TestNoCommandAfterCallEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t)
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		defer cancel()
		rep := r.d.Power(ctx, fencing.OpOff, func(ctx context.Context) error { <-ctx.Done(); return nil })
		r.waitIdle()
		r.expect(rep, fencing.OutcomeExpired, fencing.IdentityMatched, "")
		rep = r.d.Power(context.Background(), fencing.OpOff, func(context.Context) error { return errors.New("deposed") })
		r.expect(rep, fencing.OutcomeRefused, fencing.IdentityMatched, "deposed")
	})
}

// TestUntrustedCertificate checks that the error for an untrusted certificate includes a fingerprint that, once
// configured, makes the certificate trusted.
func TestUntrustedCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]httpsim.Certificate{
			"untrusted certificate": {}, "expired": {Expired: true}, "another name": {Names: []string{"idrac-1"}},
		} {
			r := newFixture(t, func(_ *fixture, o *redfishsim.Options) { o.Certificate = c })
			r.o.Trust = https.Trust{}
			if name != "untrusted certificate" {
				r.o.Trust.CAFile = filepath.Join(t.TempDir(), "ca.pem")
				if err := os.WriteFile(r.o.Trust.CAFile, r.b.PEM(), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			r.resetDevice()
			_, err := r.d.Verify(context.Background())
			if call.FaultOf(err) != call.FaultIdentity || !strings.Contains(err.Error(), name) {
				t.Errorf("%s: %v", name, err)
				continue
			}
			if len(r.b.Requests()) > 0 {
				t.Errorf("%s: an untrusted server received the requests %q", name, r.b.Requests())
			}
			_, seen, _ := strings.Cut(fencing.ClipDetail(err.Error()), "fingerprint: ")
			p, err := https.ParseFingerprint(seen)
			if err != nil {
				t.Fatal(err)
			}
			r.o.Trust = https.Trust{Fingerprints: []string{p}}
			r.resetDevice()
			if _, err := r.d.Verify(context.Background()); err != nil {
				t.Errorf("%s: Verify failed with the fingerprint from the error message: %v", name, err)
			}
		}
	})
}
