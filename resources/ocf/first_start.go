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

// At the first start, each node whose data may be the newest claims it by reporting its own name as the origin. The group
// starts if there is exactly one claim, and otherwise waits for an operator.

// initialDataPrefix, followed by the instance name, names the attribute that holds a server's position before the first start.
const initialDataPrefix = "picket-initial-data-"

// initialData returns the position that node n has published before the first start.
func (b clusterView) initialData(n ids.Node) position {
	p, _ := decodedAttribute[position](b, n, initialDataPrefix, false)
	return p
}

// initialOrigin returns the origin that a running replica reports before the first start.
func (r *replica) initialOrigin(ctx context.Context, isPrimary bool) string {
	err := errors.Join(r.recordLastPrimary(ctx, lastPrimary{}), r.forgetSource(ctx)) // An earlier resource may have had the same name.
	claims := isPrimary
	switch {
	case r.server != nil:
		own, publishErr := r.publishInitialData(ctx, isPrimary)
		claims, err = isPrimary && !own.Empty || r.clusterView().claimsByPosition(own), errors.Join(err, publishErr)
	case !isPrimary:
		claims = r.clusterView().claimsByScore(r.storesData())
	}
	if !claims || err != nil && !isPrimary {
		return ""
	}
	return string(r.opt.Node)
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

// claimsByPosition reports whether no other server is known to have all data of the local one, which is at own. Among servers
// with the same data, only the most preferred one claims it.
func (b clusterView) claimsByPosition(own position) bool {
	self := slices.IndexFunc(b.Nodes, func(p resources.Peer) bool { return p.Name == b.Self })
	for i, p := range b.Nodes {
		other := b.initialData(p.Name)
		isPreferred := cmp.Or(compareBool(other.Writable, own.Writable), other.compare(own), self-i) > 0
		if i != self && other.includes(own) && (isPreferred || !own.includes(other)) {
			return false
		}
	}
	return b.areAllReplicasChecked()
}

// claimsByScore reports whether the local replica has a score that no other exceeds. Equal scores say nothing about the data,
// so all of their nodes claim it, unless the service stores none.
func (b clusterView) claimsByScore(storesData bool) bool {
	own, _ := b.score(b.Self)
	isEarlier := true
	for _, p := range b.Nodes {
		isEarlier = isEarlier && p.Name != b.Self
		if score, _ := b.score(p.Name); score > own || score == own && isEarlier && !storesData {
			return false
		}
	}
	return own > 0 && b.areAllReplicasChecked()
}

// mayHavePrimaryWithData reports whether a replica that starts now might copy the data of p.
func (b clusterView) mayHavePrimaryWithData(p resources.Peer) bool {
	return p.Copy.Is == "" || p.Copy.Primary && !b.initialData(p.Name).Empty
}
