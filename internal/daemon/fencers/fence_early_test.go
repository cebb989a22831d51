package fencers

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/integration/bmcsim"
)

const ownerUUID = "8f3a5c1e-0d2b-4e6f-9a7c-000000000002"

// newFenceFixture returns the FenceDevices of node1, the simulated BMC and chassis of node2, and a request to
// power off node2. node2 owns a group, and its BMC has passed a check.
func newFenceFixture(t testing.TB) (*FenceDevices, *bmcsim.BMC, *fakeChassis, core.Power) {
	t.Helper()
	const secret = "s3cret"
	file := filepath.Join(t.TempDir(), "bmc")
	if err := os.WriteFile(file, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	machine := &fakeChassis{}
	bmc, err := bmcsim.New(bmcsim.Options{
		Addr:     "127.0.0.1:0",
		User:     "admin",
		Password: secret,
		GUID:     ownerUUID,
		Chassis:  machine,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { bmc.Close() })
	at := netip.MustParseAddrPort(bmc.Addr().String())
	dev := state.FenceDevice{
		ID:    "ipmi-1",
		Level: 1,
		IPMI: &state.IPMIOpts{
			Host:         at.Addr().String(),
			Port:         at.Port(),
			User:         "admin",
			PasswordFile: file,
			Privilege:    "OPERATOR",
			Suite:        17,
			Interval:     300 * time.Millisecond,
			Retries:      3,
		},
	}
	up := ids.Incarnation{Node: "node2", Boot: "boot2", Gen: 2}
	s := state.State{
		Nodes:  []state.Node{{Name: "node1"}, {Name: "node2", UUID: ownerUUID, Up: up}},
		Groups: []state.Group{{Name: "web", Owner: up, Epoch: 3, Phase: state.PhaseStarted}},
	}
	s.Config.Timing, _ = state.Profile("fastest")
	s.Config.Nodes = []state.NodeConfig{{Name: "node1"}, {Name: "node2", Fence: []state.FenceDevice{dev}}}
	d := NewFenceDevices(FenceOptions{
		Context: t.Context(),
		Self:    "node1",
		State:   func() state.State { return s },
		Log:     slog.New(slog.DiscardHandler),
		Checked: func(plan.DeviceFact) {},
		Fenced:  func(ids.Node, string, fencing.Report) {},
	})
	if f := d.Check(t.Context(), "node2", dev); !f.OK {
		t.Fatalf("the fence device check failed: %+v", f)
	}
	return d, bmc, machine, core.Power{Node: "node2", Device: dev, Op: fencing.OpOff, UUID: ownerUUID}
}

func (d *FenceDevices) currentEarlyLogin() *earlyLogin {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.recordFor("node2", "ipmi-1").early
}

// TestEarlyLogin checks that picket logs in to the BMC of a late node, sends no command until a power request
// arrives, and then consults the request's gate.
func TestEarlyLogin(t *testing.T) {
	d, bmc, machine, request := newFenceFixture(t)
	logins := bmc.LoginAttempts()
	d.LogInEarly("node2", "node1")
	<-d.currentEarlyLogin().ready
	if bmc.LoginAttempts() != logins+1 || len(bmc.PowerCommands()) != 0 {
		t.Fatalf("got %d logins and power commands %v, want one login and no commands", bmc.LoginAttempts()-logins, bmc.PowerCommands())
	}
	gateCalls := 0
	r := d.Power(t.Context(), request, func(context.Context) error { gateCalls++; return nil })
	if r.Outcome != fencing.OutcomeOff || r.Check() != nil || gateCalls != 1 || machine.IsOn() || bmc.LoginAttempts() != logins+1 {
		t.Errorf("got result %+v, %d gate calls, powered on: %t, %d logins; want a power-off with one gate call and one login", r, gateCalls, machine.IsOn(), bmc.LoginAttempts()-logins)
	}
	if d.LogInEarly("node2", "node1"); d.currentEarlyLogin() != nil {
		t.Error("a second early login started right after the first")
	}
}

// TestRestartedDeviceAndHibernation checks that the power request alone decides whether a restarted BMC's off reading is believed.
func TestRestartedDeviceAndHibernation(t *testing.T) {
	d, _, _, request := newFenceFixture(t)
	rec := d.recordFor("node2", "ipmi-1")
	rec.lastOn, rec.tracksPower, rec.lastFailure = time.Time{}, false, time.Now()
	if d.LogInEarly("node2", "node1"); d.currentEarlyLogin() != nil {
		t.Fatal("an early login started, which would take a hibernated machine for a running one")
	}
	var got device.Params
	open := d.opts.Device
	d.opts.Device = func(x state.FenceDevice, p device.Params) device.Device { got = p; return open(x, p) }
	request.Ran, request.HibernationIn = true, time.Hour
	before := time.Now()
	d.Power(t.Context(), request, func(context.Context) error { return nil })
	if began := got.HibernationAt.Add(-time.Hour); began.Before(before) || began.After(time.Now()) {
		t.Errorf("HibernationAt = %v, want an hour after the request", got.HibernationAt)
	}
}

// TestEarlyLoginRefusedByGate checks that the request's gate can stop an early login from sending a command.
func TestEarlyLoginRefusedByGate(t *testing.T) {
	d, bmc, machine, request := newFenceFixture(t)
	d.LogInEarly("node2", "node1")
	r := d.Power(t.Context(), request, func(context.Context) error { return errors.New("no") })
	if r.Outcome != fencing.OutcomeRefused || len(bmc.PowerCommands()) != 0 || !machine.IsOn() {
		t.Errorf("%+v, commands %v", r, bmc.PowerCommands())
	}
}

// TestEarlyLoginWithoutRequest checks that an early login sends no command if the node recovers and no request
// arrives.
func TestEarlyLoginWithoutRequest(t *testing.T) {
	d, bmc, _, _ := newFenceFixture(t)
	d.LogInEarly("node2", "node1")
	e := d.currentEarlyLogin()
	<-e.done
	if e.report.Outcome != fencing.OutcomeRefused || len(bmc.PowerCommands()) != 0 {
		t.Errorf("%+v, commands %v", e.report, bmc.PowerCommands())
	}
}

// TestEarlyLoginNotUsedForOtherMachine checks that a request for a different machine identity does not use the
// early login.
func TestEarlyLoginNotUsedForOtherMachine(t *testing.T) {
	d, bmc, _, request := newFenceFixture(t)
	logins := bmc.LoginAttempts()
	d.LogInEarly("node2", "node1")
	<-d.currentEarlyLogin().ready
	request.UUID = "8f3a5c1e-0d2b-4e6f-9a7c-000000000003"
	r := d.Power(t.Context(), request, func(context.Context) error { return nil })
	if r.Identity != fencing.IdentityMismatch || bmc.LoginAttempts() != logins+2 || len(bmc.PowerCommands()) != 0 {
		t.Errorf("%+v, %d logins", r, bmc.LoginAttempts()-logins)
	}
}

// TestEarlyLoginObeysRequestContext checks that the attempt ends with the request's context, even if the gate
// allows the command.
func TestEarlyLoginObeysRequestContext(t *testing.T) {
	d, bmc, _, request := newFenceFixture(t)
	d.LogInEarly("node2", "node1")
	ctx, cancel := context.WithCancel(t.Context())
	r := d.Power(ctx, request, func(ctx context.Context) error { cancel(); <-ctx.Done(); return nil })
	if r.Outcome != fencing.OutcomeExpired || len(bmc.PowerCommands()) != 0 {
		t.Errorf("%+v, commands %v", r, bmc.PowerCommands())
	}
}

// TestIsLikelyLeader checks that at most two nodes log in early when the leader is late or unknown, and that
// otherwise only the leader does.
func TestIsLikelyLeader(t *testing.T) {
	var s state.State
	for _, n := range []ids.Node{"a", "b", "c", "d"} {
		s.Nodes = append(s.Nodes, state.Node{Name: n, Up: ids.Incarnation{Node: n, Boot: "x", Gen: 1}})
	}
	for _, c := range []struct{ late, leader, want string }{
		{"a", "b", "b"},
		{"a", "a", "bc"},
		{"c", "c", "ab"},
		{"c", "", "ab"},
	} {
		got := ""
		for _, n := range s.Nodes {
			if n.Name != ids.Node(c.late) && isLikelyLeader(s, n.Name, ids.Node(c.late), ids.Node(c.leader)) {
				got += string(n.Name)
			}
		}
		if got != c.want {
			t.Errorf("late node %s, leader %q: got likely leaders %q, want %q", c.late, c.leader, got, c.want)
		}
	}
}

// BenchmarkPower measures a power attempt from the moment of the request, with and without an early login,
// against a BMC that takes 20 ms for each response.
func BenchmarkPower(b *testing.B) {
	for _, early := range []bool{false, true} {
		b.Run(map[bool]string{false: "ordered", true: "begun-before"}[early], func(b *testing.B) {
			d, bmc, machine, request := newFenceFixture(b)
			bmc.SetFaults(bmcsim.Faults{Slow: 20 * time.Millisecond})
			for b.Loop() {
				b.StopTimer()
				machine.off.Store(false)
				if early {
					d.recordFor("node2", "ipmi-1").lastEarlyLogin = time.Time{}
					d.LogInEarly("node2", "node1")
					<-d.currentEarlyLogin().ready
				}
				b.StartTimer()
				if r := d.Power(b.Context(), request, func(context.Context) error { return nil }); r.Outcome != fencing.OutcomeOff {
					b.Fatalf("%+v", r)
				}
			}
		})
	}
}
