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

// settle bounds the wait for a cluster to be well; act bounds the wait for what must come.
const (
	settleTimeout = 90 * time.Second
	actionTimeout = 40 * time.Second
)

// tolerantTiming is made for whatever computer there is: nodes that are not let run for half a second stay leaders and owners.
const tolerantTiming = "{profile: default, lease: 7s, watchdog: 7s, " +
	"raft_heartbeat: 800ms, raft_election: 800ms, raft_lease: 800ms}"

// clusterFile is the lab's cluster file with that timing.
func clusterFile(nodes []string, witness, extra string) string {
	return cluster.WithTiming(cluster.ConfigFile(nodes, witness, extra), tolerantTiming)
}

// echoInterval is coarser than what measures takeovers: a story asks whether there was an outage (cluster.OutageThreshold), not
// how long it was.
const echoInterval = 50 * time.Millisecond

// suiteConfig is what the whole test binary shares.
type suiteConfig struct {
	binary string // the binary under test
	repeat int    // how often the scenes are played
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

// repeatFromEnv is 1 unless said otherwise: make stories-long and make soak are for volume.
func repeatFromEnv() int {
	if n, err := strconv.Atoi(os.Getenv("PICKET_STORIES_REPEAT")); err == nil && n > 0 {
		return n
	}
	return 1
}

// buildAndRun builds the product afresh: a story about yesterday's binary proves nothing about today's code.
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

// testCluster is one cluster that several stories share.
type testCluster struct {
	*cluster.Cluster
	t      *testing.T
	broken bool // a story left it in a state from which it did not recover
}

// newCluster makes a cluster for the stories of one test, and judges it at the end. Such tests run side by side, as many as there are processors: a
// cluster waits most of its time, and shares nothing with another.
func newCluster(t *testing.T, options ...func(*cluster.Options)) *testCluster {
	t.Helper()
	t.Parallel()
	return newSerialCluster(t, options...)
}

// newSerialCluster is form for a cluster that computes most of its time. No other story plays beside it.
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

// scenario is one story that is being played.
type scenario struct {
	*cluster.Cluster
	*testing.T
	ctx          context.Context
	before       cluster.Status
	owner        string // who owned the group when the story began
	startedAt    int64  // harness time of the beginning
	fencesBefore int    // fences in the history before
}

// runScenario plays one story on a cluster that is well.
func (tc *testCluster) runScenario(name string, body func(*scenario)) {
	tc.t.Run(name, func(t *testing.T) {
		if tc.broken {
			t.Fatal("not played: the cluster did not recover from an earlier story")
		}
		tc.runAndVerify(t, body)
	})
}

// runSlowScenario is a story that runs only in the slow tier, because it takes long or is a variation of another story.
func (tc *testCluster) runSlowScenario(name string, body func(*scenario)) {
	if tier.Slow {
		tc.runScenario(name, body)
	}
}

// runAndVerify plays a story, and afterwards brings the cluster back, compares the log with the BMCs and lets the observers judge.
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

// checkObservers lets the checker look at everything the observers saw since the lab began, and demands that they saw
// something of this story and were never silent in it.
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
		_ = rep.Write(&b) // a strings.Builder does not fail
		s.Errorf("the observers object:\n%s", b.String())
	}
	if rep.MaxOwners > 1 {
		s.Errorf("the address had %d owners at one time", rep.MaxOwners)
	}
	if check.Run(h.Window(s.startedAt, 0), check.Options{}).Observations == 0 {
		s.Errorf("the observers saw nothing of this story")
	}
}

// healFaults undoes every fault that a story may have left.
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

// auditPowerCommands compares the log with what the BMCs received.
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

// eventLog lists the events since the story began.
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

// fenceHistory reads the fences of the cluster's whole life; newFences those since the story began.
func (s *scenario) fenceHistory() []cluster.Fence {
	s.Helper()
	list, err := s.Fences(s.ctx)
	s.must(err)
	return list
}

func (s *scenario) newFences() []cluster.Fence { s.Helper(); return s.fenceHistory()[s.fencesBefore:] }

