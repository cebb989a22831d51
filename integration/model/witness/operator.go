package witness

import "github.com/picket-ha/picket/consensus/vote"

// overrule yields the world in which the operator has switched the other machine off and overruled it on node i.
func (m *model) overrule(w *world, i uint8) {
	if int(w.overrules) == m.Overrules || m.holdsVote(&w.nodes[i]) {
		return
	}
	next := *w
	n := &next.nodes[i]
	format := "%[1]s overrules %[2]s, which is running"
	if m.enforces(TruthfulOverrule) {
		next.nodes[1-i].volatileState = volatileState{off: true}
		format = "%[2]s is off, and %[1]s overrules it"
	}
	n.off, n.guarded, n.overruling = false, false, true
	n.becomeFollower(n.term) // The witness vote answers the next heartbeat with a higher term.
	n.holdVote(n.vote())
	switch m.Without {
	case OverruleJumps:
	case SeparateTerms:
		n.minTerm = n.term + termRange
	default:
		n.minTerm = uint32(vote.MinOverruleTerm(uint64(n.term), i == 0))
	}
	next.overrules++
	m.emit(&next, format, i, object{})
}

// makeLogAuthoritative makes the log of node i the authoritative one, because the node is about to become the leader
// through an overrule.
func (w *world) makeLogAuthoritative(i uint8) {
	n := &w.nodes[i]
	n.overruling = false
	w.committed.truncate(n.log.commonPrefixLen(&w.committed))
	w.overruled[i], w.overruled[1-i] = false, true
	w.contested |= singletonVoteSet(n.vote())
	w.branch = uint8(n.log.len() + 1)
}

// reboot yields the world in which node i has booted. If the operator's rules forbid the node to run, it is
// switched off instead or stays as it is.
func (m *model) reboot(w *world, i uint8) {
	n, peer := &w.nodes[i], &w.nodes[1-i]
	if peer.overruling && n.off || peer.guarded {
		return
	}
	next := *w
	booted := &next.nodes[i]
	booted.volatileState = volatileState{unannounced: w.overruled[i] && m.enforces(AssignedAfterAnnouncement)}
	format := "%[1]s reboots"
	if n.off {
		format = "%[1]s is switched on"
	}
	offer, newer := m.overruleHazards(w, i)
	if booted.guarded = offer || newer; booted.guarded && (peer.off || newer && !m.holdsVote(peer) && m.enforces(GuardNewerLog)) {
		booted.volatileState, format = volatileState{off: true}, "%[1]s is switched off"
	} else if !m.enforces(AssignedAfterAnnouncement) {
		m.acceptAssignedVote(&next, i)
	}
	if booted.volatileState != n.volatileState {
		m.emit(&next, format, i, object{})
	}
}

// overruleHazards reports how node i could undo an overrule: by taking a vote that is still offered, or by
// winning an election with its newer log.
func (m *model) overruleHazards(w *world, i uint8) (offer, newerLog bool) {
	if !w.overruled[i] {
		return false, false
	}
	n := &w.nodes[i]
	for v := range voteID(len(w.votes)) {
		if stored := w.votes[v].storedState(); v == n.vote() || w.contested.has(v) {
			offer = offer || stored.IsFree() || stored.IsHeldBy(nodeNames[i], uint64(n.log.len()))
		}
	}
	newerLog = n.log.commonPrefixLen(&w.committed) < int(w.branch) && n.log.isUpToDate(&w.nodes[1-i].log)
	return offer && m.enforces(GuardOldOffer), newerLog
}

// liftOverruleGuardsIfSafe lifts the operator's restrictions on an overruled node once there is no hazard. The node
// has caught up, and picket status stops warning about it, when it has a committed configuration that replaces
// the contested vote.
func (m *model) liftOverruleGuardsIfSafe(w *world) {
	for i := range uint8(2) {
		if !w.overruled[i] {
			continue
		}
		n := &w.nodes[i]
		if k := n.log.commonPrefixLen(&w.committed); k >= int(w.branch) && !w.contested.has(n.log[k-1].vote()) {
			w.overruled[i], w.branch = false, 0
		}
		if n.guarded {
			offer, newer := m.overruleHazards(w, i)
			n.guarded = offer || newer
		}
	}
}
