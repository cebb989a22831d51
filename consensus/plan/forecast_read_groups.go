package plan

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// reportReads has the surviving nodes judge the replicas that are undecided, and reports whether any did. As in a real
// cluster, that requires a running primary. Every other report is assumed to remain true. A former primary must restart first,
// which takes longer than moving an address, so it reports only if includeDemoted is set.
func (w *world) reportReads(includeDemoted bool) (progressed bool) {
	for i := range w.s.Config.Groups {
		gc := &w.s.Config.Groups[i]
		if gc.ReplicaOf == nil {
			continue
		}
		source := w.s.Group(gc.ReplicaOf.Group)
		for _, n := range gc.Nodes {
			if !includeDemoted && w.initialOwners[source.Name] == n {
				continue
			}
			if node := w.s.Node(n); node != nil && w.isAlive(n) && w.s.IsRunning(source) && source.Owner.Node != n &&
				w.s.ReadState(w.s.Group(gc.Name), n) == state.ReadUndecided {
				progressed = w.reportRead(gc, node.Up) || progressed
			}
		}
	}
	return progressed
}

// reportRead applies the predicted report of one node. The log does not contain the lag, so a ready replica is assumed to be
// within the limit, and a step says so. A former primary needs no such assumption.
func (w *world) reportRead(gc *state.GroupConfig, by ids.Incarnation) bool {
	of := gc.ReplicaOf
	if slices.ContainsFunc(w.s.Config.Group(of.Group).Resources, func(r state.ResourceConfig) bool {
		c := w.s.LatestReplicaReport(r.ID, by.Node)
		return r.Copies == state.Promoted && c != nil && c.Is != state.CopyReady
	}) {
		return w.tryApply(state.NewReadReport(gc, by, state.ReadUnready))
	}
	fit := state.NewReadReport(gc, by, state.ReadFit)
	if of.MaxLag == 0 || w.initialOwners[of.Group] == by.Node {
		return w.tryApply(fit)
	}
	return w.applyAndRecord(fit, Step{
		Kind:  StepUnsure,
		Node:  by.Node,
		Group: gc.Name,
		Text:  fmt.Sprintf("group %s can use %s if its replica lags by at most %s, which is assumed here", gc.Name, by.Node, state.FormatBytes(of.MaxLag)),
	})
}
