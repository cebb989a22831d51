package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// The addresses of the stores of a world.
const (
	someStore  = "nfs:filer:/votes"
	otherStore = "s3:https://store/votes"
)

// PairOptions are SeedOptions for two machines whose third vote lies at an address. Their faults come closer together.
func PairOptions(seed uint64, address string) Options {
	o := SeedOptions(seed)
	o.Pair, o.Witness, o.Older, o.Relay, o.Ways, o.NoUUID = address, false, false, false, false, false
	o.NoFence = o.NoFence && address != vote.BMC
	o.Changes = seed/8%3 == 1
	o.Duration = 40 * time.Second
	return o
}

// speaks reports whether the third vote of this server's configuration is its own.
func (s *server) speaks() bool { return s.p.m.held.Has(s.vote) }

// majority reports whether that many nodes are one, this server among them.
func (s *server) majority(nodes int) bool {
	all := len(voters(s.conf))
	if s.vote.Epoch != 0 {
		all++
	}
	if s.speaks() {
		nodes++
	}
	return 2*nodes > all
}

// hold takes in which votes a node has. It stands for election at once, and as a leader goes on with what waited.
func (p *process) hold(a core.Hold) {
	w, s := p.m.w, p.raft
	p.m.held = a
	if !s.speaks() {
		return
	}
	w.stats.Alone++
	p.later(w.transit(), func() {
		if s.role == leading && s.d.term < a.Term {
			s.stepDown(s.d.term, "")
		}
		if s.role == leading {
			s.advance()
			s.settleRounds()
		} else if w.now-s.contact >= w.timing().Dead/2 || s.leader == "" {
			s.campaign(false)
		}
	})
}

// changeVote is member for the third vote.
func (s *server) changeVote(a core.ChangeVote) {
	w := s.p.m.w
	done := func(bool, bool) { s.p.step(core.VoteChanged{}) }
	if s.changes() || s.vote != a.From {
		s.p.later(100*time.Millisecond, func() { done(false, true) })
		return
	}
	w.say("raft: %s changes the witness vote to %s %s", s.p.m.name, a.To.Epoch, a.To.Place)
	w.stats.Renewed++
	if a.To.Place == vote.Nowhere {
		w.voteMoved = w.now
	}
	w.spring("core.ChangeVote")
	s.append(entry{servers: s.conf, vote: a.To}, done)
}

// checkLeader judges who begins to lead: it has all that was ever committed.
func (w *World) checkLeader(s *server) {
	if !s.complete() {
		w.checkOldLog(s)
	}
	w.elected, w.leads = w.now, s.p.m
}

// complete reports whether a server has every entry that was committed anywhere.
func (s *server) complete() bool {
	all := s.p.m.w.ledger.entries
	term, ok := s.d.termOf(uint64(len(all)))
	return len(all) == 0 || ok && term == all[len(all)-1].term
}

// checkRound judges a round that has confirmed a leader: no later one was elected before it began.
func (w *World) checkRound(s *server, r *round) {
	if r.term < w.maxTerm && w.elected < r.begun {
		w.violation("TWO SIDES CONTINUE: %s is confirmed in term %d, after term %d began", s.p.m.name, r.term, w.maxTerm)
	}
}

// place is one that is in use, or may be.
func (w *World) place() vote.Place {
	if p := w.any().proc; p != nil && p.raft.vote.Place.IsStore() && w.chance(80) {
		return p.raft.vote.Place
	}
	return []vote.Place{someStore, otherStore, vote.InBMC("node1"), vote.InBMC("node2")}[w.rng.IntN(4)]
}

// storeFault is something that a store does.
func (w *World) storeFault() {
	p, d := w.place(), w.long()
	s := w.store(p)
	w.stats.StoreFaults++
	switch w.rng.IntN(5) {
	case 0:
		w.say("fault: %s is away for %v", p, d)
		s.away = true
		w.after(d, func() { s.away = false })
	case 1:
		w.say("fault: %s is slow for %v", p, d)
		s.slow = w.between(50*time.Millisecond, 8*time.Second)
		w.after(d, func() { s.slow = 0 })
	case 2:
		s.cut = w.any().name
		w.say("fault: %s does not reach %s for %v", s.cut, p, d)
		w.after(d, func() { s.cut = "" })
	case 3:
		w.say("fault: %s is full for %v", p, d)
		s.full = true
		w.after(d, func() { s.full = false })
	case 4:
		w.say("fault: %s is emptied", p)
		s.empty()
	}
}

