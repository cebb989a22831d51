package machine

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
	"github.com/picket-ha/picket/integration/bmcsim"
)

const ownerUUID = "8f3a5c1e-0d2b-4e6f-9a7c-000000000002"

// newFenceFixture is node2, which owns a group, and its BMC, as node1 sees them. The BMC has passed its check.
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
		t.Fatalf("the check: %+v", f)
	}
	return d, bmc, machine, core.Power{Node: "node2", Device: dev, Op: fencing.OpOff, UUID: ownerUUID}
}

func (d *FenceDevices) currentEarlyLogin() *earlyLogin {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.recordFor("node2", "ipmi-1").early
}

// TestEarlyLogin: picket logs in at the BMC of a late node. Nothing more happens before an order, and the gate
// of the order decides.
func TestEarlyLogin(t *testing.T) {
	d, bmc, machine, request := newFenceFixture(t)
	logins := bmc.Logins()
	d.LogInEarly("node2", "node1")
	<-d.currentEarlyLogin().ready
	if bmc.Logins() != logins+1 || len(bmc.PowerCommands()) != 0 {
		t.Fatalf("%d logins, commands %v", bmc.Logins()-logins, bmc.PowerCommands())
	}
	gateCalls := 0
	r := d.Power(t.Context(), request, func(context.Context) error { gateCalls++; return nil })
	if r.Outcome != fencing.OutcomeOff || r.Check() != nil || gateCalls != 1 || machine.On() || bmc.Logins() != logins+1 {
		t.Errorf("%+v, gate asked %d times, on: %t, %d logins", r, gateCalls, machine.On(), bmc.Logins()-logins)
	}
	if d.LogInEarly("node2", "node1"); d.currentEarlyLogin() != nil {
		t.Error("a second login at once")
	}
}

// TestEarlyLoginRefusedByGate: the gate of the order can stop an early login.
func TestEarlyLoginRefusedByGate(t *testing.T) {
	d, bmc, machine, request := newFenceFixture(t)
	d.LogInEarly("node2", "node1")
	r := d.Power(t.Context(), request, func(context.Context) error { return errors.New("no") })
	if r.Outcome != fencing.OutcomeRefused || len(bmc.PowerCommands()) != 0 || !machine.On() {
		t.Errorf("%+v, commands %v", r, bmc.PowerCommands())
	}
}

// TestEarlyLoginWithoutRequest: if the node is well after all, nothing happens after the login.
func TestEarlyLoginWithoutRequest(t *testing.T) {
	d, bmc, _, _ := newFenceFixture(t)
	d.LogInEarly("node2", "node1")
	e := d.currentEarlyLogin()
	<-e.done
	if e.report.Outcome != fencing.OutcomeRefused || len(bmc.PowerCommands()) != 0 {
		t.Errorf("%+v, commands %v", e.report, bmc.PowerCommands())
	}
}

// TestEarlyLoginNotUsedForOtherMachine: an order for another machine or device does not use the early login.
func TestEarlyLoginNotUsedForOtherMachine(t *testing.T) {
	d, bmc, _, request := newFenceFixture(t)
	logins := bmc.Logins()
	d.LogInEarly("node2", "node1")
	<-d.currentEarlyLogin().ready
	request.UUID = "8f3a5c1e-0d2b-4e6f-9a7c-000000000003"
	r := d.Power(t.Context(), request, func(context.Context) error { return nil })
	if r.Identity != fencing.IdentityMismatch || bmc.Logins() != logins+2 || len(bmc.PowerCommands()) != 0 {
		t.Errorf("%+v, %d logins", r, bmc.Logins()-logins)
	}
}

// TestEarlyLoginObeysRequestContext: the attempt ends with the context of the order, whatever its gate does.
func TestEarlyLoginObeysRequestContext(t *testing.T) {
	d, bmc, _, request := newFenceFixture(t)
	d.LogInEarly("node2", "node1")
	ctx, cancel := context.WithCancel(t.Context())
	r := d.Power(ctx, request, func(ctx context.Context) error { cancel(); <-ctx.Done(); return nil })
	if r.Outcome != fencing.OutcomeExpired || len(bmc.PowerCommands()) != 0 {
		t.Errorf("%+v, commands %v", r, bmc.PowerCommands())
	}
}

// TestIsLikelyLeader: if the leader is late, at most two others log in at its BMC. For any other node only the leader
// does.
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
			t.Errorf("%s is late, %q leads: %q log in, want %q", c.late, c.leader, got, c.want)
		}
	}
}

// BenchmarkPower is a power attempt from the order on, at a BMC that takes 20 ms for an answer.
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
