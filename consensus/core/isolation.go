package core

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// SilencePrimaries cuts the listed primaries off from their clients, and ends that for all others. It lasts no longer than this process.
type SilencePrimaries struct{ Primaries []Primary }

func (SilencePrimaries) action() {}

// Primary is a promoted resource of a group on this node.
type Primary struct {
	Group    ids.Group
	Resource ids.Resource
}

// isolation silences the primaries of a node that is cut off, long before its lease ends (rule 34). What they told their clients from then
// on could be lost in the failover.
type isolation struct {
	*shared
	peers    *peers
	owner    *owner
	silenced []Primary
}

func (i *isolation) step() {
	var wanted []Primary
	if i.lacksQuorumOfHeartbeats() { // An election alone interrupts no heartbeats.
		wanted = i.owner.primariesWithOverdueLease()
	}
	if !slices.Equal(wanted, i.silenced) {
		i.silenced = wanted
		i.emit(SilencePrimaries{wanted})
	}
}

func (i *isolation) lacksQuorumOfHeartbeats() bool {
	voters, silent := 0, 0
	for _, s := range i.servers {
		if !s.Voter {
			continue
		}
		voters++
		if i.peers.isSilent(s.Name) && !i.peers.isRestarting(s.Name) {
			silent++
		}
	}
	return silent > 0 && 2*silent >= voters
}

// primariesWithOverdueLease returns the primaries that may be running and could fail over, if a renewal has gone unanswered. A node that
// holds the witness vote, or whose heartbeats alone are blocked, still gets its lease.
func (o *owner) primariesWithOverdueLease() (list []Primary) {
	for _, l := range o.sortedGroups() {
		if g := o.groupInLog(l); l.isStopped() || g == nil || o.isUnmanaged(l, g) {
			continue
		}
		for _, r := range l.held {
			if r.Copies == state.Promoted {
				list = append(list, Primary{l.name, r.ID})
			}
		}
	}
	if at, ok := o.lastGrantedRenewal(); len(list) == 0 || ok && !o.elapsedOrWake(at, o.timing.Renew+o.timing.Retry) {
		return nil
	}
	return list
}
