package control

import (
	"time"
)

// SavedDecision describes a file in which a leader saved one planning decision, so that the decision can be
// replayed. The picket command reads these files directly; no route returns them.
type SavedDecision struct {
	// File is the path of the file.
	File string `json:"file"`
	// Bytes is the size of the file.
	Bytes int64 `json:"bytes"`
	// Broken explains why the file cannot be read. If it is set, the following fields are not.
	Broken string `json:"broken,omitempty"`
	// Time is when the decision was made.
	Time time.Time `json:"time,omitzero"`
	// Node is the leader that made the decision.
	Node string `json:"node"`
	// Term is the leader's Raft term.
	Term uint64 `json:"term"`
	// Index is the last Raft log index that the leader had applied.
	Index uint64 `json:"index"`
	// Version is the picket version that made the decision.
	Version string `json:"version"`
	// Missed counts the preceding decisions that could not be saved.
	Missed int `json:"missed,omitempty"`
	// Do lists the planned actions in the planner's notation. It is never null.
	Do []string `json:"do"`
}

// Replay is the result of running the current version's planner on the input of a [SavedDecision].
type Replay struct {
	// File is the path of the saved decision.
	File string `json:"file"`
	// Time is when the original decision was made.
	Time time.Time `json:"time,omitzero"`
	// Node, Term, Index and Version describe the original decision, as in [SavedDecision].
	Node    string `json:"node"`
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
	Version string `json:"version"`
	// Here is the picket version that replayed the decision.
	Here string `json:"here"`
	// Same is true if the replay produced the original decision.
	Same bool `json:"same"`
	// Then holds the lines of the original plan.
	Then []string `json:"then"`
	// Now holds the lines of the replayed plan.
	Now []string `json:"now"`
	// Do lists the actions of the replayed plan.
	Do []string `json:"do"`
	// Nodes gives the state of each node in the replayed plan.
	Nodes []ReplayLine `json:"nodes"`
	// Groups gives the state of each group in the replayed plan. Each group's line is followed by one line for
	// each of its nodes.
	Groups []ReplayLine `json:"groups"`
}

// ReplayLine gives the state of a node, of a group, or of a node as a candidate for a group.
type ReplayLine struct {
	// Name is the name of the node or the group.
	Name string `json:"name"`
	// Node is set if the line describes that node as a candidate for the group Name.
	Node string `json:"node,omitempty"`
	// State is the state that the planner determined.
	State string `json:"state"`
	// Reason explains State.
	Reason ReasonText `json:"reason"`
}
