package control

import (
	"strings"
	"unicode"

	"github.com/picket-ha/picket/internal/display"
)

// The values of [SimulateQuery.Proof] and [Forecast.Proof], which select an assumption about the fence devices
// of the failed nodes.
const (
	ProofChecked = "checked" // each device behaves as in its latest check from the executing node
	ProofGiven   = "given"   // each device responds and confirms that its machine is off
	ProofNone    = "none"    // no device responds, as when a node and its BMC lose power together
)

// SimulateQuery describes a hypothetical failure for [Client.Simulate].
type SimulateQuery struct {
	// Lose names the nodes that fail. It must contain 1 to 16 distinct names.
	Lose []string `json:"lose"`
	// Proof is [ProofChecked], [ProofGiven] or [ProofNone]. The default is ProofChecked.
	Proof string `json:"proof,omitempty"`
}

// Check validates the form of the query and returns nil if it is well formed. It does not check that the nodes
// exist.
func (q SimulateQuery) Check() *Error {
	switch q.Proof {
	case "", ProofChecked, ProofGiven, ProofNone:
	default:
		return Usage("unknown value %q for proof: use checked, given or none", display.Truncate(q.Proof, 40))
	}
	if len(q.Lose) == 0 || len(q.Lose) > 16 {
		return Usage("lose must name 1 to 16 nodes")
	}
	seen := map[string]bool{}
	for _, n := range q.Lose {
		if n == "" || len(n) > MaxSubject || strings.ContainsFunc(n, unicode.IsControl) {
			return Usage("lose contains an invalid node name")
		}
		if seen[n] {
			return Usage("lose lists %s twice", display.Truncate(n, 80))
		}
		seen[n] = true
	}
	return nil
}

// Step is one step in a predicted sequence of events.
type Step struct {
	// Kind is "lost", "elect", "quorum", "condemn", "power", "proof", "power-on", "revoke", "stop", "grant",
	// "start", "fail", "change", "later", "unsure", "keep" or "held". README.md explains each kind.
	Kind string `json:"kind"`
	// Node is the node concerned, if any.
	Node string `json:"node,omitempty"`
	// Group is the resource group concerned, if any.
	Group string `json:"group,omitempty"`
	// Code is the reason code. It is absent if the step merely follows from the previous one.
	Code string `json:"code,omitempty"`
	// Text describes the step in one sentence.
	Text string `json:"text"`
}

// Forecast predicts how the cluster would react to the failure of some nodes, as far as the planner decides
// that. It is the response of GET /v1/simulate. It assumes that starts and stops succeed on the surviving
// nodes, and it does not predict durations.
type Forecast struct {
	// Lose names the nodes that are assumed to fail.
	Lose []string `json:"lose"`
	// Proof is the assumption about their fence devices: [ProofChecked], [ProofGiven] or [ProofNone].
	Proof string `json:"proof"`
	// Quorum shows whether the cluster would keep quorum.
	Quorum ForecastQuorum `json:"quorum"`
	// Steps lists what would happen, in order. It is never null.
	Steps []Step `json:"steps"`
	// Groups gives the final state of each resource group, sorted by name. It is never null.
	Groups []ForecastGroup `json:"groups"`
	// Down lists the groups that are running now and would be unavailable afterward. It is never null.
	Down []string `json:"down"`
	// Settled is false if the forecast was cut off before the cluster reached a stable state.
	Settled bool `json:"settled"`
	// Index is the Raft log index of the state from which the forecast starts.
	Index uint64 `json:"index"`
	// Node is the leader that computed the forecast.
	Node string `json:"node"`
}

// ForecastQuorum counts the votes before and after a simulated failure.
type ForecastQuorum struct {
	// Voters is the number of voters in the cluster.
	Voters int `json:"voters"`
	// Reachable is the number of voters that are reachable now.
	Reachable int `json:"reachable"`
	// Left is the number of voters that would remain after the failure.
	Left int `json:"left"`
	// Needed is the number of voters that form a quorum.
	Needed int `json:"needed"`
	// OK is true if the remaining voters would form a quorum.
	OK bool `json:"ok"`
}

// ForecastGroup is the state of one resource group at the end of a forecast.
type ForecastGroup struct {
	// Name is the name of the group.
	Name string `json:"name"`
	// Before is the group's current active node, or "" if it has none.
	Before string `json:"before"`
	// Owner is the group's active node at the end of the forecast, or "" if it would have none.
	Owner string `json:"owner"`
	// State has the same values as [GroupStatus.State].
	State string `json:"state"`
	// Reason explains State.
	Reason ReasonText `json:"reason"`
}
