package control

import (
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// The values of [Headline.Act], which indicate whether an operator must act.
const (
	ActNow  = "now"  // a service is down and will stay down until an operator acts
	ActWait = "wait" // picket is recovering automatically
	ActSoon = "soon" // every service is running, but something needs repair
	ActNone = "none" // the cluster is healthy, or in a state that an operator requested
)

// Headline summarizes one root cause and its effects for a person. The headlines appear at the top of "picket
// status".
type Headline struct {
	// Act is [ActNow], [ActWait], [ActSoon] or [ActNone].
	Act string `json:"act"`
	// Text names the cause and the affected services in a few words.
	Text string `json:"text"`
	// Detail is the rest of the explanation, if there is more.
	Detail string `json:"detail,omitempty"`
	// Why has the statements of Detail, one for each line.
	Why []string `json:"why,omitempty"`
	// Cause is the root cause in a few words, or "" if only Detail states it. Cause and Impact are the two parts of
	// Text, which joins them with "; ".
	Cause string `json:"cause,omitempty"`
	// Impact is the effect on Groups, or "" if there is none.
	Impact string `json:"impact,omitempty"`
	// QuorumAtRisk is true if the headline reports that one more node failure would cost the cluster its quorum.
	QuorumAtRisk bool `json:"quorum_at_risk,omitempty"`
	// Action suggests what to do. Following it is always safe.
	Action string `json:"action,omitempty"`
	// Risky is a last resort that destroys data if the operator misjudges the situation. It is empty if there
	// is none.
	Risky string `json:"risky,omitempty"`
	// Remedy has the steps of Action and Risky.
	Remedy reason.Remedy `json:"remedy,omitempty"`
	// DeadlineMS is set if Act is [ActWait]. It is the time in milliseconds from [Status.AsOf] until picket either takes
	// its next step or asks for an operator.
	DeadlineMS int64 `json:"deadline_ms,omitempty"`
	// Codes lists the reason codes of the [Trouble] and of each [Condition] that the headline covers.
	Codes []string `json:"codes,omitempty"`
	// Groups lists the affected resource groups.
	Groups []string `json:"groups,omitempty"`
	// Node is the node that caused the problem, if any.
	Node string `json:"node,omitempty"`
	// Since is when the problem began, or when the cluster became healthy again. It is the zero time if the
	// text already states the duration.
	Since time.Time `json:"since,omitzero"`
}

// Sentence returns Text, followed by Detail if there is one.
func (h Headline) Sentence() string {
	if h.Detail == "" {
		return h.Text
	}
	return h.Text + ": " + h.Detail
}
