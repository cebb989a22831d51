package postgresql

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// This file has what the other servers do for an asynchronous replica, and to remain independent of it.

// asyncSenderGrace is how long a shutdown of the primary waits for an asynchronous replica to confirm the last WAL.
const asyncSenderGrace = 100 * time.Millisecond

// isAsync reports whether a node is asynchronous and has left the in-sync set.
func isAsync(p resources.Peer) bool { return p.Async && !p.Complete }

func withoutAsyncNodes(v resources.View) resources.View {
	v.Nodes = slices.DeleteFunc(slices.Clone(v.Nodes), isAsync)
	return v
}

// asyncSenders returns the primary's status of the asynchronous replicas. The receiver may be nil.
func (s *primarySnapshot) asyncSenders(v resources.View) map[ids.Node]walSender {
	out := map[ids.Node]walSender{}
	for _, p := range v.Nodes {
		if s != nil && isAsync(p) {
			out[p.Name] = s.senders[p.Name]
		}
	}
	return out
}

// dismissAsyncSenders keeps the asynchronous replicas from delaying a shutdown, until the returned task is stopped.
func (d *dbServer) dismissAsyncSenders(senders map[ids.Node]walSender) *task[struct{}] {
	var pids []int
	for _, s := range senders {
		if s.pid != 0 {
			pids = append(pids, s.pid)
		}
	}
	return d.dismissSenders(asyncSenderGrace, pids)
}

// retainWALForAsyncNodes makes a standby retain the WAL that the asynchronous replicas have yet to receive, because they need it from this
// server after a failover. It drops picket's other slots, which are left from a time as the primary. fresh is set if the
// primary has just responded. Errors are ignored, because the next response repeats everything.
func (sb *standby) retainWALForAsyncNodes(ctx context.Context, v resources.View, st serverStatus, fresh bool) {
	peers := slices.DeleteFunc(otherNodes(v), func(p resources.Peer) bool { return !p.Async || v.Node(v.Self).Async })
	if !st.isResponsive() || v.Owner == v.Self || !st.hasSlots && len(peers) == 0 {
		return
	}
	if fresh { // Feedback from a node's time as a synchronous standby never advances here, and would reach the primary's VACUUM.
		_, _ = sb.query(ctx, "select pg_drop_replication_slot(slot_name) from pg_replication_slots where "+ownSlotsCondition+
			" and coalesce(xmin, catalog_xmin) is not null")
	}
	slots, _ := sb.reconcileSlots(ctx, peers)
	if !fresh || sb.rec.Epoch != v.Epoch {
		return
	}
	for n, slot := range slots {
		if to := min(sb.link.info.AsyncFlushed[n], st.replayed); to > slot.flushed {
			_, _ = sb.query(ctx, fmt.Sprintf("select pg_replication_slot_advance('%s', '%s')", slotName(n), formatLSN(to)))
		}
	}
}
