package core

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// This file lets an owner whose disk hangs give up its groups gracefully (rule 35). Such a node learns nothing from Raft, not even who
// leads, but it can still stop a group and report that.

// Notice tells an owner that does not store the log what it must know. It cannot cause a start, so it is safe however late it arrives.
type Notice struct {
	Inc ids.Incarnation `json:"inc"`
	// Session identifies the process that Inc belongs to, which may not have applied its own announcement yet.
	Session uint64 `json:"session"`
	// Term is the term in which the sender leads.
	Term  uint64        `json:"term"`
	Stops []NoticedStop `json:"stops,omitempty"`
}

// NoticedStop is an ownership that the log requires its owner to end.
type NoticedStop struct {
	Group ids.Group     `json:"group"`
	Epoch ids.Epoch     `json:"epoch"`
	Why   reason.Reason `json:"why"`
}

// sendNotices repeats a Notice to each owner that sends heartbeats but does not store the log.
func (d *leader) sendNotices() {
	for i := range d.st.Nodes {
		n := &d.st.Nodes[i]
		isUnanswered := d.peers.awaitsFirstAnswer(n.Name) && d.elapsedOrWake(d.readyAt, d.timing.Dead/2)
		if n.Name == d.opt.Self || !d.peers.isReachable(n.Name) || d.peers.isReplicating(n.Name) && !isUnanswered || !n.Supports(state.RuleNotices) {
			continue
		}
		owned := d.st.OwnedGroups(n.Name, n.Up.Boot)
		if at, ok := d.noticedAt[n.Name]; len(owned) == 0 || ok && !d.elapsedOrWake(at, d.timing.Retry) {
			continue
		}
		d.noticedAt[n.Name] = d.now
		notice, fence := Notice{Inc: n.Up, Session: n.Session, Term: d.term}, d.st.OpenFence(n.Name, n.Up.Boot)
		for _, name := range owned {
			if g := d.st.Group(name); mustStop(g) {
				notice.Stops = append(notice.Stops, NoticedStop{name, g.Epoch, g.Why})
			} else if fence != nil && !d.st.IsUnmanaged(g) {
				notice.Stops = append(notice.Stops, NoticedStop{name, g.Epoch, fence.Reason})
			}
		}
		d.emit(Send{n.Name, Message{Notice: &notice}})
	}
}

func (c *Core) handleNotice(from ids.Node, n Notice) {
	if n.Session != c.opt.Session || n.Inc.Boot != c.opt.Boot {
		return
	}
	if n.Term > c.term || n.Term == c.term && c.leader == "" {
		c.handleLeadership(Leadership{from, n.Term})
		c.leaderNoticedAt = c.now
	} else if c.leaderNoticedAt != 0 && n.Term == c.term {
		c.leaderNoticedAt = c.now
	}
	for _, x := range n.Stops {
		c.owner.stopOnNotice(n.Inc, x)
	}
}

// forgetNoticedLeader ends the belief in a leader whose Notices have stopped, because Raft will not report that it is gone. The node
// would otherwise leave it to that leader to report an outage.
func (c *Core) forgetNoticedLeader() {
	if c.leaderNoticedAt != 0 && c.elapsedOrWake(c.leaderNoticedAt, c.timing.Lease) {
		c.leaderNoticedAt = 0
		c.handleLeadership(Leadership{Term: c.term})
	}
}

// stopOnNotice begins to stop a group. It gives the group back at once if this process has not even applied the grant, or has stopped
// the group and does not know the incarnation under which to report that. Both are final (rule 3).
func (o *owner) stopOnNotice(inc ids.Incarnation, x NoticedStop) {
	l := o.byName[x.Group]
	isUnreported := o.inc.Gen == 0 && o.stoppedUnannounced[x.Group] == x.Epoch
	isUnapplied := uint64(x.Epoch) > max(o.st.Index, inc.Gen)
	switch {
	case l != nil && l.epoch == x.Epoch && !isUnreported:
		if l.state == localActive {
			o.beginOrderedStop(l, x.Why)
		}
	case (isUnreported || isUnapplied) && x.Epoch >= o.declined[x.Group]:
		o.declined[x.Group] = x.Epoch
		o.reports.sendOnce(state.Released{Group: x.Group, Inc: inc, Epoch: x.Epoch, Why: x.Why})
	}
}
