package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// FormerOwnerStopped is a node's report that nothing runs there any longer under ownerships that have lapsed (rule 31).
type FormerOwnerStopped struct {
	Inc ids.Incarnation `json:"inc"`
	// Epochs identifies the ownerships, in ascending order.
	Epochs []ids.Epoch `json:"epochs"`
}

func (cmd FormerOwnerStopped) apply(c applyContext) Result {
	if cmd.isReflected(c.s, cmd.Inc) {
		return refuse(reason.RefusedStale, "node", clip(string(cmd.Inc.Node)))
	}
	c.forgetFormerOwners(cmd.covers)
	c.reconcileHeldResources()
	return Result{}
}

// covers reports whether the report ends the record f. It stays true for later processes of the boot, so any of them may make it.
func (cmd FormerOwnerStopped) covers(f FormerOwner) bool {
	_, listed := slices.BinarySearch(cmd.Epochs, f.Epoch)
	return listed && f.Owner.SameBoot(cmd.Inc)
}

func (cmd FormerOwnerStopped) describe() string {
	return "report of " + string(cmd.Inc.Node) + " on its former groups"
}

func (cmd FormerOwnerStopped) event(*State, uint64) Event {
	if n := len(cmd.Epochs); n > 1 {
		return nodeEvent(cmd.Inc.Node, "%s has stopped %d groups that had failed over without its report", cmd.Inc.Node, n)
	}
	return nodeEvent(cmd.Inc.Node, "%s has stopped a group that had failed over without its report", cmd.Inc.Node)
}

var _ selfReport = FormerOwnerStopped{}

func (cmd FormerOwnerStopped) reporter(*State) ids.Node { return cmd.Inc.Node }

func (cmd FormerOwnerStopped) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

func (cmd FormerOwnerStopped) isReflected(s *State, _ ids.Incarnation) bool {
	return !slices.ContainsFunc(s.FormerOwners, cmd.covers)
}

// isRedundant may be wrong on a leader that lags behind the reporting node, which then repeats its report.
func (cmd FormerOwnerStopped) isRedundant(s *State) bool { return cmd.isReflected(s, cmd.Inc) }
