package fencers

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/agent"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// fakeChassis is the power state of a simulated machine.
type fakeChassis struct{ off atomic.Bool }

func (c *fakeChassis) IsOn() bool      { return !c.off.Load() }
func (c *fakeChassis) PowerOff() error { c.off.Store(true); return nil }
func (c *fakeChassis) PowerOn() error  { c.off.Store(false); return nil }

// TestCheckAndPowerResultsAreReported checks that the results of device checks and of power attempts reach
// their callbacks.
func TestCheckAndPowerResultsAreReported(t *testing.T) {
	const uuid, secret = "8f3a5c1e-0d2b-4e6f-9a7c-000000000002", "s3cret"
	file := filepath.Join(t.TempDir(), "bmc")
	if err := os.WriteFile(file, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	machine := &fakeChassis{}
	bmc, err := bmcsim.New(bmcsim.Options{Addr: "127.0.0.1:0", User: "admin", Password: secret, GUID: uuid, Chassis: machine})
	if err != nil {
		t.Fatal(err)
	}
	defer bmc.Close()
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
	s := state.State{Nodes: []state.Node{{Name: "node1"}, {Name: "node2", UUID: uuid}}}
	s.Config.Nodes = []state.NodeConfig{{Name: "node1"}, {Name: "node2", Fence: []state.FenceDevice{dev}}}
	checked, fenced := make(chan plan.DeviceFact, 9), make(chan fencing.Report, 1)
	d := NewFenceDevices(FenceOptions{
		Context: t.Context(),
		Self:    "node1",
		State:   func() state.State { return s },
		Log:     slog.New(slog.DiscardHandler),
		Checked: func(f plan.DeviceFact) { checked <- f },
		Fenced:  func(_ ids.Node, _ string, r fencing.Report) { fenced <- r },
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- d.RunHealthChecks(ctx) }()
	if f := <-checked; !f.OK || f.Node != "node2" || f.Device != "ipmi-1" {
		t.Errorf("got check result %+v, want success for ipmi-1 of node2", f)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	request := core.Power{Node: "node2", Device: dev, Op: fencing.OpOff, UUID: uuid}
	r := d.Power(t.Context(), request, func(context.Context) error { return nil })
	if r.Outcome != fencing.OutcomeOff || machine.IsOn() || (<-fenced).Outcome != r.Outcome {
		t.Errorf("got fencing result %+v, powered on: %t; want a reported power-off", r, machine.IsOn())
	}
	s.Config.Nodes[1].Fence[0].IPMI.User = "nobody"
	if f := d.Check(t.Context(), "node2", dev); f.OK || f.Wait == 0 || f.Detail == "" {
		t.Errorf("refused login: got check result %+v, want a failure with Wait and Detail set", f)
	}
}

func TestLatestReadings(t *testing.T) {
	s := state.State{}
	s.Config.Nodes = []state.NodeConfig{{Name: "node2", Fence: []state.FenceDevice{{ID: "a"}, {ID: "b"}}}}
	on, off, silent := loginResult{ok: true, poweredOn: true}, loginResult{ok: true}, loginResult{silent: true}
	d := NewFenceDevices(FenceOptions{State: func() state.State { return s }})
	for _, c := range []struct {
		a, b             loginResult
		isOff, areSilent bool
	}{
		{off, off, true, false},
		{off, silent, true, false},
		{off, on, false, false},
		{silent, silent, false, true},
		{silent, loginResult{refused: true}, false, false},
	} {
		d.recordLogin(time.Now(), "node2", "a", checkInputs{}, c.a)
		d.recordLogin(time.Now(), "node2", "b", checkInputs{}, c.b)
		if isOff, areSilent := d.LatestReadings("node2"); isOff != c.isOff || areSilent != c.areSilent {
			t.Errorf("%+v: got off %t, silent %t", c, isOff, areSilent)
		}
	}
	if isOff, areSilent := d.LatestReadings("node3"); isOff || areSilent {
		t.Error("got a reading for a node without a device")
	}
}

// TestCheckFailsIfRunningNodeReadsOff checks that a device check fails if the device reports a node as off
// while that node is sending heartbeats.
func TestCheckFailsIfRunningNodeReadsOff(t *testing.T) {
	d, _, machine, request := newFenceFixture(t)
	d.maxHeartbeatDelay = time.Millisecond
	s := d.opts.State()
	s.Config.Timing.Interval = time.Millisecond
	d.opts.State = func() state.State { return s }
	age := time.Duration(-1)
	d.opts.Heard = func(context.Context, ids.Node) (time.Duration, error) { return age, nil }
	machine.off.Store(true)
	for _, c := range []struct {
		age time.Duration
		ok  bool
	}{
		{-1, true},
		{time.Hour, true},
		{0, false},
	} {
		age = c.age
		if f := d.Check(t.Context(), "node2", request.Device); f.OK != c.ok || len(f.Detail) > fencing.MaxDetail {
			t.Errorf("last heartbeat %v ago: wrong check result %+v", c.age, f)
		}
	}
	age = time.Hour
	d.opts.Heard = func(context.Context, ids.Node) (time.Duration, error) {
		defer func() { age = 0 }()
		return age, nil
	}
	if f := d.Check(t.Context(), "node2", request.Device); !f.OK {
		t.Errorf("the check failed for a node that was off and booted during the check: %+v", f)
	}
}

// slowDevice reports its machine as off just before the check times out.
type slowDevice struct{ device.Device }

func (slowDevice) Verify(context.Context) (fencing.Status, error) {
	time.Sleep(checkTimeout - time.Millisecond)
	return fencing.Status{Identity: fencing.IdentityMatched}, nil
}
func (slowDevice) Close(context.Context) error { return nil }
func (slowDevice) LoginRefused() bool          { return false }

// TestSlowCheckFailsIfRunningNodeReadsOff checks that a false "off" reading is detected even if the device's
// response uses up almost all of the check's timeout.
func TestSlowCheckFailsIfRunningNodeReadsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewFenceDevices(FenceOptions{
			Self:    "node1",
			State:   func() state.State { return state.State{} },
			Checked: func(plan.DeviceFact) {},
			Device:  func(state.FenceDevice, device.Params) device.Device { return slowDevice{} },
			Heard:   func(context.Context, ids.Node) (time.Duration, error) { return 0, nil },
		})
		if f := d.Check(t.Context(), "node2", state.FenceDevice{ID: "ipmi-1", IPMI: &state.IPMIOpts{}}); f.OK {
			t.Errorf("the check passed although the device reports a running node as off: %+v", f)
		}
	})
}

