package core

import (
	"slices"

	"github.com/picket-ha/picket/consensus/vote"
)

// Consult asks for one job at the store of a vote; exactly one Consulted answers it.
type Consult struct {
	ID    uint64
	Job   vote.Job
	Vote  vote.Vote
	Claim vote.Claim
}

// Consulted answers a Consult. Yielded says that nothing was learnt of the store: the job made room for another, or
// this node could not lead.
type Consulted struct {
	ID uint64
	vote.Outcome
	Yielded bool
}

// Hold says which votes are this node's: raft counts the one that its configuration names. It is kept where a reboot
// clears it, like a Record, since a disk may be set back meanwhile. Word is the vote that a person gave, and Term the
// least one in which raft uses any.
type Hold struct {
	Votes []vote.Vote `json:"votes"`
	Word  vote.Epoch  `json:"word,omitempty"`
	Term  uint64      `json:"term,omitempty"`
}

// Has reports whether a vote is among them.
func (h Hold) Has(v vote.Vote) bool { return v.Epoch != 0 && slices.Contains(h.Votes, v) }

// ChangeVote asks raft to replace the third vote, unless its configuration names another than From. VoteChanged
// answers it, after the Servers that came of it.
type ChangeVote struct{ From, To vote.Vote }

// VoteChanged answers a ChangeVote.
type VoteChanged struct{}

// Overrule is a person's word that the other of two nodes is off, and stays off until it can be heard.
type Overrule struct{ Operator, Why string }

// VoteReport is what one of two nodes tells the other: the vote that it has, and the places that it can use and not.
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
