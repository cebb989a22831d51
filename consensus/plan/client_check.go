package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// ProbeOutcome is what one node has concluded from its probes of a group's service address.
type ProbeOutcome string

// The outcomes of a client check on one node.
const (
	ProbePending     ProbeOutcome = "pending"     // too few probes have been made since the group started
	ProbeReachable   ProbeOutcome = "reachable"   // the service responds
	ProbeUnreachable ProbeOutcome = "unreachable" // the service does not respond, or responds incorrectly
	ProbeUnavailable ProbeOutcome = "unavailable" // the node cannot make the probe, which says nothing about the service
)

// ProbeResult is one node's report on the client check of one group.
type ProbeResult struct {
	Group ids.Group `json:"group"`
	// Run is the value of ProbeRun for which the probes were made.
	Run     uint64       `json:"run"`
	Outcome ProbeOutcome `json:"outcome"`
	// LatestFailed is true if the latest probe failed, whether or not that has changed the outcome.
	LatestFailed bool `json:"latest_failed,omitempty"`
	// Discounted is true if the node kept failing while another node reached the service, and has not reached it
	// since. Its own network is then the likely cause of its failures.
	Discounted bool `json:"discounted,omitempty"`
	// FailedSinceStart is true if probes have been made in this run and all have failed, including those of the grace period,
	// which do not affect Outcome, and affect LatestFailed only after a restart in place. It only serves to report the outage.
	FailedSinceStart bool `json:"failed_since_start,omitempty"`
	// Detection is how long the probes had been failing when the outcome became ProbeUnreachable. It only serves to report the outage.
	Detection time.Duration `json:"detection,omitempty"`
	// Why is the error of the latest probe that did not succeed.
	Why string `json:"why,omitempty"`
}

// ClientCheckFact is a fresh ProbeResult of one node. For is how long the leader has known its outcome.
type ClientCheckFact struct {
	ProbeResult
	Node ids.Node      `json:"node"`
	For  time.Duration `json:"for"`
}

func compareClientChecks(a, b ClientCheckFact) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Node, b.Node))
}

// ProbeRun returns the run for which the nodes probe a group, or 0 if they do not. It is state.State.ClientCheckRun, except that a
// started group whose owner is being fenced has a run of its own. The results of that run move no group.
func ProbeRun(s *state.State, name ids.Group) uint64 {
	g, conf := s.Group(name), s.Config.Group(name)
	if g == nil || conf == nil || conf.ClientCheck == nil {
		return 0
	}
	fence := s.OpenFence(g.Owner.Node, g.Owner.Boot)
	if fence == nil || g.Phase != state.PhaseStarted || g.LapseAt != 0 {
		return s.ClientCheckRun(name)
	}
	return max(fence.ID, s.Revision)
}

// ClientCheckResults returns the results that apply to the current run of a group.
func (f Facts) ClientCheckResults(s *state.State, name ids.Group) []ClientCheckFact {
	run := s.ClientCheckRun(name)
	if run == 0 {
		return nil
	}
	var out []ClientCheckFact
	for i := range f.ClientChecks {
		if x := &f.ClientChecks[i]; x.Group == name && x.Run == run && x.Node != s.Group(name).Owner.Node {
			out = append(out, *x)
		}
	}
	return out
}

// ClientCheckMoveLimit returns how often the client check may move a group before its state.ClientFailures expire.
// Trying every other node takes one move less. The spare move lets the group return to a working node that was down
// for a while.
func ClientCheckMoveLimit(g *state.GroupConfig) int { return len(g.Nodes) }

// clientTally is the result of counting the nodes' reports on one running group.
type clientTally struct {
	// probers is the number of nodes whose opinion counts, including those that have not reported one.
	probers int
	// failing and reaching divide the probers that have an opinion. discounted and unable hold the nodes whose
	// opinion does not count.
	failing, reaching, discounted, unable []ClientCheckFact
	// unreachable is true if the failing nodes are enough to blame the owner. If they are not, doubt says why.
	unreachable bool
	doubt       string
	// left is how long the failures must still last before the group moves.
	left time.Duration
}

