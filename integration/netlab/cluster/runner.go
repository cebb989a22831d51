package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
)

// Kinds of lines that a scenario passes to Runner.Output.
const (
	OutputCommand  = "did"     // a command that the scenario runs
	OutputResponse = "answer"  // a line that the command printed
	OutputEvent    = "event"   // a cluster event, with the time since the fault
	OutputNote     = "explain" // an explanation for the reader
	OutputClient   = "client"  // what the client observed
	OutputPassed   = "check"   // a check that passed
	OutputFailed   = "broken"  // a check that failed
)

// Scenario is a failure or a maintenance operation, together with checks of the cluster's reaction.
type Scenario struct {
	// Key is the short name of the scenario, such as "cord". Title describes what happens.
	Key, Title string
	run        func(context.Context, *Runner) error
}

// Scenarios returns the six scenarios in the order in which they are run.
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

// Check is the outcome of one expectation of a scenario.
type Check struct {
	OK   bool
	Text string
}

// Result is the outcome of one run of a scenario.
type Result struct {
	Key    string
	Checks []Check
	// Action summarizes what the cluster did. Fenced summarizes whether and how the previous active node was
	// confirmed down.
	Action, Fenced string
	// Outage is the outage that the client measured. Held is the part of it during which the group was
	// deliberately blocked.
	Outage, Held time.Duration
	// FaultTime is when the fault was injected. Start is the harness time at which the scenario began.
	FaultTime time.Time
	Start     int64
}

// OK reports whether the scenario made at least one check and all checks passed.
func (r Result) OK() bool {
	for _, c := range r.Checks {
		if !c.OK {
			return false
		}
	}
	return len(r.Checks) > 0
}

// Runner runs one scenario on a cluster. Use a new Runner for each run.
type Runner struct {
	Cluster *Cluster
	// Output, if not nil, receives the scenario's progress one line at a time. For OutputEvent, since is the
	// time since the fault.
	Output func(kind, text string, since time.Duration)
	// HoldTime is how long a HELD group is observed before fencing is confirmed manually.
	HoldTime time.Duration

	result       Result
	before       Status
	fencesBefore int
	shownEvents  map[string]bool
	faultAt      int64 // harness time of the fault; 0 before the fault
}

// settleTimeout limits the wait for the cluster to become healthy.
const settleTimeout = 30 * time.Second

// Run runs a scenario on a healthy cluster and returns the cluster to a healthy state. An error means that the
// scenario did not finish. The result then contains the checks that were made up to that point.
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
		err = st.awaitHealthyAndAudit(ctx)
	}
	if err != nil && ctx.Err() == nil {
		st.expect(false, "the scenario did not finish: %v", err)
	}
	return st.result, err
}

// captureInitialState waits until the cluster is healthy and saves its state for later comparisons.
func (st *Runner) captureInitialState(ctx context.Context) error {
	var err error
	if st.before, err = st.Cluster.AwaitHealthy(ctx, settleTimeout); err != nil {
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

// initialOwner returns the group's active node before the fault.
func (st *Runner) initialOwner() string { return st.before.Group(WebGroup).Owner }

// otherMember returns a node that is neither the initial owner nor the witness.
func (st *Runner) otherMember() string {
	for _, n := range st.Cluster.Nodes {
		if n != st.initialOwner() && n != st.Cluster.Witness {
			return n
		}
	}
	return ""
}

// expect records the outcome of a check and writes it to the output.
func (st *Runner) expect(ok bool, format string, args ...any) {
	c := Check{ok, fmt.Sprintf(format, args...)}
	st.result.Checks = append(st.result.Checks, c)
	kind := OutputPassed
	if !ok {
		kind = OutputFailed
	}
	st.Output(kind, c.Text, 0)
}

// injectFault shows command, records the time of the fault and calls do to cause it.
func (st *Runner) injectFault(ctx context.Context, command string, do func(context.Context) error) error {
	st.Output(OutputCommand, command, 0)
	st.faultAt, st.result.FaultTime = check.Now(), time.Now()
	return do(ctx)
}

// runCommand runs a picket command as an operator would and shows the command and its output. If the scenario
// has not injected a fault yet, the command counts as the fault.
func (st *Runner) runCommand(ctx context.Context, node string, args ...string) error {
	var shown []string
	for _, a := range args {
		if strings.ContainsAny(a, " '") {
			a = "'" + a + "'"
		}
		shown = append(shown, a)
	}
	run := func(ctx context.Context) error {
		out, err := st.Cluster.PicketChecked(ctx, node, args...)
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

// showEvents shows, in order, the events since the fault that have not been shown yet. These are all Raft log
// entries, and the link failures that nodes other than the initial owner reported.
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

// measureOutage returns the client's longest gap between replies from the harness time from until now. The
// newest reply is always a few milliseconds old, so the window is extended until its longest gap has ended.
func (st *Runner) measureOutage(ctx context.Context, from int64) (time.Duration, error) {
	if err := st.Cluster.AwaitEchoReplies(ctx, 10*time.Second); err != nil {
		return 0, err
	}
	var g check.Gap
	err := PollUntil(ctx, 5*time.Second, func() (string, error) {
		var err error
		if g, err = st.Cluster.LongestOutage(ctx, from, check.Now()); err != nil {
			return "", err
		}
		return describeIfFalse(!g.Open, fmt.Sprintf("the client has had no response for %d ms", g.Length().Milliseconds())), nil
	})
	return g.Length(), err
}

// showOutage writes a measured outage to the output.
func (st *Runner) showOutage(d time.Duration, what string) {
	st.Output(OutputClient, fmt.Sprintf("%s: the longest time without a response was %d ms", what, d.Milliseconds()), 0)
}

// OutageThreshold is the shortest loss of requests that counts as an outage. A switchover may take less time than this, so
// use DescribeVIPChanges to check that the VIP did not move.
const OutageThreshold = 300 * time.Millisecond

// fencesSinceStart returns the fencing operations since the scenario began.
func (st *Runner) fencesSinceStart(ctx context.Context) ([]Fence, error) {
	list, err := st.Cluster.Fences(ctx)
	if err != nil {
		return nil, err
	}
	return list[min(st.fencesBefore, len(list)):], nil
}

// expectFences checks that there have been n fencing operations since the scenario began, and that each
// targeted node and was confirmed with the given evidence.
func (st *Runner) expectFences(ctx context.Context, n int, node, evidence string) error {
	list, err := st.fencesSinceStart(ctx)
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

// describeUnexpectedFences returns a suffix for a check's text that lists the fencing operations, or "" if
// there are exactly n.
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

// awaitHealthyAndAudit waits until the cluster is healthy and then audits the Raft log against the BMCs' records.
func (st *Runner) awaitHealthyAndAudit(ctx context.Context) error {
	if _, err := st.Cluster.AwaitHealthy(ctx, settleTimeout); err != nil {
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
	violations := AuditEvents(events, powers)
	st.expect(len(violations) == 0, "the Raft log records every power command, and shows fencing, assignment and start in that order%s", strings.Join(append([]string{""}, violations...), "; "))
	return nil
}
