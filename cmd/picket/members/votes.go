package members

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/reason"
)

// CallKnown asks a node what it remembers of the store of the one that asks. It is also answered for a node that has
// been shut out because its store is old, which could not learn that otherwise.
const CallKnown = "known"

// knownTimeout is how long that waits for an answer.
const knownTimeout = time.Second

// VoteLog is what Votes needs of raft.
type VoteLog interface {
	Servers() ([]raftnode.Server, uint64, error)
	ReleaseVotes()
	Holds() bool
	StartCounter() uint64
	OpenedAt() uint64
}

// Votes keeps this node from voting until it is certain that its store is not an old copy.
type Votes struct {
	*TrustOptions
	cert    *Certificate
	mu      sync.Mutex
	setBack *reason.Reason // why this node does not vote
}

// StoreClaim is what a starting node says of its store.
type StoreClaim struct {
	Start   uint64 `json:"start"`
	Session uint64 `json:"session"`
	Last    uint64 `json:"last"` // the end of its log when it was opened, before a leader could add to it
	Key     string `json:"key"`
}

// StoreMemory is what a node remembers of the store of another.
type StoreMemory struct {
	Behind bool   `json:"behind"`
	Start  uint64 `json:"start"` // the highest start counter remembered
	Last   uint64 `json:"last"`  // the newest entry that it was known to have
}

func (r *Votes) answer(_ context.Context, c cluster.Call) ([]byte, error) {
	var q StoreClaim
	if err := json.Unmarshal(c.Body, &q); err != nil {
		return nil, err
	}
	return json.Marshal(r.known(c.From, q))
}

// known compares the store of a starting node with everything that this node remembers of it.
func (r *Votes) known(from ids.Node, q StoreClaim) StoreMemory {
	s := r.State()
	a := r.Known(from, s.Node(from), q)
	if x := s.Node(from); x != nil && (x.Key == "" || x.Key == q.Key) {
		a.Start = max(a.Start, x.Start)
		a.Behind = a.Behind || q.Start < x.Start || (q.Start == x.Start && q.Session != x.Session)
	}
	return a
}

// Await keeps this node from voting until the other voters have confirmed that they remember nothing newer of
// its store. All that answer must confirm it. If some do not answer, a majority of the voters, including this
// node, is enough after Patience. The store of a third vote has confirmed it for who has that.
func (r *Votes) Await(ctx context.Context) error {
	began := time.Time{}
	if r.Raft.Holds() { // since a daemon before this one, on this boot
		r.Raft.ReleaseVotes()
		return nil
	}
	for ctx.Err() == nil {
		voters, asked := r.Voters(), time.Now()
		ok, behind := r.ask(ctx, voters)
		switch {
		case behind != nil:
			r.mu.Lock()
			r.setBack = behind
			r.mu.Unlock()
			r.Tell(*behind)
			return nil
		case ok == len(voters), r.Raft.Holds():
			r.Raft.ReleaseVotes()
			return nil
		case 2*(ok+1) > len(voters)+1:
			if began.IsZero() {
				began = asked
			}
			if time.Since(began) >= r.Patience() {
				r.Log.Warn("some voters could not be reached to check this node's Raft store for a rollback; a quorum confirmed the store, so this node now votes",
					"code", reason.RollbackCheckIncomplete, "asked", len(voters), "confirmed", ok)
				r.Raft.ReleaseVotes()
				return nil
			}
		default:
			began = time.Time{}
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
	return nil
}

// Voters lists the other voters, as the store names them. While it names none, they are the nodes that the
// cluster named when this one joined.
func (r *Votes) Voters() []ids.Node {
	var out []ids.Node
	if servers, _, err := r.Raft.Servers(); err == nil && len(servers) > 0 {
		for _, x := range servers {
			if x.Voter && x.Name != r.Self() {
				out = append(out, x.Name)
			}
		}
		return out
	}
	for _, p := range r.Peers.Known() {
		out = append(out, p.Name)
	}
	return out
}

// ask asks all voters at once. ok is how many have confirmed. behind is why this store is an old copy, if a
// voter says so.
func (r *Votes) ask(ctx context.Context, voters []ids.Node) (ok int, behind *reason.Reason) {
	q := StoreClaim{Start: r.Raft.StartCounter(), Session: r.Session, Last: r.Raft.OpenedAt(), Key: r.cert.Identity().KeyHash}
	body, err := json.Marshal(q)
	if err != nil {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(r.Patience(), knownTimeout))
	defer cancel()
	answers := make(chan *StoreMemory, len(voters))
	for _, v := range voters {
		go func() {
			var a StoreMemory
			b, err := r.CallIdempotent(ctx, v, CallKnown, body)
			if err != nil || json.Unmarshal(b, &a) != nil {
				answers <- nil
				return
			}
			answers <- &a
		}()
	}
	for range voters {
		switch a := <-answers; {
		case a == nil:
		case a.Behind:
			r := setBackReason(r.Self(), q, *a)
			behind = &r
		default:
			ok++
		}
	}
	return ok, behind
}

func setBackReason(self ids.Node, q StoreClaim, a StoreMemory) reason.Reason {
	return reason.New(reason.StoreSetBack,
		"node", string(self),
		"start", fmt.Sprint(q.Start),
		"last", fmt.Sprint(q.Last),
		"have_start", fmt.Sprint(a.Start),
		"have_last", fmt.Sprint(a.Last),
	)
}

// Conditions reports why this node does not vote.
func (r *Votes) Conditions() []plan.Condition {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.setBack == nil {
		return nil
	}
	return []plan.Condition{{Subject: string(r.Self()), Reason: *r.setBack}}
}
