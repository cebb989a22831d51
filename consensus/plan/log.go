package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// IsReplicating reports whether the log reaches the node and is stored there, as far as the leader can tell: whoever
// does not store entries counts for no majority and can be given nothing.
func (f NodeFact) IsReplicating(t state.Timing) bool { return f.Mute < t.Dead && !f.stands(t) }

// stands: it lacks entries, and has stored none for as long as a silent node is waited for.
func (f NodeFact) stands(t state.Timing) bool { return f.Lag >= t.Dead && f.Still >= t.Dead }

// AtSteadyState are the facts once what is only a matter of waiting is over: a node that stores the log has all of it,
// another one never will.
func (f Facts) AtSteadyState(s state.State) Facts {
	t := timing(s)
	f.Nodes = slices.Clone(f.Nodes)
	for i := range f.Nodes {
		x := &f.Nodes[i]
		mute, stands := x.Mute >= t.Dead, x.stands(t)
		x.Lag, x.Still, x.Mute = 0, 0, 0
		if x.Ever && !x.Silent {
			x.Age = 0
		}
		if stands {
			x.Lag, x.Still = maxAge, maxAge
		}
		if mute {
			x.Mute = maxAge
		}
	}
	return f
}

// logWhy says why a node may be given no group for what it has of the log, or nothing. A lag of the last moment is
// none.
func (x *nodeView) logWhy(t state.Timing) reason.Reason {
	n := string(x.node.Name)
	switch f := x.fact; {
	case x.self:
		return reason.Reason{}
	case f.Mute >= t.Dead:
		return reason.New(reason.LogUnreached, "node", n)
	case f.stands(t):
		return reason.New(reason.LogStands, "node", n, "age", dur(f.Lag))
	case f.Lag >= t.Dead:
		return reason.New(reason.LogBehind, "node", n, "age", dur(f.Lag))
	}
	return reason.Reason{}
}

// late says that a node cannot be given a group for what it has of the log. Of what it owns it is never a reason: an
// owner that does not get its ticks is lost by rule 20, and any other one is well.
func (v nodeViews) late(s state.State, g *state.Group, n ids.Node) reason.Reason {
	if g.Epoch != 0 && g.Owner.Node == n {
		return reason.Reason{}
	}
	return v.get(n).logWhy(timing(s))
}

// lastResort takes, for a group that nobody else may own, a node whose disk is nearly full, or one that is behind in the
// log and stores it: it will have read of its grant in time. One that is behind by more than a lease could hold none.
// Where there is none either, a quarantined node serves: it may die again, and nobody serves without it. After a
// pause comes one on which the group failed too often: what made it fail may be over. Even a node that was found
// to lack something is tried then, since only a start shows for sure.
func (p *placement) lastResort(s state.State, f Facts, v nodeViews, besides func(ids.Node) reason.Reason) {
	if p.group.Epoch != 0 || !p.best.IsZero() {
		return
	}
	for i, ver := range p.nodes {
		x := v.get(ver.Node)
		if ver.Reason.Code == reason.NoRoom || ver.Reason.Code == reason.LogBehind && x.fact.Lag < timing(s).Lease/2 {
			p.best, p.nodes[i].Is = x.node.Up, "chosen"
			return
		}
	}
	for i, ver := range p.nodes {
		if ver.Reason.Code == reason.NodeQuarantined && s.FormatEnabled(8) {
			p.best, p.nodes[i].Is = v.get(ver.Node).node.Up, "chosen"
			return
		}
	}
	rested := s.FormatEnabled(8) && f.respite(p.group) == 0
	for i, ver := range p.nodes {
		if !rested || ver.Reason.Code != reason.FailedOften {
			continue
		}
		if x, no := v.get(ver.Node), besides(ver.Node); x.full(p.group).IsZero() && (no.IsZero() || no.Code == reason.CannotStartThere) {
			p.best, p.nodes[i].Is = x.node.Up, "chosen"
			return
		}
	}
	for i, ver := range p.nodes {
		if ver.Reason.Code == reason.CannotStartThere {
			p.best, p.nodes[i].Is = v.get(ver.Node).node.Up, "chosen"
			return
		}
	}
}

// untried says that the node which would get a group has yet to show that it is there and stores the log. One that has
// missed two heartbeats may have just died, as the leader before this one has: nothing is given to it, and no group
// that runs leaves for it, until it is heard or called lost. And where nothing was written for a while, a disk that
// hangs is not known from one that has nothing to do. It takes one heartbeat; the leader writes something where it
// must.
func (p *placement) untried(s state.State, v nodeViews) reason.Reason {
	x, t := v.get(p.best.Node), timing(s)
	switch {
	case x.self || (p.group.Epoch != 0 && p.group.Owner == p.best):
		return reason.Reason{}
	case x.fact.Age > 2*t.Interval:
	case p.group.Epoch != 0 || x.fact.Lag >= t.Dead || x.fact.Still < t.Lease:
		return reason.Reason{}
	}
	return reason.New(reason.WaitsForLog, "node", string(p.best.Node))
}

// toldAfter is how many times as long as it takes to exclude a node its log must stand still before an operator hears
// of it: a machine that is busy for a moment is no news.
const toldAfter = 3

// logConditions names the nodes that are heard and do not store the log.
func logConditions(s state.State, v nodeViews) []Condition {
	var out []Condition
	t := timing(s)
	t.Dead *= toldAfter
	for i := range v {
		x := &v[i]
		if r := x.logWhy(t); x.state() == "online" && (r.Code == reason.LogUnreached || r.Code == reason.LogStands) {
			out = append(out, Condition{string(x.node.Name), r})
		}
	}
	return out
}
