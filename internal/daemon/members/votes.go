package members

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// CallCheckStore is the RPC method with which a starting node learns what a peer remembers about its Raft
// store. It is served even to a node that has been shut out because its store was rolled back, which could not
// find that out otherwise.
const CallCheckStore = "known"

// checkStoreTimeout bounds a CallCheckStore RPC.
const checkStoreTimeout = time.Second

// VoteLog is the part of the Raft node that VoteGuard uses. Its Holds method reports whether this node holds
// the witness vote.
type VoteLog interface {
	Servers() ([]raftnode.Server, uint64, error)
	ReleaseVotes()
	Holds() bool
	StartCounter() uint64
	OpenedAt() uint64
}

// VoteGuard keeps this node from voting until it is certain that the node's Raft store has not been rolled back
// to an older copy.
type VoteGuard struct {
	*TrustOptions
	cert           *CertManager
	mu             sync.Mutex
	rollbackReason *reason.Reason // why this node does not vote, or nil
}

// StoreClaim is a starting node's description of its own Raft store, and the request of CallCheckStore.
type StoreClaim struct {
	Start   uint64 `json:"start"`
	Session uint64 `json:"session"`
	Last    uint64 `json:"last"` // last log index when the store was opened, before a leader could append
	Key     string `json:"key"`
}

// StoreMemory is what a node remembers about another node's Raft store, and the response of CallCheckStore.
// Behind is true if the claimed store is older than the remembered one.
type StoreMemory struct {
	Behind bool   `json:"behind"`
	Start  uint64 `json:"start"` // highest start counter seen
	Last   uint64 `json:"last"`  // latest log index that the store was known to have
}

func (vg *VoteGuard) handleCheckStore(_ context.Context, c cluster.Call) ([]byte, error) {
	var claim StoreClaim
	if err := json.Unmarshal(c.Body, &claim); err != nil {
		return nil, err
	}
	return json.Marshal(vg.checkStoreClaim(c.From, claim))
}

// checkStoreClaim compares the claim of a starting node with everything that this node remembers about that node's
// store, including the start counter in the state.
func (vg *VoteGuard) checkStoreClaim(from ids.Node, claim StoreClaim) StoreMemory {
	s := vg.State()
	memory := vg.Known(from, s.Node(from), claim)
	if x := s.Node(from); x != nil && (x.Key == "" || x.Key == claim.Key) {
		memory.Start = max(memory.Start, x.Start)
		memory.Behind = memory.Behind || claim.Start < x.Start || (claim.Start == x.Start && claim.Session != x.Session)
	}
	return memory
}

// VerifyStoreAndAllowVoting allows this node to vote once the other voters have confirmed that they remember no newer version
// of its Raft store.
//
// Every voter that responds must confirm this; if one objects, VerifyStoreAndAllowVoting reports a rollback and returns
// without allowing votes. If some voters do not respond, a majority of the voters, including this node, is
// sufficient after Patience has elapsed. A node that holds the witness vote needs no confirmation from its
// peers, because the witness store has provided it.
func (vg *VoteGuard) VerifyStoreAndAllowVoting(ctx context.Context) error {
	quorumSince := time.Time{}
	if vg.Raft.Holds() { // obtained by an earlier daemon during this boot
		vg.Raft.ReleaseVotes()
		return nil
	}
	for ctx.Err() == nil {
		voters, queriedAt := vg.OtherVoters(), time.Now()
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
		bounded.Sleep(ctx, 50*time.Millisecond)
	}
	return nil
}

// OtherVoters returns the other voters in the Raft configuration. While the store has no configuration, it returns
// the nodes that the cluster reported when this node joined.
func (vg *VoteGuard) OtherVoters() []ids.Node {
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

// queryVoters sends this node's StoreClaim to all voters concurrently, and returns how many of them confirmed
// it. rollback is non-nil if any voter remembers a newer store.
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

// Conditions returns a condition if this node does not vote because its store was rolled back.
func (vg *VoteGuard) Conditions() []plan.Condition {
	vg.mu.Lock()
	defer vg.mu.Unlock()
	if vg.rollbackReason == nil {
		return nil
	}
	return []plan.Condition{{Subject: string(vg.Self()), Reason: *vg.rollbackReason}}
}
