//go:build integration

package e2e

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/stall"
	"github.com/picket-ha/picket/integration/tier"
)

// testCluster is a cluster that the scenarios of one test share.
type testCluster struct {
	*cluster.Cluster
	t      *testing.T
	broken bool // an earlier scenario left the cluster unusable
	// scenarioTimeout ends a scenario that hangs. The default is five minutes.
	scenarioTimeout time.Duration
}

// newCluster marks the test as parallel and creates a cluster that lasts until the test ends. Such tests can
// run in parallel because a cluster is idle most of the time and shares nothing with other clusters.
func newCluster(t *testing.T, options ...func(*cluster.Options)) *testCluster {
	t.Helper()
	t.Parallel()
	return newSerialCluster(t, options...)
}

// awaitTurn limits the clusters of the slow tier. The others are few and light, so -parallel suffices.
func awaitTurn(t *testing.T) {
	if tier.Slow {
		stall.AwaitSpareCPU(t)
	}
}

// newSerialCluster is like newCluster but does not mark the test as parallel. Use it for a CPU-intensive
// cluster, which no other test should run alongside.
func newSerialCluster(t *testing.T, options ...func(*cluster.Options)) *testCluster {
	t.Helper()
	awaitTurn(t)
	return newClusterInTurn(t, options...)
}

// newClusterInTurn creates a cluster for a test whose turn has come.
func newClusterInTurn(t *testing.T, options ...func(*cluster.Options)) *testCluster {
	t.Helper()
	stall.LogStallsOnFailure(t)
	o := cluster.Options{
		Timing: tolerantTiming,
		Lab:    netlab.Options{Dir: filepath.Join(t.TempDir(), "lab"), Picket: suite.binary, EchoEvery: echoInterval},
	}
	for _, f := range options {
		f(&o)
	}
	c, err := cluster.Form(t.Context(), o)
	if errors.Is(err, netlab.ErrUnsupported) {
		t.Skipf("needs namespaces, ip and nft: %v", err)
	}
	if err != nil {
		t.Fatalf("form a cluster: %v", err)
	}
	tc := &testCluster{Cluster: c, t: t}
	t.Cleanup(func() {
		if err := c.Lab.Close(); err != nil {
			t.Errorf("close the lab: %v", err)
		}
		if err := c.Lab.CheckNoPanic(); err != nil {
			t.Error(err)
		}
	})
	return tc
}

// scenario holds the state of a running scenario. Its assertions cover the time since startedAt and compare the
// cluster with before.
type scenario struct {
	*cluster.Cluster
	*testing.T
	ctx context.Context
	// cluster status at the start
	before       cluster.Status
	owner        string // owner of the group web at the start
	startedAt    int64  // harness time of the start
	fencesBefore int    // length of the fence history at the start
}

// runScenario runs body as a subtest, using runAndVerify. The subtest fails immediately if an earlier scenario
// broke the cluster.
func (tc *testCluster) runScenario(name string, body func(*scenario)) {
	tc.t.Run(name, func(t *testing.T) {
		if tc.broken {
			t.Fatal("not run: the cluster did not recover from an earlier scenario")
		}
		tc.runAndVerify(t, body)
	})
}

// runSlowScenario is like runScenario but runs only in the slow tier. Use it for a scenario that takes long or
// is a variation of another one.
func (tc *testCluster) runSlowScenario(name string, body func(*scenario)) {
	if tier.Slow {
		tc.runScenario(name, body)
	}
}

