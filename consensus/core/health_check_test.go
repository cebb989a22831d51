package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/resources"
)

func builtInCheck(id ids.Resource) state.ResourceConfig {
	return state.ResourceConfig{
		ID: id, Other: state.NewOther("tcp", id), Check: &state.HealthCheck{Rise: 1, Fall: 3}, Monitor: 2 * secs, MonitorTimeout: 5 * secs,
	}
}

// configureChecks gives web the built-in checks, a client check and a connection drain.
func (b *testNode) configureChecks(checks ...state.ResourceConfig) {
	b.t.Helper()
	c := b.s.Config
	g := c.Groups[0]
	g.Resources, g.ClientCheck, g.ConnectionDrain = slices.Concat(g.Resources[:1], checks), scenario.ClientCheck("10.9.0.1:80"), time.Minute
	c.Groups = []state.GroupConfig{g}
	if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: c}); !r.OK() {
		b.t.Fatal(r.Refused)
	}
}

// newCheckedOwner returns a node that runs web with the given checks.
func newCheckedOwner(t *testing.T, checks ...state.ResourceConfig) *testNode {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	b.configureChecks(checks...)
	b.runWithFaults(secs, nil)
	return b
}

// checkFaults maps a check to the error of its probes. The errors "hangs" and "unasked" stand for a probe that has no result
// and one that cannot be made.
type checkFaults map[ids.Resource]string

// runWithFaults advances the time while it grants renewals, commits reports and answers operations.
func (b *testNode) runWithFaults(d time.Duration, faults checkFaults) {
	b.holdRuns = true
	for end := b.now + d; b.now < end; {
		b.advance(50*time.Millisecond, "n2", "n3")
		runs := b.runs
		b.runs = nil
		for _, r := range runs {
			switch err := faults[r.Request.Resource]; {
			case r.Request.Op == resources.OpStop:
				b.finishRun(r, "")
			case err == "hangs":
				b.runs = append(b.runs, r)
			default:
				b.step(RunDone{Serial: r.Serial, Result: resources.Result{Seq: r.Request.Seq, Group: "web", Err: err, Unasked: err == "unasked"}})
			}
		}
		actions := b.actions
		b.grantRenewals()
		b.actions = slices.Concat(actions, b.actions)
		b.commitReports()
	}
}

// healthyFacts returns the facts of a leader that hears every node and has this owner's report.
func (b *testNode) healthyFacts() plan.Facts {
	f := plan.Facts{Self: "n1", Settled: time.Hour, Uptime: time.Hour, Doings: b.c.owner.activities()}
	for _, n := range b.s.Nodes {
		x := b.nodeFact(n.Name)
		x.Lag, x.Still, x.TickAge, x.NeverRenewed = 0, 0, 0, false
		f.Nodes = append(f.Nodes, x)
	}
	return f
}

// wouldMoveForClients reports whether a leader moves web if no other node can reach it.
func (b *testNode) wouldMoveForClients() bool {
	f := b.healthyFacts()
	for _, n := range b.s.Nodes {
		r := plan.ProbeResult{Group: "web", Run: b.s.ClientCheckRun("web"), Outcome: plan.ProbeUnreachable, LatestFailed: true}
		f.ClientChecks = append(f.ClientChecks, plan.ClientCheckFact{ProbeResult: r, Node: n.Name, For: time.Minute})
	}
	return slices.ContainsFunc(plan.Decide(b.s, f).Ops, func(op plan.Op) bool { return op.Key == "revoke/web" })
}

