package health

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// isWorking reports whether a recent check has found the replica able to serve clients.
func (x Replica) isWorking(now time.Duration) bool { return x.Ready && now < x.CheckedUntil }

// judgeReplica decides whether this node's replicas of a group are fit to serve reads at this moment. It is the rule of both
// the path /replica and read groups. maxLag may be noLagLimit.
func judgeReplica(now time.Duration, conf *state.GroupConfig, replica func(ids.Resource) Replica, maxLag int64) state.ReadState {
	if !slices.ContainsFunc(conf.Resources, isPromotable) {
		return state.ReadUnready
	}
	is := state.ReadFit
	for _, r := range conf.Resources {
		if !hasInstanceOnEachNode(r) {
			continue
		}
		switch x := replica(r.ID); {
		case !x.isWorking(now), isPromotable(r) && x.Primary:
			return state.ReadUnready
		case !isPromotable(r) || maxLag == noLagLimit:
		case x.Lag > maxLag: // Even without a recent report, the replica knows what it has not applied.
			is = state.ReadLagging
		case now >= x.ReportedUntil && is == state.ReadFit:
			is = state.ReadUnmeasured
		}
	}
	return is
}
