package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
)

// ProbeService is an action that asks for one probe of a group's service address, limited to Check.Timeout. One
// ServiceProbed with the same Token answers it. Without an answer, this node has no opinion on the group.
type ProbeService struct {
	Token uint64
	Group ids.Group
	Check state.ClientCheck
}

// ServiceProbed is an event that delivers the result of a ProbeService. Err is "" if the probe succeeded. Local is true
// if this node could not make the probe, so that Err says nothing about the service. OwnAddress is true if the reason is that
// the probed address is on this node.
type ServiceProbed struct {
	Token      uint64
	Err        string
	Local      bool
	OwnAddress bool
}

func (ProbeService) action() {}
func (ServiceProbed) event() {}

const (
	// probeSlack is how late the answer to a probe may be. After that, the node's earlier results are outdated.
	probeSlack = time.Second
	// maxContradictions is how often a failing node may hear that another node reaches the service before it is
	// discounted. Once is not enough, because the other node's report may predate the fault.
	maxContradictions = 2
)

// serviceProbe holds this node's probes of one group. It lasts as long as the group probes the same address.
type serviceProbe struct {
	group ids.Group
	conf  state.ClientCheck
	// contradictions counts this node's failures, since its last success, that followed a success of another node.
	contradictions int
	probeRun
	// previous is the latest run that has ended.
	previous probeRun
}

// probeRun is the part of a serviceProbe that is discarded when the group starts again.
type probeRun struct {
	run                 uint64 // see plan.ProbeRun; 0 while this node does not probe the group
	owner               ids.Node
	startedAt           uint64 // state.Group.StartedAt
	isInPlace           bool   // the previous run had the same owner
	token               uint64 // of the probe in progress, or 0
	sentAt, nextAt      time.Duration
	graceUntil          time.Duration
	failingSince        time.Duration // when the first of the consecutive failed probes began
	detection           time.Duration // see plan.ProbeResult
	outcome             plan.ProbeOutcome
	successes, failures int // consecutive probes with the same result
	why                 string
	mayHaveServed       bool // a probe has succeeded, or could not be made
	otherSucceeded      bool // since this node's latest failure, another node has reported a success
}

// begin discards the results of earlier runs. The first probe is due at once.
//
// A group that stays on its node gets a new grace period only if it has been started again, and clients could reach it before. Restarts
// or new configurations could otherwise hide an outage forever.
func (p *serviceProbe) begin(run uint64, g *state.Group, now time.Duration) {
	if p.run != 0 {
		p.previous = p.probeRun
	}
	was := &p.previous
	p.probeRun = probeRun{run: run, owner: g.Owner.Node, startedAt: g.StartedAt, isInPlace: was.owner == g.Owner.Node,
		nextAt: now, graceUntil: now + p.conf.Grace, outcome: plan.ProbePending}
	if p.isInPlace && (was.startedAt == g.StartedAt || was.outcome == plan.ProbeUnreachable || !was.mayHaveServed && was.why != "") {
		p.graceUntil = was.graceUntil
	}
	if p.contradictions < maxContradictions {
		p.contradictions = 0
	}
}

// record counts the result of the probe in progress.
func (p *serviceProbe) record(e ServiceProbed, now time.Duration) {
	p.token, p.mayHaveServed = 0, p.mayHaveServed || e.Err == "" || e.Local
	switch {
	case e.Err == "":
		p.successes, p.failures, p.graceUntil, p.contradictions, p.otherSucceeded = p.successes+1, 0, 0, 0, false
		if p.outcome != plan.ProbeUnreachable || p.successes >= p.conf.Rise {
			p.outcome, p.why = plan.ProbeReachable, ""
		}
	case p.sentAt < p.graceUntil:
		p.why = display.Truncate(e.Err, maxErrorLen)
	case e.Local:
		p.successes, p.failures, p.outcome, p.why = 0, 0, plan.ProbeUnavailable, display.Truncate(e.Err, maxErrorLen)
	default:
		if p.failures == 0 {
			p.failingSince = p.sentAt
		}
		p.successes, p.failures, p.why = 0, p.failures+1, display.Truncate(e.Err, maxErrorLen)
		if p.failures == 1 || p.outcome != plan.ProbeUnreachable { // The leader's count of the outcome's age begins now.
			p.detection = now - p.failingSince
		}
		if p.failures >= p.conf.Fall {
			p.outcome = plan.ProbeUnreachable
		}
		if p.otherSucceeded {
			p.contradictions, p.otherSucceeded = p.contradictions+1, false
		}
	}
}

