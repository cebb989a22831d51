//go:build integration

package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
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

// settleTimeout bounds the wait for a cluster to become healthy. actionTimeout bounds the wait for an expected
// reaction, such as a failover.
const (
	settleTimeout = 90 * time.Second
	actionTimeout = 40 * time.Second
)

// tolerantTiming is a timing configuration that works on any test machine. A node that is not scheduled for
// half a second keeps its leadership and its groups.
const tolerantTiming = "{profile: default, lease: 7s, watchdog: 7s, " +
	"raft_heartbeat: 800ms, raft_election: 800ms, raft_lease: 800ms}"

// clusterFile returns the lab's cluster configuration with tolerantTiming. The text extra is appended to the
// group web.
func clusterFile(nodes []string, witness, extra string) string {
	return cluster.WithTiming(cluster.ConfigFile(nodes, witness, extra), tolerantTiming)
}

// echoInterval is the interval of the client's echo requests. It is coarser than in the benchmarks, because a
// scenario checks whether there was an outage (cluster.NoOutage), not how long it lasted.
const echoInterval = 50 * time.Millisecond

// suiteConfig holds the settings that all tests share.
type suiteConfig struct {
	binary string // path of the picket binary under test
	repeat int    // number of rounds of repeatable tests
}

// suite is set once by TestMain, before any test runs.
var suite suiteConfig

func TestMain(m *testing.M) {
	netlab.Reexec()
	runHelperProcess()
	repeat := flag.Int("repeat", repeatFromEnv(), "how often each scene is played (or PICKET_STORIES_REPEAT)")
	flag.Parse()
	os.Exit(buildAndRun(m, *repeat))
}

// repeatFromEnv returns the number in PICKET_STORIES_REPEAT, or 1 by default. Repetition is left to make
// stories-long and make soak.
func repeatFromEnv() int {
	if n, err := strconv.Atoi(os.Getenv("PICKET_STORIES_REPEAT")); err == nil && n > 0 {
		return n
	}
	return 1
}

// buildAndRun runs the tests and returns their exit code. Unless PICKET_BINARY names a binary, it first builds
// picket, so that the tests never run against stale code.
func buildAndRun(m *testing.M, repeat int) int {
	dir, err := os.MkdirTemp("", "picket-stories-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	suite = suiteConfig{binary: os.Getenv("PICKET_BINARY"), repeat: repeat}
	if suite.binary == "" {
		suite.binary = filepath.Join(dir, "picket")
		build := exec.Command("go", "build", "-ldflags", "-s -w", "-o", suite.binary, "../../cmd/picket")
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := build.CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "build picket: %v\n%s", err, out)
			return 1
		}
	}
	return m.Run()
}

// testCluster is a cluster that the scenarios of one test share.
type testCluster struct {
	*cluster.Cluster
	t      *testing.T
	broken bool // an earlier scenario left the cluster unusable
}

// newCluster marks the test as parallel and creates a cluster that lasts until the test ends. Such tests can
// run in parallel because a cluster is idle most of the time and shares nothing with other clusters.
func newCluster(t *testing.T, options ...func(*cluster.Options)) *testCluster {
	t.Helper()
	t.Parallel()
	return newSerialCluster(t, options...)
}

// newSerialCluster is like newCluster but does not mark the test as parallel. Use it for a CPU-intensive
// cluster, which no other test should run alongside.
func newSerialCluster(t *testing.T, options ...func(*cluster.Options)) *testCluster {
	t.Helper()
	stall.Report(t)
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
			t.Fatal("not played: the cluster did not recover from an earlier story")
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
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := &scenario{Cluster: tc.Cluster, T: t, ctx: ctx}
	var err error
	if s.before, err = tc.AwaitOK(ctx, settleTimeout); err != nil {
		tc.broken = true
		t.Fatalf("before the story: %v\n%s", err, tc.Logs(40))
	}
	tc.broken = false
	s.startedAt = check.Now()
	s.owner = s.before.Group(cluster.WebGroup).Owner
	s.fencesBefore = len(s.fenceHistory())
	defer func() {
		s.healFaults()
		if _, err := tc.AwaitOK(ctx, settleTimeout); err != nil {
			tc.broken = true
			t.Errorf("after the story: %v", err)
		}
		s.auditPowerCommands()
		s.checkObservers()
		if t.Failed() {
			t.Logf("events:\n%s\n%s", s.eventLog(), tc.Logs(40))
		}
	}()
	body(s)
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
		s.Errorf("the observers object:\n%s", b.String())
	}
	if rep.MaxOwners > 1 {
		s.Errorf("the address had %d owners at one time", rep.MaxOwners)
	}
	if check.Run(h.Window(s.startedAt, 0), check.Options{}).Observations == 0 {
		s.Errorf("the observers saw nothing of this story")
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
			s.must(s.Lab.Plug(s.ctx, n.Name))
		default:
			s.must(s.Lab.SetBMCFaults(s.ctx, n.Name, bmcsim.Faults{}))
			if n.Daemon == "paused" {
				s.must(s.Lab.Resume(s.ctx, n.Name))
			}
			if n.Power == "off" {
				s.must(s.Lab.Power(s.ctx, n.Name, true))
			}
		}
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) { return "", s.Lab.StartDaemon(s.ctx, n.Name) }))
	}
}