// TestClientCheckYieldsToFailurePolicy checks that the client check waits exactly for those local checks that may still cause a response.
func TestClientCheckYieldsToFailurePolicy(t *testing.T) {
	ignored, slow := builtInCheck("tcp:ignored"), builtInCheck("tcp:slow")
	ignored.OnFail, ignored.Check.Fall, slow.Monitor = state.OnFailIgnore, 1, 20*secs
	for name, c := range map[string]struct {
		faults checkFaults
		moves  bool
	}{
		"all checks pass":             {nil, true},
		"a probe fails":               {checkFaults{slow.ID: "refused"}, false},
		"a probe hangs":               {checkFaults{slow.ID: "hangs"}, false},
		"a probe cannot be made":      {checkFaults{slow.ID: "unasked"}, true},
		"an ignored check has failed": {checkFaults{ignored.ID: "refused"}, true},
		"both checks fail":            {checkFaults{ignored.ID: "refused", slow.ID: "refused"}, false},
	} {
		b := newCheckedOwner(t, ignored, slow)
		for range 4 { // Further reports must not cause probes that count toward fall.
			b.reportProbe("n2", plan.ProbeReachable)
			b.reportProbe("n2", plan.ProbeUnreachable)
			b.runWithFaults(secs, c.faults)
		}
		if got := b.wouldMoveForClients(); got != c.moves || len(b.s.Group("web").Failures) > 0 {
			t.Errorf("%s: moves=%t with the activities %+v and the failures %v", name, got, b.c.owner.activities(), b.s.Group("web").Failures)
		}
		if b.runWithFaults(slow.Monitor, nil); !b.wouldMoveForClients() {
			t.Errorf("%s: the group stays after the local checks have recovered", name)
		}
	}
}

// wantImmediateStop revokes web, and checks that its address is removed without a connection drain.
func (b *testNode) wantImmediateStop(code reason.Code) {
	b.t.Helper()
	b.commitCmd(state.Revoke{Group: "web", Epoch: b.s.Group("web").Epoch, Why: reason.New(code), For: time.Minute})
	if b.runWithFaults(secs, nil); b.s.Group("web").Epoch != 0 {
		b.t.Errorf("after %s, the group waits for connections to drain", code)
	}
}

func TestUnreachableGroupDoesNotDrain(t *testing.T) {
	newCheckedOwner(t).wantImmediateStop(reason.ClientCheckFailed)
}

// TestGroupIsOfferedDespiteClonedCheck checks that load balancers keep a group that stays on its node although a cloned
// check does not pass there.
func TestGroupIsOfferedDespiteClonedCheck(t *testing.T) {
	check := builtInCheck("tcp:everywhere")
	check.Copies = state.Cloned
	b := newCheckedOwner(t, check)
	for _, is := range []state.CopyState{state.CopyBusy, state.CopyFailed} {
		b.reportClonedCheck(check.ID, "n1", is)
		if b.runWithFaults(3*secs, nil); !b.c.Serving().Group("web").Serves(b.now) {
			t.Errorf("the group is not offered while the check is %s", is)
		}
	}
	b.wantImmediateStop(reason.CopyFailed)
}

// TestCheckThatIsNoLongerIgnoredIsOnTrial checks that enabling a check that has never passed leaves the service alone.
func TestCheckThatIsNoLongerIgnoredIsOnTrial(t *testing.T) {
	check, faults := builtInCheck("tcp:wrong"), checkFaults{"tcp:wrong": "refused"}
	check.OnFail = state.OnFailIgnore
	b := newCheckedOwner(t, check)
	b.runWithFaults(10*secs, faults)
	b.configureChecks(builtInCheck(check.ID))
	if b.runWithFaults(10*secs, faults); b.s.Group("web").FindAdded(check.ID) == nil || !b.c.Serving().Group("web").Serves(b.now) {
		t.Errorf("the group is %+v, and its added resources are %v", b.c.Serving().Group("web"), b.s.Group("web").Added)
	}
	if g := plan.Decide(b.s, b.healthyFacts()).Groups[0]; g.State != "running" || g.Reason.Get("why") != "refused" {
		t.Errorf("the group is %s with the reason %v, which does not say why the check fails", g.State, g.Reason)
	}
}

