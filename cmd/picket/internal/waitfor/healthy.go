package waitfor

import (
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// standingWarnings are the warnings that do not keep a cluster from being healthy, because waiting would not end
// them or because they describe the past. Every other warning counts, including one from a newer version.
// docs/how-to/scripting.md has the same list.
var standingWarnings = reason.CodesWith(reason.Standing)

// Healthy is the condition that every node is online and votes, the witness vote is available, every group is in
// its requested state, every replica is in sync, and the status has no warning other than standingWarnings and
// those whose codes are in ignore.
func Healthy(ignore []string) Condition {
	return Condition{Description: "the cluster is healthy", Check: func(o Observation) Result {
		var missing, ignored []Finding
		for _, n := range o.Nodes {
			missing = append(missing, whyNotOnline(o, n)...)
		}
		missing = slices.Concat(missing, whyWitnessUnavailable(o.Status), whyDrainInProgress(o.Status))
		for _, g := range o.Groups {
			missing = slices.Concat(missing, whyNotAsRequested(o, g), whyReplicasNotReady(o.Status, g))
		}
		for _, c := range o.Conditions {
			switch {
			case c.Severity == "info":
			case slices.Contains(standingWarnings, reason.Code(c.Code)) || slices.Contains(ignore, c.Code):
				ignored = append(ignored, conditionFinding(c))
			default:
				missing = append(missing, conditionFinding(c))
			}
		}
		r := metUnless(missing)
		r.Ignored = ignored
		return r
	}}
}

// whyWitnessUnavailable explains why a cluster that needs its witness store cannot count on the witness vote. A
// cluster with more than two nodes does not use the store.
func whyWitnessUnavailable(s control.Status) []Finding {
	w := s.Witness
	if w == nil || len(s.PossibleVoters()) > 2 {
		return nil
	}
	if known := findConditions(s, "", reason.VoteSpent); len(known) > 0 {
		return known
	}
	if w.Moving {
		return []Finding{newFinding("", reason.VoteSpent, "why", "it has not moved to the new witness yet")}
	}
	if w.Epoch == "" || w.Holder != "" || s.Quorum.Reachable < s.Quorum.Voters {
		return []Finding{newFinding("", reason.VoteSpent, "why", w.Text)}
	}
	return nil
}

// whyDrainInProgress reports a node that is being drained, or that has returned and not released the drain lock yet.
// A node that stays drained is like a node on standby.
func whyDrainInProgress(s control.Status) []Finding {
	switch d := s.Drain; {
	case d != nil && d.State == control.DrainDraining:
		return []Finding{newFinding(d.Node, reason.NodeDraining, "node", d.Node, "why", "its groups are moving")}
	case d != nil && d.State == control.DrainReturning:
		if known := findConditions(s, d.Node, reason.DrainReturning); len(known) > 0 {
			return known
		}
		return []Finding{newFinding(d.Node, reason.DrainReturning, "node", d.Node, "why", "the lock is about to be released")}
	}
	return nil
}

// whyReplicasNotReady lists the replicas of a started group that are not ready or not in sync. It skips the clones
// on a node that runs no groups, which may be stopped there, and the instances of a service that elects its own
// leader, of which picket knows only whether they lead.
func whyReplicasNotReady(s control.Status, g control.GroupStatus) (out []Finding) {
	if g.Wanted == control.WantedStopped || g.Is(state.GroupUnmanaged) {
		return nil
	}
	for _, c := range g.Copies {
		n := findNode(s, c.Node)
		switch {
		case n == nil || !n.Is(state.NodeOnline): // The node itself is reported as missing.
		case c.Kind == "followed", c.Kind == "cloned" && n.Restriction().Forbids(state.ActRunClones|state.ActManage):
		case c.State != "ready" || c.Kind == "promoted" && !c.Complete && !c.Async:
			why := "its state is " + c.State
			if c.State == "ready" {
				why = "it is running, but is not in sync yet"
			}
			if c.Text != "" {
				why += "; " + c.Text
			}
			out = append(out, newFinding(g.Name, reason.CopyBusy, "resource", c.Resource, "node", c.Node, "why", why))
		}
	}
	return out
}
