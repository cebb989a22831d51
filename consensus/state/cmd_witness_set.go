package state

import (
	"slices"
	"strings"
	"unicode"

	"github.com/picket-ha/picket/consensus/ids"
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

// MaxRetiredVotes is the number of replaced witness votes whose offers are remembered until they have been withdrawn.
const MaxRetiredVotes = 8

// VoteRecord holds the facts about a two-node cluster's witness vote that must survive a reboot. The vote itself is part
// of the Raft configuration, and this record does not assign it to any node.
type VoteRecord struct {
	// Index is the log index of the entry that wrote the record.
	Index uint64 `json:"index,omitempty"`
	// Current is the vote in the Raft configuration at that time.
	Current vote.Vote `json:"current,omitzero"`
	// Retired lists earlier votes whose offers may still be in their stores, oldest first.
	Retired []vote.Vote `json:"retired,omitempty"`
	// Overrule is the newest vote that an operator gave to a node, and Overruled is the other node until it has caught up.
	Overrule  vote.Epoch `json:"overrule,omitempty"`
	Overruled ids.Node   `json:"overruled,omitempty"`
}

// VoteRecordSet replaces the VoteRecord, provided that Record.Index is still the index of the current one.
type VoteRecordSet struct {
	Record VoteRecord `json:"record"`
}

func (cmd VoteRecordSet) apply(c applyContext) Result {
	r := cmd.Record
	if r.Index != c.s.Votes.Index {
		return refuse(reason.RefusedOpen, "what", "the record of witness votes", "why", "a newer entry has changed it")
	}
	invalid := func(v vote.Vote) bool { return clip(string(v.Place)) != string(v.Place) }
	if len(r.Retired) > MaxRetiredVotes || invalid(r.Current) || slices.ContainsFunc(r.Retired, invalid) {
		return refuse(reason.RefusedConfig, "why", "the record of witness votes is too large")
	}
	if c.s.Node(r.Overruled) == nil {
		r.Overruled = ""
	}
	r.Index, r.Retired = c.index, nilIfEmpty(r.Retired)
	c.s.Votes = r
	return Result{}
}

func (VoteRecordSet) describe() string { return "record of witness votes" }

func (VoteRecordSet) event(*State, uint64) Event { return Event{} }
