package vote

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// Obstacle records why a node cannot use a place.
type Obstacle struct {
	Node  ids.Node `json:"node"`
	Place Place    `json:"place"`
	Why   string   `json:"why"`
	// Offer means that the store responds, but that offering a vote fails.
	Offer bool `json:"offer,omitempty"`
}

// Status is a node's view of the witness vote.
type Status struct {
	Vote
	// Read reports whether the store has responded, and Note is the state that it last returned.
	Read bool        `json:"read,omitempty"`
	Note StoredState `json:"note,omitzero"`
	// Holder is the node that has claimed the vote, or "" if none is known. Held reports whether this node is
	// using the vote.
	Holder ids.Node `json:"holder,omitempty"`
	Held   bool     `json:"held,omitempty"`
	// Returns reports whether both nodes are present and the vote is about to be replaced, either by a new
	// offer or by a vote that is given to the node that remains.
	Returns bool `json:"returns,omitempty"`
	// Overruled is the node that an operator has overruled, until that node has caught up.
	Overruled ids.Node `json:"overruled,omitempty"`
	// Obstacles lists the problems with all places that may be used, not only the current one.
	Obstacles []Obstacle `json:"obstacles,omitempty"`
}

// IsAvailableTo reports whether a node holds the vote or could take it now. It returns false if s is nil.
func (s *Status) IsAvailableTo(n ids.Node) bool {
	switch {
	case s == nil || s.Epoch == 0:
		return false
	case s.Holder != "":
		return s.Holder == n
	}
	return s.Place.IsStore() && (!s.Read || s.Note.IsFree()) && s.ObstacleReason(n) == ""
}

// WillBeAvailableTo is like IsAvailableTo, but also returns true if the vote is about to be replaced. It suits
// a node that can wait briefly.
func (s *Status) WillBeAvailableTo(n ids.Node) bool {
	return s.IsAvailableTo(n) || s.IsInRaftConfig() && s.Returns
}

// IsInRaftConfig reports whether the Raft configuration includes a witness vote. It returns false if s is nil.
func (s *Status) IsInRaftConfig() bool { return s != nil && s.Epoch != 0 }

// ObstacleReason returns the reason why a node cannot use the vote's current place, or "" if it can.
func (s *Status) ObstacleReason(n ids.Node) string {
	if i := slices.IndexFunc(s.Obstacles, func(o Obstacle) bool { return o.Node == n && o.Place == s.Place }); i >= 0 {
		return s.Obstacles[i].Why
	}
	return ""
}

// BMC is the witness address that selects the event logs of the nodes' BMCs as the store.
const BMC = "bmc"

// Place is the location of a vote. It is one of the following:
//   - The address of a witness store.
//   - The BMC of one node (see PlaceInBMC).
//   - A direct assignment to one node by the Raft log (see PlaceGivenTo).
//   - Nowhere.
type Place string

// Nowhere is the place of a vote that is in no store, so that only an operator can give it to a node.
const Nowhere Place = ""

// PlaceInBMC returns the place that denotes the event log of a node's BMC.
func PlaceInBMC(n ids.Node) Place { return Place(BMC + ":" + n) }

// givenPrefix starts the place of a vote that a departing node has handed to the remaining node.
const givenPrefix = "given:"

// PlaceGivenTo returns the place of a vote that the Raft log assigns directly to a node.
func PlaceGivenTo(n ids.Node) Place { return Place(givenPrefix + n) }

// Recipient returns the node to which the Raft log assigns the vote, or "" if p is not the result of PlaceGivenTo.
func (p Place) Recipient() ids.Node {
	if n, ok := strings.CutPrefix(string(p), givenPrefix); ok {
		return ids.Node(n)
	}
	return ""
}

// IsStore reports whether p denotes a witness store, which includes a BMC.
func (p Place) IsStore() bool { return p != Nowhere && p.Recipient() == "" }

// BMCNode returns the node whose BMC p denotes, or "" if p is not the result of PlaceInBMC.
func (p Place) BMCNode() ids.Node {
	if n, ok := strings.CutPrefix(string(p), BMC+":"); ok {
		return ids.Node(n)
	}
	return ""
}

// Describe returns a description of p for use in messages. It omits secrets.
func (p Place) Describe() string {
	if n := p.BMCNode(); n != "" {
		return "the BMC of " + string(n)
	}
	if !p.IsStore() {
		return "no witness"
	}
	return RedactAddress(string(p))
}

// RedactAddress returns a witness address without the secret code that gives a cluster access to a witness
// server. It returns other kinds of address unchanged.
func RedactAddress(address string) string {
	if i := strings.LastIndexByte(address, '/'); strings.HasPrefix(address, "picket:") && i >= 0 {
		return address[:i]
	}
	return address
}

// Places returns the places in which a pair of nodes with the given witness address may store their vote. It
// returns nil if there is no witness or pair does not have two nodes.
func Places(address string, pair []ids.Node) []Place {
	switch {
	case address == "" || len(pair) != 2:
		return nil
	case address == BMC:
		return []Place{PlaceInBMC(pair[0]), PlaceInBMC(pair[1])}
	}
	return []Place{Place(address)}
}

// Vote identifies a witness vote in the Raft configuration. The zero Vote means that there is none.
type Vote struct {
	Epoch Epoch `json:"epoch"`
	Place Place `json:"place,omitempty"`
}