// TestSeenAliveFunc checks that a node counts as possibly suspended if any daemon has received a heartbeat from
// it, or if its fence was opened before this daemon started.
func TestSeenAliveFunc(t *testing.T) {
	node := func(name ids.Node, gen uint64) state.Node {
		return state.Node{Name: name, Up: ids.Incarnation{Node: name, Boot: "b", Gen: gen}}
	}
	missed := state.Fence{ID: 7, Target: ids.Incarnation{Node: "node2", Boot: "b", Gen: 2}}
	for what, c := range map[string]struct {
		format int
		heard  ids.Node // the node that has received a heartbeat from node2
		fence  state.Fence
		silent bool
		want   bool
	}{
		"after a power failure":        {format: 8, fence: state.Fence{ID: 20, Target: missed.Target}},
		"heard here":                   {format: 8, heard: "node1", want: true},
		"heard by another":             {format: 8, heard: "node3", want: true},
		"another does not answer":      {format: 8, heard: "node3", silent: true},
		"missed before the start":      {format: 8, fence: missed, want: true},
		"another was missed before it": {format: 8, fence: state.Fence{ID: 7, Target: ids.Incarnation{Node: "node3"}}},
	} {
		s := state.State{
			Format: c.format,
			Fences: []state.Fence{c.fence},
			Nodes:  []state.Node{node("node1", 10), node("node2", 2), node("node3", 11)},
		}
		calls := map[ids.Node]cluster.CallMux{}
		newDevices := func(self ids.Node) *FenceDevices {
			d := NewFenceDevices(FenceOptions{
				Self:  self,
				State: func() state.State { return s },
				Heard: func(_ context.Context, x ids.Node) (time.Duration, error) {
					if x == "node2" && c.heard == self {
						return time.Hour, nil
					}
					return -1, nil
				},
				Ask: func(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
					if c.silent {
						return nil, errors.New("no answer")
					}
					return calls[to].Dispatch(ctx, self, method, body)
				},
			})
			calls[self] = cluster.CallMux{}
			d.Register(calls[self])
			return d
		}
		newDevices("node3")
		if got := newDevices("node1").seenAliveFunc("node2")(t.Context()); got != c.want {
			t.Errorf("%s: %t", what, got)
		}
	}
}

