package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
)

// Kinds of what a scene tells while it is played.
const (
	OutputCommand  = "did"     // what was done: a command
	OutputResponse = "answer"  // what that command printed
	OutputEvent    = "event"   // what the cluster said by itself, with the time since the fault
	OutputNote     = "explain" // a word to the reader
	OutputClient   = "client"  // what the client saw
	OutputPassed   = "check"   // one expectation that held
	OutputFailed   = "broken"  // one expectation that did not hold
)

// Scenario is one thing that can happen to a cluster.
type Scenario struct {
	// Key names the scene ("cord"); Title says what happens.
	Key, Title string
	run        func(context.Context, *Runner) error
}

// Scenarios lists the six scenes in the order in which they are played.
func Scenarios() []Scenario {
	return []Scenario{
		{"switchover", "Switchover: standby, then a graceful stop of the daemon", runSwitchover},
		{"one-cable", "The active node loses one network link (eth1, the heartbeat link)", runOneLinkDown},
		{"both-cables", "The active node loses both network links", runBothLinksDown},
		{"kill", "The active node's daemon is killed with kill -9", runDaemonKilled},
		{"power", "The active node loses power, but its BMC still responds", runPowerLoss},
		{"cord", "The active node and its BMC lose power together", runPowerAndBMCLoss},
	}
}

// Check is one expectation and whether it held.
type Check struct {
	OK   bool
	Text string
}

// Result is how one play of a scene went.
type Result struct {
	Key    string
	Checks []Check
	// Action is what the cluster did, and Fenced how the old owner was proven dead, in a few words.
	Action, Fenced string
	// Outage is what the client measured, Held how much of it the group was held on purpose.
	Outage, Held time.Duration
	// FaultTime is when the fault was made; From is harness time at the beginning of the scene.
	FaultTime time.Time
	Start     int64
}

// OK reports whether every expectation held.
func (r Result) OK() bool {
	for _, c := range r.Checks {
		if !c.OK {
			return false
		}
	}
	return len(r.Checks) > 0
}

// Runner is one play of one scene.
type Runner struct {
	Cluster *Cluster
	// Output hears what is told, a line at a time; since is the time since the fault for OutputEvent.
	Output func(kind, text string, since time.Duration)
	// HoldTime is for how long a held group is watched before it is freed.
	HoldTime time.Duration
	// IgnoreOutage says that the client's clock is told and judges nothing: a busy machine answers late by itself.
	IgnoreOutage bool

	result       Result
	before       Status
	fencesBefore int
	shownEvents  map[string]bool
	faultAt      int64 // harness time of the fault
}

// settleTimeout bounds the wait for a cluster to be well again after a scene.
const settleTimeout = 30 * time.Second

// Run plays one scene on a cluster that is well, and brings it back to that. An error means that the
// scene could not be played to its end; what it found so far is in the result.
func (st *Runner) Run(ctx context.Context, s Scenario) (Result, error) {
	st.result = Result{Key: s.Key, Start: check.Now()}
	st.shownEvents = make(map[string]bool)
	if st.Output == nil {
		st.Output = func(string, string, time.Duration) {}
	}
	err := st.captureInitialState(ctx)
	if err == nil {
		err = s.run(ctx, st)
	}
	if err == nil {
		err = st.finish(ctx)
	}
	if err != nil && ctx.Err() == nil {
		st.expect(false, "the scenario did not finish: %v", err)
	}
	return st.result, err
}

// captureInitialState takes stock before the fault.
func (st *Runner) captureInitialState(ctx context.Context) error {
	var err error
	if st.before, err = st.Cluster.AwaitOK(ctx, settleTimeout); err != nil {
		return err
	}
	list, err := st.Cluster.Fences(ctx)
	if err != nil {
		return err
	}
	st.fencesBefore = len(list)
	if err := st.Cluster.AwaitEchoReplies(ctx, 5*time.Second); err != nil {
		return err
	}
	g := st.before.Group(WebGroup)
	st.Output(OutputNote, fmt.Sprintf("initial state: %s is running on %s (epoch %d); the leader is %s (term %d)", WebGroup, g.Owner, g.Epoch, st.before.Leader, st.before.Term), 0)
	return nil
}

// initialOwner is who owned the group before the fault; other is a node that did not.
func (st *Runner) initialOwner() string { return st.before.Group(WebGroup).Owner }

func (st *Runner) otherMember() string {
	for _, n := range st.Cluster.Nodes {
		if n != st.initialOwner() && n != st.Cluster.Witness {
			return n
		}
	}
	return ""
}

// expect notes one expectation.
func (st *Runner) expect(ok bool, format string, args ...any) {
	c := Check{ok, fmt.Sprintf(format, args...)}
	st.result.Checks = append(st.result.Checks, c)
	kind := OutputPassed
	if !ok {
		kind = OutputFailed
	}
	st.Output(kind, c.Text, 0)
}

// injectFault makes the fault and starts the clock.
func (st *Runner) injectFault(ctx context.Context, command string, do func(context.Context) error) error {
	st.Output(OutputCommand, command, 0)
	st.faultAt, st.result.FaultTime = check.Now(), time.Now()
	return do(ctx)
}

