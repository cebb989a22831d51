package core

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file handles a clean shutdown that takes the quorum with it, which happens when all nodes are shut down,
// either in turn or at the same time.

// remoteStops is a departing node's view of the groups that are still running on other nodes.
type remoteStops struct {
	phases    string        // the groups and their phases
	changedAt time.Duration // when phases last changed
	awaited   string        // the group names that were last logged
}

// mustStayForRemoteStops reports whether this node must stay until the groups on other nodes have stopped. The
// cluster has no quorum without this node, so the leader stops those groups gracefully while it still can (see
// quorum_shutdown.go in consensus/plan).
//
// The node waits as long as the stops make progress. It allows each stop its own timeout, and allows the leader
// Timing.OwnerLostTimeout to order the next one.
func (n *lifecycle) mustStayForRemoteStops() bool {
	if n.inc.Gen == 0 || len(n.possibleVoters()) < 2 || !n.isNeededForQuorum() {
		n.remote.awaited = ""
		return false
	}
	var names, phases []string
	timeout := n.timing.OwnerLostTimeout()
	for i := range n.st.Groups {
		g := &n.st.Groups[i]
		if g.Epoch == 0 || g.Owner.Node == n.opt.Self || !n.peers.isReachable(g.Owner.Node) ||
			n.st.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) ||
			n.st.IsUnmanaged(g) || n.st.IsKeptWithoutQuorum(g) {
			continue
		}
		if g.Phase == state.PhaseRevoked {
			var drain time.Duration
			if conf := n.st.Config.Group(g.Name); conf != nil {
				drain = conf.ConnectionDrain
			}
			timeout = max(timeout, drain+g.RevokeFor+n.timing.OwnerLostTimeout())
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
	return !n.elapsedOrWake(n.remote.changedAt, timeout)
}

// mustLingerAsLeader reports whether a leader that is ready to exit should stay for up to one lease period. It
// waits for other nodes that are shutting down, because they need a leader to report that they have stopped
// everything. It also waits until the remaining nodes have applied its own departure, because there may be no
// leader to send them that entry later.
func (n *lifecycle) mustLingerAsLeader() bool {
	if n.leftAt == 0 {
		n.leftAt, n.leftIndex = n.now, n.st.Index
	}
	return n.isLeader() && !n.elapsedOrWake(n.leftAt, n.timing.Lease) && slices.ContainsFunc(n.st.Nodes, func(node state.Node) bool {
		return node.Name != n.opt.Self && node.Role != state.ReplicaOnly && !node.Left && n.peers.isReachable(node.Name) &&
			(node.Leaving || n.peers.view(node.Name).Beat.Applied < n.leftIndex)
	})
}

// isNeededForQuorum reports whether the voters that store the log form a quorum with this node, but not without
// it. Another node that is shutting down counts toward the present quorum, but not toward the later one.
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
		case n.st.IsMarkedForFencing(s.Name, n.peers.view(s.Name).Beat.Boot):
			// It may still seem reachable, but it is about to be fenced.
		case n.peers.isRestarting(s.Name) && !leaves: // Its daemon is restarting.
			now, after = now+1, after+1
		case !n.peers.isReplicating(s.Name):
		case leaves:
			now++
		default:
			now, after = now+1, after+1
		}
	}
	if witness := n.witness.voteStatus(); witness.IsInRaftConfig() {
		voters++
		if stays := after > 0; stays && witness.WillBeAvailableTo(n.partner()) {
			now, after = now+1, after+1
		} else if witness.Holder == n.opt.Self {
			now++
		}
	}
	return n.isVoter(n.opt.Self) && now*2 > voters && after*2 <= voters
}

// lacksLeaderAndQuorum reports whether this node knows no leader and cannot reach a quorum, so that its reports cannot be
// committed.
func (n *lifecycle) lacksLeaderAndQuorum() bool {
	voters, reachable := n.countVoters()
	return n.leader == "" && len(n.servers) > 0 && 2*reachable <= voters
}

// countVoters returns the number of voters, and how many of them are reachable, including this node.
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

// formatAwaitedGroups returns a comma-separated list of the groups on other nodes whose stop this node is waiting
// for, or "" if there are none.
func (n *lifecycle) formatAwaitedGroups() string { return n.remote.awaited }
