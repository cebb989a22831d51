package core

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/integration/scenario"
)

// fenceFixture is a leader n1 together with a simulated machine n2 that it can power off and on.
type fenceFixture struct {
	*testNode
	boot          ids.Boot // the current boot of n2, or "" while it is powered off
	bmc           func(p Power) fencing.Report
	powerCommands []string // power commands that were sent
}

// newFenceFixture returns a fixture in which n2 owns web and every node runs the newest version. lines[0] holds
// extra arguments for the announcement of n2, and the remaining lines are committed at the end.
func newFenceFixture(t *testing.T, conf string, lines ...string) *fenceFixture {
	begin := clusterState(t, "up n1 boot=0", "up n2 boot=b "+lines[0], "up n3 boot=c")
	s := &fenceFixture{testNode: newTestNode(t, "n1", begin, Options{HasRecord: true}), boot: "b"}
	s.bmc = func(p Power) fencing.Report { return offReport(fencing.IdentityUnproven) }
	s.configure(conf)
	s.commit("grant web n2")
	s.commit("started web")
	for _, l := range lines[1:] {
		s.commit(l)
	}
	return s
}

// offReport returns the report of a successful power-off with the given result of the identity check.
func offReport(id fencing.Identity) fencing.Report {
	return fencing.Report{Op: fencing.OpOff, Outcome: fencing.OutcomeOff, Sent: 1, OffReadings: 2, Identity: id}
}

func (s *fenceFixture) configure(text string) {
	s.t.Helper()
	conf, err := scenario.ParseConfig(text)
	if err != nil {
		s.t.Fatal(err)
	}
	if r := s.commitCmd(state.ConfigSet{Base: s.s.Revision, Config: conf}); !r.OK() {
		s.t.Fatal(r.Refused)
	}
}

// runUntilFailover advances the time until n1 owns web, for at most d, and returns the owner of web.
func (s *fenceFixture) runUntilFailover(d time.Duration) ids.Node {
	for end := s.now + d; s.now < end && s.s.Group("web").Owner.Node != "n1"; {
		s.now += 50 * time.Millisecond
		if s.boot != "" {
			s.sendBeat("n3", "c")
			s.sendBeat("n2", s.boot)
		} else {
			s.sendBeat("n3", "c", "n2")
		}
		s.step(Tick{})
		for _, a := range s.takeActions() {
			p, ok := a.(Power)
			if !ok {
				continue
			}
			r := fencing.Report{Op: fencing.OpOn, Outcome: fencing.OutcomeOn, Sent: 1}
			r.Identity = fencing.IdentityUnproven
			if p.Op == fencing.OpOff {
				r = s.bmc(p)
			}
			if r.Outcome == fencing.OutcomeOff {
				s.boot = ""
			}
			if r.Sent > 0 {
				s.powerCommands = append(s.powerCommands, string(p.Op))
			}
			s.step(PowerDone{Fence: p.Fence, N: p.N, Report: r})
		}
	}
	return s.s.Group("web").Owner.Node
}

func (s *fenceFixture) status() string {
	for _, g := range s.c.lead.plan.Groups {
		if g.Name == "web" {
			return g.Reason.Text() + ": " + g.Reason.Advice()
		}
	}
	return ""
}

// TestFixedDeviceAppliesToOpenFence checks that the fix that the status suggests for an unconfirmed fence takes
// effect immediately for the open fence.
func TestFixedDeviceAppliesToOpenFence(t *testing.T) {
	const head, tail = "node n1 ipmi-1\nnode n2 ", "\ngroup web n2,n1 ip1\n"
	for name, c := range map[string]struct{ before, says, after string }{
		"no fence device, then one is added": {"", "add a device", "ipmi-1 trusted"},
		"identity unproven, then trusted":    {"ipmi-1", "prove its identity with a fence drill", "ipmi-1 trusted"},
		"a wrong address, then right":        {"ipmi-1 trusted bmc=nobody", "check the fence device", "ipmi-1 trusted"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFenceFixture(t, head+c.before+tail, "uuid=2")
			s.bmc = func(p Power) fencing.Report {
				switch {
				case p.Device.IPMI.Host == "nobody":
					return fencing.Report{Op: p.Op, Outcome: fencing.OutcomeFailed, Identity: fencing.IdentityUnproven,
						Detail: "no answer"}
				case p.Device.IPMI.TrustIdentity:
					return offReport(fencing.IdentityTrusted)
				}
				return offReport(fencing.IdentityUnproven)
			}
			s.becomeLeader()
			s.advance(2*time.Second, "n2", "n3")
			s.boot = ""
			if owner := s.runUntilFailover(5 * time.Minute); owner != "n2" {
				t.Fatalf("web is owned by %q without confirmed fencing, want n2", owner)
			}
			if says := s.status(); !strings.Contains(says, c.says) {
				t.Errorf("status: %s", says)
			}
			s.configure(head + c.after + tail)
			if owner := s.runUntilFailover(2 * time.Second); owner != "n1" {
				t.Errorf("web is owned by %q two seconds after the fix, want n1: %s", owner, s.status())
			}
		})
	}
}

