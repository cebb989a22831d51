// Package vote defines the witness vote, which breaks ties in a two-node cluster. The vote is kept in a store
// outside the cluster, from which either node can take it, once and irrevocably. The node that holds the vote
// has quorum without its peer.
//
// The leader first writes an offer to the store. A node takes the vote by writing a claim, and the first claim
// wins. The protocol is described under "The witness vote" in consensus/DESIGN.md. This package performs no I/O
// of its own; its subpackages implement the stores.
package vote

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// Epoch identifies a vote. Epochs are unique within a cluster, and later votes have greater epochs.
type Epoch uint64

// serialBits is the number of low bits in an Epoch that number the votes within one Raft term.
const serialBits = 24

// NewEpoch returns the epoch of the nth vote, counting from 1, that the leader of a term offers.
func NewEpoch(term, n uint64) Epoch { return Epoch(term<<serialBits | n%(1<<serialBits)) }

// String formats the epoch as the term and the serial number, such as "7.2".
func (e Epoch) String() string { return fmt.Sprintf("%d.%d", e>>serialBits, e%(1<<serialBits)) }

// ParseEpoch parses the output of Epoch.String.
func ParseEpoch(s string) (Epoch, error) {
	a, b, _ := strings.Cut(s, ".")
	term, err1 := strconv.ParseUint(a, 10, 64-serialBits)
	n, err2 := strconv.ParseUint(b, 10, serialBits)
	if e := NewEpoch(term, n); err1 == nil && err2 == nil && e.String() == s {
		return e, nil
	}
	return 0, fmt.Errorf("%.40q is not a valid vote epoch", s)
}

// Claim is a node's record that it is taking the vote in order to continue without its peer. The zero Claim
// means that there is none.
type Claim struct {
	By ids.Node `json:"by"`
	// Entry is the index of an entry that the node's Raft log contained at the time of the claim.
	Entry uint64 `json:"entry"`
}

// Store holds an offer and at most one claim for each epoch of one cluster.
//
// Callers must not call its methods concurrently. Each call returns when its context ends, but may still take
// effect later. An error is a single line that states what failed, why, and what to do. It never contains a
// secret.
type Store interface {
	// Offer writes the offer. It fails if the store would let a second claim replace the first. It is
	// idempotent and does not affect claims.
	Offer(ctx context.Context, e Epoch) error
	// Offered reports whether the offer currently exists. It must not use a cached result.
	Offered(ctx context.Context, e Epoch) (bool, error)
	// Claim writes the claim unless one already exists, which is not an error. Only Claimed reveals which claim
	// came first.
	Claim(ctx context.Context, e Epoch, c Claim) error
	// Claimed returns the first claim, or the zero Claim if there is none. It returns a claim only once the
	// claim would survive a power loss of the store. A store that loses a claim must have lost the offer
	// earlier or at the same time.
	Claimed(ctx context.Context, e Epoch) (Claim, error)
	// Withdraw removes the offer. It is idempotent.
	Withdraw(ctx context.Context, e Epoch) error
	// Check returns nil if this node could write a claim now, and otherwise the reason why it could not.
	Check(ctx context.Context) error
	// Close releases the store's connections and other resources. It does not block.
	Close()
}

// StoredState is the state of one vote as read from a store.
type StoredState struct {
	Offered bool  `json:"offered,omitempty"`
	Claim   Claim `json:"claim,omitzero"`
}

// IsFree reports whether the vote is offered and unclaimed, so that it can be taken.
func (n StoredState) IsFree() bool { return n.Offered && n.Claim.By == "" }

// IsHeldBy reports whether the vote belongs to the given node, whose Raft log ends at lastIndex. If the log
// ends before the entry in the node's own claim, it has been rolled back, and the node does not hold the vote.
func (n StoredState) IsHeldBy(node ids.Node, lastIndex uint64) bool {
	return n.Offered && n.Claim.By == node && lastIndex >= n.Claim.Entry
}

// Read returns the state of a vote. It reads the offer last, because a claim that was written after the store
// lost its contents is not necessarily the first.
func Read(ctx context.Context, s Store, e Epoch) (StoredState, error) {
	c, err := s.Claimed(ctx, e)
	if err != nil {
		return StoredState{}, err
	}
	offered, err := s.Offered(ctx, e)
	if err != nil {
		return StoredState{}, err
	}
	return StoredState{Offered: offered, Claim: c}, nil
}

// ClaimIfFree claims a vote if it is free, and returns the resulting state. The other node may have been first, so the
// caller must check the result with IsHeldBy.
func ClaimIfFree(ctx context.Context, s Store, e Epoch, c Claim) (StoredState, error) {
	n, err := Read(ctx, s, e)
	if err != nil || !n.IsFree() {
		return n, err
	}
	if err := s.Claim(ctx, e, c); err != nil {
		return StoredState{}, err
	}
	return Read(ctx, s, e)
}

// Job is an operation that a node performs on a store (see RunJob).
type Job string

// These are the jobs. JobTake calls Take, JobOffer calls Store.Offer, and JobWithdraw calls Store.Withdraw.
const (
	// JobLook reads the vote and checks that the store is usable. For epoch 0, it only checks the store.
	JobLook     Job = "look"
	JobTake     Job = "take"
	JobOffer    Job = "offer"
	JobWithdraw Job = "withdraw"
)

// Outcome is the result of a job. Read reports whether Note was read during the job. Even if it was, Err may
// report that a claim could not be written.
type Outcome struct {
	Read bool
	Note StoredState
	Err  string
}

// RunJob performs a job on the vote with epoch e. Only JobTake uses the claim c.
func RunJob(ctx context.Context, s Store, job Job, e Epoch, c Claim) (out Outcome) {
	var err error
	switch job {
	case JobLook:
		if e != 0 {
			out.Note, err = Read(ctx, s, e)
			out.Read = err == nil
		}
		if err == nil {
			err = s.Check(ctx)
		}
	case JobTake:
		out.Note, err = ClaimIfFree(ctx, s, e, c)
		out.Read = err == nil
	case JobOffer:
		err = s.Offer(ctx, e)
	case JobWithdraw:
		err = s.Withdraw(ctx, e)
	}
	if err != nil {
		out.Err = err.Error()
	}
	return out
}
