package status

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/heartbeat"
)

// maxContactAge is how long a follower's last Raft response counts as recent contact. It exceeds two election
// timeouts.
const maxContactAge = time.Second

// Quorum counts the voters, and those among them that can store a log entry as far as this node can tell.
// Without a majority that can store entries, the cluster decides nothing, even if all heartbeats arrive.
func (r *Status) Quorum(v core.View) control.Quorum {
	q, hasWitnessVote := control.Quorum{}, false
	for _, s := range v.Servers {
		if !s.Voter {
			continue
		}
		q.Voters++
		if s.Name == r.node().Self() && r.Raft.StoreStall() < StoreStallThreshold || s.Name != r.node().Self() && r.CanStoreEntries(v, s.Name) {
			q.Reachable++
			hasWitnessVote = hasWitnessVote || v.Vote.IsAvailableTo(s.Name)
		}
	}
	if v.Vote.IsInRaftConfig() {
		q.Voters++
	}
	if hasWitnessVote {
		q.Reachable++
	}
	q.OK = q.Voters > 0 && q.Reachable*2 > q.Voters
	return q
}

// reportedQuorum is like Quorum, but also counts a leader that replicates to this node although this node cannot connect to it.
// The cluster then works, whereas a command that needs a quorum is still better refused here.
func (r *Status) reportedQuorum(v core.View) control.Quorum {
	q := r.Quorum(v)
	if !v.Leading && v.Leader != r.node().Self() && HasHeartbeats(v, v.Leader) && !r.CanStoreEntries(v, v.Leader) {
		q.Reachable++
		q.OK = q.Reachable*2 > q.Voters
	}
	return q
}

// renderWitness describes the witness store that holds the tie-breaking vote of a two-node cluster. It returns
// nil if the cluster has none.
func renderWitness(v core.View) *control.Witness {
	if v.Vote == nil {
		return nil
	}
	w := &control.Witness{Address: vote.RedactAddress(v.State.Witness), Holder: string(v.Vote.Holder)}
	if v.Vote.IsInRaftConfig() {
		w.Epoch, w.Place = v.Vote.Epoch.String(), v.Vote.Place.Describe()
		w.Moving = !slices.Contains(vote.Places(v.State.Witness, core.VotingPair(v.Servers)), v.Vote.Place)
	}
	if c := v.Vote.Note.Claim; c.By == v.Vote.Holder {
		w.Entry = c.Entry
	}
	switch {
	case w.Epoch == "":
		w.Text = w.Address + ": not active until the cluster has exactly two nodes and both can use it"
	case w.Holder != "":
		w.Text = w.Holder + " has taken the witness vote and can continue without its peer"
	case !v.Vote.Place.IsStore():
		w.Text = "the witness vote is currently unavailable"
	case v.Vote.Place.BMCNode() != "":
		w.Text = "the witness vote is stored at " + w.Place + ", and is unavailable if that machine loses power"
	default:
		w.Text = "the witness vote is stored at " + w.Place
	}
	return w
}

// witnessVoteConditions returns the conditions about the witness vote for a voter of a two-node cluster that is
// not the leader.
func witnessVoteConditions(v core.View) []plan.Condition {
	pair := core.VotingPair(v.Servers)
	if i := slices.Index(pair, v.Inc.Node); i >= 0 && !v.Leading {
		return plan.VoteConditions(v.Vote, pair[i], pair[1-i], HasHeartbeats(v, pair[1-i]))
	}
	return nil
}

// CanStoreEntries reports whether the named node is likely to be able to store a log entry. The leader accepts
// either Raft responses or heartbeats as evidence, because a firewall may drop one of the two. Any other node
// relies on heartbeats and on whether TCP connections work.
func (r *Status) CanStoreEntries(v core.View, name ids.Node) bool {
	if !v.Leading {
		return HasHeartbeats(v, name) && !IsTCPBlocked(r.Mesh.Ways(), name) && !r.Leaderless.IsAtFault(name)
	}
	t := r.Timing(v.State)
	if slices.ContainsFunc(v.Facts.Nodes, func(f plan.NodeFact) bool { return f.Name == name && !f.IsReplicating(t) }) {
		return false
	}
	return HasHeartbeats(v, name) || slices.ContainsFunc(r.Raft.Followers(), func(f raftnode.Follower) bool {
		return f.Name == name && f.LastContact >= 0 && f.LastContact < maxContactAge
	})
}

// entriesBehind returns how many entries the named node lacks, compared with the newest log that this node
// knows of. It returns nil if the node has never sent a heartbeat.
func entriesBehind(v core.View, name ids.Node) *uint64 {
	newest, applied, known := v.State.Index, v.State.Index, name == v.Inc.Node
	for _, p := range v.Peers {
		if !p.Ever {
			continue
		}
		newest = max(newest, p.Beat.Applied)
		if p.Peer == name {
			applied, known = p.Beat.Applied, true
		}
	}
	if !known {
		return nil
	}
	missing := newest - applied
	return &missing
}

// HasHeartbeats reports whether heartbeats from the named node are arriving.
func HasHeartbeats(v core.View, name ids.Node) bool {
	return slices.ContainsFunc(v.Peers, func(p heartbeat.PeerView) bool {
		return p.Peer == name && p.Ever && !p.Silent
	})
}

// TCPBlockedPeers returns the peers for which IsTCPBlocked is true.
func TCPBlockedPeers(paths []mesh.PathStatus) []ids.Node {
	var out []ids.Node
	for _, w := range paths {
		if !slices.Contains(out, w.Peer) && IsTCPBlocked(paths, w.Peer) {
			out = append(out, w.Peer)
		}
	}
	return out
}

// IsTCPBlocked reports whether TCP to the named node is known to be blocked or stuck on every link.
func IsTCPBlocked(paths []mesh.PathStatus, name ids.Node) bool {
	all, bad := 0, 0
	for _, w := range paths {
		if w.Peer != name {
			continue
		}
		if all++; w.TCP == mesh.TCPBlocked || w.TCP == mesh.TCPStuck {
			bad++
		}
	}
	return all > 0 && bad == all
}
