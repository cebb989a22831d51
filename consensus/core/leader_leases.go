package core

import (
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// leaseRound is a quorum round for the renewals that had arrived before it began.
type leaseRound struct {
	renewals  map[ids.Node]Renew
	startedAt time.Duration
	// confirmed is true once a quorum has confirmed this leader. commit is the index that the leader must apply
	// before it grants the leases, and that the owners must apply before they act on them. It covers every
	// intent that any node knew of when the round began.
	confirmed bool
	commit    uint64
}

// grantLeases grants the renewals of the completed rounds, and begins a round for the renewals that have
// arrived since the last one. While a round is in progress, new renewals accumulate for up to Timing.Retry,
// which is how long an owner waits before it resends a renewal.
func (d *leader) grantLeases() {
	for _, n := range slices.Sorted(maps.Keys(d.rounds)) {
		if r := d.rounds[n]; r.confirmed && d.st.Index >= r.commit {
			delete(d.rounds, n)
			d.grantRound(r)
		}
	}
	if len(d.pendingRenewals) == 0 {
		return
	}
	for _, r := range d.rounds {
		if !r.confirmed && !d.elapsedOrWake(r.startedAt, d.timing.Retry) {
			return
		}
	}
	n := d.nextID()
	d.rounds[n] = &leaseRound{renewals: d.pendingRenewals, startedAt: d.now}
	d.pendingRenewals = map[ids.Node]Renew{}
	d.emit(Verify{Nonce: n})
}

// finishLeaseRound records the result of a round. The renewals of a failed round are dropped, and their owners
// resend them.
func (d *leader) finishLeaseRound(e Verified) {
	r := d.rounds[e.Nonce]
	switch {
	case r == nil:
	case !e.OK:
		delete(d.rounds, e.Nonce)
	default:
		r.confirmed, r.commit = true, e.Commit
		d.recordRoundTime(r.startedAt)
	}
}

// grantRound grants the renewals of a completed round, except those that the current state no longer allows.
func (d *leader) grantRound(r *leaseRound) {
	for _, n := range slices.Sorted(maps.Keys(r.renewals)) {
		x := r.renewals[n]
		if !d.canLease(x.Inc) {
			continue
		}
		d.leaseStamps.RecordGrant(d.now, x.Inc, x.Renewal.K)
		d.emit(Send{n, Message{Renewed: &Renewed{Inc: x.Inc, K: x.Renewal.K, Index: r.commit}}})
		if x.Applied < r.commit && n != d.opt.Self && (d.hasUnstartedGrant(x.Inc) || d.st.Node(n).AddressDeadline.After > 0) {
			d.emit(NotifyCommit{}) // The owner has a group to start or a deadline to move, but has not applied r.commit yet.
		}
	}
}

// canLease reports whether an incarnation may be granted a lease. It must be the newest incarnation of its
// node, must not have shut down, and must not be marked for fencing (rule 10).
func (d *leader) canLease(inc ids.Incarnation) bool {
	n := d.st.Node(inc.Node)
	return n != nil && n.Up == inc && !n.Left && !d.st.IsMarkedForFencing(inc.Node, inc.Boot)
}

// hasUnstartedGrant reports whether an incarnation has been granted a group that it has not started yet, which
// makes its lease urgent.
func (d *leader) hasUnstartedGrant(inc ids.Incarnation) bool {
	for i := range d.st.Groups {
		if g := &d.st.Groups[i]; g.Owner == inc && g.Phase == state.PhaseGranted {
			return true
		}
	}
	return false
}

// handleRenewal queues a renewal for the next round. It ignores the renewal unless the sender may be granted a
// lease and shows that it is receiving its lease grants (rule 20).
func (d *leader) handleRenewal(from ids.Node, r Renew) {
	if r.Inc.Node != from || !d.isLeader() || !d.canLease(r.Inc) {
		return
	}
	if !d.ready && d.st.Node(from).AddressDeadline.After == 0 {
		return // Only an owner with a deadline cannot afford to resend. Its round begins once this leader is ready.
	}
	if !d.leaseStamps.IsReceivingGrants(d.now, r.Inc, r.Renewal, d.timing.Lease) {
		return
	}
	if old, ok := d.pendingRenewals[r.Inc.Node]; ok && old.Inc == r.Inc && old.Renewal.K > r.Renewal.K {
		return
	}
	d.pendingRenewals[r.Inc.Node] = r
	d.leaseStamps.RecordPossibleFeed(d.clock(), r.Inc.Node)
	d.recordProgress(r)
	if len(r.Doings)+len(d.activity[r.Inc.Node].list) > 0 && !d.bulkMove {
		d.requestReplan()
	}
	d.activity[r.Inc.Node] = d.activity[r.Inc.Node].withRenewal(r, d.now)
}