// compare takes note of another node's result for the same group. A success means nothing until that node has had the
// time to begin a probe after this node's first failure, and to see it time out.
func (p *serviceProbe) compare(other plan.ProbeResult) {
	if p.sentAt-p.failingSince < p.conf.Interval+p.conf.Timeout {
		return
	}
	if other.Run == p.run && other.Outcome == plan.ProbeReachable && !other.LatestFailed && p.failures >= p.conf.Fall {
		p.otherSucceeded = true
	}
}

func (p *serviceProbe) result() plan.ProbeResult {
	r := plan.ProbeResult{
		Group:            p.group,
		Run:              p.run,
		Outcome:          p.outcome,
		LatestFailed:     p.failures > 0 || p.isInPlace && p.why != "" && !p.mayHaveServed,
		Discounted:       p.contradictions >= maxContradictions,
		FailedSinceStart: p.why != "" && !p.mayHaveServed,
		Why:              p.why,
	}
	if r.Outcome == plan.ProbeUnreachable && r.LatestFailed {
		r.Detection = p.detection
	}
	return r
}

// syncProbes adapts the probes to the state after it has changed.
func (c *clientChecks) syncProbes() {
	was := c.probes
	if c.revision != c.st.Revision {
		c.revision, c.probes = c.st.Revision, nil
		for i := range c.st.Config.Groups {
			g := &c.st.Config.Groups[i]
			if g.ClientCheck == nil {
				continue
			}
			p := &serviceProbe{group: g.Name, conf: *g.ClientCheck}
			if at := slices.IndexFunc(was, func(o *serviceProbe) bool { return o.group == g.Name }); at >= 0 && was[at].conf.SameProbe(&p.conf) {
				p.contradictions, p.previous = was[at].contradictions, was[at].previous
				if was[at].run != 0 {
					p.previous = was[at].probeRun
				}
			}
			c.probes = append(c.probes, p)
		}
	}
	for _, p := range c.probes {
		g, run := c.st.Group(p.group), plan.ProbeRun(&c.st, p.group)
		if g.Owner.Node == c.opt.Self {
			run = 0
		}
		if run != p.run {
			p.begin(run, g, c.now)
		}
		if g.Stopped || g.Epoch != 0 && g.Owner.Node != p.previous.owner {
			p.previous = probeRun{}
		}
	}
}

// startDueProbes starts the probes that are due, and gives up on those whose answer is overdue.
func (c *clientChecks) startDueProbes() {
	for _, p := range c.probes {
		if p.token != 0 && c.elapsedOrWake(p.sentAt, p.conf.Timeout+probeSlack) {
			p.token, p.outcome, p.successes, p.failures, p.why = 0, plan.ProbePending, 0, 0, ""
			c.noteChange()
		}
		if p.run != 0 && p.token == 0 && c.reachedOrWakeAt(p.nextAt) {
			p.token, p.sentAt, p.nextAt = c.nextID(), c.now, c.now+p.conf.Interval
			c.wakeAt(p.nextAt, c.now+p.conf.Timeout+probeSlack)
			c.emit(ProbeService{Token: p.token, Group: p.group, Check: p.conf})
		}
	}
}

// handleProbed records the result of a probe, unless the probe belongs to an earlier run or was given up.
func (c *clientChecks) handleProbed(e ServiceProbed) {
	i := slices.IndexFunc(c.probes, func(p *serviceProbe) bool { return p.token == e.Token })
	if i < 0 || e.Token == 0 {
		return
	}
	p := c.probes[i]
	was := p.result()
	p.record(e, c.now)
	now := p.result()
	if was.Why = now.Why; was != now { // An error text may contain a port number that differs each time.
		c.noteChange()
	}
}

// discardDelayedProbes forgets what this node knew before a pause of its process that is long enough to have made a
// probe time out, or to have hidden a recovery.
func (c *clientChecks) discardDelayedProbes(pause time.Duration) {
	for _, p := range c.probes {
		if pause < p.conf.Timeout/2 {
			continue
		}
		if p.token, p.failures = 0, 0; p.outcome == plan.ProbeUnreachable {
			c.noteChange()
		}
	}
}
