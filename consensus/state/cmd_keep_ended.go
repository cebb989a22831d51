package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// KeepEnded is an owner's report that it has applied a configuration without 'on_quorum_loss: keep', so that neither it nor a later
// process of its boot will keep the group running without a lease (rule 32).
type KeepEnded struct {
	Group ids.Group       `json:"group"`
	Inc   ids.Incarnation `json:"inc"`
	Epoch ids.Epoch       `json:"epoch"`
	// Revision identifies that configuration. The report does not apply to later ones, which may have had the setting again.
	Revision uint64 `json:"revision"`
}

func (cmd KeepEnded) apply(c applyContext) Result {
	if r := c.requireOwner(cmd.Group, cmd.Inc, cmd.Epoch); !r.OK() {
		return r
	}
	if cmd.isReflected(c.s, c.s.Group(cmd.Group)) {
		return refuse(reason.RefusedStale, "node", string(cmd.Inc.Node))
	}
	c.mutableGroup(cmd.Group).MayBeKept = false
	return Result{}
}

func (cmd KeepEnded) describe() string {
	return "change of on_quorum_loss in group " + string(cmd.Group)
}

func (cmd KeepEnded) event(*State, uint64) Event {
	return groupEvent(cmd.Group, reason.Reason{}, "group %s now stops if %s loses quorum", cmd.Group, cmd.Inc.Node)
}

var _ ownerReport = KeepEnded{}

func (cmd KeepEnded) ownership() ownershipRef {
	return ownershipRef{cmd.Group, cmd.Inc, cmd.Epoch, cmd.Revision}
}

func (cmd KeepEnded) isReflected(s *State, g *Group) bool {
	return s.Revision != cmd.Revision || !s.AwaitsKeepEnded(g)
}

func (cmd KeepEnded) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }
