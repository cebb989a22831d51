package ocf

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
)

// The code in this file keeps a replica out of the in-sync set while its server shows that it does not replicate.

// These prefixes, followed by the instance name, name node attributes.
const (
	// faultPrefix names the attribute that holds the node's replication fault. The attribute survives a reboot,
	// because a restart of the server can erase the evidence.
	faultPrefix = "picket-fault-"
	// logEndPrefix names the attribute that holds the ID of the node's last promotion and its position after the demotion.
	logEndPrefix = "picket-binlog-end-"
)

// A replica that is connecting, or receiving the last writes, is queried up to maxStatusAttempts times, statusRetryDelay apart.
const maxStatusAttempts, statusRetryDelay = 10, 200 * time.Millisecond

// A replicationFault describes why a replica is not replicating. The zero value means that replication works.
type replicationFault struct {
	reason string
	// unconfirmed is set if a failure of the primary would have the same symptoms. Such a fault must not
	// prevent a failover, so it counts only after the primary has passed a health check.
	unconfirmed bool
}

// unconfirmedPrefix marks an unconfirmed fault in the attribute.
const unconfirmedPrefix = "unconfirmed: "

func (f replicationFault) isConfirmed() bool { return f.reason != "" && !f.unconfirmed }

// recordedReplicationFault returns the replication fault that node n has recorded.
func (b clusterView) recordedReplicationFault(n ids.Node) replicationFault {
	value, _ := b.attribute(n, faultPrefix+b.instance, true)
	why, unconfirmed := strings.CutPrefix(value, unconfirmedPrefix)
	return replicationFault{why, unconfirmed}
}

// recordFault stores f as this node's replication fault. The zero value deletes the attribute.
func (r *replica) recordFault(ctx context.Context, f replicationFault) error {
	k := attributeKey{r.opt.Node, faultPrefix + r.opt.Instance, true}
	switch {
	case f == r.clusterView().recordedReplicationFault(k.node):
		return nil
	case f.reason == "":
		return r.setAttribute(ctx, k, nil)
	case f.unconfirmed:
		f.reason = unconfirmedPrefix + f.reason
	}
	return r.setAttribute(ctx, k, &f.reason)
}

// awaitLink reads the state of replication until settled accepts it or the attempts are used up, and returns the last result.
func (r *replica) awaitLink(ctx context.Context, primary ids.Node, settled func(link) bool) (link, error) {
	for try := 1; ; try++ {
		l, err := r.logReader().readLink(ctx, primary)
		if err != nil {
			return l, fmt.Errorf("the state of replication cannot be read: %w", err)
		}
		if try == maxStatusAttempts || settled(l) {
			return l, nil
		}
		if !bounded.Sleep(ctx, statusRetryDelay) {
			return l, ctx.Err()
		}
	}
}

// recordReplicationState records whether this node replicates from the primary of the given promotion. The caller
// must hold agentLock.
func (r *replica) recordReplicationState(ctx context.Context, promotion string) error {
	b := r.clusterView()
	primary, current := b.primary()
	switch {
	case r.logReader() == nil:
		return r.recordFault(ctx, replicationFault{}) // An earlier resource with the same name may have left a fault.
	case promotion == "" || promotion != current || primary == b.Self:
		return nil
	case r.server == nil: // While there is a primary, the agent's score says whether the replica has caught up.
		return r.recordFault(ctx, replicationFault{})
	case promotion == promotionID(primary, 0): // A replica of an adopted primary may know it under any name.
		primary = ""
	}
	l, err := r.awaitLink(ctx, primary, func(l link) bool { return !l.connecting })
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil && l.fault.reason == "" && b.Founded:
		return errors.Join(r.recordSource(ctx, promotion, position{}, false), r.recordFault(ctx, l.fault))
	case err == nil:
		return r.recordFault(ctx, l.fault)
	case b.recordedReplicationFault(b.Self).isConfirmed():
		return nil
	}
	return r.recordFault(ctx, replicationFault{err.Error(), true})
}

// excludeDisconnected removes from the in-sync set the replicas that reported an unconfirmed fault both before
// and after a successful monitor of the primary.
func (r *replica) excludeDisconnected(ctx context.Context, before clusterView) (err error) {
	b := r.clusterView()
	for _, p := range b.Nodes {
		f := b.recordedReplicationFault(p.Name)
		if r.server == nil || p.Name == b.Self || !p.Complete || !f.unconfirmed || !before.recordedReplicationFault(p.Name).unconfirmed {
			continue
		}
		// The mysql agent reports a server as promoted while its process exists, even if it refuses connections.
		if _, queryErr := r.server.readPosition(ctx); queryErr != nil {
			return queryErr
		}
		err = errors.Join(err, r.cluster.Exclude(ctx, p.Name, f.reason, 0))
	}
	return err
}

