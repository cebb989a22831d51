package plan

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// quarantineOps returns a NodeQuarantine for each node that has been fenced too often and is not quarantined
// yet.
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

// lastResortReason returns the reason for granting a group to quarantined node n because there is no other
// node.
func (v nodeViews) lastResortReason(n ids.Node) reason.Reason {
	q := v.get(n).quarantine
	return reason.New(reason.LastResort, "node", string(n), "count", q.Get("count"), "window", q.Get("window"), "why", q.Get("why"))
}
