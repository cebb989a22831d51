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

// contactFresh is how long a follower's last answer to raft counts: more than two election timeouts.
const contactFresh = time.Second

// Quorum counts the voters that can store an entry, as far as this node can tell. Without a majority of them
// nothing is decided, however well the others are heard.
func (r *Status) Quorum(v core.View) control.Quorum {
	q, third := control.Quorum{}, false
	for _, s := range v.Servers {
		if !s.Voter {
			continue
		}
		q.Voters++
		if s.Name == r.member().Self() && r.Raft.StoreStall() < StallReported || s.Name != r.member().Self() && r.Stores(v, s.Name) {
			q.Reachable++
			third = third || v.Vote.IsAvailableTo(s.Name)
		}
	}
	if v.Vote.IsVoter() {
		q.Voters++
	}
	if third {
		q.Reachable++
	}
	q.OK = q.Voters > 0 && q.Reachable*2 > q.Voters
	return q
}

// witness is where two nodes have their third vote; nil for a cluster that has no such witness.
func witness(v core.View) *control.Witness {
	if v.Vote == nil {
		return nil
	}
	w := &control.Witness{Address: vote.RedactAddress(v.State.Witness), Holder: string(v.Vote.Holder)}
	if v.Vote.IsVoter() {
		w.Epoch, w.Place = v.Vote.Epoch.String(), v.Vote.Place.Describe()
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

// voteConditions are those of a node that does not decide.
func voteConditions(v core.View) []plan.Condition {
	pair := core.VotingPair(v.Servers)
	if i := slices.Index(pair, v.Inc.Node); i >= 0 && !v.Leading {
		return plan.VoteConditions(v.Vote, pair[i], pair[1-i], Heard(v, pair[1-i]))
	}
	return nil
}

// Stores reports whether a node is likely to store an entry. The leader knows that from raft and from
// heartbeats; one of them is enough, because a firewall may drop the other. Any other node knows whether TCP
// passes.
func (r *Status) Stores(v core.View, name ids.Node) bool {
	if !v.Leading {
		return Heard(v, name) && !Shut(r.Ways(), name) && !r.Leaderless.Faulty(name)
	}
	t := r.Timing(v.State)
	if slices.ContainsFunc(v.Facts.Nodes, func(f plan.NodeFact) bool { return f.Name == name && !f.IsReplicating(t) }) {
		return false
	}
	return Heard(v, name) || slices.ContainsFunc(r.Raft.Followers(), func(f raftnode.Follower) bool {
		return f.Name == name && f.LastContact >= 0 && f.LastContact < contactFresh
	})
}

// behind is how many entries a node lacks of the newest log that this node knows of; nil if nothing was heard of
// it.
func behind(v core.View, name ids.Node) *uint64 {
	newest, has, known := v.State.Index, v.State.Index, name == v.Inc.Node
	for _, p := range v.Peers {
		if !p.Ever {
			continue
		}
		newest = max(newest, p.Beat.Applied)
		if p.Peer == name {
			has, known = p.Beat.Applied, true
		}
	}
	if !known {
		return nil
	}
	lacks := newest - has
	return &lacks
}

// Heard reports whether heartbeats of a node arrive.
func Heard(v core.View, name ids.Node) bool {
	return slices.ContainsFunc(v.Peers, func(p heartbeat.PeerView) bool {
		return p.Peer == name && p.Ever && !p.Silent
	})
}

// ShutPeers lists the nodes to which TCP passes on no link.
func ShutPeers(ways []mesh.PathStatus) []ids.Node {
	var out []ids.Node
	for _, w := range ways {
		if !slices.Contains(out, w.Peer) && Shut(ways, w.Peer) {
			out = append(out, w.Peer)
		}
	}
	return out
}

// Shut reports whether TCP passes on no link to a node.
func Shut(ways []mesh.PathStatus, name ids.Node) bool {
	all, bad := 0, 0
	for _, w := range ways {
		if w.Peer != name {
			continue
		}
		if all++; w.TCP == mesh.TCPBlocked || w.TCP == mesh.TCPStuck {
			bad++
		}
	}
	return all > 0 && bad == all
}