// TestHangingAgent checks that a hanging fence agent delays neither the checks nor the fencing of other nodes.
func TestHangingAgent(t *testing.T) {
	old := agent.Dir
	agent.Dir = t.TempDir()
	defer func() { agent.Dir = old }()
	const script = `#!/bin/sh
dir=$(dirname "$0")
if [ "$1" = -o ]; then
	echo '<resource-agent><parameters><parameter name="action"/><parameter name="plug"/></parameters><actions><action name="off"/>'
	echo '<action name="status"/><action name="reboot"/></actions></resource-agent>'
	exit
fi
while IFS== read -r name value; do [ "$name" != action ] || action=$value; [ "$name" != plug ] || plug=$value; done
[ "$plug" != stuck ] || { echo x >"$dir/hangs"; exec sleep 1000; }
[ "$action" = status ] || { echo $action >"$dir/$plug"; exit; }
[ "$(cat "$dir/$plug")" = on ] || { echo Status: OFF; exit 2; }
`
	for name, text := range map[string]string{"fence_test": script, "well": "on"} {
		if err := os.WriteFile(filepath.Join(agent.Dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s := state.State{Nodes: []state.Node{{Name: "node1"}, {Name: "node2"}, {Name: "node3"}}}
	s.Config.Nodes = []state.NodeConfig{{Name: "node1"}}
	devs := map[ids.Node]state.FenceDevice{}
	for node, port := range map[ids.Node]string{"node2": "stuck", "node3": "well"} {
		other := state.NewOther("agent", agent.Options{Agent: "fence_test", Node: node, Port: port})
		other.Trusted = true
		devs[node] = state.FenceDevice{ID: "agent-1", Level: 1, Other: other}
		s.Config.Nodes = append(s.Config.Nodes, state.NodeConfig{Name: node, Fence: []state.FenceDevice{devs[node]}})
	}
	checked := make(chan plan.DeviceFact, 9)
	d := NewFenceDevices(FenceOptions{
		Context: t.Context(),
		Self:    "node1",
		State:   func() state.State { return s },
		Log:     slog.New(slog.DiscardHandler),
		Checked: func(f plan.DeviceFact) { checked <- f },
		Fenced:  func(ids.Node, string, fencing.Report) {},
	})
	ctx, cancel := context.WithCancel(t.Context())
	followed, hung := make(chan error, 1), make(chan fencing.Report, 1)
	go func() { followed <- d.RunHealthChecks(ctx) }()
	if f := <-checked; f.Node != "node3" || !f.OK {
		t.Errorf("the first completed check is %+v, want success for node3", f)
	}
	gate := func(context.Context) error { return nil }
	go func() {
		hung <- d.Power(ctx, core.Power{Node: "node2", Device: devs["node2"], Op: fencing.OpOff}, gate)
	}()
	wait.Until(t, time.Minute, "the agent hangs", func() bool { _, err := os.Stat(filepath.Join(agent.Dir, "hangs")); return err == nil })
	if r := d.Power(ctx, core.Power{Node: "node3", Device: devs["node3"], Op: fencing.OpOff}, gate); r.Outcome != fencing.OutcomeOff {
		t.Errorf("fencing node3 while another agent hangs: got %+v, want OutcomeOff", r)
	}
	select {
	case r := <-hung:
		t.Errorf("the hanging agent returned early: %+v", r)
	default:
	}
	cancel()
	if r := <-hung; r.Outcome == fencing.OutcomeOff {
		t.Errorf("%+v", r)
	}
	if err := <-followed; err != nil {
		t.Error(err)
	}
}

// TestCheckIntervals checks that fence agents are checked less often when there are many of them, and that
// other devices are unaffected.
func TestCheckIntervals(t *testing.T) {
	bmc := state.FenceDevice{IPMI: &state.IPMIOpts{}}
	program := state.FenceDevice{Other: state.NewOther("agent", agent.Options{Agent: "fence_test"})}
	d := NewFenceDevices(FenceOptions{Self: "node1"})
	for n, want := range map[int]time.Duration{1: 25 * time.Second, 4: 25 * time.Second, 16: 100 * time.Second} {
		c := state.Config{
			Nodes: []state.NodeConfig{{Name: "node1", Fence: []state.FenceDevice{program}}, {Name: "node2"}},
		}
		for range n {
			c.Nodes[1].Fence = append(c.Nodes[1].Fence, program)
		}
		if every := d.checkIntervals(&c); every(program) != want || every(bmc) != 25*time.Second {
			t.Errorf("with %d agents: got check intervals of %v for an agent and %v for a BMC", n, every(program), every(bmc))
		}
	}
}
