package control

import "time"

// Values of Headline.Act: whether somebody must do something.
const (
	ActNow  = "now"  // a service is not served, and will not be until somebody acts
	ActWait = "wait" // picket is at it
	ActSoon = "soon" // every service runs, and something has to be mended
	ActNone = "none" // all is well, or as an operator has ordered it
)

// Headline is one cause, told for a person.
type Headline struct {
	// Act is now, wait, soon or none.
	Act string `json:"act"`
	// Text has the cause and the services in few words, Detail the rest; "" where there is none.
	Text   string `json:"text"`
	Detail string `json:"detail,omitempty"`
	// Cause and Impact are the two parts of Text, which joins them with "; ". Cause is the root cause in a few words, or
	// "" if only Detail states it. Impact is its effect on Groups, or "" if it has none. Older daemons omit both.
	Cause  string `json:"cause,omitempty"`
	Impact string `json:"impact,omitempty"`
	// QuorumAtRisk is true if the headline reports that one more node failure would cost the cluster its quorum.
	QuorumAtRisk bool `json:"quorum_at_risk,omitempty"`
	// Action is what to do, and harms nothing. Risky is the last resort, which destroys data where whoever uses it is
	// wrong; "" where there is none.
	Action string `json:"action,omitempty"`
	Risky  string `json:"risky,omitempty"`
	// Codes are those of the trouble and of the conditions that it tells.
	Codes []string `json:"codes,omitempty"`
	// Groups are the services that it is about, and Node the node that is the cause, if one is.
	Groups []string `json:"groups,omitempty"`
	Node   string   `json:"node,omitempty"`
	// Since is when it began, or all was well again (RFC 3339); the zero time where the text says how long it has lasted.
	Since time.Time `json:"since,omitzero"`
}

// Sentence is the text with its detail.
func (h Headline) Sentence() string {
	if h.Detail == "" {
		return h.Text
	}
	return h.Text + ": " + h.Detail
}
