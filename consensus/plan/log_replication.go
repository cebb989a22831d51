package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// IsReplicating reports whether the log reaches the node and is stored there, as far as the leader can tell: whoever
// does not store entries counts for no majority and can be given nothing.
func (f NodeFact) IsReplicating(t state.Timing) bool { return f.Mute < t.Dead && !f.isLogStalled(t) }

// isLogStalled: it lacks entries, and has stored none for as long as a silent node is waited for.
func (f NodeFact) isLogStalled(t state.Timing) bool { return f.Lag >= t.Dead && f.Still >= t.Dead }

// AtSteadyState are the facts once what is only a matter of waiting is over: a node that stores the log has all of it,
// another one never will.
func (f Facts) AtSteadyState(s state.State) Facts {
	t := timingOf(s)
	f.Nodes = slices.Clone(f.Nodes)
	for i := range f.Nodes {
		x := &f.Nodes[i]
		unreachable, stalled := x.Mute >= t.Dead, x.isLogStalled(t)
		x.Lag, x.Still, x.Mute = 0, 0, 0
		if x.Ever && !x.Silent {
			x.Age = 0
		}
		if stalled {
			x.Lag, x.Still = maxAge, maxAge
		}
		if unreachable {
			x.Mute = maxAge
		}
	}
	return f
}

// logProblem says why a node may be given no group for what it has of the log, or nothing. A lag of the last moment is
// none.
func (x *nodeView) logProblem(t state.Timing) reason.Reason {
	n := string(x.node.Name)
	switch f := x.fact; {
	case x.self:
		return reason.Reason{}
	case f.Mute >= t.Dead:
		return reason.New(reason.LogUnreached, "node", n)
	case f.isLogStalled(t):
		return reason.New(reason.LogStands, "node", n, "age", formatDuration(f.Lag))
	case f.Lag >= t.Dead:
		return reason.New(reason.LogBehind, "node", n, "age", formatDuration(f.Lag))
	}
	return reason.Reason{}
}

// logExclusion says that a node cannot be given a group for what it has of the log. Of what it owns it is never a reason: an
// owner that does not get its ticks is lost by rule 20, and any other one is well.
func (v nodeViews) logExclusion(s state.State, g *state.Group, n ids.Node) reason.Reason {
	if g.Epoch != 0 && g.Owner.Node == n {
		return reason.Reason{}
	}
	return v.get(n).logProblem(timingOf(s))
}

// chooseLastResort takes, for a group that nobody else may own, a node whose disk is nearly full, or one that is behind in the
// log and stores it: it will have read of its grant in time. One that is behind by more than a lease could hold none.
// Where there is none either, a quarantined node serves: it may die again, and nobody serves without it. After a
// pause comes one on which the group failed too often: what made it fail may be over. Even a node that was found
// to lack something is tried then, since only a start shows for sure.
func (p *placement) chooseLastResort(s state.State, f Facts, v nodeViews, otherExclusion func(ids.Node) reason.Reason) {
	if p.group.Epoch != 0 || !p.best.IsZero() {
		return
	}
	for i, verdict := range p.verdicts {
		x := v.get(verdict.Node)
		if verdict.Reason.Code == reason.NoRoom || verdict.Reason.Code == reason.LogBehind && x.fact.Lag < timingOf(s).Lease/2 {
			p.best, p.verdicts[i].Is = x.node.Up, "chosen"
			return
		}
	}
	for i, verdict := range p.verdicts {
		if verdict.Reason.Code == reason.NodeQuarantined && s.FormatEnabled(8) {
			p.best, p.verdicts[i].Is = v.get(verdict.Node).node.Up, "chosen"
			return
		}
	}
	mayRetry := s.FormatEnabled(8) && f.retryDelay(p.group) == 0
	for i, verdict := range p.verdicts {
		if !mayRetry || verdict.Reason.Code != reason.FailedOften {
			continue
		}
		if x, excluded := v.get(verdict.Node), otherExclusion(verdict.Node); x.groupLimitExclusion(p.group).IsZero() && (excluded.IsZero() || excluded.Code == reason.CannotStartThere) {
			p.best, p.verdicts[i].Is = x.node.Up, "chosen"
			return
		}
	}
	for i, verdict := range p.verdicts {
		if verdict.Reason.Code == reason.CannotStartThere {
			p.best, p.verdicts[i].Is = v.get(verdict.Node).node.Up, "chosen"
			return
		}
	}
}

// unconfirmedNodeReason says that the node which would get a group has yet to show that it is there and stores the log. One that has
// missed two heartbeats may have just died, as the leader before this one has: nothing is given to it, and no group
// that runs leaves for it, until it is heard or called lost. And where nothing was written for a while, a disk that
// hangs is not known from one that has nothing to do. It takes one heartbeat; the leader writes something where it
// must.
func (p *placement) unconfirmedNodeReason(s state.State, v nodeViews) reason.Reason {
	x, t := v.get(p.best.Node), timingOf(s)
	switch {
	case x.self || (p.group.Epoch != 0 && p.group.Owner == p.best):
		return reason.Reason{}
	case x.fact.Age > 2*t.Interval:
	case p.group.Epoch != 0 || x.fact.Lag >= t.Dead || x.fact.Still < t.Lease:
		return reason.Reason{}
	}
	return reason.New(reason.WaitsForLog, "node", string(p.best.Node))
}

// logWarningFactor is how many times as long as it takes to exclude a node its log must stand still before an operator hears
// of it: a machine that is busy for a moment is no news.
const logWarningFactor = 3

// logConditions names the nodes that are heard and do not store the log.
func logConditions(s state.State, v nodeViews) []Condition {
	var out []Condition
	t := timingOf(s)
	t.Dead *= logWarningFactor
	for i := range v {
		x := &v[i]
		if r := x.logProblem(t); x.state() == "online" && (r.Code == reason.LogUnreached || r.Code == reason.LogStands) {
			out = append(out, Condition{string(x.node.Name), r})
		}
	}
	return out
}
