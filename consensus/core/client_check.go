package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// clientCheckInterval is how often a node repeats its report on client checks, and clientCheckMinGap is the
	// shortest time between two reports. A report that is older than clientCheckMaxAge is ignored.
	clientCheckInterval = 2 * time.Second
	clientCheckMinGap   = 100 * time.Millisecond
	clientCheckMaxAge   = 5 * clientCheckInterval / 2
)

// ClientCheckMessage carries a node's results for all groups that it probes. Seq increases with each message of a
// process, so that a message that was overtaken by a newer one can be dropped.
type ClientCheckMessage struct {
	Inc     ids.Incarnation    `json:"inc"`
	Seq     uint64             `json:"seq"`
	Results []plan.ProbeResult `json:"results"`
}

// isWithinLimits reports whether a message from another node respects the size limits and has only known outcomes.
func (m ClientCheckMessage) isWithinLimits() bool {
	outcomes := []plan.ProbeOutcome{plan.ProbePending, plan.ProbeReachable, plan.ProbeUnreachable, plan.ProbeUnavailable}
	return len(m.Results) <= state.MaxClientChecks &&
		!slices.ContainsFunc(m.Results, func(r plan.ProbeResult) bool {
			return len(r.Why) > state.MaxReason || !slices.Contains(outcomes, r.Outcome)
		})
}

// clientCheckReport is the newest ClientCheckMessage of a node.
type clientCheckReport struct {
	ClientCheckMessage
	receivedAt time.Duration
	since      []time.Duration // for each result, when this process learned of its outcome
}

// clientChecks probes the service addresses of the groups that other nodes own, and holds the results of all nodes.
//
// A node sends its results to every other node. The leader decides on them, the owner takes a failure as a reason to
// run its own health checks, and another prober learns whether its failures are its own fault.
type clientChecks struct {
	*shared
	owner              *owner
	revision           uint64          // of the configuration from which probes was made
	probes             []*serviceProbe // sorted by group
	latest             map[ids.Node]clientCheckReport
	sentAt, nextSendAt time.Duration
}

// noteChange makes the next report due as soon as possible.
func (c *clientChecks) noteChange() { c.nextSendAt = min(c.nextSendAt, c.sentAt+clientCheckMinGap) }

// step starts the probes and sends the report that are due. A node probes only while its process is announced,
// because its state may be outdated before that.
func (c *clientChecks) step() {
	if len(c.probes) == 0 || c.inc.Gen == 0 || c.stage >= lifeLeaving || c.st.IsReplicaOnly(c.opt.Self) {
		return
	}
	c.startDueProbes()
	if !slices.ContainsFunc(c.probes, func(p *serviceProbe) bool { return p.run != 0 }) || !c.reachedOrWakeAt(c.nextSendAt) {
		return
	}
	c.sentAt, c.nextSendAt = c.now, c.now+clientCheckInterval
	c.wakeAt(c.nextSendAt)
	m := ClientCheckMessage{Inc: c.inc, Seq: c.nextID(), Results: c.localResults()}
	c.store(m)
	for i := range c.st.Nodes {
		if n := c.st.Nodes[i].Name; n != c.opt.Self {
			c.emit(Send{n, Message{ClientCheck: &m}})
		}
	}
}

// localResults returns this node's results. Only the first maxErrorTexts errors keep their text.
func (c *clientChecks) localResults() (out []plan.ProbeResult) {
	texts := 0
	for _, p := range c.probes {
		if p.run == 0 {
			continue
		}
		r := p.result()
		if r.Why != "" {
			if texts++; texts > maxErrorTexts {
				r.Why = ""
			}
		}
		out = append(out, r)
	}
	return out
}

// handleReport stores the results of another node, and compares them with this node's own.
func (c *clientChecks) handleReport(from ids.Node, m ClientCheckMessage) {
	was := c.latest[from]
	if m.Inc != c.st.Node(from).Up || !m.isWithinLimits() || was.Inc == m.Inc && m.Seq <= was.Seq {
		return
	}
	c.store(m)
	for _, r := range m.Results {
		if c.st.ClientCheckRun(r.Group) == 0 {
			continue // Even a working prober may fail to reach a node that is being fenced.
		}
		if i := slices.IndexFunc(c.probes, func(p *serviceProbe) bool { return p.group == r.Group }); i >= 0 {
			c.probes[i].compare(r)
		}
	}
}

// store replaces a node's report. If the node has begun to fail for a group that runs here, the group's health
// checks are run now, so that a crashed service is handled by its failure policy and not by the client check.
func (c *clientChecks) store(m ClientCheckMessage) {
	was := c.latest[m.Inc.Node]
	if was.Inc != m.Inc || c.now-was.receivedAt > clientCheckMaxAge {
		was = clientCheckReport{}
	}
	next := clientCheckReport{ClientCheckMessage: m, receivedAt: c.now, since: slices.Repeat([]time.Duration{c.now}, len(m.Results))}
	for i, r := range m.Results {
		var old plan.ProbeResult
		if at := slices.IndexFunc(was.Results, func(o plan.ProbeResult) bool { return o.Group == r.Group && o.Run == r.Run }); at >= 0 {
			if old = was.Results[at]; old.Outcome == r.Outcome && (r.Outcome != plan.ProbeUnreachable || old.LatestFailed) {
				next.since[i] = was.since[at]
			}
		}
		if r.LatestFailed && (!old.LatestFailed || old.Outcome != r.Outcome) {
			c.owner.checkHealthNow(r.Group)
		}
		if old.Why = r.Why; old != r {
			c.requestReplan()
		}
	}
	c.latest[m.Inc.Node] = next
}

// facts returns the results of the nodes' current processes that are still fresh.
func (c *clientChecks) facts() (out []plan.ClientCheckFact) {
	for i := range c.st.Nodes {
		n := &c.st.Nodes[i]
		r, ok := c.latest[n.Name]
		if !ok || r.Inc != n.Up || c.exceededOrWake(r.receivedAt, clientCheckMaxAge) {
			continue
		}
		for j, x := range r.Results {
			out = append(out, plan.ClientCheckFact{ProbeResult: x, Node: n.Name, For: c.now - r.since[j]})
		}
	}
	return out
}

// discountProcessPause keeps the time in which this process did not run from confirming a failure. The reports keep
// their true age.
func (c *clientChecks) discountProcessPause(pause time.Duration, shift func(time.Duration) time.Duration) {
	c.discardDelayedProbes(pause)
	for _, r := range c.latest {
		for i := range r.since {
			r.since[i] = shift(r.since[i])
		}
	}
}

func (c *clientChecks) prune(a liveKeys) { retainKeys(c.latest, a.nodes) }
