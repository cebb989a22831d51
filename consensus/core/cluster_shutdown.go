package core

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// What a clean stop owes the others when the majority goes with it: all nodes are stopped one after the other, or at
// once.

// remoteStops is what a node that leaves sees of the groups that still run elsewhere.
type remoteStops struct {
	phases    string        // what it looked like when it changed last
	changedAt time.Duration // and when that was
	awaited   string        // the groups that were named last
}

// mustStayForRemoteStops reports whether this node must stay for the groups of others: without it there is no majority, and the
// leader has them stopped in order while there is one (consensus/plan, majority_stops.go). It waits for as long as that goes
// on: for each stop its own time, and for a stop to be ordered as long as a decision may take.
func (n *lifecycle) mustStayForRemoteStops() bool {
	if n.inc.Gen == 0 || len(n.servers) < 2 || !n.isNeededForQuorum() {
		n.remote.awaited = ""
		return false
	}
	var names, phases []string
	timeout := n.timing.LostTimeout()
	for i := range n.st.Groups {
		g := &n.st.Groups[i]
		if g.Epoch == 0 || g.Owner.Node == n.opt.Self || !n.peers.isReachable(g.Owner.Node) ||
			n.st.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) ||
			n.st.IsUnmanaged(g) {
			continue
		}
		if g.Phase == state.PhaseRevoked {
			timeout = max(timeout, g.RevokeFor+n.timing.LostTimeout())
		}
		names, phases = append(names, string(g.Name)), append(phases, string(g.Name)+"="+string(g.Phase))
	}
	if len(names) == 0 {
		n.remote.awaited = ""
		return false
	}
	if current := strings.Join(phases, " "); current != n.remote.phases {
		n.remote.phases, n.remote.changedAt = current, n.now
	}
	if current := strings.Join(names, ", "); current != n.remote.awaited {
		n.remote.awaited = current
		n.journalSelf(0, n.selfReason(reason.LeaveWaits, "groups", current))
	}
	return !n.hasElapsed(n.remote.changedAt, timeout)
}

// mustLingerAsLeader reports whether a leader that could go stays a moment: for others that are leaving too, since whoever is
// left without a leader has nobody to tell that it has stopped everything; and until those who stay have read that it
// left, for nobody tells them later.
func (n *lifecycle) mustLingerAsLeader() bool {
	if n.leftAt == 0 {
		n.leftAt, n.leftIndex = n.now, n.st.Index
	}
	return n.isLeader() && !n.hasElapsed(n.leftAt, n.timing.Lease) && slices.ContainsFunc(n.st.Nodes, func(node state.Node) bool {
		return node.Name != n.opt.Self && !node.Left && n.peers.isReachable(node.Name) &&
			(node.Leaving || n.peers.view(node.Name).Beat.Applied < n.leftIndex)
	})
}

// isNeededForQuorum reports whether the voters that store the log are a majority with this node, and none without it.
// Another one that is leaving as well helps as long as it is here, and is not counted on afterwards.
func (n *lifecycle) isNeededForQuorum() bool {
	voters, now, after := 0, 1, 0
	for _, s := range n.servers {
		if !s.Voter {
			continue
		}
		voters++
		leaves := n.peers.isLeaving(s.Name)
		switch {
		case s.Name == n.opt.Self:
		case n.st.IsMarkedForFencing(s.Name, n.peers.view(s.Name).Beat.Boot): // it was heard a moment ago, and is about to die
		case n.peers.isRestarting(s.Name) && !leaves: // its daemon is being started anew
			now, after = now+1, after+1
		case !n.peers.isReplicating(s.Name):
		case leaves:
			now++
		default:
			now, after = now+1, after+1
		}
	}
	if witness := n.witness.standing(); witness.IsVoter() {
		voters++
		if stays := after > 0; stays && witness.WillBeAvailableTo(n.partner()) {
			now, after = now+1, after+1
		} else if witness.Holder == n.opt.Self {
			now++
		}
	}
	return n.isVoter(n.opt.Self) && now*2 > voters && after*2 <= voters
}

// isIsolated reports whether this node knows no leader and hears no majority: nobody can take what it has to say.
func (n *lifecycle) isIsolated() bool {
	voters, reachable := n.countVoters()
	return n.leader == "" && len(n.servers) > 0 && 2*reachable <= voters
}

// countVoters counts the voters, and those that are heard, this node among them.
func (n *lifecycle) countVoters() (voters, reachable int) {
	for _, s := range n.servers {
		if s.Voter {
			voters++
			if s.Name == n.opt.Self || n.peers.isReachable(s.Name) {
				reachable++
			}
		}
	}
	return voters, reachable
}

// awaitedGroups are the groups of others, in words, whose stop this node waits for; "" for none.
func (n *lifecycle) awaitedGroups() string { return n.remote.awaited }
