package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
)

// MaxAppliedCommands is how many commands of operators are remembered by their id, the newest.
const MaxAppliedCommands = 1024

// AppliedCommand is an operator's command that was carried out: its id, and the index of its entry.
type AppliedCommand struct {
	ID    string `json:"id"`
	Index uint64 `json:"index"`
}

// IndexOfCommand is the index of the entry that carried out the command with that id; 0 where none is remembered.
func (s *State) IndexOfCommand(id string) uint64 {
	if i := slices.IndexFunc(s.Done, func(d AppliedCommand) bool { return d.ID == id }); i >= 0 {
		return s.Done[i].Index
	}
	return 0
}

// deduplicate refuses an entry whose id was carried out before, and otherwise remembers the id in the state that is being made.
// Only the log can tell: both entries may be under way at once, and come from two leaders.
func (c applyContext) deduplicate(e Entry) Result {
	if e.ID == "" {
		return Result{}
	}
	if !c.formatEnabled(8) {
		return Result{Refused: c.s.TooNewReason("the id of "+e.Cmd.describe(), 8)}
	}
	id := clip(e.ID)
	if at := c.s.IndexOfCommand(id); at != 0 {
		return refuse(reason.RefusedRepeated, "index", itoa(at))
	}
	c.s.Done = keepLast(append(slices.Clip(c.s.Done), AppliedCommand{ID: id, Index: c.index}), MaxAppliedCommands)
	return Result{}
}
