package core

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// A leader whose firewall drops heartbeats keeps its Raft connections, but takes the other nodes for lost and grants them nothing.
// Without its heartbeats, they cannot complete their start either. It cannot tell whether another node would do better, so such a
// node tells it over TCP.

// offerToLead repeats Message.OffersToLead for as long as that is true. The first offer waits until Raft would have replaced a
// leader that has failed.
func (d *leader) offerToLead() {
	if d.leader == "" || d.isLeader() || d.exchangesHeartbeatsWith(d.leader) || !d.exchangesHeartbeatsWithQuorum() ||
		d.stage >= lifeLeaving || d.disk.Full || d.st.Drain.Node == d.opt.Self || d.st.IsMarkedForFencing(d.opt.Self, d.opt.Boot) {
		d.nextOfferAt = 0
		return
	}
	if d.nextOfferAt != 0 {
		if !d.reachedOrWakeAt(d.nextOfferAt) {
			return
		}
		d.emit(Send{d.leader, Message{OffersToLead: true}})
	}
	d.nextOfferAt = d.now + 3*d.timing.Dead
	if len(d.st.OwningBoots(d.opt.Self)) > 0 {
		d.nextOfferAt += d.timing.Dead // A node without groups is the better leader.
	}
	d.wakeAt(d.nextOfferAt)
}

// handleOfferToLead transfers the leadership if this node has exchanged no heartbeats with a quorum since an earlier offer. The
// sender does, so it will not transfer the leadership for the same reason.
func (d *leader) handleOfferToLead(from ids.Node) {
	if !d.isReady() || !d.isVoter(from) || d.exchangesHeartbeatsWithQuorum() {
		return
	}
	d.firstOfferAt = cmp.Or(d.firstOfferAt, d.now)
	if d.now-d.firstOfferAt < 2*d.timing.Dead || d.isNeededForFailover() && !d.hasStuckGroup() {
		return
	}
	if d.stepDownAt == 0 {
		d.journalSelf(0, d.selfReason(reason.LeaderNoHeartbeats, "to", string(from)))
	}
	d.stepDown(from)
}

func (d *leader) forgetOffersIfRecovered() {
	if d.firstOfferAt != 0 && d.exchangesHeartbeatsWithQuorum() {
		d.firstOfferAt = 0
	}
}

// isNeededForFailover reports whether some group could run here, and on at most one other node. Only this node could then keep it
// available, because another leader grants nothing to a node whose heartbeats it misses.
func (d *leader) isNeededForFailover() bool {
	return slices.ContainsFunc(d.st.Config.Groups, func(gc state.GroupConfig) bool {
		allowed := slices.DeleteFunc(slices.Clone(gc.Nodes), func(name ids.Node) bool {
			n := d.st.Node(name)
			isOutdated := func(r state.ResourceConfig) bool {
				x := d.st.Replica(r.ID)
				return x != nil && x.Version != 0 && !slices.Contains(x.Complete, name)
			}
			return n == nil || d.st.Restrictions(n, d.st.Group(gc.Name)).Forbids(state.ActLastResort) || slices.ContainsFunc(gc.Resources, isOutdated)
		})
		return len(allowed) <= 2 && slices.Contains(allowed, d.opt.Self)
	})
}

// hasStuckGroup reports whether this leader is failing to place a group.
func (d *leader) hasStuckGroup() bool {
	return slices.ContainsFunc(d.plan.Groups, func(g plan.GroupView) bool { return g.Is(state.GroupHeld) })
}

// exchangesHeartbeatsWith reports whether heartbeats pass between this node and n in both directions.
func (d *leader) exchangesHeartbeatsWith(n ids.Node) bool {
	p := d.peers.view(n)
	return p.Ever && !p.Silent && !slices.Contains(p.Beat.Silent, d.opt.Self)
}

// exchangesHeartbeatsWithQuorum counts only nodes, including this one, and not the witness vote.
func (d *leader) exchangesHeartbeatsWithQuorum() bool {
	voters, n := d.voters(), 0
	for _, v := range voters {
		if v == d.opt.Self || d.exchangesHeartbeatsWith(v) {
			n++
		}
	}
	return 2*n > len(voters)
}
