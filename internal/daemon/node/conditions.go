package node

import (
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/daemon/machine"
	"github.com/picket-ha/picket/internal/report/status"
	"github.com/picket-ha/picket/resources/ip"
)

// registerConditionSources registers the components that can report a problem with this node. Conditions are shown to
// users in the order of registration.
func (n *Node) registerConditionSources() {
	n.conditions.Add(
		n.migration.Conditions,
		n.links.Findings,
		n.trust.Authority.Conditions,
		n.trust.Certificate.Conditions,
		n.trust.Standing.Conditions,
		func() []plan.Condition { return n.strangers.Conditions(n.replica.State().Nodes) },
		func() []plan.Condition { return n.peerStores.Conditions(n.self) },
		func() []plan.Condition { return n.files.DiskConditions(n.self) },
		n.shadow.Conditions,
		n.fileRestorer.Conditions,
		n.alerts.Conditions,
		n.defects.Conditions,
		n.foreignResourceConditions,
		n.stallConditions,
		n.pendingTimingConditions,
		n.listenerFailures.conditions,
		n.trust.Votes.Conditions,
		n.replicaConditions,
		n.poolConditions,
		n.examiner.Conditions,
		func() []plan.Condition {
			return machine.InaccessibleFilters(n.replica.State(), n.self, n.deadlines, n.serviceDeadlines)
		},
	)
}

// replicaConditions reports the problems that this node's replicas have found.
func (n *Node) replicaConditions() (out []plan.Condition) {
	for _, why := range n.resourceReplicas.Conditions() {
		out = append(out, plan.Condition{Subject: why.Get("group"), Reason: why})
	}
	return out
}

// foreignResourceConditions reports resources that something other than picket has started: duplicates of resources
// that another node owns, and anything that occupies the location of a resource on this node.
func (n *Node) foreignResourceConditions() []plan.Condition {
	var out []plan.Condition
	for _, why := range n.duplicates.ActiveFindings() {
		out = append(out, plan.Condition{Subject: why.Get("group"), Reason: why})
	}
	for _, why := range n.resources.PlacesTaken() {
		out = append(out, plan.Condition{Subject: string(n.self), Reason: why})
	}
	return out
}

// stallConditions reports whether the disk that holds the Raft log, or the kernel's address table (netlink),
// has stopped responding.
func (n *Node) stallConditions() []plan.Condition {
	var out []plan.Condition
	if d := max(n.raft.StoreStall(), n.files.trial.pendingFor()); d >= status.StoreStallThreshold {
		why := reason.New(reason.DiskHangs, "node", string(n.self), "dir", n.opt.StateDir, "age", d.Round(time.Second).String())
		out = append(out, plan.Condition{Subject: string(n.self), Reason: why})
	}
	if d := ip.NetlinkStall(); d >= ip.NetlinkStallLimit {
		why := reason.New(reason.NetworkHangs, "node", string(n.self), "age", d.Round(time.Second).String())
		out = append(out, plan.Condition{Subject: string(n.self), Reason: why})
	}
	return out
}
