package plan

import (
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// boundOver reports whether the bound of the target's watchdog has passed since the leader applied its newest tick.
func boundOver(fe *state.Fence, ff FenceFact) bool {
	return fe.Bound > 0 && ff.SinceTick >= fe.Bound
}

// lives reports whether the condemned boot was heard after its watchdog's bound was over, by more than a packet may be
// late: then the watchdog does not do what was declared, and its bound proves nothing any more, however silent the
// machine is later.
func lives(s state.State, x *nodeView, fe *state.Fence, ff FenceFact) bool {
	return boundOver(fe, ff) && x.fact.Ever && x.fact.Boot == fe.Target.Boot && ff.SinceTick-fe.Bound-x.fact.Age > 2*timing(s).Interval
}

// watchdogHold says how an open fence stands with its watchdog's bound: when it is over, or why it never will be. power is
// what the fence devices have come to. Nothing is returned where there is no watchdog to speak of.
func watchdogHold(s state.State, f Facts, x *nodeView, fe *state.Fence, power string) reason.Reason {
	node, ff := string(fe.Target.Node), f.fence(fe.ID)
	if fe.Bound == 0 || x == nil {
		return reason.Reason{}
	}
	if boundOver(fe, ff) && (lives(s, x, fe, ff) || !quiet(s, x, fe)) {
		return reason.New(reason.WatchdogContradicted, "node", node, "bound", fe.Bound.Round(10*time.Millisecond).String())
	}
	return reason.New(reason.WaitsForWatchdog, "node", node, "waited", dur(max(0, ff.SinceTick)), "bound", dur(fe.Bound), "tick", fmt.Sprint(fe.TickIndex),
		"sum", fe.BoundFormula(), "left", dur(max(0, fe.Bound-max(0, ff.SinceTick))), "power", power)
}

// noBound says why the fence's watchdog proves nothing; "" where its node has none at all.
func noBound(s state.State, fe *state.Fence) string {
	ok, doubts := fe.Watchdog.Admissible(fe.WatchdogAny)
	nc := s.Config.Node(fe.Target.Node)
	switch {
	case fe.Bound > 0:
		return ""
	case fe.Watchdog == nil && nc != nil && nc.Watchdog != nil:
		return "it had not reported a watchdog"
	case fe.Watchdog == nil:
		return ""
	case !ok:
		return "its watchdog cannot be used for fencing: " + texts(doubts, fe.Target.Node)
	case len(fe.Groups) == 0:
		return "it had no groups, so its watchdog was not tied to its lease"
	}
	return reason.New(reason.WatchdogUnarmed, "node", string(fe.Target.Node)).Text()
}

func texts(doubts []reason.Code, n ids.Node) string {
	var out []string
	for _, d := range doubts {
		out = append(out, reason.New(d, "node", string(n)).Text())
	}
	return strings.Join(out, "; ")
}

// watchdogConditions tells of nodes whose watchdog would count and does not yet. What else is to be said of
// watchdogs, every node says by itself.
func watchdogConditions(s state.State, v nodeViews) []Condition {
	var out []Condition
	for _, x := range v {
		ok, _ := x.node.Watchdog.Admissible(s.Config.WatchdogEvidence == state.EvidenceAny)
		if x.here && !x.condemned() && ok && x.node.Guard == nil {
			out = append(out, Condition{string(x.node.Name), reason.New(reason.WatchdogUnarmed, "node", string(x.node.Name))})
		}
	}
	return out
}

// guarded reports whether the bound of a node's watchdog would prove the death of its newest boot.
func guarded(s state.State, name ids.Node) bool {
	n := s.Node(name)
	if n == nil || n.Guard == nil {
		return false
	}
	ok, _ := n.Watchdog.Admissible(s.Config.WatchdogEvidence == state.EvidenceAny)
	return ok
}

// needsWatchdog reports whether a node may own nothing because it has declared no watchdog and should.
func needsWatchdog(s state.State, n *state.Node) bool {
	nc := s.Config.Node(n.Name)
	return nc != nil && nc.Watchdog != nil && n.Watchdog == nil
}
