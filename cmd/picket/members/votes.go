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

// CallCheckStore asks a node what it remembers of the store of the one that asks. It is also answered for a node that has
// been shut out because its store is old, which could not learn that otherwise.
const CallCheckStore = "known"

// checkStoreTimeout is how long that waits for an answer.
const checkStoreTimeout = time.Second

// VoteLog is what Votes needs of raft.
type VoteLog interface {
	Servers() ([]raftnode.Server, uint64, error)
	ReleaseVotes()
	Holds() bool
	StartCounter() uint64
	OpenedAt() uint64
}

// VoteGuard keeps this node from voting until it is certain that its store is not an old copy.
type VoteGuard struct {
	*TrustOptions
	cert           *CertManager
	mu             sync.Mutex
	rollbackReason *reason.Reason // why this node does not vote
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

func (vg *VoteGuard) handleCheckStore(_ context.Context, c cluster.Call) ([]byte, error) {
	var claim StoreClaim
	if err := json.Unmarshal(c.Body, &claim); err != nil {
		return nil, err
	}
	return json.Marshal(vg.checkClaim(c.From, claim))
}

// checkClaim compares the store of a starting node with everything that this node remembers of it.
func (vg *VoteGuard) checkClaim(from ids.Node, claim StoreClaim) StoreMemory {
	s := vg.State()
	memory := vg.Known(from, s.Node(from), claim)
	if x := s.Node(from); x != nil && (x.Key == "" || x.Key == claim.Key) {
		memory.Start = max(memory.Start, x.Start)
		memory.Behind = memory.Behind || claim.Start < x.Start || (claim.Start == x.Start && claim.Session != x.Session)
	}
	return memory
}

// VerifyStore keeps this node from voting until the other voters have confirmed that they remember nothing newer of
// its store. All that answer must confirm it. If some do not answer, a majority of the voters, including this
// node, is enough after Patience. The store of a third vote has confirmed it for who has that.
func (vg *VoteGuard) VerifyStore(ctx context.Context) error {
	quorumSince := time.Time{}
	if vg.Raft.Holds() { // since a daemon before this one, on this boot
		vg.Raft.ReleaseVotes()
		return nil
	}
	for ctx.Err() == nil {
		voters, queriedAt := vg.Voters(), time.Now()
		confirmed, rollback := vg.queryVoters(ctx, voters)
		switch {
		case rollback != nil:
			vg.mu.Lock()
			vg.rollbackReason = rollback
			vg.mu.Unlock()
			vg.Tell(*rollback)
			return nil
		case confirmed == len(voters), vg.Raft.Holds():
			vg.Raft.ReleaseVotes()
			return nil
		case 2*(confirmed+1) > len(voters)+1:
			if quorumSince.IsZero() {
				quorumSince = queriedAt
			}
			if time.Since(quorumSince) >= vg.Patience() {
				vg.Log.Warn("some voters could not be reached to check this node's Raft store for a rollback; a quorum confirmed the store, so this node now votes",
					"code", reason.RollbackCheckIncomplete, "asked", len(voters), "confirmed", confirmed)
				vg.Raft.ReleaseVotes()
				return nil
			}
		default:
			quorumSince = time.Time{}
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
func (vg *VoteGuard) Voters() []ids.Node {
	var out []ids.Node
	if servers, _, err := vg.Raft.Servers(); err == nil && len(servers) > 0 {
		for _, x := range servers {
			if x.Voter && x.Name != vg.Self() {
				out = append(out, x.Name)
			}
		}
		return out
	}
	for _, p := range vg.Peers.Saved() {
		out = append(out, p.Name)
	}
	return out
}

// queryVoters asks all voters at once. ok is how many have confirmed. behind is why this store is an old copy, if a
// voter says so.
func (vg *VoteGuard) queryVoters(ctx context.Context, voters []ids.Node) (confirmed int, rollback *reason.Reason) {
	claim := StoreClaim{Start: vg.Raft.StartCounter(), Session: vg.Session, Last: vg.Raft.OpenedAt(), Key: vg.cert.Identity().KeyHash}
	body, err := json.Marshal(claim)
	if err != nil {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(vg.Patience(), checkStoreTimeout))
	defer cancel()
	answers := make(chan *StoreMemory, len(voters))
	for _, voter := range voters {
		go func() {
			var a StoreMemory
			b, err := vg.CallIdempotent(ctx, voter, CallCheckStore, body)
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
			vg := newRollbackReason(vg.Self(), claim, *a)
			rollback = &vg
		default:
			confirmed++
		}
	}
	return confirmed, rollback
}

func newRollbackReason(self ids.Node, claim StoreClaim, memory StoreMemory) reason.Reason {
	return reason.New(reason.StoreSetBack,
		"node", string(self),
		"start", fmt.Sprint(claim.Start),
		"last", fmt.Sprint(claim.Last),
		"have_start", fmt.Sprint(memory.Start),
		"have_last", fmt.Sprint(memory.Last),
	)
}

// Conditions reports why this node does not vote.
func (vg *VoteGuard) Conditions() []plan.Condition {
	vg.mu.Lock()
	defer vg.mu.Unlock()
	if vg.rollbackReason == nil {
		return nil
	}
	return []plan.Condition{{Subject: string(vg.Self()), Reason: *vg.rollbackReason}}
}