// runAndVerify waits for a healthy cluster and runs body. It then heals all faults, waits for the cluster to
// recover, compares the event log with the commands that the BMCs received, and checks the observers' records.
func (tc *testCluster) runAndVerify(t *testing.T, body func(*scenario)) {
	ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(tc.scenarioTimeout, 5*time.Minute))
	defer cancel()
	s := &scenario{Cluster: tc.Cluster, T: t, ctx: ctx}
	var err error
	if s.before, err = tc.AwaitHealthy(ctx, settleTimeout); err != nil {
		tc.broken = true
		t.Fatalf("the cluster is not healthy before the scenario: %v\n%s", err, tc.Logs(40))
	}
	tc.broken = false
	s.startedAt = check.Now()
	s.owner = s.before.Group(cluster.WebGroup).Owner
	s.fencesBefore = len(s.fenceHistory())
	defer func() {
		s.healFaults()
		if _, err := tc.AwaitHealthy(ctx, settleTimeout); err != nil {
			tc.broken = true
			t.Errorf("the cluster is not healthy after the scenario: %v", err)
		}
		s.auditPowerCommands()
		s.checkObservers()
		if t.Failed() {
			t.Logf("events:\n%s\n%s", s.eventLog(), tc.Logs(40))
		}
	}()
	body(s)
}

// runStep runs one step of a test whose steps build on each other. Unlike runScenario, it does not repair the
// cluster afterwards. Once a step fails or is skipped, the later steps are skipped.
func (tc *testCluster) runStep(name string, body func(*scenario)) {
	tc.t.Run(name, func(t *testing.T) {
		if tc.broken {
			t.Skip("an earlier step did not finish")
		}
		defer func() { // This also runs after Fatal.
			if tc.broken = t.Failed() || t.Skipped(); t.Failed() {
				t.Log(tc.Logs(40))
			}
		}()
		body(&scenario{Cluster: tc.Cluster, T: t, ctx: t.Context()})
	})
}

// checkObservers runs the checker over everything that the observers have recorded since the lab started. It
// also fails the scenario if the observers recorded nothing during it, or were silent for a part of it.
func (s *scenario) checkObservers() {
	s.Helper()
	h, err := s.Lab.History(s.ctx)
	if err != nil {
		s.Errorf("read the observers' records: %v", err)
		return
	}
	rep := check.Run(h, check.Options{Since: s.startedAt})
	if !rep.OK() {
		var b strings.Builder
		_ = rep.Write(&b) // Writing to a strings.Builder cannot fail.
		s.Errorf("the observers object: %s", b.String())
	}
	if rep.MaxOwners > 1 {
		s.Errorf("the address had %d owners at one time", rep.MaxOwners)
	}
	if check.Run(h.Window(s.startedAt, 0), check.Options{}).Observations == 0 {
		s.Errorf("the observers saw nothing of this scenario")
	}
}

// healFaults undoes every fault that a scenario may have left behind, and starts all daemons.
func (s *scenario) healFaults() {
	s.Helper()
	lab, err := s.Lab.Status(s.ctx)
	s.must(err)
	s.must(s.Lab.Heal(s.ctx, "", ""))
	for _, n := range lab.Nodes {
		switch {
		case n.Power == "unplugged":
			s.must(s.Lab.PlugPower(s.ctx, n.Name))
		default:
			s.must(s.Lab.SetBMCFaults(s.ctx, n.Name, bmcsim.Faults{}))
			if n.Daemon == "paused" {
				s.must(s.Lab.ResumeDaemon(s.ctx, n.Name))
			}
			if n.Power == "off" {
				s.must(s.Lab.SetPower(s.ctx, n.Name, true))
			}
		}
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
			err := s.Lab.StartDaemon(s.ctx, n.Name)
			if err != nil && n.Power == "unplugged" {
				// A pending fence can reach the BMC before the machine has started. It then leaves the machine off (rule 16).
				s.must(s.Lab.SetPower(s.ctx, n.Name, true))
			}
			return "", err
		}))
	}
}

// auditPowerCommands checks that the event log accounts for every power command that the BMCs received.
func (s *scenario) auditPowerCommands() {
	s.Helper()
	events, err := s.Events(s.ctx)
	s.must(err)
	powers, err := s.PowerCommands(s.ctx, 0)
	s.must(err)
	for _, b := range cluster.AuditEvents(events, powers) {
		s.Errorf("audit: %s", b)
	}
}

func (s *scenario) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// otherMembers returns the member nodes that did not own the group web when the scenario started.
func (s *scenario) otherMembers() []string {
	var list []string
	for _, n := range s.Nodes {
		if n != s.owner && n != s.Witness {
			list = append(list, n)
		}
	}
	return list
}
