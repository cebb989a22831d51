package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file keeps an overloaded cluster from repeating the burst that has cost it its leases. Each lost lease releases all groups of a
// node, and granting them again at once would delay the renewals as before.

// overloadLimit returns how many groups may be starting, and how many per-group entries may be in flight. It returns 0, which means the
// usual limits, unless the log is slow and the cluster is recovering from a lost lease.
func (d *leader) overloadLimit() int {
	if d.commitLatency <= d.timing.Renew/maxFastInFlight || !d.isRecoveringFromLostLease() {
		return 0
	}
	return int(max(2, d.timing.Renew/d.commitLatency))
}

// isRecoveringFromLostLease reports whether many groups are down after a lost lease. A limit that has begun lasts until the last group
// runs, because even the last few would be a burst.
func (d *leader) isRecoveringFromLostLease() bool {
	if d.queue.hasOverloadLimit() {
		return len(d.times.outage) > 0
	}
	hasLostLease := func(g state.Group) bool { return g.Epoch == 0 && !g.Stopped && g.Why.Code == reason.LeaseLost }
	return len(d.times.outage) > fewGroups && slices.ContainsFunc(d.st.Groups, hasLostLease)
}

// limitForOverload passes the result of overloadLimit to the queue. A start that takes longer than a lease is waiting for its own resource.
func (d *leader) limitForOverload() {
	q := d.queue
	if q.overloadLimit = d.overloadLimit(); q.overloadLimit == 0 {
		return
	}
	q.grantsLeft = q.overloadLimit
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		if q.isInFlight("grant/"+string(g.Name)) || g.Phase == state.PhaseGranted && d.now-d.times.order[g.Name].since < d.timing.Lease {
			q.grantsLeft--
		}
	}
}

func (q *proposalQueue) hasOverloadLimit() bool { return q.overloadLimit > 0 }

// isThrottled reports whether an overload keeps the queue below its usual limit.
func (q *proposalQueue) isThrottled() bool {
	return q.hasOverloadLimit() && q.overloadLimit < maxInFlight
}

// recordCommitLatency follows a rise of the latency at once, and a fall slowly.
func (s *shared) recordCommitLatency(took time.Duration) {
	s.commitLatency = max(took, s.commitLatency-s.commitLatency/8)
}