// auditPowerCommands checks that the event log accounts for every power command that the BMCs received.
func (s *scenario) auditPowerCommands() {
	s.Helper()
	events, err := s.Events(s.ctx)
	s.must(err)
	powers, err := s.PowerCommands(s.ctx, 0)
	s.must(err)
	for _, b := range cluster.Audit(events, powers) {
		s.Errorf("audit: %s", b)
	}
}

// eventLog returns the cluster's events since the scenario started, one per line.
func (s *scenario) eventLog() string {
	events, err := s.Events(context.WithoutCancel(s.ctx))
	if err != nil {
		return err.Error()
	}
	begin := time.Now().Add(-time.Duration(check.Now() - s.startedAt))
	var b strings.Builder
	for _, e := range events {
		if e.Time.After(begin) {
			fmt.Fprintf(&b, "  %+8.3f %-5d %s: %s [%s]\n", e.Time.Sub(begin).Seconds(), e.Index, e.From, e.Text, e.Code)
		}
	}
	return b.String()
}

func (s *scenario) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// fenceHistory returns all fences since the cluster was created.
func (s *scenario) fenceHistory() []cluster.Fence {
	s.Helper()
	list, err := s.Fences(s.ctx)
	s.must(err)
	return list
}

// newFences returns the fences since the scenario started.
func (s *scenario) newFences() []cluster.Fence { s.Helper(); return s.fenceHistory()[s.fencesBefore:] }

// assertNoFencing checks that, since the scenario started, no node was marked for fencing and no BMC received a
// power command.
func (s *scenario) assertNoFencing() {
	s.Helper()
	if list := s.newFences(); len(list) != 0 {
		s.Errorf("somebody was fenced: %+v", list)
	}
	s.assertNoPowerCommands("")
}

// assertNoPowerCommands checks that the BMC of node received no power command since the scenario started. If
// node is empty, it checks all BMCs.
func (s *scenario) assertNoPowerCommands(node string) {
	s.Helper()
	list, err := s.PowerCommands(s.ctx, s.startedAt)
	s.must(err)
	for _, p := range list {
		if node == "" || p.Node == node {
			s.Errorf("power command: %+v", p)
		}
	}
}

// awaitStatus waits up to actionTimeout for the cluster status to satisfy ok, and returns that status. The
// failure message includes what.
func (s *scenario) awaitStatus(what string, ok func(cluster.Status) bool) cluster.Status {
	s.Helper()
	return s.awaitStatusWithin(actionTimeout, what, ok)
}

// awaitStatusWithin is like awaitStatus with the timeout d.
func (s *scenario) awaitStatusWithin(d time.Duration, what string, ok func(cluster.Status) bool) cluster.Status {
	s.Helper()
	st, err := s.Await(s.ctx, d, func(st cluster.Status) string {
		if ok(st) {
			return ""
		}
		return what
	})
	s.must(err)
	return st
}

// assertStatusHolds polls the status for the duration d, checks that ok holds each time, and returns the last
// status. A change that is undone between two polls appears only in the event log.
func (s *scenario) assertStatusHolds(what string, d time.Duration, ok func(cluster.Status) bool) cluster.Status {
	s.Helper()
	var last cluster.Status
	end := time.Now().Add(d)
	err := cluster.PollUntil(s.ctx, d+actionTimeout, func() (string, error) {
		st, err := s.Status(s.ctx)
		if err != nil {
			return "", err
		}
		if last = st; !ok(st) {
			s.Fatalf("not for %s: %s; %s", d, what, st.Summary())
		}
		if time.Now().After(end) {
			return "", nil
		}
		return "the time is not over", nil
	})
	s.must(err)
	return last
}

