package core

import (
	"slices"

	"github.com/picket-ha/picket/consensus/vote"
)

// Consult requests one job at the witness store of a vote. Exactly one Consulted with the same ID answers it.
type Consult struct {
	ID    uint64
	Job   vote.Job
	Vote  vote.Vote
	Claim vote.Claim
}

// Consulted answers a Consult. Yielded is true if the job gave no information about the store, because it was
// canceled in favor of another job or because this node could not have become the leader.
type Consulted struct {
	ID uint64
	vote.Outcome
	Yielded bool
}

// Hold is an action that lists the witness votes that this node holds. Raft counts the one that its
// configuration names. Like a Record, the list is stored in a location that a reboot clears, because the disk
// may be restored from a snapshot while the machine is down.
//
// Word is the epoch of the vote that an operator gave to this node with an Overrule. Term is the lowest term in
// which Raft may use any of the votes.
type Hold struct {
	Votes []vote.Vote `json:"votes"`
	Word  vote.Epoch  `json:"word,omitempty"`
	Term  uint64      `json:"term,omitempty"`
}

// Has reports whether v is one of the held votes.
func (h Hold) Has(v vote.Vote) bool { return v.Epoch != 0 && slices.Contains(h.Votes, v) }

// ChangeVote asks Raft to replace the witness vote From with To. Nothing changes if the Raft configuration
// names a vote other than From. VoteChanged answers it, after any resulting Servers event.
type ChangeVote struct{ From, To vote.Vote }

// VoteChanged reports that a ChangeVote has ended, whether or not it succeeded.
type VoteChanged struct{}

// Overrule delivers an operator's confirmation that the other node of a two-node cluster is off, and will stay
// off until this node can reach it again.
type Overrule struct{ Operator, Why string }

// VoteReport is the message in which one node of a two-node cluster tells the other which vote it holds, which
// witness stores it can use, and why it cannot use the others.
type VoteReport struct {
	Holds     vote.Epoch      `json:"holds,omitempty"`
	Reaches   []vote.Place    `json:"reaches,omitempty"`
	Obstacles []vote.Obstacle `json:"obstacles,omitempty"`
}

func (Consult) action()    {}
func (Hold) action()       {}
func (ChangeVote) action() {}
func (Consulted) event()   {}
func (VoteChanged) event() {}
func (Overrule) event()    {}
