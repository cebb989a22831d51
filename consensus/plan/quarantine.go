package plan

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// quarantineOps takes the right to own from nodes that were fenced too often.
func quarantineOps(s state.State) []Op {
	var ops []Op
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Quarantined == 0 {
			if _, _, exceeded := s.ExceedsFenceLimit(n.Name); exceeded {
				ops = append(ops, Op{"quarantine/" + string(n.Name), state.NodeQuarantine{Node: n.Name}})
			}
		}
	}
	return ops
}

// lastResortReason says that a quarantined node is given a group since there is no other.
func (v nodeViews) lastResortReason(n ids.Node) reason.Reason {
	q := v.get(n).quarantine
	return reason.New(reason.LastResort, "node", string(n), "count", q.Get("count"), "window", q.Get("window"), "why", q.Get("why"))
}
