package witnessd

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/witness"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// maxVotes is the number of offered votes that are kept for a cluster. Another offer discards the oldest one.
const maxVotes = 16

// record is the persistent state of one cluster. Its methods never modify its maps, and return an updated
// record instead.
type record struct {
	// Token is the hash of the token until a cluster presents it. From then on, Token is empty and Cluster
	// holds that cluster's ID.
	Token   string `json:"token,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	// Nodes holds the hashes of the keys that may send requests, as of entry Index of the cluster's Raft log.
	// Each hash maps to the node's name once that node has sent a request.
	Nodes map[string]ids.Node `json:"nodes,omitempty"`
	Index uint64              `json:"index,omitempty"`
	// Votes maps each offered vote to its claim, which is zero while the vote is unclaimed. A vote at or below
	// Floor that is not in Votes can never be offered again.
	Votes map[vote.Epoch]vote.Claim `json:"votes,omitempty"`
	Floor vote.Epoch                `json:"floor,omitempty"`
	// LastOffer is the vote that was offered most recently. It is used only for display.
	LastOffer vote.Epoch `json:"last_offer,omitempty"`
	// Last is the most recent claim. It is kept for display to administrators.
	Last claimInfo `json:"last,omitzero"`
}

// claimInfo records which node claimed which vote, and when.
type claimInfo struct {
	By    ids.Node   `json:"by"`
	Epoch vote.Epoch `json:"epoch"`
	At    time.Time  `json:"at"`
}

// caller identifies the client of a connection. The TLS handshake has proven the key, but the node name is only
// the client's own assertion.
type caller struct {
	key  string
	node ids.Node
}

// reregisterHint is the remedy that error messages give when a cluster must be registered again.
const reregisterHint = "run picket witness remove and picket witness add on the witness server, then run the printed command on this node"

// errUnknownCaller rejects an unauthorized caller. It is also the response for a cluster name that does not
// exist, so that callers cannot discover which names do.
var errUnknownCaller = errors.New("the witness server does not know this node under that cluster name: a node that has just joined is registered by its peer within seconds; if that is not possible, or if another cluster has used this address, " + reregisterHint)

var hexID = lazyregexp.New(`^[0-9a-f]{1,64}$`)

// isAuthorized reports whether peer may send req. The first request must carry the token. Later requests must
// come from a known key and carry the cluster's ID.
func (r record) isAuthorized(peer caller, req witness.Request) bool {
	if r.Cluster == "" {
		return pki.HashSecret(req.Token) == r.Token
	}
	_, known := r.Nodes[peer.key]
	return known && req.Cluster == r.Cluster
}

// apply returns the record that results from a request, or an error if the request is refused. It performs no
// I/O.
func (r record) apply(peer caller, req witness.Request, now time.Time) (record, error) {
	switch {
	case !r.isAuthorized(peer, req):
		return r, errUnknownCaller
	case !hexID.MatchString(req.Cluster) || ids.CheckName("node", string(peer.node)) != nil || len(req.Keys) > state.MaxNodes ||
		slices.ContainsFunc(req.Keys, func(k string) bool { return !hexID.MatchString(k) }):
		return r, errors.New("the request does not identify a valid cluster")
	case r.Cluster == "" && !slices.Contains(req.Keys, peer.key):
		return r, errors.New("the witness server is waiting for first contact from a node that has read the cluster's Raft log and is listed in it")
	}
	r = r.withNodeKeysAndCaller(peer, req)
	claim, offered := r.Votes[req.Epoch]
	switch req.Op {
	case witness.OpLook, witness.OpCheck:
	case witness.OpOffer:
		if offered {
			break
		}
		if req.Epoch <= r.Floor {
			return r, fmt.Errorf("vote %s is obsolete, like all votes up to %s: if the cluster's Raft log was restored from a snapshot or each node has overruled the other, %s", req.Epoch, r.Floor, reregisterHint)
		}
		if len(r.Votes) >= maxVotes {
			r = r.withoutVote(slices.Min(slices.Collect(maps.Keys(r.Votes))))
		}
		r = r.withVote(req.Epoch, vote.Claim{})
		r.LastOffer = req.Epoch
	case witness.OpClaim:
		if err := ids.CheckName("claiming node", string(req.Claim.By)); err != nil {
			return r, err
		}
		if offered && claim.By == "" {
			r = r.withVote(req.Epoch, req.Claim)
			r.Last = claimInfo{req.Claim.By, req.Epoch, now.UTC().Truncate(time.Second)}
		}
	case witness.OpWithdraw:
		r = r.withoutVote(req.Epoch)
	default:
		return r, fmt.Errorf("the witness server does not support the request %.20q: upgrade picket on it", req.Op)
	}
	return r, nil
}

// withNodeKeysAndCaller returns the record with the list of node keys from req, unless that list is empty or older than the
// stored one. It also records the caller's name, and binds the record to the caller's cluster.
func (r record) withNodeKeysAndCaller(peer caller, req witness.Request) record {
	nodes := map[string]ids.Node{}
	for _, k := range req.Keys {
		nodes[k] = r.Nodes[k]
	}
	switch {
	case len(nodes) == 0 || req.Index < r.Index:
		nodes = maps.Clone(r.Nodes)
	case !maps.Equal(nodes, r.Nodes): // A higher index alone is not worth a disk write.
		r.Index = req.Index
	}
	if _, ok := nodes[peer.key]; ok {
		nodes[peer.key] = peer.node
	}
	r.Token, r.Cluster, r.Nodes = "", req.Cluster, nodes
	return r
}

// withVote returns the record with vote e offered and its claim set to c.
func (r record) withVote(e vote.Epoch, c vote.Claim) record {
	votes := map[vote.Epoch]vote.Claim{}
	maps.Copy(votes, r.Votes)
	votes[e] = c
	r.Votes = votes
	return r
}

// withoutVote returns the record without the offer and the claim of vote e, and raises Floor so that the vote
// cannot be offered again.
func (r record) withoutVote(e vote.Epoch) record {
	r.Votes, r.Floor = maps.Clone(r.Votes), max(r.Floor, e)
	delete(r.Votes, e)
	return r
}

func (r record) voteState(e vote.Epoch) vote.StoredState {
	c, offered := r.Votes[e]
	return vote.StoredState{Offered: offered, Claim: c}
}

// currentVote returns the state of the vote that the cluster is presumably using. After each node has overruled
// the other, the highest epoch may belong to a discarded Raft log.
func (r record) currentVote() vote.StoredState {
	if last := r.voteState(r.LastOffer); last.Offered {
		return last
	}
	return r.voteState(r.newestEpoch())
}

// newestEpoch returns the highest epoch among the offered votes, or 0 if there is none.
func (r record) newestEpoch() (e vote.Epoch) {
	for x := range r.Votes {
		e = max(e, x)
	}
	return e
}
