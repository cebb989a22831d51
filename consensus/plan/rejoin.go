package plan

import (
	"cmp"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// BlockedCleanup is a resource that a starting node has been unable to stop for at least
// SlowOperationThreshold. The node cannot announce itself until the stop succeeds.
type BlockedCleanup struct {
	Group    ids.Group    `json:"group"`
	Resource ids.Resource `json:"resource"`
	// Why is the error of the last attempt, or "" while the first attempt is in progress.
	Why string `json:"why,omitempty"`
}

// isHeard reports whether the leader receives heartbeats from the node, or is that node.
func (x *nodeView) isHeard() bool { return x.self || x.fact.Ever && !x.fact.Silent }

// hasUnannouncedBoot reports whether the node sends heartbeats from a boot that it has not announced.
func (x *nodeView) hasUnannouncedBoot() bool {
	return x.isHeard() && x.boot != "" && x.boot != x.node.Up.Boot
}

// rejoinReason returns the reason why a node whose daemon is running has not announced itself. It returns the
// zero Reason if the node has announced itself or is not sending heartbeats.
func (x *nodeView) rejoinReason() reason.Reason {
	restarted := x.isHeard() && (x.node.Up.Gen == 0 || x.node.Left && !x.fact.Leaving)
	if !restarted && !x.hasUnannouncedBoot() {
		return reason.Reason{}
	}
	name := string(x.node.Name)
	if x.logUnreachable {
		return reason.New(reason.LogUnreached, "node", name)
	}
	if c := x.fact.Cleanup; c != nil {
		return x.withResetAdvice(reason.New(reason.CleanupBlocksRejoin, "node", name, "group", string(c.Group), "resource", string(c.Resource),
			"why", cmp.Or(c.Why, "the stop has not finished")))
	}
	return reason.New(reason.NodeRejoining, "node", name)
}

// isRejoining reports whether r is a reason that rejoinReason returns.
func isRejoining(r reason.Reason) bool {
	return r.Code == reason.NodeRejoining || r.Code == reason.CleanupBlocksRejoin || r.Code == reason.LogUnreached
}
