package vote

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// BMC is the address of a witness that is the event log of either node's BMC.
const BMC = "bmc"

// Place is where a vote lies: at the address of the witness, in the BMC of one node, or in no store.
type Place string

// Nowhere is the place of a vote that only a person can give.
const Nowhere Place = ""

// InBMC is the event log of a node's BMC.
func InBMC(n ids.Node) Place { return Place(BMC + ":" + n) }

// givenPrefix begins the place of a vote that a node which leaves has given to the other one.
const givenPrefix = "given:"

// GivenTo is the place of a vote that the log itself gives to a node.
func GivenTo(n ids.Node) Place { return Place(givenPrefix + n) }

// Recipient is the node that the log gives the vote to; "" for any other place.
func (p Place) Recipient() ids.Node {
	if n, ok := strings.CutPrefix(string(p), givenPrefix); ok {
		return ids.Node(n)
	}
	return ""
}

// IsStore reports whether the place is a store.
func (p Place) IsStore() bool { return p != Nowhere && p.Recipient() == "" }

// BMCNode is the node in whose BMC a place is; "" for any other place.
func (p Place) BMCNode() ids.Node {
	if n, ok := strings.CutPrefix(string(p), BMC+":"); ok {
		return ids.Node(n)
	}
	return ""
}

// Describe is the place in words for people.
func (p Place) Describe() string {
	if n := p.BMCNode(); n != "" {
		return "the BMC of " + string(n)
	}
	if !p.IsStore() {
		return "no witness"
	}
	return RedactAddress(string(p))
}

// RedactAddress is the address of a witness without the code by which a witness machine lets a cluster in.
func RedactAddress(address string) string {
	if i := strings.LastIndexByte(address, '/'); strings.HasPrefix(address, "picket:") && i >= 0 {
		return address[:i]
	}
	return address
}

// Places lists where the vote of two nodes may lie, by the address of their witness.
func Places(address string, pair []ids.Node) []Place {
	switch {
	case address == "" || len(pair) != 2:
		return nil
	case address == BMC:
		return []Place{InBMC(pair[0]), InBMC(pair[1])}
	}
	return []Place{Place(address)}
}

// Vote is the third vote as raft's configuration names it. The zero Vote is none.
type Vote struct {
	Epoch Epoch `json:"epoch"`
	Place Place `json:"place,omitempty"`
}

// Job is what a node asks of a store.
type Job string

// The jobs.
const (
	JobLook     Job = "look" // of a Vote without an epoch only whether the store could be used
	JobTake     Job = "take"
	JobOffer    Job = "offer"
	JobWithdraw Job = "withdraw"
)

// Obstacle is why a node cannot use a place.
type Obstacle struct {
	Node  ids.Node `json:"node"`
	Place Place    `json:"place"`
	Why   string   `json:"why"`
	// Offer says that it answers, and fails when a vote is offered.
	Offer bool `json:"offer,omitempty"`
}

// Status is what a node knows of the third vote.
type Status struct {
	Vote
	// Read says that the store has answered, and Note what it said last.
	Read bool        `json:"read,omitempty"`
	Note StoredState `json:"note,omitzero"`
	// Holder is who has claimed it, "" for nobody that is known. Held says that this node uses it.
	Holder ids.Node `json:"holder,omitempty"`
	Held   bool     `json:"held,omitempty"`
	// Returns says that both are there, and the next vote is about to be offered, or given to the one that stays.
	Returns bool `json:"returns,omitempty"`
	// Overruled is the node that an operator has overruled, until it has caught up.
	Overruled ids.Node `json:"overruled,omitempty"`
	// Obstacles are of every place that may be used.
	Obstacles []Obstacle `json:"obstacles,omitempty"`
}

// IsAvailableTo reports whether a node has the vote, or could take it now. A nil Standing serves nobody.
func (s *Status) IsAvailableTo(n ids.Node) bool {
	switch {
	case s == nil || s.Epoch == 0:
		return false
	case s.Holder != "":
		return s.Holder == n
	}
	return s.Place.IsStore() && (!s.Read || s.Note.IsFree()) && s.ObstacleReason(n) == ""
}

// WillBeAvailableTo is Serves for a node that can wait a moment.
func (s *Status) WillBeAvailableTo(n ids.Node) bool {
	return s.IsAvailableTo(n) || s.IsVoter() && s.Returns
}

// IsVoter reports whether there is a third vote among the voters.
func (s *Status) IsVoter() bool { return s != nil && s.Epoch != 0 }

// ObstacleReason says why a node cannot use the place of the vote; "" where it can.
func (s *Status) ObstacleReason(n ids.Node) string {
	if i := slices.IndexFunc(s.Obstacles, func(o Obstacle) bool { return o.Node == n && o.Place == s.Place }); i >= 0 {
		return s.Obstacles[i].Why
	}
	return ""
}
