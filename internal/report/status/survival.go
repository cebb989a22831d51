package status

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// survivalCache caches the survival summary (control.Promise), which states the node failures that the cluster
// would survive, until one of its inputs changes.
type survivalCache struct {
	defects *Defects

	mu sync.Mutex
	// state, facts and plan are the inputs of the cached summary.
	state       state.State
	facts       plan.Facts
	plan        plan.Plan
	summary     *control.Promise
	keepUntil   time.Time       // until this time, the summary is kept even if its inputs change
	predictions []plan.Survival // the predictions from which summary was built
	// stopObstacles holds the result of predictGroupStopObstacles for the same inputs.
	stopObstacles map[ids.Node]reason.Reason
	pending       chan struct{} // closed when the running computation ends; nil if none is running
	computeCount  int           // number of completed computations, for tests
}

// Computing the summary for hundreds of groups takes a tenth of a second, and while the groups are starting,
// every log entry invalidates it. With more than survivalThrottleGroups groups, a summary is therefore kept for
// survivalThrottleFactor times as long as its computation took.
const (
	survivalThrottleGroups = 50
	survivalThrottleFactor = 10
	// survivalWait is how long a status request waits for a new summary before it uses the previous one.
	// survivalTimeout bounds the computation.
	survivalWait    = 300 * time.Millisecond
	survivalTimeout = 30 * time.Second
)

// getSummary returns the survival summary for v, recomputing it if necessary. After survivalWait it returns the
// previous summary. It returns nil if v is not a leader's view or no summary is available yet.
func (p *survivalCache) getSummary(v core.View) *control.Promise {
	if !v.Leading || v.Facts.Self == "" || len(v.State.Nodes) == 0 {
		return nil
	}
	facts := withoutAges(v.Facts.AtSteadyState(v.State))
	p.mu.Lock()
	defer p.mu.Unlock()
	current := p.summary != nil && (!time.Now().After(p.keepUntil) ||
		equalIgnoringRenewals(p.state, v.State) && hasSameVerdicts(p.plan, v.Plan) && reflect.DeepEqual(facts, p.facts))
	if p.pending == nil && !current {
		p.pending = make(chan struct{})
		go p.compute(v, facts)
	}
	if pending := p.pending; pending != nil {
		p.mu.Unlock()
		select {
		case <-pending:
		case <-time.After(survivalWait):
		}
		p.mu.Lock()
	}
	return p.summary
}

