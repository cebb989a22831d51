package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
)

// MaxAppliedCommands is the number of recent command IDs that the state keeps for deduplication.
const MaxAppliedCommands = 1024

// AppliedCommand records the ID of an operator command and the log index at which it was applied.
type AppliedCommand struct {
	ID    string `json:"id"`
	Index uint64 `json:"index"`
}

// IndexOfCommand returns the log index at which the command with the given ID was applied, or 0 if the state
// has no record of it.
func (s *State) IndexOfCommand(id string) uint64 {
	if i := slices.IndexFunc(s.AppliedCommands, func(d AppliedCommand) bool { return d.ID == id }); i >= 0 {
		return s.AppliedCommands[i].Index
	}
	return 0
}

// refuseDuplicateOrRecordID refuses an entry whose ID has already been applied, and otherwise records the ID in the new
// state. Only the state machine can detect a duplicate, because both entries may be in flight at once and come
// from different leaders.
func (c applyContext) refuseDuplicateOrRecordID(e Entry) Result {
	if e.ID == "" {
		return Result{}
	}
	if !c.has(ruleCommandIDs) {
		return Result{Refused: c.s.MissingRuleReason("the id of "+e.Cmd.describe(), ruleCommandIDs)}
	}
	id := clip(e.ID)
	if at := c.s.IndexOfCommand(id); at != 0 {
		return refuse(reason.RefusedRepeated, "index", itoa(at))
	}
	c.s.AppliedCommands = keepLast(append(slices.Clip(c.s.AppliedCommands), AppliedCommand{ID: id, Index: c.index}), MaxAppliedCommands)
	return Result{}
}