// part cuts the cables between the two for a while.
func (w *World) part(d time.Duration) {
	a, b := w.machines[0].name, w.machines[1].name
	w.say("fault: %s and %s cannot reach each other for %v", a, b, d)
	w.block(a, b, true)
	w.block(b, a, true)
	w.after(d, func() {
		w.say("heal: %s and %s", a, b)
		w.block(a, b, false)
		w.block(b, a, false)
	})
}

// pairFault is something that is worst for two.
func (w *World) pairFault() {
	d := w.long()
	switch w.rng.IntN(6) {
	case 0, 1:
		w.storeFault()
	case 2: // both ask a slow store, which loses what it has just then
		s := w.store(w.place())
		s.slow = w.between(100*time.Millisecond, time.Second)
		w.after(d, func() { s.slow = 0 })
		if w.chance(50) {
			w.after(w.between(w.timing().Dead, 4*time.Second), s.empty)
		}
		w.part(d)
	case 3: // the cables are cut while the vote is being replaced
		w.traps["core.ChangeVote"] = func() {
			w.after(w.between(0, 4*time.Millisecond)*time.Duration(w.rng.IntN(2)), func() { w.part(d) })
		}
		w.operate(state.WitnessSet{Address: w.address(), Operator: "root"})
	case 4:
		w.say("fault: all nodes lose power")
		for _, m := range w.machines {
			m.cord = false
			m.powerOff("all nodes have lost power")
			w.after(w.long(), func() { m.cord = true; m.powerOn(time.Second) })
		}
	case 5:
		w.overrule()
	}
}

// address is where an operator wants the vote.
func (w *World) address() string {
	if !w.opt.Changes || w.opt.NoFence {
		return w.opt.Pair
	}
	return []string{someStore, otherStore, vote.BMC, ""}[w.rng.IntN(4)]
}

// overrule is an operator who finds one machine dark and the other waiting. He leaves it dark until all is mended, and
// does not overrule one that went on alone. The operator of Options.Operator has no such limits.
func (w *World) overrule() {
	m := w.any()
	o, p := w.other(m), m.proc
	if p == nil || w.opt.Operator || len(w.machines) != 2 || !o.isOff() || !p.raft.complete() || p.raft.speaks() {
		return
	}
	w.say("operator: %s is off, and stays off", o.name)
	w.stats.Overruled++
	o.kept = true
	p.step(core.Overrule{Operator: "root", Why: "it is dark"})
}

// regroup has a third machine join as a witness, or leave for good.
func (w *World) regroup() {
	st := w.ledger.head
	switch {
	case len(w.machines) == 2 && w.third == nil:
		m := newMachine(w, 2)
		m.role, w.third = state.Witness, m
		w.machines = append(w.machines, m)
		w.say("operator: %s joins", m.name)
		m.powerOn(0)
		w.admit(m)
	case len(w.machines) == 3 && st.Node("node3") != nil:
		m := w.machines[2]
		w.traps["state.NodeRemove"] = func() {
			w.stats.Regrouped++
			m.kept = true
			m.powerOff("it was removed")
			w.machines = slices.Clone(w.machines[:2])
		}
		w.operate(state.NodeRemove{Name: m.name, Operator: "root"})
	}
}

// admit repeats a join until the log has it.
func (w *World) admit(m *machine) {
	if w.ledger.head.Node(m.name) != nil {
		return
	}
	mint, admit := m.admission()
	w.operate(mint)
	w.operate(admit)
	w.after(time.Second, func() {
		if !m.kept {
			w.admit(m)
		}
	})
}

// healStores ends their faults.
func (w *World) healStores() {
	delete(w.traps, "core.ChangeVote")
	for _, s := range w.stores {
		*s = store{offers: s.offers, claims: s.claims}
	}
}

// armed reports whether two machines have a third vote again that either could take, in truth.
func (w *World) armed() bool {
	p := w.leader()
	if w.opt.Pair == "" || p == nil {
		return w.opt.Pair == ""
	}
	v := p.raft.vote
	if len(w.machines) == 3 {
		return v.Epoch == 0 && len(voters(p.raft.conf)) == 3
	}
	s := w.store(v.Place)
	return slices.Contains(vote.Places(w.opt.Pair, voters(p.raft.conf)), v.Place) && s.offers[v.Epoch] && s.claims[v.Epoch].By == ""
}
