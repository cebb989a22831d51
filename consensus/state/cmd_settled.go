package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Settled is an owner's report that it has applied a configuration change without releasing the group. It has
// stopped the resources in Group.Dropped and verified that, so they no longer need to be reserved.
type Settled struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	// At is the value of Group.HeldAt that the owner has applied.
	At uint64 `json:"at"`
}

// apply releases the reservations of the dropped resources and of their disks. After a Lapse they stay, because the wait
// was derived from them.
func (cmd Settled) apply(c applyContext) Result {
	if r := c.requireOwner(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	g := c.mutableGroup(cmd.Group)
	if g.HeldAt != cmd.At || len(g.Dropped) == 0 || g.LapseAt != 0 && c.has(ruleLapseFixesResources) {
		return refuse(reason.RefusedStale, "node", string(cmd.Inc.Node))
	}
	g.Dropped = nil
	if len(g.Disks) > 0 {
		g.Disks = slices.DeleteFunc(slices.Clone(g.Disks), func(d Disk) bool { return !d.belongsTo(g.Held) })
	}
	c.reconcileHeldResources()
	return Result{}
}

func (cmd Settled) describe() string { return "change of group " + string(cmd.Group) }

func (cmd Settled) event(*State, uint64) Event {
	return groupEvent(cmd.Group, reason.Reason{}, "group %s runs on %s with its new configuration, and the removed resources are stopped",
		cmd.Group, cmd.Inc.Node)
}

var _ ownerReport = Settled{}

func (cmd Settled) ownership() ownershipRef {
	return ownershipRef{cmd.Group, cmd.Inc, cmd.Epoch, cmd.At}
}
func (cmd Settled) isReflected(_ *State, g *Group) bool {
	return g.HeldAt != cmd.At || len(g.Dropped) == 0 || g.LapseAt != 0
}

func (cmd Settled) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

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
