package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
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
//   - receives heartbeats from a node that this node cannot reach
//   - has disk space for its log, if this node has none
//   - owns no group, if this node owns one, so that the failure of an owner does not also require an election
//
// The first case is urgent. In the others, the same node must have been the candidate for minCandidateTime, and must answer promptly.
func (d *leader) maybeTransferLeadership() {
	to, why := d.idleSuccessor(), reason.Reason{}
	if other := d.successorWithDiskSpace(); other != "" {
		to, why = other, d.selfReason(reason.LeaderNoRoom, "to", string(other))
	} else if to != "" {
		why = d.selfReason(reason.LeaderMoves, "to", string(to))
	}
	if other, peer := d.successorBridgingCut(); other != "" {
		d.transferredAt = d.now
		d.journalSelf(0, d.selfReason(reason.LeaderDeaf, "peer", string(peer), "to", string(other)))
		d.emit(StepDown{To: other})
		return
	}
	if to != "" {
		d.peers.poll(to, minCandidateTime/4)
	}
	if to == "" || to != d.candidate || d.peers.roundTrip(to) > d.timing.GrantLatency {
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

// isFitSuccessor reports whether n is a capable successor that has no less disk space for its log than this node.
func (d *leader) isFitSuccessor(n *state.Node) bool {
	disk := d.peers.diskSpaceOf(n.Name)
	return (!disk.Short || d.disk.Short) && (!disk.Full || d.disk.Full) && d.isCapableSuccessor(n)
}

// isCapableSuccessor reports whether n is a voter that is up and caught up, receives heartbeats from this node and from every voter
// that this node can reach, and has no more dead links.
func (d *leader) isCapableSuccessor(n *state.Node) bool {
	p := d.peers.view(n.Name)
	switch {
	case n.Name == d.opt.Self || !d.isVoter(n.Name) || n.Up.Gen == 0 || n.Leaving || n.Left,
		!p.Ever || p.Silent || p.Beat.Leaving || p.Beat.Boot != n.Up.Boot || p.Beat.Gen != n.Up.Gen,
		d.st.IsMarkedForFencing(n.Name, n.Up.Boot),
		!d.isWithinTransferLag(p.Beat.Applied), !d.peers.isReplicating(n.Name), d.peers.isRefusingConnections(n.Name):
		return false
	}
	return !slices.Contains(p.Beat.Silent, d.opt.Self) && !d.isBridgeFor(n.Name) && d.countDeadLinks(p.Beat.Links) <= d.countDeadLinks(d.peers.links())
}

// isBridgeFor reports whether n is cut off from a voter that this node can reach. A cut in one direction shows only at its far end.
func (d *leader) isBridgeFor(n ids.Node) bool {
	return slices.ContainsFunc(d.voters(), func(voter ids.Node) bool {
		unheard := d.peers.view(voter).Beat.Silent
		return voter != d.opt.Self && d.peers.isReachable(voter) &&
			(slices.Contains(d.peers.view(n).Beat.Silent, voter) || slices.Contains(unheard, n) && !slices.Contains(unheard, d.opt.Self))
	})
}

// bridgesCut reports whether this node can reach two voters that are cut off from each other.
func (d *leader) bridgesCut() bool {
	return slices.ContainsFunc(d.voters(), func(n ids.Node) bool { return n != d.opt.Self && d.peers.isReachable(n) && d.isBridgeFor(n) })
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

// successorBridgingCut returns a capable successor that exchanges heartbeats with a node that this one cannot reach, and that node. Both
// results are empty if there is none.
//
// If that node is an owner, it cannot renew its lease with this leader, so its services would stop and its machine would be fenced. The
// transfer then waits only until the successor would have noticed a real silence too. Any other node could not be granted a group, which
// can wait for a lease period. A leader makes no such transfer in the first lease period of its term, or soon after one that has failed.
func (d *leader) successorBridgingCut() (to, peer ids.Node) {
	if !d.elapsedOrWake(d.readyAt, d.timing.Lease) || d.transferredAt != 0 && !d.elapsedOrWake(d.transferredAt, 2*d.timing.Lease) {
		return "", ""
	}
	for i := range d.st.Nodes {
		n := &d.st.Nodes[i]
		if n.Name == d.opt.Self || n.Role == state.ReplicaOnly {
			continue
		}
		cutFor, unheard := d.peers.silentFor(n.Name), []ids.Node(nil)
		if beat := d.peers.view(n.Name).Beat; cutFor == 0 && slices.Contains(beat.Silent, d.opt.Self) { // Only one direction may be cut.
			cutFor, unheard = d.peers.unresponsiveFor(n.Name), beat.Silent
		}
		isOwner := len(d.st.OwnedGroups(n.Name, n.Up.Boot)) > 0 && !d.st.IsMarkedForFencing(n.Name, n.Up.Boot)
		if cutFor < 3*d.timing.Interval || !isOwner && cutFor < d.timing.Lease {
			continue
		}
		for j := range d.st.Nodes {
			o := &d.st.Nodes[j]
			other := d.peers.view(o.Name)
			if o != n && !slices.Contains(unheard, o.Name) && d.isCapableSuccessor(o) && receivesHeartbeatsFrom(other.Beat, n.Name, d.timing.Dead-other.Age) {
				if d.bridgedPeer != n.Name {
					d.bridgedPeer, d.bridgedSince = n.Name, d.now
				}
				if !isOwner && !d.elapsedOrWake(d.bridgedSince, d.timing.Dead) { // It may have just booted.
					return "", ""
				}
				return o.Name, n.Name
			}
		}
	}
	d.bridgedPeer = ""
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

// recordRoundTime notes whether the round that began at the given time, and has just ended, took longer than a lease grant may.
func (d *leader) recordRoundTime(began time.Duration) {
	if d.now-began <= d.timing.GrantLatency {
		d.slowRoundsSince, d.slowYields = 0, 0
	} else if d.slowRoundsSince == 0 {
		d.slowRoundsSince = began
	}
}

// stepDownIfDistant gives up the leadership if every round has been slow for a whole lease and a group is not running properly. The lease
// grants of such a leader come too late to extend an address. The other nodes may be no better, so the wait keeps growing. One
// of two nodes first measures the link, and continues with the witness vote if that is too slow and it can get the vote.
func (d *leader) stepDownIfDistant() bool {
	isTroubled := func(g plan.GroupView) bool {
		return !g.Is(state.GroupRunning, state.GroupStopped, state.GroupUnmanaged)
	}
	isSilenced := func(x plan.GroupActivity) bool { return x.Op == plan.OpExtend }
	if d.slowRoundsSince == 0 || !d.elapsedOrWake(d.slowRoundsSince, d.timing.Lease<<min(d.slowYields/2, 8)) ||
		!slices.ContainsFunc(d.plan.Groups, isTroubled) && !slices.ContainsFunc(d.planFacts.Doings, isSilenced) {
		return false
	}
	d.slowRoundsSince, d.slowYields = 0, d.slowYields+1
	if len(d.voters()) < 3 && (d.slowYields == 1 || d.witness.holds(d.vote) || d.vote.Epoch == 0) {
		d.peers.poll(d.partner(), d.timing.Interval)
		return false
	}
	d.journalSelf(0, d.selfReason(reason.LeaderSlow, "limit", formatMillis(d.timing.GrantLatency)))
	d.emit(StepDown{})
	return true
}

// stepDownIfDeaf gives up the leadership of three or more voters if the followers answer Raft, but none of them has sent a heartbeat
// or answered a Poll for two leases. Such a leader grants nothing.
func (d *leader) stepDownIfDeaf() bool {
	voters, unheard := d.voters(), 0
	for _, n := range voters {
		if n != d.opt.Self && d.peers.isSilent(n) {
			unheard++
		}
	}
	if len(voters) < 3 || unheard < len(voters)-1 {
		d.deafSince = 0
		return false
	}
	if d.deafSince = cmp.Or(d.deafSince, d.now); !d.elapsedOrWake(max(d.deafSince, d.readyAt), 2*d.timing.Lease) {
		return false
	}
	d.deafSince = 0
	d.journalSelf(0, d.selfReason(reason.LeaderNoHeartbeats, "to", "another node"))
	d.emit(StepDown{})
	return true
}

// DiskSpace is an event that reports the free space on the disk that holds this node's Raft log. Short means
// that space is low. Full means that only the log's own reserve is left, and implies Short.
type DiskSpace struct{ Short, Full bool }

func (DiskSpace) event() {}

// handleDiskSpace records the free disk space. A change is sent to the leader in an immediate heartbeat.
func (c *Core) handleDiskSpace(d DiskSpace) {
	if c.disk != d {
		c.disk = d
		c.emit(SendHeartbeat{})
		c.requestReplan()
	}
}

// diskSpaceOf returns the disk space that node n last reported.
func (p *peers) diskSpaceOf(n ids.Node) DiskSpace {
	if n == p.opt.Self {
		return p.disk
	}
	b := p.view(n).Beat
	return DiskSpace{b.DiskShort, b.DiskFull}
}
