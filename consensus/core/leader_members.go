package core

import (
	"maps"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// reconcileMembership brings raft's configuration to what the log says: every admitted node that speaks is a
// server; voters are added so that an even number of them never lasts (rule 23).
func (d *leader) reconcileMembership() {
	if len(d.servers) == 0 {
		return
	}
	voters := 0
	known := map[ids.Node]bool{}
	for _, s := range d.servers {
		known[s.Name] = true
		if s.Voter {
			voters++
		}
		if (d.st.Node(s.Name) == nil || d.staleServers[s.Name]) && s.Name != d.opt.Self && len(d.st.Nodes) > 0 {
			d.changeMembership(Membership{Name: s.Name, Remove: true})
		}
	}
	var ready []ids.Node
	for i := range d.st.Nodes {
		n := &d.st.Nodes[i]
		p := d.peers.view(n.Name)
		reachable := p.Ever && !p.Silent
		if p.Ever && p.Beat.Start < n.Start && p.Beat.Start != 0 &&
			p.Age+d.timing.Interval < ageOrStart(d.times.generation, n.Up.Gen, d.now) {
			// Its state directory went back in time: a restored backup must not vote (rule 18). A heartbeat
			// from before the announcement says nothing: the announcement came first, over another way.
			if known[n.Name] {
				d.changeMembership(Membership{Name: n.Name, Remove: true})
			}
			continue
		}
		if !known[n.Name] && reachable {
			d.changeMembership(Membership{Name: n.Name})
		}
		if known[n.Name] && !d.staleServers[n.Name] && reachable && n.Up.Gen != 0 && !n.Left &&
			p.Beat.Applied+maxPromotionLag >= d.st.Index &&
			d.peers.isReplicating(n.Name) &&
			!d.isVoter(n.Name) {
			ready = append(ready, n.Name)
		}
	}
	if second := d.reconcileVote(len(ready) == 1); second || len(ready) >= 2 || (len(ready) == 1 && voters%2 == 0) {
		d.changeMembership(Membership{Name: ready[0], Voter: true})
	}
}

// maxPromotionLag is how many entries a non-voter may be behind when it becomes a voter.
const maxPromotionLag = 64

// changeMembership asks for one change at a time: raft allows no more.
func (d *leader) changeMembership(m Membership) {
	if d.configChange == "" {
		d.configChange = m.Name
		d.emit(m)
	}
}

func (d *leader) handleMembershipDone(n ids.Node) {
	if d.configChange == n {
		d.configChange = ""
	}
}

// markRemovedServer notes a node that was removed while raft has a server of it. Should a machine join under that name before the
// server is gone, the server goes all the same: the machine has another log, and has forgotten for whom it voted.
// Entries of earlier terms are left to inherited: after a restart they are applied again, and the server may be the successor.
func (d *leader) markRemovedServer(e Applied) {
	cmd, ok := e.Entry.Cmd.(state.NodeRemove)
	if ok && e.Result.OK() && d.isReady() && d.isServer(cmd.Name) {
		d.markStale(cmd.Name)
	}
}

// findStaleServers does the same for what an earlier leader saw: a node is made a voter only after it has announced itself, so
// one that votes and never did, since it was admitted, votes in the place of who had its name before.
func (d *leader) findStaleServers() {
	first := uint64(0) // of the announcements that stand: before it a cluster is being founded
	for _, n := range d.st.Nodes {
		if g := n.Up.Gen; g != 0 && (first == 0 || g < first) {
			first = g
		}
	}
	for _, s := range d.servers {
		n := d.st.Node(s.Name)
		if s.Voter && s.Name != d.opt.Self && n != nil && n.Up.IsZero() && first != 0 && n.Admitted > first {
			d.markStale(s.Name)
		}
	}
}

func (d *leader) markStale(n ids.Node) {
	if d.staleServers == nil {
		d.staleServers = map[ids.Node]bool{}
	}
	d.staleServers[n] = true
}

// pruneStaleServers forgets them once raft has no server of them any more.
func (d *leader) pruneStaleServers() {
	maps.DeleteFunc(d.staleServers, func(n ids.Node, _ bool) bool { return !d.isServer(n) })
}