// runCommand runs a picket command as the operator would, shows it and its answer, and starts the clock
// if the scene has no fault yet.
func (st *Runner) runCommand(ctx context.Context, node string, args ...string) error {
	var shown []string
	for _, a := range args {
		if strings.ContainsAny(a, " '") {
			a = "'" + a + "'"
		}
		shown = append(shown, a)
	}
	run := func(ctx context.Context) error {
		out, err := st.Cluster.MustPicket(ctx, node, args...)
		for _, l := range strings.Split(firstNonEmpty(out.Stdout, out.Stderr), "\n") {
			st.Output(OutputResponse, l, 0)
		}
		return err
	}
	text := fmt.Sprintf("[%s] picket %s", node, strings.Join(shown, " "))
	if st.faultAt == 0 {
		return st.injectFault(ctx, text, run)
	}
	st.Output(OutputCommand, text, 0)
	return run(ctx)
}

// showEvents tells what the cluster said since the fault and has not been told yet, in order: all
// log entries, and of the links those that died, as the nodes that were not struck saw it.
func (st *Runner) showEvents(ctx context.Context) error {
	all, err := st.Cluster.Events(ctx)
	if err != nil {
		return err
	}
	for _, e := range all {
		local := e.Index == 0
		if e.Time.Before(st.result.FaultTime) || st.shownEvents[e.Text] || (local && (e.Code != "LINK_DEAD" || e.From == st.initialOwner())) {
			continue
		}
		st.shownEvents[e.Text] = true
		text := e.Text
		if e.Code != "" {
			text += " [" + e.Code + "]"
		}
		if local {
			text += ", reported by " + e.From
		} else {
			text += fmt.Sprintf(" (Raft log entry %d)", e.Index)
		}
		st.Output(OutputEvent, text, e.Time.Sub(st.result.FaultTime))
	}
	return nil
}

// measureOutage measures what the client saw from a harness time until now. The window is widened until its
// longest gap has an end: the newest answer is always a few milliseconds old.
func (st *Runner) measureOutage(ctx context.Context, from int64) (time.Duration, error) {
	if err := st.Cluster.AwaitEchoReplies(ctx, 10*time.Second); err != nil {
		return 0, err
	}
	var g check.Gap
	err := PollUntil(ctx, 5*time.Second, func() (string, error) {
		var err error
		if g, err = st.Cluster.Outage(ctx, from, check.Now()); err != nil {
			return "", err
		}
		return require(!g.Open, fmt.Sprintf("the client has had no response for %d ms", g.Length().Milliseconds())), nil
	})
	return g.Length(), err
}

// showOutage says what was measured.
func (st *Runner) showOutage(d time.Duration, what string) {
	st.Output(OutputClient, fmt.Sprintf("%s: the longest time without a response was %d ms", what, d.Milliseconds()), 0)
}

// OutageThreshold is below what the longest gap between two answers counts as no outage. The client asks
// every 5 ms; the rest is what a busy machine does to whoever asks and answers. A move may be faster:
// that nothing moved is for Untouched to say.
const OutageThreshold = 300 * time.Millisecond

// newFences returns the fences since the scene began.
func (st *Runner) newFences(ctx context.Context) ([]Fence, error) {
	list, err := st.Cluster.Fences(ctx)
	if err != nil {
		return nil, err
	}
	return list[min(st.fencesBefore, len(list)):], nil
}

// expectFences checks the number of fences since the scene began, and that each hit the node and was
// proven in the given way.
func (st *Runner) expectFences(ctx context.Context, n int, node, evidence string) error {
	list, err := st.newFences(ctx)
	if err != nil {
		return err
	}
	if n == 0 {
		st.result.Fenced = "no"
		st.expect(len(list) == 0, "no node was fenced%s", describeUnexpectedFences(list, 0))
		return nil
	}
	ok := len(list) == n
	for _, f := range list {
		ok = ok && f.Node == node && f.State == "confirmed" && f.Evidence == evidence
		st.result.Fenced = "yes: " + f.Evidence
	}
	st.expect(ok, "%s was fenced exactly once (proof: %s)%s", node, evidence, describeUnexpectedFences(list, n))
	return nil
}

// describeUnexpectedFences adds what there was instead, when it is not what was expected.
func describeUnexpectedFences(list []Fence, n int) string {
	if len(list) == n {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, " (the history contains %d fencing operations", len(list))
	for _, f := range list {
		fmt.Fprintf(&b, "; %s %s %s %s", f.Node, f.Code, f.State, f.Evidence)
	}
	return b.String() + ")"
}

// finish waits until all is well and compares the log with the BMCs.
func (st *Runner) finish(ctx context.Context) error {
	if _, err := st.Cluster.AwaitOK(ctx, settleTimeout); err != nil {
		return err
	}
	events, err := st.Cluster.Events(ctx)
	if err != nil {
		return err
	}
	powers, err := st.Cluster.PowerCommands(ctx, 0)
	if err != nil {
		return err
	}
	violations := Audit(events, powers)
	st.expect(len(violations) == 0, "the Raft log records every power command, and shows fencing, assignment and start in that order%s", strings.Join(append([]string{""}, violations...), "; "))
	return nil
}
