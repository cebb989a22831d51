package core

import (
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// round is a quorum round that was begun for renewals which had come by then.
type round struct {
	renewals map[ids.Node]Renew
	begun    time.Duration
	// done says that a majority has confirmed this leader; commit is what the leader itself must have applied before it
	// grants, and the owners before they act: an intent that anybody knows of is in it.
	done   bool
	commit uint64
}

// grantLeases begins a round for the renewals that came since the last one, and grants those whose round is over. While
// one is under way the next gather, for as long as an owner waits before it asks again.
func (d *leader) grantLeases() {
	if !d.st.LeasesByRounds() {
		d.flushTicks()
		return
	}
	for _, n := range slices.Sorted(maps.Keys(d.rounds)) {
		if r := d.rounds[n]; r.done && d.st.Index >= r.commit {
			delete(d.rounds, n)
			d.grantAll(r)
		}
	}
	if len(d.renewals) == 0 {
		return
	}
	for _, r := range d.rounds {
		if !r.done && !d.passed(r.begun, d.timing.Retry) {
			return
		}
	}
	n := d.id()
	d.rounds[n] = &round{renewals: d.renewals, begun: d.now}
	d.renewals = map[ids.Node]Renew{}
	d.do(Verify{Nonce: n})
}

// confirmed takes in the end of a round. What a failed one was for is asked for again by the owners.
func (d *leader) confirmed(e Verified) {
	r := d.rounds[e.Nonce]
	switch {
	case r == nil:
	case !e.OK:
		delete(d.rounds, e.Nonce)
	default:
		r.done, r.commit = true, e.Commit
	}
}

// grantAll answers the renewals of a round, by what the state says by now.
func (d *leader) grantAll(r *round) {
	for _, n := range slices.Sorted(maps.Keys(r.renewals)) {
		x := r.renewals[n]
		if !d.mayLease(x.Inc) {
			continue
		}
		d.stamps.Applied(d.now, x.Inc, x.Renewal.K)
		d.do(Send{n, Message{Renewed: &Renewed{Inc: x.Inc, K: x.Renewal.K, Index: r.commit}}})
		if x.Applied < r.commit && n != d.opt.Self && d.waits(x.Inc) {
			d.do(Push{}) // it has something to start, and has not read all that it needs
		}
	}
}

// mayLease reports whether an incarnation may be granted a lease: the newest of its node, and not condemned (rule 10).
func (d *leader) mayLease(inc ids.Incarnation) bool {
	n := d.st.Node(inc.Node)
	return n != nil && n.Up == inc && !n.Left && !d.st.IsMarkedForFencing(inc.Node, inc.Boot)
}

// flushTicks proposes one entry with every renewal asked for: the way of formats before 4. While one is on its way the next batch
// gathers, so that the log never holds more than it must.
func (d *leader) flushTicks() {
	if len(d.renewals) == 0 || d.queue.busy("tick") {
		return
	}
	var t state.LeaseTick
	urgent := false
	for _, r := range d.renewals {
		t.Ticks = append(t.Ticks, state.Tick{Inc: r.Inc, K: r.Renewal.K})
		urgent = urgent || d.waits(r.Inc)
	}
	sort.Slice(t.Ticks, func(i, j int) bool { return t.Ticks[i].Inc.Node < t.Ticks[j].Inc.Node })
	d.renewals = map[ids.Node]Renew{}
	d.queue.propose("tick", t, urgent)
}

// waits reports whether an incarnation has a grant that it has not started: its tick is urgent.
func (d *leader) waits(inc ids.Incarnation) bool {
	for i := range d.st.Groups {
		if g := &d.st.Groups[i]; g.Owner == inc && g.Phase == state.PhaseGranted {
			return true
		}
	}
	return false
}

// takeRenewal queues a renewal of the newest incarnation of a node that shows that it hears its
// grants; every other gets none (rule 20).
func (d *leader) takeRenewal(from ids.Node, r Renew) {
	if r.Inc.Node != from || !d.isReady() || !d.mayLease(r.Inc) {
		return
	}
	if !d.stamps.Hears(d.now, r.Inc, r.Renewal, d.timing.Lease) {
		return
	}
	if old, ok := d.renewals[r.Inc.Node]; ok && old.Inc == r.Inc && old.Renewal.K > r.Renewal.K {
		return
	}
	d.renewals[r.Inc.Node] = r
	d.stamps.Taken(d.clock(), r.Inc.Node)
	d.takeAdvances(r)
	if len(r.Doings)+len(d.doings[r.Inc.Node].list) > 0 {
		d.changed()
	}
	d.doings[r.Inc.Node] = d.doings[r.Inc.Node].after(r, d.now)
}

// takeAdvances notes what the owner of a group says of its stop.
func (d *leader) takeAdvances(r Renew) {
	for _, a := range r.Advances {
		g := d.st.Group(a.Group)
		if g == nil || g.Phase != state.PhaseRevoked || g.Owner != r.Inc || a.Ago < 0 {
			continue
		}
		if at, ok := d.marks.revoke[a.Group]; !ok || at < d.now-a.Ago {
			d.marks.revoke[a.Group] = d.now - a.Ago
		}
	}
}
