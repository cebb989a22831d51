package proxmox

import (
	"context"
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
	"github.com/picket-ha/picket/integration/proxmoxsim"
	"github.com/picket-ha/picket/integration/testlog"
)

const (
	testToken   = "picket@pve!fence"
	testSecret  = "6f0c2f6e-5a52-4c43-b6f5-4f6a4cbe4f11"
	testUUID    = "8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a6b"
	otherUUID   = "11d7a6de-7a3a-4c64-8d0a-5cf4a70c2f5e"
	longTimeout = 20 * time.Second // a timeout that is never reached
)

// fixture holds a simulated Proxmox cluster, one of its API servers, and a device. Tests connect them in memory
// and run in virtual time, whereas benchmarks use the loopback interface.
type fixture struct {
	t      testing.TB
	c      *proxmoxsim.Cluster
	s      *httpsim.Server
	o      Options
	params device.Params
	trust  bool
	d      Device
	logs   *testlog.Log
	net    *memnet.Network // nil on loopback
}

// TestMain fails the run if a test leaks a goroutine.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func newFixture(t testing.TB, change func(*fixture)) *fixture {
	t.Helper()
	r := &fixture{t: t, logs: &testlog.Log{}}
	r.params = device.Params{
		Node:     "node2",
		UUID:     func() string { return testUUID },
		Takeover: true,
		Log:      slog.New(slog.NewTextHandler(r.logs, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}
	if _, bench := t.(*testing.B); !bench {
		r.net = &memnet.Network{}
		r.params.Dial = r.net.Dial
	}
	r.c = &proxmoxsim.Cluster{Token: testToken + "=" + testSecret, VMs: []*proxmoxsim.VM{
		{ID: 100, Host: "pve1", UUID: otherUUID, On: true}, {ID: 101, Host: "pve2", UUID: testUUID, On: true},
		{ID: 102, Host: "pve2", Type: "lxc", On: true}}}
	r.o = Options{Token: testToken, VM: "101", TokenFile: filepath.Join(t.TempDir(), "token")}
	if err := os.WriteFile(r.o.TokenFile, []byte(testSecret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if change != nil {
		change(r)
	}
	r.s = r.addServer()
	r.resetDevice()
	return r
}

// addServer starts another API server for the cluster and adds it to the options.
func (r *fixture) addServer() *httpsim.Server {
	serve := r.c.Serve
	if r.net != nil {
		serve = func() (*httpsim.Server, error) {
			return httpsim.NewWithListener(r.net.Listen(), r.c, httpsim.Certificate{})
		}
	}
	s, err := serve()
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(s.Close)
	r.o.Servers = append(r.o.Servers, https.Address{Host: s.Addr().Addr().String(), Port: s.Addr().Port()})
	r.o.Trust.Fingerprints = append(r.o.Trust.Fingerprints, s.Fingerprint())
	return s
}

// resetDevice creates a new device from the current options, as the daemon does for each call.
func (r *fixture) resetDevice() {
	r.d = New(r.o, r.trust, r.params)
	r.d.PollMin, r.d.PollMax = 10*time.Millisecond, 30*time.Millisecond
	r.t.Cleanup(r.waitIdle)
}

func (r *fixture) waitIdle() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := r.d.Close(ctx); err != nil {
		r.t.Error(err)
	}
}

func openGate(context.Context) error { return nil }

// checkMessage checks that neither the message nor the log contains the secret, and that the message was not
// truncated.
func (r *fixture) checkMessage(what string) {
	r.t.Helper()
	if strings.Contains(what+r.logs.String(), testSecret) {
		r.t.Errorf("the message or the log contains the secret: %s\n%s", what, r.logs)
	}
	if strings.HasSuffix(what, "...") {
		r.t.Errorf("the message was truncated because it is too long: %s", what)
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
	r.checkMessage(rep.Detail)
	return rep
}

const stopCommand = "stop 101 on pve2"

// TestPower checks the report and the commands sent for various behaviors of Proxmox.
func TestPower(t *testing.T) {
	vm := func(f func(*proxmoxsim.VM)) func(*fixture) { return func(r *fixture) { f(r.c.VMs[1]) } }
	for name, c := range map[string]struct {
		with     func(*fixture)
		fault    []httpsim.Fault
		within   time.Duration
		outcome  fencing.Outcome
		identity fencing.Identity
		detail   string
		commands []string
	}{
		"off":               {outcome: fencing.OutcomeOff, detail: "reports off after 1", commands: []string{stopCommand}},
		"found by its UUID": {with: func(r *fixture) { r.o.VM = "" }, outcome: fencing.OutcomeOff, commands: []string{stopCommand}},
		"goes off for a while": {
			with:     vm(func(v *proxmoxsim.VM) { v.StopDelay = 300 * time.Millisecond }),
			outcome:  fencing.OutcomeOff,
			commands: []string{stopCommand},
		},
		"off already": {
			with:     vm(func(v *proxmoxsim.VM) { v.On = false }),
			outcome:  fencing.OutcomeOff,
			detail:   "was already off before",
			commands: []string{stopCommand},
		},
		"off already when the daemon starts": {
			with:     func(r *fixture) { r.params.Unsure, r.params.Restarted, r.c.VMs[1].On = true, true, false },
			outcome:  fencing.OutcomeOff,
			detail:   "was already off before",
			commands: []string{stopCommand},
		},
		"does not go off": {
			with:     vm(func(v *proxmoxsim.VM) { v.IgnoresStop = true }),
			within:   time.Second,
			outcome:  fencing.OutcomeFailed,
			detail:   "accepted power off but still reports on",
			commands: []string{stopCommand},
		},
		"locked": {
			with:     vm(func(v *proxmoxsim.VM) { v.Lock = "backup" }),
			outcome:  fencing.OutcomeFailed,
			detail:   "locked (backup)",
			commands: []string{stopCommand},
		},
		"held by another task": {
			with:     vm(func(v *proxmoxsim.VM) { v.LockFailures = 1 }),
			outcome:  fencing.OutcomeOff,
			commands: []string{stopCommand, stopCommand},
		},
		"moves": {
			with:     vm(func(v *proxmoxsim.VM) { v.MovesTo = "pve1" }),
			outcome:  fencing.OutcomeOff,
			commands: []string{stopCommand, "stop 101 on pve1"},
		},
		"hibernated": {
			with:    vm(func(v *proxmoxsim.VM) { v.On, v.Lock = false, "suspended" }),
			outcome: fencing.OutcomeFailed,
			detail:  "qm set 101 --delete vmstate",
		},
		"has just hibernated": {
			with:    vm(func(v *proxmoxsim.VM) { v.On, v.Lock = false, "suspending" }),
			outcome: fencing.OutcomeFailed,
			detail:  "which could resume",
		},
		"hibernated and unlocked": {
			with:    vm(func(v *proxmoxsim.VM) { v.On, v.Saved = false, true }),
			outcome: fencing.OutcomeFailed,
			detail:  "which could resume",
		},
		"under another HA": {
			with:    vm(func(v *proxmoxsim.VM) { v.HA = true }),
			outcome: fencing.OutcomeFailed,
			detail:  "ha-manager set vm:101 --state ignored",
		},
		"its host is dead": {
			with:     func(r *fixture) { r.c.UnreachableNodes = []string{"pve2"} },
			outcome:  fencing.OutcomeFailed,
			identity: fencing.IdentityUnproven,
			detail:   "no answer from its node pve2, where VM 101 may still be running",
		},
		"another machine": {
			with:     func(r *fixture) { r.o.VM = "100" },
			outcome:  fencing.OutcomeRefused,
			identity: fencing.IdentityMismatch,
			detail:   "controls machine " + otherUUID,
		},
		"no UUID": {
			with:     vm(func(v *proxmoxsim.VM) { v.UUID = "" }),
			outcome:  fencing.OutcomeOff,
			identity: fencing.IdentityUnproven,
			commands: []string{stopCommand},
		},
		"trusted": {
			with:     func(r *fixture) { r.trust, r.c.VMs[1].UUID = true, "" },
			outcome:  fencing.OutcomeOff,
			identity: fencing.IdentityTrusted,
			commands: []string{stopCommand},
		},
		"may only look": {
			with:    func(r *fixture) { r.c.Privileges = []string{"VM.Audit"} },
			outcome: fencing.OutcomeFailed,
			detail:  "give it VM.PowerMgmt on /vms/101",
		},
		"lost answer": {
			fault:    []httpsim.Fault{{Path: "POST", Times: 1, DropResponse: true}},
			outcome:  fencing.OutcomeOff,
			commands: []string{stopCommand},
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
				r := newFixture(t, c.with)
				r.s.InjectFaults(c.fault...)
				if c.identity == "" {
					c.identity = fencing.IdentityMatched
				}
				if c.within == 0 {
					c.within = longTimeout
				}
				rep := r.power(fencing.OpOff, c.within)
				if rep.Outcome != c.outcome || rep.Identity != c.identity || !strings.Contains(rep.Detail, c.detail) {
					t.Errorf("got %s, %s, %q; want %s, %s, %q", rep.Outcome, rep.Identity, rep.Detail, c.outcome,
						c.identity, c.detail)
				}
				if got := r.c.Commands(); !slices.Equal(got, c.commands) {
					t.Errorf("Proxmox received %q, want %q", got, c.commands)
				}
				if !r.c.IsRunning(0) || !r.c.IsRunning(2) {
					t.Error("another machine was switched off")
				}
			})
		})
	}
}

func TestOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, func(r *fixture) { r.c.VMs[1].On = false })
		if rep := r.power(fencing.OpOn, longTimeout); rep.Outcome != fencing.OutcomeOn || !r.c.IsRunning(1) {
			t.Errorf("%+v", rep)
		}
	})
}

// TestVerify checks the result of Verify for various tokens, machines and certificates, and that Verify sends
// no power command.
func TestVerify(t *testing.T) {
	for name, c := range map[string]struct {
		with   func(*fixture)
		want   call.Fault
		detail string
	}{
		"right": {},
		"the token as Proxmox shows it": {with: func(r *fixture) {
			if err := os.WriteFile(r.o.TokenFile, []byte(r.c.Token), 0o600); err != nil {
				t.Error(err)
			}
		}},
		"wrong secret": {with: func(r *fixture) { r.c.Token += "x" }, want: call.FaultLogin, detail: "refused the login"},
		"may only look": {
			with:   func(r *fixture) { r.c.Privileges = []string{"VM.Audit"} },
			want:   call.FaultPrivilege,
			detail: "VM.PowerMgmt",
		},
		"may not look": {
			with:   func(r *fixture) { r.c.Privileges = []string{} },
			want:   call.FaultIdentity,
			detail: "lists no machine 101",
		},
		"no such UUID": {
			with:   func(r *fixture) { r.o.VM, r.c.VMs[1].UUID = "", "" },
			want:   call.FaultIdentity,
			detail: "with the UUID of node2",
		},
		"a container": {
			with:   func(r *fixture) { r.o.VM = "102" },
			want:   call.FaultIdentity,
			detail: "lists no machine 102",
		},
		"locked": {
			with:   func(r *fixture) { r.c.VMs[1].Lock = "backup" },
			want:   call.FaultBusy,
			detail: "locked (backup)",
		},
		"another certificate": {
			with:   func(r *fixture) { r.o.Trust.Fingerprints = []string{"x"} },
			want:   call.FaultIdentity,
			detail: "certificate that does not match",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t, c.with)
				if name == "another certificate" {
					r.o.Trust.Fingerprints = r.o.Trust.Fingerprints[:1]
				}
				r.params.Takeover = false
				r.resetDevice()
				ctx, cancel := context.WithTimeout(context.Background(), longTimeout)
				defer cancel()
				st, err := r.d.Verify(ctx)
				r.checkMessage(fmt.Sprint(st, err))
				if call.FaultOf(err) != c.want || err != nil && !strings.Contains(err.Error(), c.detail) {
					t.Errorf("got %q, %v; want %q, %q", call.FaultOf(err), err, c.want, c.detail)
				}
				if c.want == "" && (!st.On || st.Identity != fencing.IdentityMatched) {
					t.Errorf("%+v", st)
				}
				if len(r.c.Commands()) > 0 {
					t.Errorf("Verify sent the commands %q, want none", r.c.Commands())
				}
			})
		})
	}
}

