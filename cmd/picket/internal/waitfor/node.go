package waitfor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// maxEntriesBehind is how many Raft log entries an online node may lack. A few are always in transit.
const maxEntriesBehind = 100

// NodeOnline is the condition that a node is online, receives the Raft log and, unless it is a spare, votes. The node
// may be on standby or in maintenance mode. An empty name stands for the responding node.
func NodeOnline(name string) Condition {
	return Condition{Description: cmp.Or(name, "this node") + " is online", Check: func(o Observation) Result {
		return withNode(o, name, func(n control.NodeStatus) Result { return metUnless(whyNotOnline(o, n)) })
	}}
}

// SafeToStop is the condition that the leader reports that a node can go down. An empty name stands for the
// responding node.
func SafeToStop(name string) Condition {
	return Condition{Description: cmp.Or(name, "this node") + " is safe to stop", Check: func(o Observation) Result {
		return withNode(o, name, func(n control.NodeStatus) Result { return metUnless(whyNotSafeToStop(o, n)) })
	}}
}

func whyNotSafeToStop(o Observation, n control.NodeStatus) (out []Finding) {
	if n.NotSafeToStop != nil {
		return []Finding{{n.Name, *n.NotSafeToStop}}
	}
	if !n.SafeToStop {
		return []Finding{newFinding(n.Name, reason.UnsafeUnknown, "node", n.Name, "why", "the daemon on "+o.Node+" gave no verdict")}
	}
	// The leader's verdict counts on the nodes that it considers online, one of which may have just failed.
	for _, other := range o.PossibleVoters() {
		if other.Name != n.Name && other.Is(state.NodeOnline) {
			out = append(out, whyAbsent(o, other)...)
		}
	}
	return out
}

// withNode returns the result of check for the named node, or explains that the node is not a member. An empty
// name stands for the responding node.
func withNode(o Observation, name string, check func(control.NodeStatus) Result) Result {
	name = cmp.Or(name, o.Node)
	if n := findNode(o.Status, name); n != nil {
		return check(*n)
	}
	if expected := findConditions(o.Status, name, reason.NodeNotAdmitted); len(expected) > 0 {
		return metUnless(expected[:1])
	}
	return unknownName(o.Status, "node", name)
}

func findNode(s control.Status, name string) *control.NodeStatus {
	if i := slices.IndexFunc(s.Nodes, func(n control.NodeStatus) bool { return n.Name == name }); i >= 0 {
		return &s.Nodes[i]
	}
	return nil
}

// absenceCodes are the conditions that explain why a node is not online.
var absenceCodes = []reason.Code{reason.NodeAway, reason.NodeLeft, reason.NodeLeftOff, reason.NodeStaysOff, reason.NodeFenced,
	reason.NodeConfirmed, reason.NodeRejoining, reason.NodeNotUp, reason.LostSilent, reason.LostLease, reason.LostDaemon,
	reason.CleanupBlocksRejoin, reason.DaemonFails, reason.FenceUnproven, reason.WaitsForInitial, reason.WaitsForAgreement}

func whyNotOnline(o Observation, n control.NodeStatus) []Finding {
	if absent := whyAbsent(o, n); absent != nil {
		return absent
	}
	switch {
	case !n.Voter && !n.IsReplicaOnly() && !isSpareVoter(o.Status, n):
		f := newFinding(n.Name, reason.NodeRejoining, "node", n.Name)
		f.Text = n.Name + " does not vote yet"
		return []Finding{f}
	case n.Behind != nil && *n.Behind > maxEntriesBehind:
		return []Finding{newFinding(n.Name, reason.LogBehind, "node", n.Name, "age", fmt.Sprint(*n.Behind, " entries"))}
	}
	return findConditions(o.Status, n.Name, reason.LogUnreached, reason.LogStands, reason.LogBehind, reason.DiskHangs)
}

// isSpareVoter reports whether non-voter n is to remain one. The cluster adds voters only in such a way that their
// number becomes odd, so the second of two nodes without a witness, or the fourth of four, gets no vote.
func isSpareVoter(s control.Status, n control.NodeStatus) bool {
	nodes := s.PossibleVoters()
	hasPartner := slices.ContainsFunc(nodes, func(x control.NodeStatus) bool { return x.Name != n.Name && !x.Voter && x.Is(state.NodeOnline) })
	return countVotingNodes(s)%2 == 1 && !hasPartner && (s.Witness == nil || len(nodes) > 2)
}

func countVotingNodes(s control.Status) (voters int) {
	for _, n := range s.Nodes {
		if n.Voter {
			voters++
		}
	}
	return voters
}

// whyAbsent explains why a node is not known to be running, or returns nil if it is.
func whyAbsent(o Observation, n control.NodeStatus) []Finding {
	lost := func(why string) []Finding {
		f := newFinding(n.Name, reason.NodeLost, "node", n.Name, "why", why)
		f.Text = why
		return []Finding{f}
	}
	switch {
	case !n.Is(state.NodeOnline):
		if known := findConditions(o.Status, n.Name, absenceCodes...); len(known) > 0 {
			return known
		}
		switch n.TypedState() {
		case state.NodeFencing:
			return []Finding{newFinding(n.Name, reason.NodeFencing, "node", n.Name)}
		case state.NodeJoining:
			return []Finding{newFinding(n.Name, reason.NodeNotUp, "node", n.Name)}
		case state.NodeOnline, state.NodeLost, state.NodeFenced, state.NodeLeft:
		}
		return lost(fmt.Sprintf("%s is not online: its state is %s", n.Name, n.State))
	case n.AgeMS < 0: // A leader that has just started shows a node as online on the strength of its last lease.
		return lost("the leader has not received a heartbeat from " + n.Name + " yet")
	case n.AgeMS > o.MaxHeartbeatAge.Milliseconds():
		return lost("the leader has not received a new heartbeat from " + n.Name)
	}
	return nil
}
