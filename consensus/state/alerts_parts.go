package state

import (
	"github.com/picket-ha/picket/consensus/reason"
)

// Limits on the lists in AlertParts.
const (
	maxAlertStatements = 8
	maxAlertSteps      = 8
	maxAlertCauses     = 16
)

// AlertParts holds what is needed to lay out an alert item and to compare it with others, without reading its sentences.
type AlertParts struct {
	// Heading says what happened, and Why explains it, with one statement for each line.
	Heading string        `json:"heading"`
	Why     []string      `json:"why,omitempty"`
	Remedy  reason.Remedy `json:"remedy,omitempty"`
	// Cause is the root cause in a few words, if it is known.
	Cause string `json:"cause,omitempty"`
	// Act and DeadlineMS are copied from the problem's headline in the status, at the time of the message.
	Act        string `json:"act,omitempty"`
	DeadlineMS int64  `json:"deadline_ms,omitempty"`
	// DownMS and MostMS are the lower and upper bounds of the downtime. MostMS is negative if there is no upper bound.
	DownMS int64 `json:"down_ms,omitempty"`
	MostMS int64 `json:"most_ms,omitempty"`
	// Unconfirmed is set if the groups of an outage may still be serving clients.
	Unconfirmed  bool `json:"unconfirmed,omitempty"`
	QuorumAtRisk bool `json:"quorum_at_risk,omitempty"`
	// MergeKey is equal for the items that can be reported as one.
	MergeKey string `json:"merge_key,omitempty"`
	// EarlierCauses identifies the causes that were reported before this one while its topic was open, newest first.
	EarlierCauses []string `json:"earlier_causes,omitempty"`
}

// Clipped returns a copy of p within the size limits, or nil if p is nil.
func (p *AlertParts) Clipped() *AlertParts {
	if p == nil {
		return nil
	}
	out := *p
	out.Heading, out.Cause, out.Act, out.MergeKey = clip(p.Heading), clip(p.Cause), clip(p.Act), clip(p.MergeKey)
	out.Why, out.EarlierCauses, out.Remedy = clipTexts(p.Why, maxAlertStatements), clipTexts(p.EarlierCauses, maxAlertCauses), nil
	for _, step := range p.Remedy[:min(len(p.Remedy), maxAlertSteps)] {
		step.Text, step.Command = clip(step.Text), clip(step.Command)
		out.Remedy = append(out.Remedy, step)
	}
	return &out
}

func clipTexts(list []string, limit int) (out []string) {
	for _, text := range list[:min(len(list), limit)] {
		out = append(out, clip(text))
	}
	return out
}
