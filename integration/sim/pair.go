package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// These are the addresses of the simulated witness stores.
const (
	defaultStore   = "nfs:filer:/votes"
	alternateStore = "s3:https://store/votes"
)

// PairOptions is like SeedOptions for a pair, which is a two-node cluster whose witness vote is stored at the
// given address. The period of faults is shorter.
func PairOptions(seed uint64, address string) Options {
	o := SeedOptions(seed)
	o.Pair, o.Witness, o.Older, o.Relay, o.Ways, o.NoUUID = address, false, false, false, false, false
	o.NoFence = o.NoFence && address != vote.BMC
	o.Changes = seed/8%3 == 1
	o.Duration = 40 * time.Second
	return o
}

// holdsWitnessVote reports whether this server holds the witness vote that its Raft configuration names.
func (s *raftServer) holdsWitnessVote() bool { return s.p.m.heldVotes.Has(s.vote) }

// isQuorum reports whether the given number of nodes, which includes this server, is a quorum. The witness vote
// counts if this server holds it.
func (s *raftServer) isQuorum(nodes int) bool {
	all := len(voters(s.conf))
	if s.vote.Epoch != 0 {
		all++
	}
	if s.holdsWitnessVote() {
		nodes++
	}
	return 2*nodes > all
}

// setHeldVotes records which witness votes the node holds. If they include the current vote, a follower stands
// for election without waiting for its timeout, and a leader completes the commits and rounds that were waiting
// for its peer.
func (p *process) setHeldVotes(a core.Hold) {
	w, s := p.m.w, p.raft
	p.m.heldVotes = a
	if !s.holdsWitnessVote() {
		return
	}
	w.stats.Alone++
	p.after(w.randomLatency(), func() {
		if s.role == leaderRole && s.storage.term < a.Term {
			s.stepDown(s.storage.term, "")
		}
		if s.role == leaderRole {
			s.advanceCommit()
			s.completeQuorumRounds()
		} else if w.now-s.lastContact >= w.timing().Dead/2 || s.leader == "" {
			s.campaign(false)
		}
	})
}

// replaceWitnessVote replaces the witness vote in the Raft configuration. It is the counterpart of changeMembership.
func (s *raftServer) replaceWitnessVote(a core.ChangeVote) {
	w := s.p.m.w
	done := func(bool, bool) { s.p.step(core.VoteChanged{}) }
	if s.isConfigChangeBlocked() || s.vote != a.From {
		s.p.after(100*time.Millisecond, func() { done(false, true) })
		return
	}
	w.tracef("raft: %s changes the witness vote to %s %s", s.p.m.name, a.To.Epoch, a.To.Place)
	w.stats.Renewed++
	if a.To.Place == vote.Nowhere {
		w.voteVoidedAt = w.now
	}
	w.fireEventCallback("core.ChangeVote")
	s.append(entry{servers: s.conf, vote: a.To}, done)
}

// checkNewLeaderLog checks that a new leader has every entry that was ever committed, and records the election.
func (w *World) checkNewLeaderLog(s *raftServer) {
	if !s.hasAllCommitted() {
		w.handleLeaderMissingEntries(s)
	}
	w.electedAt, w.lastElected = w.now, s.p.m
}

// hasAllCommitted reports whether the server has every entry that was committed on any node.
func (s *raftServer) hasAllCommitted() bool {
	all := s.p.m.w.ledger.entries
	term, ok := s.storage.termOf(uint64(len(all)))
	return len(all) == 0 || ok && term == all[len(all)-1].term
}

// checkRound checks that no later leader had been elected when a successful quorum round began.
func (w *World) checkRound(s *raftServer, r *quorumRound) {
	if r.term < w.maxTerm && w.electedAt < r.startedAt {
		w.violationf("TWO SIDES CONTINUE: %s is confirmed in term %d, after term %d began", s.p.m.name, r.term, w.maxTerm)
	}
}

// randomVotePlace returns a location for a witness vote, which is usually the one that is in use.
func (w *World) randomVotePlace() vote.Place {
	if p := w.randomMachine().proc; p != nil && p.raft.vote.Place.IsStore() && w.chance(80) {
		return p.raft.vote.Place
	}
	return []vote.Place{defaultStore, alternateStore, vote.PlaceInBMC("node1"), vote.PlaceInBMC("node2")}[w.rng.IntN(4)]
}

// injectWitnessStoreFault makes a witness store unavailable, slow, unreachable from one node or full for a while, or
// erases it.
func (w *World) injectWitnessStoreFault() {
	p, d := w.randomVotePlace(), w.randomFaultDuration()
	s := w.witnessStoreAt(p)
	w.stats.StoreFaults++
	switch w.rng.IntN(5) {
	case 0:
		w.tracef("fault: %s is away for %v", p, d)
		s.unavailable = true
		w.after(d, func() { s.unavailable = false })
	case 1:
		w.tracef("fault: %s is slow for %v", p, d)
		s.extraDelay = w.randomDuration(50*time.Millisecond, 8*time.Second)
		w.after(d, func() { s.extraDelay = 0 })
	case 2:
		s.unreachableFrom = w.randomMachine().name
		w.tracef("fault: %s does not reach %s for %v", s.unreachableFrom, p, d)
		w.after(d, func() { s.unreachableFrom = "" })
	case 3:
		w.tracef("fault: %s is full for %v", p, d)
		s.full = true
		w.after(d, func() { s.full = false })
	case 4:
		w.tracef("fault: %s is emptied", p)
		s.erase()
	}
}

