package ocf

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// At the first start, the node with the newest data claims it by reporting its own name as the origin. In a tie no node does,
// because the planner would act on whichever claim arrived first. The group then waits for an operator.

// initialDataPrefix, followed by the instance name, names the attribute that holds a server's position before the first start.
const initialDataPrefix = "picket-initial-data-"

// initialData returns the position that node n has published before the first start.
func (b clusterView) initialData(n ids.Node) position {
	p, _ := decodedAttribute[position](b, n, initialDataPrefix, false)
	return p
}

// initialStatus completes the status of a running replica before the first start.
func (r *replica) initialStatus(ctx context.Context, c resources.ReplicaStatus) resources.ReplicaStatus {
	err := errors.Join(r.recordLastPrimary(ctx, lastPrimary{}), r.forgetSource(ctx)) // An earlier resource may have had the same name.
	leads := func(b clusterView) bool { return b.leadsByScore(r.storesData()) }
	own := position{}
	if r.server != nil {
		var publishErr error
		own, publishErr = r.publishInitialData(ctx, c.Primary)
		leads, err = clusterView.leadsByPosition, errors.Join(err, publishErr)
	}
	b := r.clusterView()
	leaders := b.leaders(leads)
	c.Origin = ""
	switch leadsItself := slices.Contains(leaders, b.Self); {
	case c.Primary && !own.Empty:
		c.Origin = string(b.Self)
	case err != nil || c.Is != state.CopyReady:
	case len(leaders) == 1 && leadsItself && b.areAllReplicasChecked():
		c.Origin = string(b.Self)
	case len(leaders) > 1 && !leadsItself && len(b.reachableReplicaNodes()) == len(b.Nodes): // The status must not suggest this node.
		c.Is, c.Why = state.CopyLost, "the data on "+state.JoinNodes(leaders)+" is newer"
	}
	return c
}

// leaders returns the nodes in whose view leads is true.
func (b clusterView) leaders(leads func(clusterView) bool) (nodes []ids.Node) {
	for _, p := range b.Nodes {
		if b.Self = p.Name; leads(b) {
			nodes = append(nodes, p.Name)
		}
	}
	return nodes
}

// publishInitialData reads the local server's position and shares it with the other nodes.
func (r *replica) publishInitialData(ctx context.Context, isPrimary bool) (position, error) {
	own, err := r.server.readPosition(ctx)
	if err != nil {
		own = position{}
	}
	if primary, _ := r.clusterView().primary(); isPrimary || primary != "" {
		own = position{Empty: own.Empty, Writable: isPrimary} // The offset would change with every write.
	}
	return own, r.setOwnAttribute(ctx, initialDataPrefix, encode(own))
}

// areAllReplicasChecked reports whether every replica runs, and every other node has reported on its own since then. Without
// that, the fastest node would win.
func (b clusterView) areAllReplicasChecked() bool {
	return !slices.ContainsFunc(b.Nodes, func(p resources.Peer) bool {
		hasReported := p.Name == b.Self || p.Copy.Is == state.CopyReady || p.Copy.Why == noScoreReason
		return b.role(p.Name) == "" || !hasReported
	})
}

// leadsByPosition reports whether no other server is known to have all data of the local one. Among servers
// with the same data, only the most preferred one leads.
func (b clusterView) leadsByPosition() bool {
	own := b.initialData(b.Self)
	self := slices.IndexFunc(b.Nodes, func(p resources.Peer) bool { return p.Name == b.Self })
	for i, p := range b.Nodes {
		other := b.initialData(p.Name)
		isPreferred := cmp.Or(compareBool(other.Writable, own.Writable), other.compare(own), self-i) > 0
		if i != self && other.includes(own) && (isPreferred || !own.includes(other)) {
			return false
		}
	}
	return true
}

// leadsByScore reports whether the local replica has a score that no other exceeds. Equal scores say nothing about the data,
// so all of their nodes lead, unless the service stores none.
func (b clusterView) leadsByScore(storesData bool) bool {
	own, _ := b.score(b.Self)
	isEarlier := true
	for _, p := range b.Nodes {
		isEarlier = isEarlier && p.Name != b.Self
		if score, _ := b.score(p.Name); score > own || score == own && isEarlier && !storesData {
			return false
		}
	}
	return own > 0
}

// mayHavePrimaryWithData reports whether a replica that starts now might copy the data of p.
func (b clusterView) mayHavePrimaryWithData(p resources.Peer) bool {
	return p.Copy.Is == "" || p.Copy.Primary && !b.initialData(p.Name).Empty
}
