package state

import (
	"fmt"
	"strconv"

	"github.com/picket-ha/picket/consensus/reason"
)

// Raise enables a log format for the whole cluster. It cannot be undone, and older versions of picket can no
// longer read the log afterward.
type Raise struct {
	To int `json:"to"`
}

func (cmd Raise) apply(c applyContext) Result {
	switch {
	case c.s.FormatEnabled(cmd.To):
		return refuse(reason.RefusedOpen, "what", "the current Raft log format", "why", "the cluster already supports format "+strconv.Itoa(cmd.To))
	case cmd.To > c.s.AvailableFormatUpgrade():
		return Result{Refused: c.s.FormatNotEnabledReason("Raft log format "+strconv.Itoa(cmd.To), cmd.To)}
	}
	c.enableFormat(cmd.To)
	return Result{}
}

// enableFormat converts what the rules up to the given format store differently, and enables them.
func (c applyContext) enableFormat(to int) {
	enables := func(r Rule) bool { return to >= r.Format() && !c.has(r) }
	if enables(rulePowerCutRecords) {
		c.migrateFences()
	}
	if enables(ruleTimedByEntries) {
		c.migrateWallClockWindows()
	}
	if enables(RuleBootstrapSecretExpires) && c.s.Bootstrap.Secret.Key != "" {
		c.s.Bootstrap.Expires = c.at + DefaultSecretLifetime.Milliseconds()
	}
	if enables(RuleStandbyByDefault) {
		c.migrateStandbys()
	}
	c.s.Format = to
}

func (Raise) describe() string { return "upgrade of the Raft log format" }

func (Raise) event(s *State, _ uint64) Event {
	if len(s.Nodes) == 0 { // Setting the format of a new cluster is not an upgrade.
		return Event{}
	}
	return Event{Kind: "config", Text: "the upgrade is finalized: every node must run picket " + s.OldestCompatibleVersion() + " or later"}
}

// checkSupported rejects a format that this version does not support, because it would misinterpret the entries
// that follow.
func (cmd Raise) checkSupported() error {
	if cmd.To > Format {
		return fmt.Errorf("format %d is not supported (this version supports up to %d): upgrade picket on this node", cmd.To, Format)
	}
	return nil
}
