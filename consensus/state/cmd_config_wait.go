package state

import (
	"fmt"
	"slices"
	"time"
)

// ConfigWait records how long a revision has been waiting for its confirmation. The leader proposes it periodically, so
// that a leader that has restarted does not begin the whole wait again.
type ConfigWait struct {
	Revision uint64 `json:"revision"`
	// Elapsed is a lower bound on the time since the revision was committed.
	Elapsed time.Duration `json:"elapsed"`
}

func (cmd ConfigWait) apply(c applyContext) Result {
	if r := c.requireUnconfirmed(cmd.Revision); !r.OK() {
		return r
	}
	if p := *c.s.Confirmation; cmd.Elapsed > p.Elapsed {
		p.Elapsed, p.Entry = min(cmd.Elapsed, p.Within), c.index
		c.s.Confirmation = &p
	}
	return Result{}
}

func (cmd ConfigWait) describe() string {
	return "record of the time for which revision " + itoa(cmd.Revision) + " has been unconfirmed"
}

func (ConfigWait) event(*State, uint64) Event { return Event{} }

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
