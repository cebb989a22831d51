package core

import (
	"maps"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// reconcileMembership makes the Raft configuration match the log. Every admitted node that sends heartbeats
// becomes a server, and voters are added in such a way that an even number of voters is only transient (rule
// 23).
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
			p.Age+d.timing.Interval < ageOrStartTimer(d.times.generation, n.Up.Gen, d.now) {
			// The node's start counter has decreased, so its state directory was restored from a backup and it
			// must not vote (rule 18). A heartbeat that is older than the announcement proves nothing, because
			// the announcement may have overtaken it on another route.
			if known[n.Name] {
				d.changeMembership(Membership{Name: n.Name, Remove: true})
			}
			continue
		}
		if !known[n.Name] && reachable {
			d.changeMembership(Membership{Name: n.Name})
		}
		if n.Role == state.ReplicaOnly {
			continue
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

// maxPromotionLag is the number of entries by which a non-voter may lag when it is made a voter.
const maxPromotionLag = 64

// changeMembership requests a change of the Raft configuration unless one is in progress. Raft allows only one
// at a time.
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

// markRemovedServer marks the Raft server of a node that has just been removed as stale. The server must be
// removed even if a machine joins under the same name first, because that machine has a different log and does
// not know how its predecessor voted.
//
// Entries that are applied before the leader is ready are left to markStaleServers. They may be replayed after
// a restart, when the server may already belong to the new machine.
func (d *leader) markRemovedServer(e Applied) {
	cmd, ok := e.Entry.Cmd.(state.NodeRemove)
	if ok && e.Result.OK() && d.isReady() && d.isServer(cmd.Name) {
		d.markServerStale(cmd.Name)
	}
}

// markStaleServers marks the servers of nodes that were removed and admitted again under an earlier leader. A
// node becomes a voter only after it has announced itself. A voter that has not announced itself since its
// admission therefore holds the vote of a previous node with the same name.
func (d *leader) markStaleServers() {
	// Index of the oldest current announcement. Nodes that were admitted before it took part in founding the
	// cluster.
	first := uint64(0)
	for _, n := range d.st.Nodes {
		if g := n.Up.Gen; g != 0 && (first == 0 || g < first) {
			first = g
		}
	}
	for _, s := range d.servers {
		n := d.st.Node(s.Name)
		if s.Voter && s.Name != d.opt.Self && n != nil && n.Up.IsZero() && first != 0 && n.Admitted > first {
			d.markServerStale(s.Name)
		}
	}
}

func (d *leader) markServerStale(n ids.Node) {
	if d.staleServers == nil {
		d.staleServers = map[ids.Node]bool{}
	}
	d.staleServers[n] = true
}

// pruneStaleServers forgets the stale servers that are no longer in the Raft configuration.
func (d *leader) pruneStaleServers() {
	maps.DeleteFunc(d.staleServers, func(n ids.Node, _ bool) bool { return !d.isServer(n) })
}
