package state

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

// ConfigRollback restores the last confirmed configuration because the current revision was not confirmed in time. The
// result is a new revision. An operator's rollback is an ordinary ConfigSet.
type ConfigRollback struct {
	Revision uint64 `json:"revision"`
	// Elapsed is a lower bound on the time since the revision was committed.
	Elapsed time.Duration `json:"elapsed"`
	// Summary has the meaning of ConfigSet.Summary.
	Summary []string `json:"summary,omitempty"`
}

// automaticOperator is the operator's name in a revision that a ConfigRollback has created.
const automaticOperator = "picket"

// apply does not validate the previous configuration again. The entry that began the wait has done that, and a
// stricter check in a later version must not prevent the rollback.
func (cmd ConfigRollback) apply(c applyContext) Result {
	if r := c.requireUnconfirmed(cmd.Revision); !r.OK() {
		return r
	}
	p := c.s.Confirmation
	if cmd.Elapsed < p.Within {
		return refuse(reason.RefusedOpen, "what", "the pending confirmation", "why", fmt.Sprintf("only %v of %v have elapsed", cmd.Elapsed, p.Within))
	}
	if why := c.s.whyRollbackStrandsData(); why != "" {
		return refuse(reason.RefusedOpen, "what", "the in-sync replicas", "why", why)
	}
	if why := c.s.whyRollbackStartsTwice(); why != "" && c.has(RuleRollbackKeepsModes) {
		return refuse(reason.RefusedConfig, "why", clip(why))
	}
	c.recordRollback(true)
	ConfigSet{Config: p.Previous, Operator: RollbackOperatorLabel(automaticOperator, p.PreviousRevision), Summary: cmd.Summary}.install(c)
	if c.s.Alerts.Told == c.index {
		c.s.Alerts.Told-- // The rollback has restored the alert targets, which must be notified of it.
	}
	return Result{}
}

func (cmd ConfigRollback) describe() string {
	return "automatic rollback of revision " + itoa(cmd.Revision)
}

func (ConfigRollback) event(s *State, _ uint64) Event {
	return Event{Kind: "config", Reason: s.RolledBack.Reason()}
}

func (cmd ConfigRollback) describePlanned() string {
	return fmt.Sprintf("roll back the unconfirmed revision %d", cmd.Revision)
}