// tallyClientCheck counts the reports on a group. The tally is empty unless the owner considers the group healthy,
// because the group's failure policy decides the response to a fault that the owner has noticed.
func tallyClientCheck(s *state.State, f Facts, v nodeViews, g *state.Group) (t clientTally) {
	results := f.ClientCheckResults(s, g.Name)
	if d := f.activity(g); len(results) == 0 || d != nil && !d.Tolerated {
		return t
	}
	possible := 0 // the nodes that could be probers if all were up
	for i := range v {
		n := v[i].node
		if n.Name == g.Owner.Node || n.Role == state.ReplicaOnly {
			continue
		}
		var x ClientCheckFact
		if at := slices.IndexFunc(results, func(r ClientCheckFact) bool { return r.Node == n.Name }); at >= 0 {
			x = results[at]
		}
		abstains := x.Discounted || x.Outcome == ProbeUnavailable
		if n.Role != state.Member && abstains {
			continue // A witness is often on a network from which the service cannot be reached.
		}
		possible++
		switch {
		case v[i].state() != state.NodeOnline:
		case x.Outcome == ProbeUnavailable:
			t.unable = append(t.unable, x)
		case x.Discounted:
			t.discounted = append(t.discounted, x)
		case x.Outcome == ProbeUnreachable:
			t.probers, t.failing = t.probers+1, append(t.failing, x)
		case x.Outcome == ProbeReachable:
			t.probers, t.reaching = t.probers+1, append(t.reaching, x)
		default:
			t.probers++
		}
	}
	needed := max(2, t.probers/2+1)
	switch {
	case possible > 1 && len(t.failing) >= needed:
	case possible > 1 || len(t.failing) == 0:
		t.doubt = "the other nodes do not confirm the failure"
		return t
	case !reachesAllPingNodes(s, f, t.failing[0].Node):
		t.doubt = "no other node can confirm the failure, and no ping node shows that the network of " + string(t.failing[0].Node) + " works"
		return t
	default:
		needed = 1
	}
	t.unreachable, t.left = true, max(0, clientCheckConfirmation(s)-min(f.Settled, failureDuration(t.failing, needed)))
	return t
}

// clientCheckConfirmation returns how long a leader must have seen the failures before it acts on them. In that time it
// receives the owner's next lease renewal, which reports a failed local health check.
func clientCheckConfirmation(s *state.State) time.Duration { return 2 * timingOf(*s).Renew }

// failureDuration returns how long at least the given number of nodes have been failing. A node whose latest probe
// succeeded has not been failing at all.
func failureDuration(failing []ClientCheckFact, count int) time.Duration {
	ages := make([]time.Duration, len(failing))
	for i, x := range failing {
		if x.LatestFailed {
			ages[i] = x.For
		}
	}
	slices.Sort(ages)
	return ages[len(ages)-count]
}

// reachesAllPingNodes reports whether ping nodes are configured and all of them respond to node n.
func reachesAllPingNodes(s *state.State, f Facts, n ids.Node) bool {
	i := slices.IndexFunc(f.Reach, func(r ReachFact) bool { return r.Node == n })
	if i < 0 {
		return false
	}
	x := f.Reach[i].connectivityForNICs(s.Config.Connectivity, nil, false)
	return x.pingsKnown && x.reached == len(s.Config.Connectivity.Targets)
}

// probeFailureReason returns a reason with the given code about the nodes that cannot reach group g.
func probeFailureReason(code reason.Code, g *state.Group, failing []ClientCheckFact, kv ...string) reason.Reason {
	var nodes []ids.Node
	why := ""
	for _, x := range failing {
		nodes, why = append(nodes, x.Node), cmp.Or(why, x.Why)
	}
	return reason.New(code, append([]string{"group", string(g.Name), "node", string(g.Owner.Node),
		"probers", state.JoinNodes(nodes), "why", cmp.Or(why, "the probes fail")}, kv...)...)
}