// partitionPair blocks all traffic between the first two machines for d.
func (w *World) partitionPair(d time.Duration) {
	a, b := w.machines[0].name, w.machines[1].name
	w.tracef("fault: %s and %s cannot reach each other for %v", a, b, d)
	w.setBlocked(a, b, true)
	w.setBlocked(b, a, true)
	w.after(d, func() {
		w.tracef("heal: %s and %s", a, b)
		w.setBlocked(a, b, false)
		w.setBlocked(b, a, false)
	})
}

// injectPairFault injects a random fault of the kinds that are hardest on a two-node cluster.
func (w *World) injectPairFault() {
	d := w.randomFaultDuration()
	switch w.rng.IntN(6) {
	case 0, 1:
		w.injectWitnessStoreFault()
	case 2: // Both nodes race for the vote at a slow store, which may be erased during the race.
		s := w.witnessStoreAt(w.randomVotePlace())
		s.extraDelay = w.randomDuration(100*time.Millisecond, time.Second)
		w.after(d, func() { s.extraDelay = 0 })
		if w.chance(50) {
			w.after(w.randomDuration(w.timing().Dead, 4*time.Second), s.erase)
		}
		w.partitionPair(d)
	case 3: // The nodes are partitioned while the vote is being replaced.
		w.traps["core.ChangeVote"] = func() {
			w.after(w.randomDuration(0, 4*time.Millisecond)*time.Duration(w.rng.IntN(2)), func() { w.partitionPair(d) })
		}
		w.submitOperatorCommand(state.WitnessSet{Address: w.randomWitnessAddress(), Operator: "root"})
	case 4:
		w.tracef("fault: all nodes lose power")
		for _, m := range w.machines {
			m.pluggedIn = false
			m.powerOff("all nodes have lost power")
			w.after(w.randomFaultDuration(), func() { m.pluggedIn = true; m.powerOn(time.Second) })
		}
	case 5:
		w.overruleIfSafe()
	}
}

// randomWitnessAddress returns the address for an operator's witness command. Unless the world allows changes
// of the witness, that is always Options.Pair.
func (w *World) randomWitnessAddress() string {
	if !w.opt.Changes || w.opt.NoFence {
		return w.opt.Pair
	}
	return []string{defaultStore, alternateStore, vote.BMC, ""}[w.rng.IntN(4)]
}

// overruleIfSafe simulates a cautious operator who finds one machine off and its peer waiting for the vote. The
// operator overrules that machine and keeps it off until all faults have ended, but never overrules a machine
// that has committed entries alone. The operator of Options.Operator has no such limits.
func (w *World) overruleIfSafe() {
	m := w.randomMachine()
	o, p := w.randomOtherMachine(m), m.proc
	if p == nil || w.opt.Operator || len(w.machines) != 2 || !o.isOff() || !p.raft.hasAllCommitted() || p.raft.holdsWitnessVote() {
		return
	}
	w.tracef("operator: %s is off, and stays off", o.name)
	w.stats.Overruled++
	o.keptOff = true
	p.step(core.Overrule{Operator: "root", Why: "it is dark"})
}

// addOrRemoveThirdNode adds a witness node to a pair, or removes it permanently if it has already joined.
func (w *World) addOrRemoveThirdNode() {
	st := w.ledger.head
	switch {
	case len(w.machines) == 2 && w.thirdMachine == nil:
		m := newMachine(w, 2)
		m.role, w.thirdMachine = state.Witness, m
		w.machines = append(w.machines, m)
		w.tracef("operator: %s joins", m.name)
		m.powerOn(0)
		w.admit(m)
	case len(w.machines) == 3 && st.Node("node3") != nil:
		m := w.machines[2]
		w.traps["state.NodeRemove"] = func() {
			w.stats.Regrouped++
			m.keptOff = true
			m.powerOff("it was removed")
			w.machines = slices.Clone(w.machines[:2])
		}
		w.submitOperatorCommand(state.NodeRemove{Name: m.name, Operator: "root"})
	}
}

// admit repeats the join commands for m until the log has admitted it.
func (w *World) admit(m *machine) {
	if w.ledger.head.Node(m.name) != nil {
		return
	}
	mint, admit := m.joinCommands()
	w.submitOperatorCommand(mint)
	w.submitOperatorCommand(admit)
	w.after(time.Second, func() {
		if !m.keptOff {
			w.admit(m)
		}
	})
}

// healWitnessStores ends the faults of all witness stores.
func (w *World) healWitnessStores() {
	delete(w.traps, "core.ChangeVote")
	for _, s := range w.stores {
		*s = witnessStore{offers: s.offers, claims: s.claims}
	}
}

// isWitnessVoteReady reports whether a pair has a witness vote that is offered at the configured address and
// that either node could claim. If a third node has joined, there must instead be three voters and no witness
// vote. The result is always true without Options.Pair.
func (w *World) isWitnessVoteReady() bool {
	p := w.leader()
	if w.opt.Pair == "" || p == nil {
		return w.opt.Pair == ""
	}
	v := p.raft.vote
	if len(w.machines) == 3 {
		return v.Epoch == 0 && len(voters(p.raft.conf)) == 3
	}
	s := w.witnessStoreAt(v.Place)
	return slices.Contains(vote.Places(w.opt.Pair, voters(p.raft.conf)), v.Place) && s.offers[v.Epoch] && s.claims[v.Epoch].By == ""
}
