package core

import (
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// leaseRound is a quorum round that was begun for renewals which had come by then.
type leaseRound struct {
	renewals  map[ids.Node]Renew
	startedAt time.Duration
	// confirmed says that a majority has confirmed this leader; commit is what the leader itself must have applied before it
	// grants, and the owners before they act: an intent that anybody knows of is in it.
	confirmed bool
	commit    uint64
}

// grantLeases begins a round for the renewals that came since the last one, and grants those whose round is over. While
// one is under way the next gather, for as long as an owner waits before it asks again.
func (d *leader) grantLeases() {
	if !d.st.LeasesByRounds() {
		d.proposeLeaseTick()
		return
	}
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
		if !r.confirmed && !d.hasElapsed(r.startedAt, d.timing.Retry) {
			return
		}
	}
	n := d.nextID()
	d.rounds[n] = &leaseRound{renewals: d.pendingRenewals, startedAt: d.now}
	d.pendingRenewals = map[ids.Node]Renew{}
	d.emit(Verify{Nonce: n})
}

// finishLeaseRound takes in the end of a round. What a failed one was for is asked for again by the owners.
func (d *leader) finishLeaseRound(e Verified) {
	r := d.rounds[e.Nonce]
	switch {
	case r == nil:
	case !e.OK:
		delete(d.rounds, e.Nonce)
	default:
		r.confirmed, r.commit = true, e.Commit
	}
}

// grantRound answers the renewals of a round, by what the state says by now.
func (d *leader) grantRound(r *leaseRound) {
	for _, n := range slices.Sorted(maps.Keys(r.renewals)) {
		x := r.renewals[n]
		if !d.canLease(x.Inc) {
			continue
		}
		d.leaseStamps.Applied(d.now, x.Inc, x.Renewal.K)
		d.emit(Send{n, Message{Renewed: &Renewed{Inc: x.Inc, K: x.Renewal.K, Index: r.commit}}})
		if x.Applied < r.commit && n != d.opt.Self && d.hasUnstartedGrant(x.Inc) {
			d.emit(NotifyCommit{}) // it has something to start, and has not read all that it needs
		}
	}
}

// canLease reports whether an incarnation may be granted a lease: the newest of its node, and not condemned (rule 10).
func (d *leader) canLease(inc ids.Incarnation) bool {
	n := d.st.Node(inc.Node)
	return n != nil && n.Up == inc && !n.Left && !d.st.IsMarkedForFencing(inc.Node, inc.Boot)
}

// proposeLeaseTick proposes one entry with every renewal asked for: the way of formats before 4. While one is on its way the next batch
// gathers, so that the log never holds more than it must.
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

// hasUnstartedGrant reports whether an incarnation has a grant that it has not started: its tick is urgent.
func (d *leader) hasUnstartedGrant(inc ids.Incarnation) bool {
	for i := range d.st.Groups {
		if g := &d.st.Groups[i]; g.Owner == inc && g.Phase == state.PhaseGranted {
			return true
		}
	}
	return false
}

// handleRenewal queues a renewal of the newest incarnation of a node that shows that it hears its
// grants; every other gets none (rule 20).
func (d *leader) handleRenewal(from ids.Node, r Renew) {
	if r.Inc.Node != from || !d.isReady() || !d.canLease(r.Inc) {
		return
	}
	if !d.leaseStamps.Hears(d.now, r.Inc, r.Renewal, d.timing.Lease) {
		return
	}
	if old, ok := d.pendingRenewals[r.Inc.Node]; ok && old.Inc == r.Inc && old.Renewal.K > r.Renewal.K {
		return
	}
	d.pendingRenewals[r.Inc.Node] = r
	d.leaseStamps.Taken(d.clock(), r.Inc.Node)
	d.recordStopProgress(r)
	if len(r.Doings)+len(d.activity[r.Inc.Node].list) > 0 {
		d.requestReplan()
	}
	d.activity[r.Inc.Node] = d.activity[r.Inc.Node].withRenewal(r, d.now)
}

// recordStopProgress notes what the owner of a group says of its stop.
func (d *leader) recordStopProgress(r Renew) {
	for _, a := range r.Advances {
		g := d.st.Group(a.Group)
		if g == nil || g.Phase != state.PhaseRevoked || g.Owner != r.Inc || a.Ago < 0 {
			continue
		}
		if at, ok := d.times.revoke[a.Group]; !ok || at < d.now-a.Ago {
			d.times.revoke[a.Group] = d.now - a.Ago
		}
	}
}