// recordLogEnd publishes the position that the replicas of a demoted primary have to reach. If that fails, the replicas
// treat the demotion like a crash.
func (r *replica) recordLogEnd(ctx context.Context, promotion string) {
	if r.logReader() == nil {
		return
	}
	ctx, cancel := withTimeoutFraction(ctx, 3, time.Hour)
	defer cancel()
	value := ""
	if end, err := r.logReader().readLogEnd(ctx); err == nil && promotedNode(promotion) == r.opt.Node {
		value = strings.TrimSpace(fmt.Sprintf("%s|%d %d %s", promotion, end.File, end.Offset, end.History))
		_ = r.recordSource(ctx, promotion, end, true)
	}
	_ = r.setOwnAttribute(ctx, logEndPrefix, value)
}

// logEnd returns the position at which a promotion ended, or the zero position if the primary was not demoted gracefully.
func (b clusterView) logEnd(promotion string) (end position) {
	value, _ := b.attribute(promotedNode(promotion), logEndPrefix+b.instance, false)
	if fields, ok := strings.CutPrefix(value, promotion+"|"); ok {
		_, _ = fmt.Sscan(fields, &end.File, &end.Offset, &end.History) // A position in a binary log has no history.
	}
	return end
}

// hasReached reports whether the replica has received everything up to the result of logEnd.
func (l link) hasReached(end position) bool {
	end.Empty = l.received.Empty // The primary publishes only its offset.
	return end.Offset == 0 || l.received.History == end.History && l.received.compare(end) >= 0
}

var errReceiving = errors.New("the replica is still receiving the last writes of the former primary")

// recordFaultIfWritesMissing records a fault if this node has not received all writes of a promotion that has ended. It must
// run before the post-demote notification, at which the agents disconnect the replica and erase its status. The
// caller must hold agentLock.
func (r *replica) recordFaultIfWritesMissing(ctx context.Context, promotion string) error {
	b, node := r.clusterView(), promotedNode(promotion)
	end := b.logEnd(promotion)
	canCheck := r.server != nil || r.logReader() != nil && end.Offset != 0
	if !canCheck || node == b.Self || r.notifiedDemotion == promotion || b.recordedReplicationFault(b.Self).isConfirmed() {
		return nil
	}
	isCatchingUp := func(l link) bool { return !l.hasReached(end) && l.receiving }
	l, err := r.awaitLink(ctx, "", func(l link) bool { return !isCatchingUp(l) })
	_, successor := r.clusterView().primary()
	switch {
	case err != nil:
		return err
	case l.applierFault.reason != "":
		return r.recordFault(ctx, l.applierFault)
	case isCatchingUp(l) && successor == "":
		return errReceiving
	case !l.hasReached(end):
		return r.recordFault(ctx, replicationFault{reason: "the replica did not receive the last writes of " + string(node)})
	}
	return nil
}

// dropStaleFault deletes an unconfirmed fault of an in-sync replica, and any fault recorded before the first
// start. It is called when there is no longer a primary to follow.
func (r *replica) dropStaleFault(ctx context.Context) error {
	if b := r.clusterView(); !b.Founded || b.recordedReplicationFault(b.Self).unconfirmed && b.Node(b.Self).Complete {
		return r.recordFault(ctx, replicationFault{})
	}
	return nil
}

// faultStatus reports whether a replication fault prevents the promotion of the local replica, and if so
// returns the replica's status.
func (b clusterView) faultStatus() (resources.ReplicaStatus, bool) {
	f, complete := b.recordedReplicationFault(b.Self), b.Node(b.Self).Complete
	switch {
	case f.reason == "", complete && (f.unconfirmed || b.Owner == "" && b.Accepted == b.Version):
		return resources.ReplicaStatus{}, false
	case complete && b.Owner == "":
		// There is no owner to remove the replica from the in-sync set, and accept-loss is refused for an
		// in-sync replica. Reporting it as lost removes it.
		return resources.ReplicaStatus{Is: state.CopyLost, Why: f.reason}, true
	}
	return resources.ReplicaStatus{Is: state.CopyFailed, Why: f.reason}, true
}
