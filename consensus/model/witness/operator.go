package witness

import "github.com/picket-ha/picket/consensus/vote"

// overrule yields the world in which the operator has switched the other machine off and overruled it on node i.
func (m *model) overrule(w *world, i uint8) {
	if int(w.overrules) == m.Overrules || m.holds(&w.nodes[i]) {
		return
	}
	next := *w
	n := &next.nodes[i]
	format := "%[1]s overrules %[2]s, which is running"
	if m.keeps(TruthfulOverrule) {
		next.nodes[1-i].memory = memory{off: true}
		format = "%[2]s is off, and %[1]s overrules it"
	}
	n.off, n.guarded, n.overruling = false, false, true
	n.follow(n.term) // The witness vote answers the next heartbeat with a higher term.
	n.hold(n.vote())
	switch m.Without {
	case OverruleJumps:
	case SeparateTerms:
		n.minTerm = n.term + termRange
	default:
		n.minTerm = uint32(vote.OverruleTerm(uint64(n.term), i == 0))
	}
	next.overrules++
	m.emit(&next, format, i, object{})
}

// switchBranch makes the log of node i the one that counts, because the node is about to lead by an overrule.
func (w *world) switchBranch(i uint8) {
	n := &w.nodes[i]
	n.overruling = false
	w.committed.truncate(n.log.common(&w.committed))
	w.overruled[i], w.overruled[1-i] = false, true
	w.contested |= setOf(n.vote())
	w.branch = uint8(n.log.len() + 1)
}

// power yields the world in which node i has booted, unless the operator's rules forbid that.
func (m *model) power(w *world, i uint8) {
	n, peer := &w.nodes[i], &w.nodes[1-i]
	if peer.overruling && n.off || peer.guarded {
		return
	}
	next := *w
	booted := &next.nodes[i]
	booted.memory = memory{unannounced: w.overruled[i] && m.keeps(GiftAfterAnnouncement)}
	format := "%[1]s reboots"
	if n.off {
		format = "%[1]s is switched on"
	}
	offer, newer := m.hazards(w, i)
	if booted.guarded = offer || newer; booted.guarded && (peer.off || newer && !m.holds(peer) && m.keeps(GuardNewerLog)) {
		booted.memory, format = memory{off: true}, "%[1]s is switched off"
	} else if !m.keeps(GiftAfterAnnouncement) {
		m.acceptGift(&next, i)
	}
	if booted.memory != n.memory {
		m.emit(&next, format, i, object{})
	}
}

// hazards reports how node i could undo an overrule: by taking a vote that is still offered, or by winning an election.
func (m *model) hazards(w *world, i uint8) (offer, newerLog bool) {
	if !w.overruled[i] {
		return false, false
	}
	n := &w.nodes[i]
	for v := range voteID(len(w.votes)) {
		if note := w.votes[v].note(); v == n.vote() || w.contested.has(v) {
			offer = offer || note.IsFree() || note.IsHeldBy(names[i], uint64(n.log.len()))
		}
	}
	newerLog = n.log.common(&w.committed) < int(w.branch) && n.log.upToDate(&w.nodes[1-i].log)
	return offer && m.keeps(GuardOldOffer), newerLog
}

// watchOverruled ends the operator's care for an overruled node once there is no hazard. The node has caught up, and status
// stops warning, when it has a committed configuration that replaces the contested vote.
func (m *model) watchOverruled(w *world) {
	for i := range uint8(2) {
		if !w.overruled[i] {
			continue
		}
		n := &w.nodes[i]
		if k := n.log.common(&w.committed); k >= int(w.branch) && !w.contested.has(n.log[k-1].vote()) {
			w.overruled[i], w.branch = false, 0
		}
		if n.guarded {
			offer, newer := m.hazards(w, i)
			n.guarded = offer || newer
		}
	}
}