// clientCheckReason is like probeFailureReason, but also says whether the grace period was part of the outage.
func (p *placement) clientCheckReason(code reason.Code, failing []ClientCheckFact, kv ...string) reason.Reason {
	if !slices.ContainsFunc(failing, func(x ClientCheckFact) bool { return !x.FailedSinceStart }) {
		kv = append(kv, "grace", p.conf.ClientCheck.Grace.String())
	}
	if d := shortestDetection(failing); d > 0 && code == reason.ClientCheckFailed {
		kv = append(kv, "detection", d.Truncate(100*time.Millisecond).String())
	}
	return probeFailureReason(code, p.group, failing, kv...)
}

// shortestDetection returns the least Detection of the nodes that count the group as unreachable, or 0 if there are none.
func shortestDetection(results []ClientCheckFact) time.Duration {
	var times []time.Duration
	for _, x := range results {
		if x.Outcome == ProbeUnreachable {
			times = append(times, x.Detection)
		}
	}
	if len(times) == 0 {
		return 0
	}
	return slices.Min(times)
}

// The ranks of a node with respect to the client check, from best to worst. An owner that clients cannot reach
// ranks before the nodes on which they could not reach the group either, so that the group stays.
const (
	neverUnreachable = iota
	unreachableLongAgo
	unreachableNow
	unreachableRecently
)

func (p *placement) clientCheckRank(n ids.Node) int {
	switch x := p.group.ClientFailures.On(n); {
	case p.clients.unreachable && n == p.group.Owner.Node:
		return unreachableNow
	case x == nil:
		return neverUnreachable
	case x.Expired:
		return unreachableLongAgo
	}
	return unreachableRecently
}

// ranksByClientCheckFirst reports whether the client check takes precedence over the other criteria for a node. It does
// not after a failure of the owner, when the most current replica matters more.
func (p *placement) ranksByClientCheckFirst() bool {
	return !p.usesScores() || p.group.Why.Code == reason.ClientCheckFailed || p.group.Why.Code == reason.ReplacementFailed
}

// moveTarget returns the node to which an operator has moved the group, unless clients cannot reach the group there or it lacks a
// resource there.
func (p *placement) moveTarget() ids.Node {
	if (p.clients.unreachable || !p.missingResource.IsZero()) && p.group.MoveTo == p.group.Owner.Node {
		return ""
	}
	return p.group.MoveTo
}

// mayMoveForClients reports whether the best node is one that the client check has yet to try, and the limit on moves
// allows that.
func (p *placement) mayMoveForClients() bool {
	return !p.best.IsZero() && p.clientCheckRank(p.best.Node) < unreachableNow && p.group.ClientFailures.Moves < ClientCheckMoveLimit(p.conf)
}

// clientCheckReleaseReason returns the reason to move the group to its best node because clients cannot reach it, or
// the zero Reason.
func (p *placement) clientCheckReleaseReason() reason.Reason {
	if !p.clients.unreachable || p.clients.left > 0 || !p.mayMoveForClients() {
		return reason.Reason{}
	}
	return p.clientCheckReason(reason.ClientCheckFailed, p.clients.failing)
}

// clientCheckStatus returns the reason for a group that keeps running although clients cannot reach it, or the zero
// Reason.
func (p *placement) clientCheckStatus(s *state.State, f Facts) reason.Reason {
	if !p.clients.unreachable || !p.releaseReason.IsZero() {
		return reason.Reason{}
	}
	blocked := func(because string) reason.Reason {
		return p.clientCheckReason(reason.ClientCheckBlocked, p.clients.failing, "because", because)
	}
	untried := slices.DeleteFunc(slices.Clone(p.verdicts), func(x Verdict) bool { return p.clientCheckRank(x.Node) >= unreachableNow })
	moves := p.group.ClientFailures.Moves
	switch unmanaged := unmanagedOrMaintenanceReason(*s, f, p.group); {
	case !unmanaged.IsZero():
		return blocked(unmanaged.Text())
	case len(p.conf.Nodes) == 1:
		return blocked("its list of nodes has no other node")
	case len(untried) == 0 || moves >= ClientCheckMoveLimit(p.conf):
		return p.clientCheckReason(reason.ClientCheckExhausted, p.clients.failing, "moves", strconv.Itoa(moves))
	case !p.mayMoveForClients():
		return blocked(describeExclusions(untried))
	case !p.waitReason.IsZero():
		return blocked(p.waitReason.Text())
	}
	why := p.clientCheckReason(reason.ClientCheckFailed, p.clients.failing)
	return reason.New(reason.ReachDamped, "why", why.Text(), "left", formatDuration(p.clients.left))
}

