package witnessd

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/witness"
)

// maxVotes is how many offers a cluster may leave standing. One more forgets the oldest.
const maxVotes = 16

// record is all that is kept of a cluster. Its methods change no map: they return another record.
type record struct {
	// Token is the hash of the token, until a cluster has shown it; from then on Cluster is that cluster's id.
	Token   string `json:"token,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	// Nodes are the hashes of the keys that may ask, as of the entry Index of the cluster's log, each with its node's
	// name once that has asked.
	Nodes map[string]ids.Node `json:"nodes,omitempty"`
	Index uint64              `json:"index,omitempty"`
	// Votes are the offers, with their claims. A vote at or below Floor that is not among them is over for good.
	Votes map[vote.Epoch]vote.Claim `json:"votes,omitempty"`
	Floor vote.Epoch                `json:"floor,omitempty"`
	// Last is the newest claim, for people.
	Last claimInfo `json:"last,omitzero"`
}

type claimInfo struct {
	By    ids.Node   `json:"by"`
	Epoch vote.Epoch `json:"epoch"`
	At    time.Time  `json:"at"`
}

// caller is who is at the other end: the handshake has proven the key; the name is its own word.
type caller struct {
	key  string
	node ids.Node
}

const reregisterHint = "run picket witness remove and picket witness add on the witness server, then run the printed command on this node"

// errUnknownCaller is also the answer for a name that is not there, so that nobody learns which are.
var errUnknownCaller = errors.New("the witness server does not know this node under that cluster name: a node that has just joined is registered by its peer within seconds; if that is not possible, or if another cluster has used this address, " + reregisterHint)

var hexID = regexp.MustCompile(`^[0-9a-f]{1,64}$`)

// isAuthorized reports whether a caller has the right to ask.
func (r record) isAuthorized(peer caller, req witness.Request) bool {
	if r.Cluster == "" {
		return pki.HashSecret(req.Token) == r.Token
	}
	_, known := r.Nodes[peer.key]
	return known && req.Cluster == r.Cluster
}

// apply is the record after a request.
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
	r = r.withNodes(peer, req)
	claim, offered := r.Votes[req.Epoch]
	switch req.Op {
	case witness.OpLook, witness.OpCheck:
	case witness.OpOffer:
		if offered {
			break
		}
		if req.Epoch <= r.Floor {
			return r, fmt.Errorf("vote %s is obsolete, like all votes up to %s: if the cluster's Raft log was restored from a snapshot, %s", req.Epoch, r.Floor, reregisterHint)
		}
		if len(r.Votes) >= maxVotes {
			r = r.withoutVote(slices.Min(slices.Collect(maps.Keys(r.Votes))))
		}
		r = r.withVote(req.Epoch, vote.Claim{})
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

// withNodes takes the caller's word for who belongs to the cluster, unless that is old news.
func (r record) withNodes(peer caller, req witness.Request) record {
	nodes := map[string]ids.Node{}
	for _, k := range req.Keys {
		nodes[k] = r.Nodes[k]
	}
	switch {
	case len(nodes) == 0 || req.Index < r.Index:
		nodes = maps.Clone(r.Nodes)
	case !maps.Equal(nodes, r.Nodes): // an index that rises by itself is not worth a write
		r.Index = req.Index
	}
	if _, ok := nodes[peer.key]; ok {
		nodes[peer.key] = peer.node
	}
	r.Token, r.Cluster, r.Nodes = "", req.Cluster, nodes
	return r
}

func (r record) withVote(e vote.Epoch, c vote.Claim) record {
	votes := map[vote.Epoch]vote.Claim{}
	maps.Copy(votes, r.Votes)
	votes[e] = c
	r.Votes = votes
	return r
}

// withoutVote forgets offer and claim together.
func (r record) withoutVote(e vote.Epoch) record {
	r.Votes, r.Floor = maps.Clone(r.Votes), max(r.Floor, e)
	delete(r.Votes, e)
	return r
}

func (r record) voteState(e vote.Epoch) vote.StoredState {
	c, offered := r.Votes[e]
	return vote.StoredState{Offered: offered, Claim: c}
}

// newestEpoch is the vote that was offered last, 0 where none stands.
func (r record) newestEpoch() (e vote.Epoch) {
	for x := range r.Votes {
		e = max(e, x)
	}
	return e
}
