package plan

import (
	"fmt"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// VoteConditions reports problems with the witness vote of a two-node cluster, from the point of view of node
// self. heard tells whether self receives heartbeats from other.
func VoteConditions(t *vote.Status, self, other ids.Node, heard bool) []Condition {
	if t == nil {
		return nil
	}
	var out []Condition
	add := func(subject string, code reason.Code, kv ...string) {
		out = append(out, Condition{subject, reason.New(code, kv...)})
	}
	if t.Overruled != "" && t.Overruled != self {
		add(string(t.Overruled), reason.NodeOverruled, "node", string(self), "other", string(t.Overruled))
	}
	switch claim := t.Note.Claim; {
	case !t.IsInRaftConfig() || other == "" || !heard && t.Held:
	case !heard && t.IsAvailableTo(self):
		add(string(other), reason.VoteWaits, "node", string(self), "other", string(other))
	case heard && voteUnavailableReason(t, "") != "":
		add("", reason.VoteSpent, "why", voteUnavailableReason(t, ""))
	case heard:
	case claim.By == other:
		add(string(other), reason.OtherWentOn, "node", string(self), "other", string(other), "entry", fmt.Sprint(claim.Entry))
	default:
		add(string(other), reason.VoteUnbelieved, "node", string(self), "other", string(other), "why", voteUnavailableReason(t, self))
		return out
	}
	for _, o := range t.Obstacles {
		// A witness store in the BMC of an unreachable peer matters only if it holds the current vote.
		if heard || o.Place == t.Place || o.Place.BMCNode() != other {
			add(string(o.Node)+":"+o.Place.Describe(), reason.WitnessFails, "node", string(o.Node), "place", o.Place.Describe(), "why", o.Why)
		}
	}
	return out
}

// voteUnavailableReason explains why node n could not take the witness vote now, or returns "" if it could. If
// n is empty, it explains why the vote is not available to both nodes.
func voteUnavailableReason(t *vote.Status, n ids.Node) string {
	switch {
	case t.Holder != "" && t.Holder != n:
		return string(t.Holder) + " has taken it"
	case !t.Place.IsStore():
		return "no witness is storing it"
	case n != "" && t.ObstacleReason(n) != "":
		return fmt.Sprintf("%s cannot use %s: %s", n, t.Place.Describe(), t.ObstacleReason(n))
	case t.Read && !t.Note.Offered:
		return t.Place.Describe() + " does not have it: the witness store was emptied or replaced, or the vote was moved"
	case t.Read && !t.Note.IsFree():
		return fmt.Sprintf("%s took it at entry %d, but its Raft log ends before that entry: its disk was restored to an older state", t.Note.Claim.By, t.Note.Claim.Entry)
	}
	return ""
}

// voteConditions returns VoteConditions from the leader's point of view.
func voteConditions(s *state.State, f Facts) []Condition {
	for _, n := range f.Nodes {
		if n.Name != f.Self && (n.Voter || s.CountPossibleVoters() == 2 && !s.IsReplicaOnly(n.Name)) {
			return VoteConditions(f.Vote, f.Self, n.Name, n.Ever && !n.Silent)
		}
	}
	return nil
}
