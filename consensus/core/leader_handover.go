package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// Damping of a leadership that moves by itself. Whoever was handed it keeps it for minLeadTime, so the
// whole cluster sees at most one such move a minute, whatever flaps.
const (
	minLeadTime = time.Minute
	// minCandidateTime is how long the same node must have been the better leader, without a break.
	minCandidateTime = 10 * time.Second
	// TransferLag is how many entries a node may be behind to be handed the leadership: raft brings it
	// up to date first, and takes no proposals meanwhile.
	TransferLag = 16
)

// maybeTransferLeadership hands the leadership to a node that owns nothing, when this one owns: then the death of an
// owner is not the death of the leader, and needs no election before it can be answered. Before that, to one that
// hears a node to which no path leads from here, and from a full disk to one that has room.
func (d *leader) maybeTransferLeadership() {
	to, why := d.idleSuccessor(), reason.Reason{}
	if other, peer := d.successorWithPath(); other != "" {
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
	if !d.hasElapsed(d.candidateSince, minCandidateTime) || !d.hasElapsed(max(d.readyAt, d.transferredAt), minLeadTime) {
		return
	}
	d.transferredAt = d.now // a transfer that fails is not tried again at once
	d.journalSelf(0, why)
	d.emit(StepDown{To: to})
}

// idleSuccessor returns the node that should lead in this owner's place, or "". Nothing may be under way
// that a change of the leader would hold up: no fence, no power command, no group on its way.
func (d *leader) idleSuccessor() ids.Node {
	if len(d.st.OwningBoots(d.opt.Self)) == 0 || d.stage != lifeUp {
		return ""
	}
	for i := range d.st.Fences {
		f := &d.st.Fences[i]
		if f.Open() || slices.ContainsFunc(f.Attempts, func(a state.Attempt) bool { return a.End == 0 }) {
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
		if d.isIdleCandidate(n) && (best == nil || idleRank(n) < idleRank(best)) {
			best = n
		}
	}
	if best == nil {
		return ""
	}
	return best.Name
}

// idleRank orders the nodes that own nothing by how likely it is that they will: a witness never does.
// Among equals the first by name is taken.
func idleRank(n *state.Node) int {
	switch {
	case n.Role == state.Witness:
		return 0
	case n.Standby:
		return 1
	}
	return 2
}

// numIdleRanks is how many ranks idleRank knows.
const numIdleRanks = 3

// RankSuccessors orders nodes by how well each would lead when the leader goes away, best first: who owns nothing
// before who owns, and a witness, which never will, before all. Who is down or leaves comes last. Among
// equals the given order stays. It leaves the given slice as it is.
//
// A leader that leaves in order gives its groups up, too: handed to the node that got them, the leadership
// would sit beside them again, and the death of that owner would need an election first.
func RankSuccessors(s state.State, nodes []ids.Node) []ids.Node {
	rank := func(name ids.Node) int {
		n := s.Node(name)
		switch {
		case n == nil || n.Up.Gen == 0 || n.Leaving || n.Left || s.IsMarkedForFencing(name, n.Up.Boot):
			return numIdleRanks + 1
		case len(s.OwningBoots(name)) > 0:
			return numIdleRanks
		}
		return idleRank(n)
	}
	list := slices.Clone(nodes)
	slices.SortStableFunc(list, func(a, b ids.Node) int { return rank(a) - rank(b) })
	return list
}

// isIdleCandidate reports whether a node could lead better than this owner: as well, and it owns nothing.
func (d *leader) isIdleCandidate(n *state.Node) bool {
	return len(d.st.OwningBoots(n.Name)) == 0 && d.isFitSuccessor(n)
}

// isFitSuccessor reports whether a node could lead as well as this one: a voter that is up, is caught up, hears everybody
// whom this node hears, misses no more links and has no less room for its log.
func (d *leader) isFitSuccessor(n *state.Node) bool {
	p := d.peers.view(n.Name)
	switch {
	case n.Name == d.opt.Self || !d.isVoter(n.Name) || n.Up.Gen == 0 || n.Leaving || n.Left,
		!p.Ever || p.Silent || p.Beat.Leaving || p.Beat.Boot != n.Up.Boot || p.Beat.Gen != n.Up.Gen,
		d.st.IsMarkedForFencing(n.Name, n.Up.Boot),
		p.Beat.DiskShort && !d.disk.Short, p.Beat.DiskFull && !d.disk.Full,
		p.Beat.Applied+TransferLag < d.st.Index, !d.peers.isReplicating(n.Name), d.peers.isRefusing(n.Name):
		return false
	}
	for _, s := range p.Beat.Silent {
		if s == d.opt.Self || (d.isVoter(s) && d.peers.isReachable(s)) {
			return false
		}
	}
	return countDeadLinks(p.Beat.Links) <= countDeadLinks(d.peers.links())
}

func countDeadLinks(links []heartbeat.LinkView) int {
	n := 0
	for _, l := range links {
		if l.State == heartbeat.LinkDead {
			n++
		}
	}
	return n
}

// successorHearingOwner returns a node that could lead in this one's place and hears an owner of whom this one hears nothing. That owner
// is alive and cannot renew its lease here: its services would stop, and its machine lose its power. So this does not wait
// until it has lasted, but until the other one would have noticed a silence, too. It happens once within a lease.
func (d *leader) successorHearingOwner() (to, peer ids.Node) {
	if !d.hasElapsed(d.readyAt, d.timing.Lease) || d.transferredAt != 0 && !d.hasElapsed(d.transferredAt, minLeadTime) {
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
			if hb := d.peers.view(o.Name).Beat; o != n && d.isFitSuccessor(o) && hasLinkTo(hb, n.Name) && !slices.Contains(hb.Silent, n.Name) {
				return o.Name, n.Name
			}
		}
	}
	return "", ""
}

// successorWithPath returns a node that could lead in this one's place and hears a peer to which no path leads from here: this
// leader would give that peer nothing, and could not take its word that it has rebooted.
func (d *leader) successorWithPath() (to, peer ids.Node) {
	for i := range d.st.Nodes {
		n := &d.st.Nodes[i]
		if !d.peers.lacksPath(n.Name) || n.Up.Gen == 0 || n.Left {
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

// successorWithDiskSpace returns a node that could lead in this one's place and has room for its log, where this one has none.
func (d *leader) successorWithDiskSpace() ids.Node {
	for i := range d.st.Nodes {
		if n := &d.st.Nodes[i]; d.disk.Full && d.isFitSuccessor(n) && !d.peers.diskOf(n.Name).Short {
			return n.Name
		}
	}
	return ""
}
