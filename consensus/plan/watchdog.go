package plan

import (
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// watchdogBoundElapsed reports whether the target's watchdog bound has elapsed since its latest lease renewal.
func watchdogBoundElapsed(fe *state.Fence, ff FenceFact) bool {
	return fe.Bound > 0 && ff.SinceTick >= fe.Bound
}

// outlivedWatchdog reports whether a heartbeat from the fenced boot arrived after its watchdog bound had
// elapsed, by more than a packet can be delayed. The watchdog then does not work as declared, so its bound
// proves nothing, even if the heartbeats stop later.
func outlivedWatchdog(s state.State, x *nodeView, fe *state.Fence, ff FenceFact) bool {
	return watchdogBoundElapsed(fe, ff) && x.fact.Ever && x.fact.Boot == fe.Target.Boot && ff.SinceTick-fe.Bound-x.fact.Age > 2*timingOf(s).Interval
}

// watchdogWaitReason describes an open fence's wait for the watchdog bound: when it ends, or that the node has
// outlived it. power describes the progress of the fence devices. It returns the zero Reason if the fence has
// no watchdog bound.
func watchdogWaitReason(s state.State, f Facts, x *nodeView, fe *state.Fence, power string) reason.Reason {
	node, ff := string(fe.Target.Node), f.fence(fe.ID)
	if fe.Bound == 0 || x == nil {
		return reason.Reason{}
	}
	if watchdogBoundElapsed(fe, ff) && (outlivedWatchdog(s, x, fe, ff) || !isTargetQuiet(s, x, fe)) {
		return reason.New(reason.WatchdogContradicted, "node", node, "bound", fe.Bound.Round(10*time.Millisecond).String())
	}
	return reason.New(reason.WaitsForWatchdog, "node", node, "waited", formatDuration(max(0, ff.SinceTick)), "bound", formatDuration(fe.Bound), "tick", fmt.Sprint(fe.TickIndex),
		"sum", fe.BoundFormula(), "left", formatDuration(max(0, fe.Bound-max(0, ff.SinceTick))), "power", power)
}

// unusableWatchdogReason explains why the target's watchdog cannot confirm the fence. It returns "" if the
// watchdog can, or if the node has none.
func unusableWatchdogReason(s state.State, fe *state.Fence) string {
	ok, doubts := fe.Watchdog.IsAdmissibleEvidence(fe.WatchdogAny)
	nc := s.Config.Node(fe.Target.Node)
	switch {
	case fe.Bound > 0:
		return ""
	case fe.Watchdog == nil && nc != nil && nc.Watchdog != nil:
		return "it had not reported a watchdog"
	case fe.Watchdog == nil:
		return ""
	case !ok:
		return "its watchdog cannot be used for fencing: " + joinReasonTexts(doubts, fe.Target.Node)
	case len(fe.Groups) == 0:
		return "it had no groups, so its watchdog was not tied to its lease"
	}
	return reason.New(reason.WatchdogUnarmed, "node", string(fe.Target.Node)).Text()
}

func joinReasonTexts(doubts []reason.Code, n ids.Node) string {
	var out []string
	for _, d := range doubts {
		out = append(out, reason.New(d, "node", string(n)).Text())
	}
	return strings.Join(out, "; ")
}

// watchdogConditions reports nodes whose watchdog is acceptable as proof but is not armed yet. Each node
// reports other watchdog problems itself.
func watchdogConditions(s state.State, v nodeViews) []Condition {
	var out []Condition
	for _, x := range v {
		ok, _ := x.node.Watchdog.IsAdmissibleEvidence(s.Config.WatchdogEvidence == state.EvidenceAny)
		if x.present && !x.isMarkedForFencing() && ok && x.node.Guard == nil {
			out = append(out, Condition{string(x.node.Name), reason.New(reason.WatchdogUnarmed, "node", string(x.node.Name))})
		}
	}
	return out
}

// hasWatchdogProof reports whether the node's watchdog bound could confirm a fence of its latest boot.
func hasWatchdogProof(s state.State, name ids.Node) bool {
	n := s.Node(name)
	if n == nil || n.Guard == nil {
		return false
	}
	ok, _ := n.Watchdog.IsAdmissibleEvidence(s.Config.WatchdogEvidence == state.EvidenceAny)
	return ok
}

// lacksRequiredWatchdog reports whether the node is configured with a watchdog but has not declared one. Such a
// node may not own any group.
func lacksRequiredWatchdog(s state.State, n *state.Node) bool {
	nc := s.Config.Node(n.Name)
	return nc != nil && nc.Watchdog != nil && n.Watchdog == nil
}