// TestFallbackToOtherServer checks that fencing succeeds through another Proxmox node, however the first one
// fails.
func TestFallbackToOtherServer(t *testing.T) {
	for name, f := range map[string]httpsim.Fault{"silent": {Hang: true}, "cut": {Disconnect: true}, "gone": {},
		"without quorum": {Status: 500}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t, nil)
				r.addServer()
				r.s.InjectFaults(f)
				if name == "gone" {
					r.s.Close()
				}
				r.resetDevice()
				if rep := r.power(fencing.OpOff, longTimeout); rep.Outcome != fencing.OutcomeOff {
					t.Errorf("%+v", rep)
				}
			})
		})
	}
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, func(r *fixture) { r.addServer().Close(); r.addServer().Close() })
		r.o.Servers = r.o.Servers[:2]
		r.resetDevice()
		if _, err := r.d.Verify(context.Background()); call.FaultOf(err) != call.FaultRefused {
			t.Error(err)
		}
		r.o.Servers = nil
		r.resetDevice()
		if _, err := r.d.Verify(context.Background()); err == nil || !strings.Contains(err.Error(), "this version of picket cannot") {
			t.Error(err)
		}
	})
}

// TestHungQEMU checks that an attempt follows the stop of an earlier one, instead of queueing commands behind it.
func TestHungQEMU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, func(r *fixture) { r.c.VMs[1].StopDelay = 71 * time.Second })
		if rep := r.power(fencing.OpOff, 20*time.Second); rep.Outcome == fencing.OutcomeOff {
			t.Fatalf("the first attempt gives %+v", rep)
		}
		r.waitIdle()
		r.resetDevice()
		if rep := r.power(fencing.OpOff, time.Minute); rep.Outcome != fencing.OutcomeOff || len(r.c.Commands()) != 2 {
			t.Errorf("the second attempt gives %+v after the commands %q", rep, r.c.Commands())
		}
	})
}
