package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// These constants limit automatic leadership transfers. A new leader keeps the leadership for at least
// minLeadTime, so the cluster sees at most one such transfer per minute, however often conditions change.
const (
	minLeadTime = time.Minute
	// minCandidateTime is how long the same node must have been the better leader without interruption.
	minCandidateTime = 10 * time.Second
	// TransferLag is the number of entries by which a node may lag and still receive the leadership. Raft
	// brings the node up to date before the transfer, and accepts no proposals in the meantime.
	TransferLag = 16
)

// maybeTransferLeadership transfers the leadership to a better node. In order of priority, that is a node that:
//
//   - receives heartbeats from an owner that this node cannot reach
//   - receives heartbeats from a peer to which this node has no path
//   - has disk space for its log, if this node has none
//   - owns no group, if this node owns one, so that the failure of an owner does not also require an election
//
// The first case is urgent. In the others, the same node must have been the candidate for minCandidateTime.
func (d *leader) maybeTransferLeadership() {
	to, why := d.idleSuccessor(), reason.Reason{}
	if other, peer := d.successorReachingMissingPeer(); other != "" {
		to, why = other, d.selfReason(reason.LeaderDeaf, "peer", string(peer), "to", string(other))
	} else if other := d.successorWithDiskSpace(); other != "" {
		to, why = other, d.selfReason(reason.LeaderNoRoom, "to", string(other))
	} else if to != "" {
		why = d.selfReason(reason.LeaderMoves, "to", string(to))
	}
	if other, peer := d.successorHearingOwner(); other != "" {
		d.transferredAt = d.now
		d.journalSelf(0, d.selfReason(reason.LeaderDeaf, "peer", string(peer), "to", string(other)))
		d.emit(StepDown{To: other})
		return
	}
	if to == "" || to != d.candidate {
		d.candidate, d.candidateSince = to, d.now
		return
	}
	if !d.elapsedOrWake(d.candidateSince, minCandidateTime) || !d.elapsedOrWake(max(d.readyAt, d.transferredAt), minLeadTime) {
		return
	}
	d.transferredAt = d.now // This also prevents an immediate retry if the transfer fails.
	d.journalSelf(0, why)
	d.emit(StepDown{To: to})
}

// idleSuccessor returns a node that owns no group and should lead instead of this owner, or "". It returns ""
// while a change of leader would delay something: a fence, a power attempt, or a group that is starting or
// stopping.
func (d *leader) idleSuccessor() ids.Node {
	if len(d.st.OwningBoots(d.opt.Self)) == 0 || d.stage != lifeUp {
		return ""
	}
	for i := range d.st.Fences {
		f := &d.st.Fences[i]
		if f.IsOpen() || slices.ContainsFunc(f.Attempts, func(a state.Attempt) bool { return a.End == 0 }) {
			return ""
		}
	}
	for i := range d.st.Groups {
		if g := &d.st.Groups[i]; g.Epoch != 0 && g.Phase != state.PhaseStarted {
			return ""
		}
	}
	var best *state.Node
	for i := range d.st.Nodes {
		n := &d.st.Nodes[i]
		if d.isIdleCandidate(n) && (best == nil || idleRank(&d.st, n) < idleRank(&d.st, best)) {
			best = n
		}
	}
	if best == nil {
		return ""
	}
	return best.Name
}

// idleRank ranks a node that owns no group by how likely it is to own one later. A lower rank is better, and a
// witness never owns a group. Among nodes of equal rank, idleSuccessor chooses the first by name.
func idleRank(s *state.State, n *state.Node) int {
	switch {
	case n.Role == state.Witness:
		return 0
	case s.NodeRestrictions(n).Forbids(state.ActKeep):
		return 1
	}
	return 2
}

// numIdleRanks is the number of distinct values that idleRank returns.
const numIdleRanks = 3

// RankSuccessors returns a copy of nodes that is sorted by suitability as the next leader, best first.
// Witnesses come first because they never own a group, then other nodes that own no group, then owners, and
// last the nodes that are down, shutting down or drained. Nodes of equal rank keep their order.
//
// A leader that shuts down cleanly gives up its groups too. If the node that takes over those groups also
// became the leader, a failure of that owner would again require an election before the failover.
func RankSuccessors(s state.State, nodes []ids.Node) []ids.Node {
	rank := func(name ids.Node) int {
		n := s.Node(name)
		switch {
		case n == nil || n.Up.Gen == 0 || n.Leaving || n.Left || s.IsMarkedForFencing(name, n.Up.Boot) || s.Drain.Node == name:
			return numIdleRanks + 1
		case len(s.OwningBoots(name)) > 0:
			return numIdleRanks
		}
		return idleRank(&s, n)
	}
	list := slices.Clone(nodes)
	slices.SortStableFunc(list, func(a, b ids.Node) int { return rank(a) - rank(b) })
	return list
}

