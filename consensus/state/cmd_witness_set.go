package state

import (
	"strings"
	"unicode"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/vote"
)

// WitnessSet sets the address of a two-node cluster's witness store, or removes it if Address is "". The leader
// then updates the Raft voters.
type WitnessSet struct {
	Address  string `json:"address,omitempty"`
	Operator string `json:"operator,omitempty"`
}

func (cmd WitnessSet) apply(c applyContext) Result {
	if len(cmd.Address) > MaxReason || strings.ContainsFunc(cmd.Address, unicode.IsControl) {
		return refuse(reason.RefusedConfig, "why", "the address of a witness must be one line of at most 512 bytes")
	}
	c.s.Witness = cmd.Address
	return Result{}
}

func (WitnessSet) describe() string { return "an external witness" }

func (cmd WitnessSet) event(*State, uint64) Event {
	if cmd.Address == "" {
		return nodeEvent("", "%s removed the witness", cmd.Operator)
	}
	return nodeEvent("", "%s set the witness to %s", cmd.Operator, vote.RedactAddress(cmd.Address))
}