// awaitHealthy waits until the cluster is healthy and returns its status.
func (s *scenario) awaitHealthy() cluster.Status {
	s.Helper()
	st, err := s.AwaitOK(s.ctx, settleTimeout)
	s.must(err)
	return st
}

// assertNotMoved checks that in st the group web runs on the same node and at the same epoch as when the
// scenario started.
func (s *scenario) assertNotMoved(st cluster.Status) {
	s.Helper()
	g, was := st.Group(cluster.WebGroup), s.before.Group(cluster.WebGroup)
	if g.Owner != was.Owner || g.Epoch != was.Epoch || g.State != "running" {
		s.Errorf("the group was %s on %s at epoch %d, and is %s on %s at epoch %d", was.State, was.Owner, was.Epoch, g.State, g.Owner, g.Epoch)
	}
}

// assertNoOutage checks that the client receives replies and that no node added or removed the virtual IP since
// the scenario started. It checks the longest gap between replies only in the slow tier (make test-all), where
// the machine is otherwise idle.
func (s *scenario) assertNoOutage() {
	s.Helper()
	s.must(s.AwaitEchoReplies(s.ctx, actionTimeout))
	g, err := s.Outage(s.ctx, s.startedAt, check.Now())
	s.must(err)
	if g.Length() >= cluster.OutageThreshold && tier.Slow {
		s.Errorf("the client had no answer for %s", g.Length())
	}
	touched, err := s.VIPChanges(s.ctx, s.startedAt)
	s.must(err)
	if touched != "" {
		s.Errorf("the address was touched: %s", touched)
	}
}

// assertNoElection checks that no election took place between the start of the scenario and st. A voluntary
// leadership transfer does not count as an election.
func (s *scenario) assertNoElection(st cluster.Status) {
	s.Helper()
	what, err := s.DescribeElection(s.ctx, s.startedAt, s.before, st)
	s.must(err)
	if what != "" {
		s.Error(what)
	}
}

// cutLinks drops the traffic on the given links of node in direction d.
func (s *scenario) cutLinks(node string, d netlab.Direction, links ...string) {
	s.Helper()
	for _, l := range links {
		s.must(s.Lab.Cut(s.ctx, node, l, d))
	}
}

// isolate cuts the public and heartbeat links of node, which connect it to the other nodes and the clients.
func (s *scenario) isolate(node string, d netlab.Direction) {
	s.Helper()
	s.cutLinks(node, d, netlab.LinkPublic, netlab.LinkHeartbeat)
}

// runPicket runs a picket command on node and returns its standard output. The command must succeed.
func (s *scenario) runPicket(node string, args ...string) string {
	s.Helper()
	out, err := s.MustPicket(s.ctx, node, args...)
	s.must(err)
	return out.Stdout
}

// runPicketRefused runs a picket command that must be refused (exit code 4) and returns its standard error.
func (s *scenario) runPicketRefused(node string, args ...string) string {
	s.Helper()
	out, err := s.PicketQuiet(s.ctx, node, args...)
	s.must(err)
	if out.Code != 4 {
		s.Errorf("picket %s: exit code %d, not 4: %s%s", strings.Join(args, " "), out.Code, out.Stdout, out.Stderr)
	}
	return out.Stderr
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

func (s *scenario) applyConfig(text string) {
	s.Helper()
	s.must(s.Apply(s.ctx, text))
}

func hasCondition(st cluster.Status, code string) bool {
	_, found := st.FindCondition(code, "")
	return found
}

// setFileOnAllNodes writes an executable file under /etc/picket on every node. If text is empty, it removes the
// file.
func (s *scenario) setFileOnAllNodes(name, text string) {
	s.Helper()
	for _, n := range s.Nodes {
		file := filepath.Join(s.Lab.Dir(), "nodes", n, "etc", name)
		if text == "" {
			s.must(os.RemoveAll(file))
			continue
		}
		s.must(os.MkdirAll(filepath.Dir(file), 0o755))
		s.must(os.WriteFile(file, []byte(text), 0o755))
	}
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

// sleep waits for the duration d or until the scenario is canceled. Use it to let a fault last.
func (s *scenario) sleep(d time.Duration) {
	select {
	case <-s.ctx.Done():
	case <-time.After(d):
	}
}