// isIdleCandidate reports whether n is a fit successor and owns no group, which makes it a better leader than
// an owner. A node that is still stopping a group that has failed over has not recovered from its failure.
func (d *leader) isIdleCandidate(n *state.Node) bool {
	isStopping := slices.ContainsFunc(d.st.FormerOwners, func(f state.FormerOwner) bool { return f.Owner.Node == n.Name })
	return len(d.st.OwningBoots(n.Name)) == 0 && !isStopping && d.st.Drain.Node != n.Name && d.isFitSuccessor(n)
}

// isFitSuccessor reports whether n could lead as well as this node. It must be a voter that is up and caught
// up, must receive heartbeats from this node and from every voter that this node can reach, and must have no
// more dead links and no less disk space for its log.
func (d *leader) isFitSuccessor(n *state.Node) bool {
	p := d.peers.view(n.Name)
	switch {
	case n.Name == d.opt.Self || !d.isVoter(n.Name) || n.Up.Gen == 0 || n.Leaving || n.Left,
		!p.Ever || p.Silent || p.Beat.Leaving || p.Beat.Boot != n.Up.Boot || p.Beat.Gen != n.Up.Gen,
		d.st.IsMarkedForFencing(n.Name, n.Up.Boot),
		p.Beat.DiskShort && !d.disk.Short, p.Beat.DiskFull && !d.disk.Full,
		!d.isWithinTransferLag(p.Beat.Applied), !d.peers.isReplicating(n.Name), d.peers.isRefusingConnections(n.Name):
		return false
	}
	for _, s := range p.Beat.Silent {
		if s == d.opt.Self || (d.isVoter(s) && d.peers.isReachable(s)) {
			return false
		}
	}
	return d.countDeadLinks(p.Beat.Links) <= d.countDeadLinks(d.peers.links())
}

func (d *leader) countDeadLinks(links []heartbeat.LinkView) int {
	n := 0
	for _, l := range links {
		if l.State == heartbeat.LinkDead && !d.st.IsReplicaOnly(l.Peer) {
			n++
		}
	}
	return n
}

// successorHearingOwner returns a fit successor that receives heartbeats from an owner that is silent here, and
// that owner. Both results are empty if there is none.
//
// Such an owner is alive but cannot renew its lease with this leader, so its services would stop and its
// machine would be fenced. The transfer therefore does not wait for minCandidateTime, but only until the
// successor would have noticed a real silence too. It happens at most once per lease period, because a leader
// does not make it during the first lease period of its term, or within minLeadTime of an earlier transfer.
func (d *leader) successorHearingOwner() (to, peer ids.Node) {
	if !d.elapsedOrWake(d.readyAt, d.timing.Lease) || d.transferredAt != 0 && !d.elapsedOrWake(d.transferredAt, minLeadTime) {
		return "", ""
	}
	for i := range d.st.Nodes {
		n := &d.st.Nodes[i]
		if n.Name == d.opt.Self || d.peers.silentFor(n.Name) < 3*d.timing.Interval || len(d.st.OwnedGroups(n.Name, n.Up.Boot)) == 0 ||
			d.st.IsMarkedForFencing(n.Name, n.Up.Boot) {
			continue
		}
		for j := range d.st.Nodes {
			o := &d.st.Nodes[j]
			other := d.peers.view(o.Name)
			if o != n && d.isFitSuccessor(o) && receivesHeartbeatsFrom(other.Beat, n.Name, d.timing.Dead-other.Age) {
				return o.Name, n.Name
			}
		}
	}
	return "", ""
}

// successorReachingMissingPeer returns a fit successor that receives heartbeats from a peer to which this node has no
// path, and that peer. Both results are empty if there is none. This leader would grant such a peer no group,
// and could not receive the heartbeat that proves that it has rebooted.
func (d *leader) successorReachingMissingPeer() (to, peer ids.Node) {
	for i := range d.st.Nodes {
		n := &d.st.Nodes[i]
		if !d.peers.lacksPath(n.Name) || n.Up.Gen == 0 || n.Left || n.Role == state.ReplicaOnly {
			continue
		}
		for j := range d.st.Nodes {
			o := &d.st.Nodes[j]
			if o != n && d.isFitSuccessor(o) && !slices.Contains(d.peers.view(o.Name).Beat.Silent, n.Name) {
				return o.Name, n.Name
			}
		}
	}
	return "", ""
}

// successorWithDiskSpace returns a fit successor that has enough disk space for its log if this node's disk is
// full, and "" otherwise.
func (d *leader) successorWithDiskSpace() ids.Node {
	for i := range d.st.Nodes {
		if n := &d.st.Nodes[i]; d.disk.Full && d.isFitSuccessor(n) && !d.peers.diskSpaceOf(n.Name).Short {
			return n.Name
		}
	}
	return ""
}
