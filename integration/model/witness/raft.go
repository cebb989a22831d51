package witness

import "github.com/picket-ha/picket/consensus/vote"

// A model generates the successors of a world.
type model struct {
	Config
	offerLast bool // the offer is read from the store after the claim
	yield     func(step, world)
}

func (m *model) enforces(r Rule) bool { return m.Without != r }

func (m *model) successors(w world, _ bool, yield func(step, world)) {
	m = &model{m.Config, m.offerLast, yield} // The search may call successors again from yield.
	for i := range uint8(2) {
		m.reboot(&w, i)
		m.overrule(&w, i)
		if w.nodes[i].off {
			continue
		}
		m.electionSteps(&w, i)
		m.takeVote(&w, i)
		m.withdrawOffers(&w, i)
		if w.nodes[i].leader {
			m.writeStep(&w, i)
			m.replicationSteps(&w, i)
			m.replaceVote(&w, i)
		}
	}
	m.eraseStore(&w)
}

// emit completes a step, checks the result and yields it.
func (m *model) emit(w *world, format string, i uint8, o object) {
	for j := range w.nodes {
		// The witness vote responds within the process, so a leader that holds it commits immediately.
		if n := &w.nodes[j]; n.leader && m.holdsVote(n) && n.term >= n.minTerm {
			w.commit(n, n.log.len())
		}
	}
	a, b := &w.nodes[0].log, &w.nodes[1].log
	for k := range a {
		if a[k] != b[k] && a[k].term() == b[k].term() {
			w.violated |= LogMatching
		}
	}
	m.abandonTakes(w)
	m.liftOverruleGuardsIfSafe(w)
	m.compact(w)
	w.violated &= m.Check
	m.yield(step{format, i, o}, *w)
}

// holdsVote reports whether a node holds the witness vote.
func (m *model) holdsVote(n *node) bool {
	return n.held.has(n.vote()) || n.held != 0 && !m.enforces(LatestVoteOnly)
}

// commit records that a quorum has the first k entries of leader n. Raft counts replicas only for entries of
// the leader's own term.
func (w *world) commit(n *node, k int) {
	if n.log[k-1].term() != n.term || k <= int(n.commit) {
		return
	}
	n.commit = uint8(k)
	if n.log.commonPrefixLen(&w.committed) < min(k, w.committed.len()) {
		w.violated |= Agreement
		return
	}
	copy(w.committed[:k], n.log[:k])
}

func (m *model) isTermInBounds(term uint32) bool { return int(term%termRange) <= m.Terms }
func (m *model) canAppend(n *node) bool          { return n.log.len() < m.Entries }

// appendEntry adds an entry to the log of leader i. It is a configuration entry if v differs from the current vote.
func (m *model) appendEntry(w *world, i uint8, v voteID) {
	n := &w.nodes[i]
	n.log[n.log.len()] = newEntry(n.term, i, v)
	m.acceptAssignedVote(w, i)
}

// electionSteps yields the elections of node i and the other ways in which its term increases.
func (m *model) electionSteps(w *world, i uint8) {
	n, peer := &w.nodes[i], &w.nodes[1-i]
	if !peer.off && peer.term > n.term {
		next := *w
		next.nodes[i].becomeFollower(peer.term)
		m.emit(&next, "%[1]s learns term %[3]s from %[2]s", i, termObject(peer.term))
	}
	failed, alone := n.term+1, n.term+1
	if m.holdsVote(n) && failed < n.minTerm {
		failed, alone = n.minTerm, n.minTerm+1 // The witness vote answers with the higher term.
	}
	if m.isTermInBounds(failed) {
		next := *w
		next.nodes[i].becomeFollower(failed)
		m.emit(&next, "%[1]s reaches term %[3]s without being elected", i, termObject(failed))
	}
	if !m.canAppend(n) {
		return
	}
	if m.holdsVote(n) && m.isTermInBounds(alone) {
		next := *w
		if n.overruling {
			next.makeLogAuthoritative(i)
		}
		m.becomeLeader(&next, i, alone)
		m.emit(&next, "%[1]s is elected in term %[3]s with the witness vote", i, termObject(alone))
	}
	voterTerm, candidateTerm := uint64(peer.log.last().term()), uint64(n.log.last().term())
	refused := m.enforces(HolderRefusesVote) && vote.RefusesCandidate(m.holdsVote(peer), voterTerm, candidateTerm)
	if term := max(n.term, peer.term) + 1; !peer.off && !refused && n.log.isUpToDate(&peer.log) && m.isTermInBounds(term) {
		next := *w
		next.nodes[1-i].becomeFollower(term)
		m.becomeLeader(&next, i, term)
		m.emit(&next, "%[1]s is elected in term %[3]s with the vote of %[2]s", i, termObject(term))
	}
}

// becomeLeader makes node i the leader of a term. As in hashicorp/raft, the new leader appends an empty entry.
func (m *model) becomeLeader(w *world, i uint8, term uint32) {
	n := &w.nodes[i]
	if n.log.commonPrefixLen(&w.committed) < w.committed.len() {
		w.violated |= LeaderCompleteness
	}
	n.becomeFollower(term)
	n.leader, n.unannounced, w.serials[i] = true, false, 0
	m.appendEntry(w, i, n.vote())
}

func (m *model) writeStep(w *world, i uint8) {
	if n := &w.nodes[i]; m.canAppend(n) {
		next := *w
		m.appendEntry(&next, i, n.vote())
		m.emit(&next, "%[1]s appends entry %[3]s", i, w.indexObject(n.log.len()+1))
	}
}

// replicationSteps yields the worlds in which the other node has stored and confirmed a longer prefix of leader i's log.
func (m *model) replicationSteps(w *world, i uint8) {
	n, peer := &w.nodes[i], &w.nodes[1-i]
	if peer.off || peer.term > n.term {
		return
	}
	matched := 0 // Raft compares terms, not contents.
	for matched < n.log.len() && n.log[matched].term() == peer.log[matched].term() {
		matched++
	}
	for k := matched + 1; k <= n.log.len(); k++ {
		next := *w
		follower := &next.nodes[1-i]
		if matched < peer.log.commonPrefixLen(&w.committed) {
			next.violated |= Durability
		}
		follower.becomeFollower(n.term)
		follower.log.truncate(matched)
		copy(follower.log[matched:k], n.log[matched:k])
		follower.unannounced = follower.unannounced && k < n.log.len()
		m.acceptAssignedVote(&next, 1-i)
		next.commit(&next.nodes[i], k)
		m.emit(&next, "%[1]s replicates its log up to entry %[3]s to %[2]s", i, w.indexObject(k))
	}
}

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