// clientFailureReason describes an earlier failure of the client check on node n. It returns the zero Reason if there
// was none, or if the group is on that node again.
func clientFailureReason(g *state.Group, n ids.Node) reason.Reason {
	x := g.ClientFailures.On(n)
	if x == nil || n == g.Owner.Node {
		return reason.Reason{}
	}
	return reason.New(reason.ClientCheckFailedHere, "group", string(g.Name), "node", string(n), "why", x.Why)
}

// unmetClientCheckCondition returns the condition for a failback to a node on which clients could not reach the group,
// or "" if the best node is not such a node.
func (p *placement) unmetClientCheckCondition() string {
	if p.group.ClientFailures.On(p.best.Node) == nil {
		return ""
	}
	return "you have made it reachable there and run: picket group cleanup " + string(p.group.Name)
}

// clientCheckExpiryOps returns an Expire for each group whose client check failures are followed by a long period in
// which most probers reached it.
func clientCheckExpiryOps(placements []placement) (ops []Op) {
	for i := range placements {
		p := &placements[i]
		record, t := &p.group.ClientFailures, &p.clients
		if record.Entry == 0 || len(t.reaching) <= len(t.failing) || !p.releaseReason.IsZero() {
			continue
		}
		onlyPreventsFailback := record.Moves == 0 && p.conf.MovesBack() && record.On(p.group.Owner.Node) == nil
		if !onlyPreventsFailback && slices.ContainsFunc(t.reaching, func(x ClientCheckFact) bool { return x.For >= state.ClientFailureRetention }) {
			ops = append(ops, Op{fmt.Sprintf("expire/%d", record.Entry), state.Expire{Entry: record.Entry, Group: p.group.Name}})
		}
	}
	return ops
}

// isProberLinkAtFault reports whether a prober's own link to the client network is dead while the owner's works, or has returned too
// recently for the result to have changed.
func (p *placement) isProberLinkAtFault(s *state.State, f Facts, x ClientCheckFact) bool {
	nics, check := addressInterfaces(p.conf), p.conf.ClientCheck
	own := f.connectivityOf(s, p.conf, x.Node, nics)
	deficit := own.deficitAgainst(f.connectivityOf(s, p.conf, p.group.Owner.Node, nics))
	catchUp := time.Duration(check.Rise)*check.Interval + check.Timeout
	return deficit == carrierDeficit || deficit == heartbeatDeficit || len(own.heard) > 0 && own.fact.Passing < min(x.For, catchUp)
}

// clientCheckConditions reports the groups that some or all nodes cannot reach, the nodes that cannot make a probe, and
// earlier failures.
func clientCheckConditions(s *state.State, f Facts, placements []placement) (out []Condition) {
	for i := range placements {
		p := &placements[i]
		add := func(r reason.Reason) {
			if !r.IsZero() && r.Code != reason.ReachDamped {
				out = append(out, Condition{string(p.group.Name), r})
			}
		}
		t := &p.clients
		isExplained := func(x ClientCheckFact) bool { return p.isProberLinkAtFault(s, f, x) } // The link has its own condition.
		failing := slices.DeleteFunc(slices.Concat(t.failing, t.discounted), isExplained)
		unable := slices.DeleteFunc(slices.Clone(t.unable), isExplained)
		if len(failing) > 0 && !t.unreachable {
			add(p.clientCheckReason(reason.ClientCheckUnconfirmed, failing, "because", t.doubt))
		}
		if len(unable) > 0 {
			add(p.clientCheckReason(reason.ClientCheckUnavailable, unable))
		}
		add(p.clientCheckStatus(s, f))
		for _, x := range p.group.ClientFailures.Nodes {
			add(clientFailureReason(p.group, x.Node))
		}
	}
	return out
}
