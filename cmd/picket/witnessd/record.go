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
	Last taken `json:"last,omitzero"`
}

type taken struct {
	By    ids.Node   `json:"by"`
	Epoch vote.Epoch `json:"epoch"`
	At    time.Time  `json:"at"`
}

// caller is who is at the other end: the handshake has proven the key; the name is its own word.
type caller struct {
	key  string
	node ids.Node
}

const anew = "run picket witness remove and picket witness add on the witness server, then run the printed command on this node"

// errStranger is also the answer for a name that is not there, so that nobody learns which are.
var errStranger = errors.New("the witness server does not know this node under that cluster name: a node that has just joined is registered by its peer within seconds; if that is not possible, or if another cluster has used this address, " + anew)

var hexID = regexp.MustCompile(`^[0-9a-f]{1,64}$`)

// admits reports whether a caller has the right to ask.
func (r record) admits(who caller, q witness.Request) bool {
	if r.Cluster == "" {
		return pki.HashSecret(q.Token) == r.Token
	}
	_, known := r.Nodes[who.key]
	return known && q.Cluster == r.Cluster
}

// after is the record after a request.
func (r record) after(who caller, q witness.Request, now time.Time) (record, error) {
	switch {
	case !r.admits(who, q):
		return r, errStranger
	case !hexID.MatchString(q.Cluster) || ids.CheckName("node", string(who.node)) != nil || len(q.Keys) > state.MaxNodes ||
		slices.ContainsFunc(q.Keys, func(k string) bool { return !hexID.MatchString(k) }):
		return r, errors.New("the request does not identify a valid cluster")
	case r.Cluster == "" && !slices.Contains(q.Keys, who.key):
		return r, errors.New("the witness server is waiting for first contact from a node that has read the cluster's Raft log and is listed in it")
	}
	r = r.withNodes(who, q)
	claim, offered := r.Votes[q.Epoch]
	switch q.Op {
	case witness.OpLook, witness.OpCheck:
	case witness.OpOffer:
		if offered {
			break
		}
		if q.Epoch <= r.Floor {
			return r, fmt.Errorf("vote %s is obsolete, like all votes up to %s: if the cluster's Raft log was restored from a snapshot, %s", q.Epoch, r.Floor, anew)
		}
		if len(r.Votes) >= maxVotes {
			r = r.without(slices.Min(slices.Collect(maps.Keys(r.Votes))))
		}
		r = r.with(q.Epoch, vote.Claim{})
	case witness.OpClaim:
		if err := ids.CheckName("claiming node", string(q.Claim.By)); err != nil {
			return r, err
		}
		if offered && claim.By == "" {
			r = r.with(q.Epoch, q.Claim)
			r.Last = taken{q.Claim.By, q.Epoch, now.UTC().Truncate(time.Second)}
		}
	case witness.OpWithdraw:
		r = r.without(q.Epoch)
	default:
		return r, fmt.Errorf("the witness server does not support the request %.20q: upgrade picket on it", q.Op)
	}
	return r, nil
}

// withNodes takes the caller's word for who belongs to the cluster, unless that is old news.
func (r record) withNodes(who caller, q witness.Request) record {
	nodes := map[string]ids.Node{}
	for _, k := range q.Keys {
		nodes[k] = r.Nodes[k]
	}
	switch {
	case len(nodes) == 0 || q.Index < r.Index:
		nodes = maps.Clone(r.Nodes)
	case !maps.Equal(nodes, r.Nodes): // an index that rises by itself is not worth a write
		r.Index = q.Index
	}
	if _, ok := nodes[who.key]; ok {
		nodes[who.key] = who.node
	}
	r.Token, r.Cluster, r.Nodes = "", q.Cluster, nodes
	return r
}

func (r record) with(e vote.Epoch, c vote.Claim) record {
	votes := map[vote.Epoch]vote.Claim{}
	maps.Copy(votes, r.Votes)
	votes[e] = c
	r.Votes = votes
	return r
}

// without forgets offer and claim together.
func (r record) without(e vote.Epoch) record {
	r.Votes, r.Floor = maps.Clone(r.Votes), max(r.Floor, e)
	delete(r.Votes, e)
	return r
}

func (r record) note(e vote.Epoch) vote.StoredState {
	c, offered := r.Votes[e]
	return vote.StoredState{Offered: offered, Claim: c}
}

// newest is the vote that was offered last, 0 where none stands.
func (r record) newest() (e vote.Epoch) {
	for x := range r.Votes {
		e = max(e, x)
	}
	return e
}
