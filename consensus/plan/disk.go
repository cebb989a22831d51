package plan

import (
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// diskSpaceExclusion returns the reason why a lack of disk space keeps group g off the node, or the zero
// Reason. A node that is low on space receives no new groups. A node whose disk is full also gives up the
// groups that it owns, because further Raft log entries go into a reserve, and the daemon exits when that is
// used up. If no other node is eligible, the group stays, or is granted to the node anyway (see
// chooseLastResort).
func (x *nodeView) diskSpaceExclusion(g *state.Group) reason.Reason {
	if x.fact.DiskFull || x.fact.DiskShort && (g.Epoch == 0 || g.Owner.Node != x.node.Name) {
		return reason.New(reason.NoRoom, "node", string(x.node.Name))
	}
	return reason.Reason{}
}
