package vote

import (
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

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
