//go:build integration && slow

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// runFenceDrill puts node on standby, runs a fence drill against it on the node from, and brings it back
// online. It returns the drill's output as one line, and its exit code.
func (s *scenario) runFenceDrill(from, node string) (output string, code int) {
	s.Helper()
	s.runPicket(from, "node", "standby", node)
	s.awaitStatus("it owns nothing", func(st cluster.Status) bool { return isWebRunning(st) && st.Group(cluster.WebGroup).Owner != node })
	// Use Lab.Run because a drill can outlast the usual command timeout: a BMC that lies is given half a
	// minute.
	out, err := s.Lab.Run(s.ctx, from, "picket", "fence", "drill", node, "--confirm", node)
	s.must(err)
	s.runPicket(from, "node", "online", node)
	return strings.Join(strings.Fields(out.Stdout+" "+out.Stderr), " "), out.Code
}

// listFenceDevices returns the output of "picket fence devices" as one line.
func (s *scenario) listFenceDevices() string {
	s.Helper()
	return strings.Join(strings.Fields(s.runPicket(s.owner, "fence", "devices")), " ")
}

// TestDrill checks that a drill reports a working fence device together with its timings. It also checks that a
// drill exposes a device that lies, even though a node marked for fencing would reset itself, and that it sends
// no power command to another machine's device.
func TestDrill(t *testing.T) {
	tc := newCluster(t)
	tc.runScenario("cuts-the-power", func(s *scenario) {
		n := s.otherMembers()[0]
		if out := s.listFenceDevices(); !strings.Contains(out, "has never powered the node off") {
			s.Errorf("a device that was never used is not shown as untested:\n%s", out)
		}
		output, code := s.runFenceDrill(s.owner, n)
		if code != 0 || !strings.Contains(output, "cut the power of "+n+": login ") || !strings.Contains(output, " later") {
			s.Errorf("exit %d: %s", code, output)
		}
		if out := s.listFenceDevices(); !strings.Contains(out, "powered the node off on ") {
			s.Errorf("the drill is not remembered:\n%s", out)
		}
	})
	tc.runScenario("the-leader", func(s *scenario) {
		n := s.before.Leader
		from := s.Nodes[(s.NodeIndex(n)+1)%len(s.Nodes)]
		if output, code := s.runFenceDrill(from, n); code != 0 || !strings.Contains(output, "cut the power of "+n) {
			s.Errorf("exit %d: %s", code, output)
		}
	})
	drillFaulty := func(s *scenario, n string, faults bmcsim.Faults, wantCode int, want string) {
		s.Helper()
		s.must(s.Lab.SetBMCFaults(s.ctx, n, faults))
		if output, code := s.runFenceDrill(s.owner, n); code != wantCode || !strings.Contains(output, want) {
			s.Errorf("exit %d, want %d and %q: %s", code, wantCode, want, output)
		}
	}
	tc.runScenario("another-machines", func(s *scenario) {
		n := s.otherMembers()[1]
		drillFaulty(s, n, bmcsim.Faults{WrongGUID: true}, 4, "the drill was not started")
		s.assertNoPowerCommands(n)
	})
	tc.runScenario("says-ok-and-does-nothing", func(s *scenario) {
		drillFaulty(s, s.otherMembers()[0], bmcsim.Faults{LieOK: true}, 1, "did not cut the power of ")
	})
	// The previous command may still take effect, so quorum depends on both other nodes.
	tc.runScenario("pending-command", func(s *scenario) {
		n := s.otherMembers()[1]
		drillFaulty(s, n, bmcsim.Faults{}, 4, "repeat the drill after two minutes")
		s.assertNoPowerCommands(n)
	})
	tc.runScenario("says-off-and-does-nothing", func(s *scenario) {
		s.sleep(2 * time.Minute) // This follows the advice.
		drillFaulty(s, s.otherMembers()[1], bmcsim.Faults{LieOff: true}, 1, "controls either no machine or a different one")
	})
}
