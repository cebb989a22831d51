package state

import (
	"fmt"
	"slices"
)

// ConfigConfirm makes an unconfirmed revision permanent. Like ConfigRollback, it names the revision, so only the first
// of the two takes effect.
type ConfigConfirm struct {
	Revision uint64 `json:"revision"`
	Operator string `json:"operator"`
}

func (cmd ConfigConfirm) apply(c applyContext) Result {
	if r := c.requireUnconfirmed(cmd.Revision); !r.OK() {
		return r
	}
	c.s.Confirmation = nil
	c.s.History = slices.Clone(c.s.History)
	if n := len(c.s.History); n > 0 {
		c.s.History[n-1].Unconfirmed = false
	}
	return Result{}
}

func (cmd ConfigConfirm) describe() string { return "confirmation of revision " + itoa(cmd.Revision) }

func (cmd ConfigConfirm) event(*State, uint64) Event {
	return Event{Kind: "config", Text: fmt.Sprintf("configuration revision %d confirmed by %s", cmd.Revision, cmd.Operator)}
}
