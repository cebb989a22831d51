package plan

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Survival describes the effect that the failure of one node would have.
type Survival struct {
	Node ids.Node
	// OK is true if quorum would remain and every group that is served now would be served again.
	OK bool
	// If OK is false, Reason explains why, and Groups lists the groups that would not be served.
	Reason reason.Reason
	Groups []ids.Group
	// Bound is how long the failover would wait for the node's watchdog because no fence device would confirm a
	// power-off. It is 0 if there would be no such wait.
	Bound time.Duration
	// NeedsDevice is true if OK would be false without a response from the node's fence devices, as when a node and
	// its BMC lose power together.
	NeedsDevice bool
	// Doubt is set if a group would fail over to a node on which its client check has failed. Nothing can test that node in advance.
	Doubt reason.Reason
}

// PredictSurvival predicts, for each node that is present and stores the Raft log, whether the cluster would
// survive its failure. It assumes that fence devices behave as in their latest checks. Of the assumptions, it
// uses only a.Goes.
func PredictSurvival(s state.State, f Facts, a Assumptions) []Survival {
	var out []Survival
	f = sortedFacts(f)
	for _, x := range assessNodes(s, f) {
		if !x.present || x.lost || x.isMarkedForFencing() || !x.storesLog {
			continue
		}
		lose := func(proof ProofAssumption) Survival {
			return simulateNodeLoss(s, f, Assumptions{Lost: []ids.Node{x.node.Name}, Proof: proof, Goes: a.Goes})
		}
		survival := lose(ProofChecked)
		survival.NeedsDevice = survival.OK && !lose(ProofNone).OK
		out = append(out, survival)
	}
	return out
}

// simulateNodeLoss predicts the effect of the failure of a.Lost[0].
func simulateNodeLoss(s state.State, f Facts, a Assumptions) Survival {
	n, w := a.Lost[0], newWorld(s, f, a)
	w.recordQuorumCounts()
	if w.out.Quorum && len(s.OwningBoots(n)) == 0 {
		return Survival{Node: n, OK: true} // The node owns nothing, so only its vote matters.
	}
	r := Simulate(s, f, a)
	out := Survival{Node: n, OK: r.Quorum && len(r.Down) == 0, Groups: r.Down}
	for _, st := range r.Steps {
		if d, err := time.ParseDuration(st.Reason.Get("bound")); st.Kind == StepProof && st.Reason.Code == reason.ProvenWatchdog && err == nil {
			out.Bound = max(out.Bound, d)
		}
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		out.Doubt = clientFailureReason(g, r.Owners[g.Name])
		if !out.Doubt.IsZero() {
			break
		}
	}
	switch {
	case !r.Quorum:
		out.Reason = r.noQuorumReason()
	case !out.OK:
		for i := range r.Groups {
			if r.Groups[i].Name == r.Down[0] {
				out.Reason = lastAwaitedGroup(r.Groups, &r.Groups[i]).reasonWithoutNode(n)
			}
		}
	}
	return out
}

// reasonWithoutNode returns the reason why the group would not be served, leaving out the verdict on node n.
// The forecast only assumed that n has failed, so its statements about n are not true of the real node.
func (gv *GroupView) reasonWithoutNode(n ids.Node) reason.Reason {
	if !slices.Contains([]reason.Code{reason.NoCandidate, reason.WaitsForNewer, reason.NoStandbyProof}, gv.Reason.Code) {
		return gv.Reason
	}
	rest := slices.DeleteFunc(slices.Clone(gv.Nodes), func(x Verdict) bool { return x.Node == n })
	if len(rest) == 0 {
		return reason.New(reason.NoCandidate, "why", "its 'nodes' list has no other node")
	}
	return reason.New(reason.NoCandidate, "why", describeExclusions(rest))
}