// compute computes a new summary and stores it. Concurrent callers of get wait for the same computation.
func (p *survivalCache) compute(v core.View, facts plan.Facts) {
	ctx, stop := context.WithTimeout(context.Background(), survivalTimeout)
	defer stop()
	var predictions []plan.Survival
	var stopObstacles map[ids.Node]reason.Reason
	began := time.Now()
	var summary *control.Promise
	var err error
	defect := p.defects.Contain("forecast of node failures", func() {
		err = RunForecastExclusively(ctx, func(proceed func() bool) {
			predictions = plan.PredictSurvival(v.State, v.Facts, plan.Assumptions{Goes: proceed})
			stopObstacles = predictGroupStopObstacles(v, proceed)
		})
		if err == nil {
			summary = summarizeSurvival(v.State, predictions)
		}
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case defect != nil: // The previous summary could stay outdated forever.
		p.predictions, p.summary, p.stopObstacles = nil, nil, nil
	case err == nil:
		p.state, p.facts, p.plan, p.stopObstacles = v.State, facts, v.Plan, stopObstacles
		p.predictions, p.summary = predictions, summary
		p.computeCount++
	}
	if len(v.State.Groups) > survivalThrottleGroups {
		p.keepUntil = time.Now().Add(survivalThrottleFactor * time.Since(began))
	}
	close(p.pending)
	p.pending = nil
}

// getPredictions returns the predicted effect of losing each node, or nil if get would return nil, as it does
// on a node that is not the leader.
func (p *survivalCache) getPredictions(v core.View) []plan.Survival {
	if p.getSummary(v) == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.predictions
}

// getStopObstacles returns the cached result of predictGroupStopObstacles, or nil if it is for another state or plan
// than those of v. Unlike an outdated summary, an outdated result could make a script take a node down.
func (p *survivalCache) getStopObstacles(v core.View) map[ids.Node]reason.Reason {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !equalIgnoringRenewals(p.state, v.State) || !p.plan.Equivalent(v.Plan) {
		return nil
	}
	return p.stopObstacles
}

// hasSameVerdicts reports whether the passage of time has changed nothing between two plans, including the
// remaining retry delays that a summary may quote.
func hasSameVerdicts(a, b plan.Plan) bool {
	return a.Equivalent(b) && slices.EqualFunc(a.Groups, b.Groups, func(g, h plan.GroupView) bool {
		return slices.EqualFunc(g.Nodes, h.Nodes, func(x, y plan.Verdict) bool { return x.Reason.Get("left") == y.Reason.Get("left") })
	})
}

// withoutAges returns a copy of f without the fields that change merely because time passes. The ages that
// matter are reflected in the plan's verdicts.
func withoutAges(f plan.Facts) plan.Facts {
	f.Settled, f.Uptime, f.Pause, f.SincePause, f.Doings, f.Unserved = 0, 0, 0, 0, nil, nil
	f.Nodes, f.Devices, f.Fences, f.Orders = slices.Clone(f.Nodes), slices.Clone(f.Devices), slices.Clone(f.Fences), nil
	for i := range f.Nodes {
		f.Nodes[i].Age, f.Nodes[i].TickAge, f.Nodes[i].Well = 0, min(f.Nodes[i].TickAge, 0), 0
	}
	f.Reach, f.Ahead, f.Endings, f.Failures = slices.Clone(f.Reach), nil, nil, nil
	for i := range f.Reach {
		f.Reach[i].Since, f.Reach[i].Passing = 0, 0
	}
	for i := range f.Devices {
		f.Devices[i].Age = 0
	}
	for i := range f.Fences {
		x := &f.Fences[i]
		x.SinceProof, x.SinceEnd, x.SinceIntent, x.SinceTick = min(x.SinceProof, 0), min(x.SinceEnd, 0), 0, 0
	}
	return f
}

// equalIgnoringRenewals reports whether two states are the same, apart from lease renewals, in everything that
// the survival summary depends on.
func equalIgnoringRenewals(a, b state.State) bool {
	if a.Revision != b.Revision || !state.Untouched(a.Groups, b.Groups) || !state.Untouched(a.Fences, b.Fences) ||
		len(a.Nodes) != len(b.Nodes) || !reflect.DeepEqual(a.Replicas, b.Replicas) || !reflect.DeepEqual(a.Drain, b.Drain) {
		return false
	}
	for i := range a.Nodes {
		x, y := a.Nodes[i], b.Nodes[i]
		x.LastLeaseTick, x.TickIndex, y.LastLeaseTick, y.TickIndex = 0, 0, 0, 0
		if !reflect.DeepEqual(x, y) {
			return false
		}
	}
	return true
}

// summarizeSurvival builds the survival summary from the predicted effect of losing each node.
func summarizeSurvival(s state.State, list []plan.Survival) *control.Promise {
	out := &control.Promise{Nodes: []control.PromiseNode{}}
	var tolerated, notTolerated, needDevice, caveats []string
	why := ""
	for _, x := range list {
		n := control.PromiseNode{Node: string(x.Node), OK: x.OK}
		if x.OK {
			tolerated = append(tolerated, n.Node)
			if n.BoundS = x.Bound.Seconds(); x.Bound > 0 {
				caveats = append(caveats, fmt.Sprintf("failover from %s relies on its watchdog and takes %.1f s", x.Node, n.BoundS))
			}
			if x.NeedsDevice {
				needDevice = append(needDevice, n.Node)
			}
			if !x.Doubt.IsZero() {
				caveats = append(caveats, x.Doubt.CauseAs("but {group} would fail over to {node}, where clients could not reach it earlier").Text())
			}
		} else {
			r := ReasonText(x.Reason)
			n.Down, n.Reason = ids.Strings(x.Groups), &r
			if notTolerated = append(notTolerated, n.Node); why == "" {
				why = describeOutageCause(x)
			}
		}
		out.Nodes = append(out.Nodes, n)
	}
	switch out.AnyOne = len(notTolerated) == 0 && len(tolerated) > 0; {
	case out.AnyOne && len(tolerated) == len(s.Nodes):
		out.Text = "the loss of any one node"
	case out.AnyOne:
		out.Text = "the loss of any one more node"
	case len(tolerated) == 0 && len(notTolerated) == len(s.Nodes):
		out.Text = "only while no node fails (" + why + ")"
	case len(tolerated) == 0:
		out.Text = "only while no further node fails (" + why + ")"
	default:
		out.Text = fmt.Sprintf("the loss of %s, but not of %s (%s)", strings.Join(tolerated, " or "), strings.Join(notTolerated, " or "), why)
	}
	if len(needDevice) > 0 {
		caveats = slices.Insert(caveats, 0, "unless "+strings.Join(needDevice, " or ")+" fails together with its fence device")
	}
	if len(caveats) > 0 {
		out.Text += " (" + strings.Join(caveats, "; ") + ")"
	}
	return out
}

// maxNamedItems limits how many groups or resources a sentence names.
const maxNamedItems = 3

// describeOutageCause explains why the cluster would not survive the loss of x.Node.
func describeOutageCause(x plan.Survival) string {
	if apart := x.Reason.Get("apart"); apart != "" {
		return fmt.Sprintf("%s, so they have no quorum without %s", apart, x.Node)
	}
	if third := x.Reason.Get("third"); third != "" {
		return "the other node could not take the witness vote: " + third
	}
	if x.Reason.Code == reason.NoQuorum {
		return fmt.Sprintf("only %s of %s voters would remain", x.Reason.Get("reachable"), x.Reason.Get("voters"))
	}
	g := ids.Strings(x.Groups)
	if more := len(g) - maxNamedItems; more > 0 {
		g = append(g[:maxNamedItems:maxNamedItems], fmt.Sprintf("%d more", more))
	}
	why := x.Reason.Text()
	switch x.Reason.Code { // The standard texts for these codes describe a node that is already lost.
	case reason.FenceUnproven:
		why = "fencing of " + string(x.Node) + " could not be confirmed: " + x.Reason.Get("why")
	case reason.WaitsForHandsOff:
		why = string(x.Node) + " would not be fenced: " + x.Reason.Get("why")
	}
	return strings.Join(g, ", ") + " could not fail over: " + why
}
