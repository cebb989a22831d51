// Package vote is the third vote of two nodes: one that lies in a store, and that either node can take, once and for
// good. Who has it is a majority by itself. This package is pure; the stores are in the packages below it.
package vote

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// Epoch names one vote. No two are alike in a cluster, and later ones are greater.
type Epoch uint64

// serialBits is the part of an epoch that counts the votes of one term.
const serialBits = 24

// NewEpoch is the epoch of the nth vote that the leader of a term offers, from 1.
func NewEpoch(term, n uint64) Epoch { return Epoch(term<<serialBits | n%(1<<serialBits)) }

// String is the term and the number: 7.2.
func (e Epoch) String() string { return fmt.Sprintf("%d.%d", e>>serialBits, e%(1<<serialBits)) }

// ParseEpoch reads what String wrote.
func ParseEpoch(s string) (Epoch, error) {
	a, b, _ := strings.Cut(s, ".")
	term, err1 := strconv.ParseUint(a, 10, 64-serialBits)
	n, err2 := strconv.ParseUint(b, 10, serialBits)
	if e := NewEpoch(term, n); err1 == nil && err2 == nil && e.String() == s {
		return e, nil
	}
	return 0, fmt.Errorf("%.40q is not a valid vote epoch", s)
}

// Claim is a node's word that it goes on alone. The zero Claim is none.
type Claim struct {
	By ids.Node `json:"by"`
	// Entry is an entry that its log had then.
	Entry uint64 `json:"entry"`
}

// Store keeps, for each epoch of one cluster, an offer and at most one claim. Each call returns when its context ends,
// and may take effect later all the same. Calls come one at a time. An error says in one line where, why and what to
// do, and never holds a secret.
type Store interface {
	// Offer writes the offer, and fails where the store would let a second claim replace the first. It may be repeated,
	// and touches no claim.
	Offer(ctx context.Context, e Epoch) error
	// Offered reports whether the offer is there now. It does not answer from a cache.
	Offered(ctx context.Context, e Epoch) (bool, error)
	// Claim writes the claim unless there is one, which is no error. Only Claimed says who was first.
	Claim(ctx context.Context, e Epoch, c Claim) error
	// Claimed returns the first claim, once it outlasts a loss of the store's power. A store that loses a claim has
	// lost the offer before, or with it.
	Claimed(ctx context.Context, e Epoch) (Claim, error)
	// Withdraw takes the offer away. It may be repeated.
	Withdraw(ctx context.Context, e Epoch) error
	// Check says why this node could not write a claim now; nil where it could.
	Check(ctx context.Context) error
	// Close gives up what the store keeps open. It does not block.
	Close()
}

// StoredState is what a store says of one vote.
type StoredState struct {
	Offered bool  `json:"offered,omitempty"`
	Claim   Claim `json:"claim,omitzero"`
}

// IsFree reports whether the vote can be taken.
func (n StoredState) IsFree() bool { return n.Offered && n.Claim.By == "" }

// IsHeldBy reports whether the vote is that of a node whose log ends at an entry. A log that ends before its own claim was
// set back.
func (n StoredState) IsHeldBy(node ids.Node, lastIndex uint64) bool {
	return n.Offered && n.Claim.By == node && lastIndex >= n.Claim.Entry
}

// Read reads a vote. The offer is read last: a claim that was written after the store was emptied is not the first.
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

// Take claims a vote that is free, and returns how it stands then.
func Take(ctx context.Context, s Store, e Epoch, c Claim) (StoredState, error) {
	n, err := Read(ctx, s, e)
	if err != nil || !n.IsFree() {
		return n, err
	}
	if err := s.Claim(ctx, e, c); err != nil {
		return StoredState{}, err
	}
	return Read(ctx, s, e)
}

// Outcome is what came of a job. Read says that Note is of now; Err may say all the same that a claim could not be written.
type Outcome struct {
	Read bool
	Note StoredState
	Err  string
}

// RunJob does a job. c is the claim of JobTake.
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
		out.Note, err = Take(ctx, s, e, c)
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