// TestDeviceCorrectedDuringAttempt checks that an attempt whose device is reconfigured, because it controlled
// another machine, gets no further permission, and that its result is not proof.
func TestDeviceCorrectedDuringAttempt(t *testing.T) {
	s := newFenceFixture(t, "node n1\nnode n2 ipmi-1 trusted bmc=alien\ngroup web n2,n1 ip1\n", "uuid=2")
	s.becomeLeader()
	s.advance(2*time.Second, "n2", "n3")
	var p Power
	for p.Fence == 0 {
		s.now += 50 * time.Millisecond
		s.sendBeat("n3", "c", "n2")
		s.step(Tick{})
		for _, a := range s.takeActions() {
			if x, ok := a.(Power); ok {
				p = x
			}
		}
	}
	ask := PermissionRequest{Fence: p.Fence, N: p.N, Nonce: 1}
	if !s.c.lead.isAttemptValid("n1", ask) {
		t.Fatal("the attempt is not valid before the configuration change")
	}
	s.configure("node n1\nnode n2 ipmi-1 trusted\ngroup web n2,n1 ip1\n")
	if s.c.lead.isAttemptValid("n1", ask) {
		t.Error("the attempt is still valid after its device was corrected")
	}
	s.step(PowerDone{Fence: p.Fence, N: p.N, Report: offReport(fencing.IdentityTrusted)})
	if !s.s.Fences[0].IsOpen() {
		t.Error("the power state of another machine was accepted as confirmation that n2 is down")
	}
}

// TestRebootWithoutUUID checks the case in which the owner n2 reboots after a power cut and has no machine
// UUID. A power-off ends every boot of a machine, so a trusted device confirms the fence of the old boot, and
// the machine is then powered on again.
func TestRebootWithoutUUID(t *testing.T) {
	const head, tail = "node n1\nnode n2 ", "\ngroup web n2,n1 ip1\n"
	s := newFenceFixture(t, head+"ipmi-1"+tail, "", "up n2 boot=b2")
	s.boot = "b2"
	s.becomeLeader()
	if owner := s.runUntilFailover(3 * time.Minute); owner != "n2" || len(s.powerCommands) > 0 {
		t.Fatalf("web is owned by %q after power commands %q, want n2 and no commands because none could confirm fencing", owner, s.powerCommands)
	}
	if says := s.status(); !strings.Contains(says, "no fence device has passed a drill") {
		t.Errorf("status: %s", says)
	}
	s.bmc = func(Power) fencing.Report { return offReport(fencing.IdentityTrusted) }
	s.configure(head + "ipmi-1 trusted" + tail)
	if owner := s.runUntilFailover(5 * time.Second); owner != "n1" {
		t.Fatalf("web is owned by %q after power commands %q, want n1: %s", owner, s.powerCommands, s.status())
	}
	s.advance(3*time.Second, "n3")
	for _, a := range s.takeActions() {
		if p, ok := a.(Power); ok {
			s.powerCommands = append(s.powerCommands, string(p.Op))
		}
	}
	if got := strings.Join(s.powerCommands, " "); got != "off on" {
		t.Errorf("got power commands %s, want off on", got)
	}
}

// TestHeartbeatAfterPowerOffBlocksFence checks that a fence is not confirmed if the device powers off another
// machine and the new boot of n2 keeps sending heartbeats.
func TestHeartbeatAfterPowerOffBlocksFence(t *testing.T) {
	s := newFenceFixture(t, "node n1\nnode n2 ipmi-1 trusted\ngroup web n2,n1 ip1\n", "", "up n2 boot=b2")
	s.boot = "b2"
	s.bmc = func(Power) fencing.Report {
		s.powerCommands = append(s.powerCommands, "another machine")
		return offReport(fencing.IdentityTrusted)
	}
	s.becomeLeader()
	for range 600 {
		s.runUntilFailover(50 * time.Millisecond)
		s.boot = "b2"
	}
	if owner := s.s.Group("web").Owner.Node; owner != "n2" || len(s.powerCommands) == 0 {
		t.Errorf("web is owned by %q after power commands %q, want n2 and at least one command", owner, s.powerCommands)
	}
	if says := s.status(); !strings.Contains(says, "still sending heartbeats") {
		t.Errorf("status: %s", says)
	}
}