// TestFailingTrialLetsOthersStart checks that a new check whose start times out does not keep later additions waiting.
func TestFailingTrialLetsOthersStart(t *testing.T) {
	b := newCheckedOwner(t)
	b.configureChecks(builtInCheck("tcp:wrong"), builtInCheck("tcp:right"))
	b.runWithFaults(b.s.Config.Groups[0].StartTimeout+2*secs, checkFaults{"tcp:wrong": "hangs"})
	if b.s.Group("web").FindAdded("tcp:right") != nil {
		t.Error("the second check has not been started")
	}
}

func (b *testNode) reportClonedCheck(id ids.Resource, n ids.Node, is state.CopyState) {
	b.t.Helper()
	if r := b.commitCmd(state.ReplicaReport{Resource: id, Copy: state.Copy{Node: n, Boot: b.s.Node(n).Up.Boot, Is: is}}); !r.OK() {
		b.t.Fatal(r.Refused)
	}
}

// TestClonedCheckFailsDuringMove checks that a group returns to its node if the cloned check that made it leave fails on the
// other nodes a moment later, as it does when the cause is common to all of them.
func TestClonedCheckFailsDuringMove(t *testing.T) {
	for other, want := range map[state.CopyState]ids.Node{state.CopyReady: "n2", state.CopyFailed: "n1"} {
		check := builtInCheck("tcp:everywhere")
		check.Copies = state.Cloned
		b := newCheckedOwner(t, check)
		b.reportClonedCheck(check.ID, "n2", state.CopyReady)
		b.reportClonedCheck(check.ID, "n1", state.CopyFailed)
		var done []string
		for range 4 {
			for _, op := range plan.Decide(b.s, b.healthyFacts()).Ops {
				done = append(done, op.Key)
				b.commitCmd(op.Cmd)
			}
			b.reportClonedCheck(check.ID, "n2", other)
			b.runWithFaults(500*time.Millisecond, nil)
		}
		if b.owner() != want || !slices.Equal(done, []string{"revoke/web", "grant/web"}) {
			t.Errorf("with the check %s on n2, the group is on %q after %v, want %s", other, b.owner(), done, want)
		}
	}
}

// TestFailingProbesAreReported follows a check from its first failed probe to a restart that waits for it.
func TestFailingProbesAreReported(t *testing.T) {
	check := builtInCheck("tcp:db")
	b, refused := newCheckedOwner(t, check), checkFaults{check.ID: "refused"}
	troubleAfter := func(d time.Duration, faults checkFaults) plan.Trouble {
		b.runWithFaults(d, faults)
		f := b.healthyFacts()
		return append(plan.Troubles(b.s, f, plan.Decide(b.s, f), nil), plan.Trouble{})[0]
	}
	index := b.s.Index
	if got := troubleAfter(2*secs, refused); got.Code != "" {
		t.Errorf("after one failed probe: %+v", got)
	}
	if got := troubleAfter(2*secs, refused); !got.Silent || got.Code != reason.ProbeFailed || got.Problem.Causes[0].Detail() != "refused" {
		t.Errorf("after two failed probes: %+v", got)
	}
	if got := troubleAfter(2*secs, nil); got.Code != "" || b.s.Index != index {
		t.Errorf("after a successful probe: %+v, and %d log entries", got, b.s.Index-index)
	}
	for range 200 {
		if b.s.Group("web").RestartAt == 0 {
			b.runWithFaults(50*time.Millisecond, refused)
		}
	}
	got := troubleAfter(10*secs, checkFaults{check.ID: "hangs"})
	offers := func(command string) bool {
		return slices.ContainsFunc(got.Problem.Remedy, func(s reason.Step) bool { return s.Command == command })
	}
	if !got.Down || !got.Problem.Overdue || got.Ordered || got.For < 14*secs || got.Problem.DeadlineMS == 0 || !offers("picket why web") || !offers("picket group move web") {
		t.Errorf("during the restart: %+v", got)
	}
}
