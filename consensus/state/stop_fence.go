package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// The answers to a stop that failed, GroupConfig.OnStopFail. Where none is given, the node is fenced once for the
// group, and not where that would cost another group its last node.
const (
	OnStopFailFence = "fence" // the node is fenced each time
	OnStopFailBlock = "block" // the group stays where it is until somebody stops it
)

// StopFence is the fence that a failed stop of a group has cost. Until a stop of the group goes well, or its
// configuration is another one, it costs no second one: what cannot be stopped here cannot be stopped there.
type StopFence struct {
	Fence uint64   `json:"fence"` // log index of the intent
	Node  ids.Node `json:"node"`
	Why   string   `json:"why"`
}

// costs remembers of every group of a dead boot whether its own failed stop was why that was fenced.
func (c applyContext) noteStopFence(f *Fence, g *Group) {
	if !c.formatEnabled(7) || (f.Reason.Code != reason.StopFailed && f.Reason.Code != reason.FailedFence) ||
		f.Reason.Get("group") != string(g.Name) {
		return
	}
	g.Fenced = &StopFence{Fence: f.ID, Node: f.Target.Node, Why: clip(f.Reason.Get("why"))}
}
