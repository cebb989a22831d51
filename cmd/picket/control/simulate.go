package control

import (
	"time"
)

// Values of SimulateQuery.Proof and Forecast.Proof: what is assumed of the fence devices of the lost nodes.
const (
	ProofChecked = "checked" // each does what its newest check from the executing node says it can
	ProofGiven   = "given"   // each answers and proves its machine off
	ProofNone    = "none"    // none answers: node and BMC lost their power together
)

// SimulateQuery asks what would happen if nodes died now.
type SimulateQuery struct {
	// Lose names the nodes: 1 to 16, each once.
	Lose []string `json:"lose"`
	// Proof is checked, given or none; "" is checked.
	Proof string `json:"proof,omitempty"`
}

// Check reports what is wrong with a query's shape, or nil.
func (q SimulateQuery) Check() *Error {
	switch q.Proof {
	case "", ProofChecked, ProofGiven, ProofNone:
	default:
		return Usage("unknown value %q for proof: use checked, given or none", Truncate(q.Proof, 40))
	}
	if len(q.Lose) == 0 || len(q.Lose) > 16 {
		return Usage("lose must name 1 to 16 nodes")
	}
	seen := map[string]bool{}
	for _, n := range q.Lose {
		if n == "" || len(n) > MaxSubject || hasControlChars(n) {
			return Usage("lose contains an invalid node name")
		}
		if seen[n] {
			return Usage("lose lists %s twice", Truncate(n, 80))
		}
		seen[n] = true
	}
	return nil
}

// Step is one thing that would happen, in order.
type Step struct {
	// Kind is lost, elect, quorum, condemn, power, proof, power-on, revoke, stop, grant, start, fail, change, later,
	// unsure or held.
	Kind  string `json:"kind"`
	Node  string `json:"node,omitempty"`
	Group string `json:"group,omitempty"`
	// Code is the reason's, absent for what only follows from the step before. Text is one sentence.
	Code string `json:"code,omitempty"`
	Text string `json:"text"`
}

// Forecast is the answer of GET /v1/simulate: what would happen, as far as the planner decides it. Starts
// and stops on living nodes are taken to succeed; it tells no times.
type Forecast struct {
	Lose  []string `json:"lose"`
	Proof string   `json:"proof"`
	// Voters of the cluster; Reachable now, Left after the loss, Needed for a quorum; OK: Left is enough.
	Quorum ForecastQuorum `json:"quorum"`
	// Steps in order, Groups sorted by name. Never null.
	Steps  []Step          `json:"steps"`
	Groups []ForecastGroup `json:"groups"`
	// Down are the groups that are served now and would not be. Never null.
	Down []string `json:"down"`
	// Settled is false where the forecast was cut off before an end.
	Settled bool `json:"settled"`
	// Index is the log index it starts from; Node the leader that answers.
	Index uint64 `json:"index"`
	Node  string `json:"node"`
}

// ForecastQuorum is the arithmetic of a forecast.
type ForecastQuorum struct {
	Voters    int  `json:"voters"`
	Reachable int  `json:"reachable"`
	Left      int  `json:"left"`
	Needed    int  `json:"needed"`
	OK        bool `json:"ok"`
}

// ForecastGroup is one group at the end of a forecast.
type ForecastGroup struct {
	Name string `json:"name"`
	// Before is its owner now, Owner at the end; "" for none.
	Before string     `json:"before"`
	Owner  string     `json:"owner"`
	State  string     `json:"state"` // as in GroupStatus
	Reason ReasonText `json:"reason"`
}

// SavedDecision is one file of the series of decisions that a leader saved.
type SavedDecision struct {
	File  string `json:"file"`
	Bytes int64  `json:"bytes"`
	// Broken says why it cannot be read; then nothing else is known of it.
	Broken string    `json:"broken,omitempty"`
	Time   time.Time `json:"time,omitzero"`
	// Node led, of that raft Term, and had applied the log up to Index; Version decided.
	Node    string `json:"node"`
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
	Version string `json:"version"`
	// Missed counts the decisions before it that could not be saved.
	Missed int `json:"missed,omitempty"`
	// Do is what was to be done, in the plan's own words. Never null.
	Do []string `json:"do"`
}

// Replay is a saved decision, made again by this version.
type Replay struct {
	File string    `json:"file"`
	Time time.Time `json:"time,omitzero"`
	// Node, Term and Index as in SavedDecision; Version decided then, Here now.
	Node    string `json:"node"`
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
	Version string `json:"version"`
	Here    string `json:"here"`
	// Same says that this version decides what was decided then. Then and Now are the two plans, line by line.
	Same bool     `json:"same"`
	Then []string `json:"then"`
	Now  []string `json:"now"`
	// Do, Nodes and Groups are the plan of now; a group's line is followed by one for each of its nodes.
	Do     []string     `json:"do"`
	Nodes  []ReplayLine `json:"nodes"`
	Groups []ReplayLine `json:"groups"`
}

// ReplayLine is how a node, a group, or a node with respect to a group stands, and why.
type ReplayLine struct {
	Name string `json:"name"`
	// Node is set where the line is about a node with respect to group Name.
	Node   string     `json:"node,omitempty"`
	State  string     `json:"state"`
	Reason ReasonText `json:"reason"`
}
