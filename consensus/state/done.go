package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
)

// MaxDone is how many commands of operators are remembered by their id, the newest.
const MaxDone = 1024

// Done is an operator's command that was carried out: its id, and the index of its entry.
type Done struct {
	ID    string `json:"id"`
	Index uint64 `json:"index"`
}

// DoneAt is the index of the entry that carried out the command with that id; 0 where none is remembered.
func (s *State) DoneAt(id string) uint64 {
	if i := slices.IndexFunc(s.Done, func(d Done) bool { return d.ID == id }); i >= 0 {
		return s.Done[i].Index
	}
	return 0
}

// once refuses an entry whose id was carried out before, and otherwise remembers the id in the state that is being made.
// Only the log can tell: both entries may be under way at once, and come from two leaders.
func (c ctx) once(e Entry) Result {
	if e.ID == "" {
		return Result{}
	}
	if !c.knows(8) {
		return Result{Refused: c.s.TooNew("the id of "+e.Cmd.what(), 8)}
	}
	id := clip(e.ID)
	if at := c.s.DoneAt(id); at != 0 {
		return refuse(reason.RefusedRepeated, "index", itoa(at))
	}
	c.s.Done = bounded(append(slices.Clip(c.s.Done), Done{ID: id, Index: c.index}), MaxDone)
	return Result{}
}