// assertNoFencing demands that nobody was condemned since the story began, and no BMC received a command.
func (s *scenario) assertNoFencing() {
	s.Helper()
	if list := s.newFences(); len(list) != 0 {
		s.Errorf("somebody was fenced: %+v", list)
	}
	s.assertNoPowerCommands("")
}

// assertNoPowerCommands demands that the BMC of a node ("": any) received no power command since the story began.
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

// awaitStatus waits until the cluster's status is as wanted.
func (s *scenario) awaitStatus(what string, ok func(cluster.Status) bool) cluster.Status {
	s.Helper()
	return s.awaitStatusWithin(actionTimeout, what, ok)
}

// awaitStatusWithin is await with a bound of its own.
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

// assertStatusHolds demands that the status is as wanted for a while, at every look. Whatever comes and goes in between is in
// the log.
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

// awaitHealthy waits until all is well.
func (s *scenario) awaitHealthy() cluster.Status {
	s.Helper()
	st, err := s.AwaitOK(s.ctx, settleTimeout)
	s.must(err)
	return st
}

// assertNotMoved demands that the group is where it was, under the same epoch.
func (s *scenario) assertNotMoved(st cluster.Status) {
	s.Helper()
	g, was := st.Group(cluster.WebGroup), s.before.Group(cluster.WebGroup)
	if g.Owner != was.Owner || g.Epoch != was.Epoch || g.State != "running" {
		s.Errorf("the group was %s on %s at epoch %d, and is %s on %s at epoch %d", was.State, was.Owner, was.Epoch, g.State, g.Owner, g.Epoch)
	}
}

// assertNoOutage demands that the address was not touched since the story began, and that the client is answered. For how
// long it was not is judged where the computer has nothing else to do (make test-all).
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

// assertNoElection demands that the leader of the story's beginning leads, or has handed over by itself.
func (s *scenario) assertNoElection(st cluster.Status) {
	s.Helper()
	what, err := s.DescribeElection(s.ctx, s.startedAt, s.before, st)
	s.must(err)
	if what != "" {
		s.Error(what)
	}
}

// cutLinks cuts cables of a node; split both of its cables to other nodes and to the clients.
func (s *scenario) cutLinks(node string, d netlab.Direction, links ...string) {
	s.Helper()
	for _, l := range links {
		s.must(s.Lab.Cut(s.ctx, node, l, d))
	}
}

func (s *scenario) isolate(node string, d netlab.Direction) {
	s.Helper()
	s.cutLinks(node, d, netlab.LinkPublic, netlab.LinkHeartbeat)
}

// runPicket runs a command that has to succeed; refused one that has to be refused (exit code 4), and
// returns what it said.
func (s *scenario) runPicket(node string, args ...string) string {
	s.Helper()
	out, err := s.MustPicket(s.ctx, node, args...)
	s.must(err)
	return out.Stdout
}

func (s *scenario) runPicketRefused(node string, args ...string) string {
	s.Helper()
	out, err := s.PicketQuiet(s.ctx, node, args...)
	s.must(err)
	if out.Code != 4 {
		s.Errorf("picket %s: exit code %d, not 4: %s%s", strings.Join(args, " "), out.Code, out.Stdout, out.Stderr)
	}
	return out.Stderr
}

// otherMembers are the members that do not own the group.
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

// setFileOnAllNodes writes, or with an empty text removes, a file below /etc/picket of every node.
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

// runStep runs one step of a scenario whose steps build on each other. Unlike story, it does not repair the cluster afterwards.
func (tc *testCluster) runStep(name string, body func(*scenario)) {
	tc.t.Run(name, func(t *testing.T) {
		if tc.broken {
			t.Skip("an earlier step did not finish")
		}
		defer func() { // also after Fatal
			if tc.broken = t.Failed() || t.Skipped(); t.Failed() {
				t.Log(tc.Logs(40))
			}
		}()
		body(&scenario{Cluster: tc.Cluster, T: t, ctx: t.Context()})
	})
}

// sleep lets time go by in which a fault lasts.
func (s *scenario) sleep(d time.Duration) {
	select {
	case <-s.ctx.Done():
	case <-time.After(d):
	}
}
