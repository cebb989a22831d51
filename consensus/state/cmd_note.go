package state

import (
	"slices"
)

// NoteCmd appends an audit record of an operator's action to State.Notes.
type NoteCmd struct {
	Operator string `json:"operator"`
	Text     string `json:"text"`
}

func (cmd NoteCmd) apply(c applyContext) Result {
	note := Note{Index: c.index, At: c.at, Operator: clip(cmd.Operator), Text: clip(cmd.Text)}
	c.s.Notes = keepLast(append(slices.Clone(c.s.Notes), note), MaxNotes)
	return Result{}
}

func (cmd NoteCmd) describe() string { return "note by " + cmd.Operator }

func (cmd NoteCmd) event(*State, uint64) Event {
	return nodeEvent("", "%s, by %s", cmd.Text, cmd.Operator)
}
