package core

// This file holds the algorithms that a node uses only while the cluster has an older log format.

import (
	"sort"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// proposeLeaseTick proposes one LeaseTick with all pending renewals, which is how log formats before 7 grant
// leases. Only one such entry is in flight at a time, and later renewals accumulate for the next one, so that
// the log grows no faster than necessary.
func (d *leader) proposeLeaseTick() {
	if len(d.pendingRenewals) == 0 || d.queue.isInFlight("tick") {
		return
	}
	var t state.LeaseTick
	urgent := false
	for _, r := range d.pendingRenewals {
		t.Ticks = append(t.Ticks, state.Tick{Inc: r.Inc, K: r.Renewal.K})
		urgent = urgent || d.hasUnstartedGrant(r.Inc)
	}
	sort.Slice(t.Ticks, func(i, j int) bool { return t.Ticks[i].Inc.Node < t.Ticks[j].Inc.Node })
	d.pendingRenewals = map[ids.Node]Renew{}
	d.queue.propose("tick", t, urgent)
}

// grantTickedLeases records the renewals that a LeaseTick has accepted. The leader also sends the lease grants.
func (d *leader) grantTickedLeases(e Applied) {
	for _, t := range e.Result.Accepted {
		d.leaseStamps.RecordTick(d.clock(), t.Inc, t.K, e.Index)
		if d.isLeader() {
			d.emit(Send{t.Inc.Node, Message{Renewed: &Renewed{Inc: t.Inc, K: t.K, Index: e.Index}}})
		}
	}
}
