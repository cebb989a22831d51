package vote

import (
	"slices"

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
