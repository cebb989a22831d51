package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

// In a world with Options.Many, the cores receive entries and results in batches, as they do in a busy daemon.

// applyBatch applies the next committed entries together, and reports whether they formed a batch. The ledger applies
// them one by one, and must arrive at the same state.
func (s *raftServer) applyBatch() bool {
	w := s.p.m.w
	if w.opt.Many == 0 {
		return false
	}
	committed := s.storage.log[s.applied-s.storage.snapIndex : s.commit-s.storage.snapIndex]
	var entries []state.Entry
	for _, e := range committed {
		en, err := state.Decode(e.cmd)
		if err != nil || e.term != committed[0].term || state.MovedGroup(en.Cmd) == "" {
			break
		}
		entries = append(entries, en)
	}
	if len(entries) < 2 {
		return false
	}
	applied := core.ApplyEntries(s.st, committed[0].index, committed[0].term, entries)
	committed = committed[:len(applied.Entries)]
	for _, e := range committed {
		w.ledger.commit(w, e)
	}
	for _, v := range state.CheckStep(s.st, applied.State, entries[0].Cmd) {
		w.violationf("the batch at %d violates %s: %s", applied.Index, v.Rule, v.Text)
	}
	s.st, s.applied = applied.State, applied.State.Index
	w.batchedEntries += len(committed) - 1
	w.ledger.checkState(w, s.p.m.name, s.st)
	if s.p.step(applied); !s.p.dead {
		s.p.keeper.wake()
	}
	for _, e := range committed {
		if p, ok := s.pending[e.index]; ok {
			delete(s.pending, e.index)
			p.answer(p.term == e.term, true)
		}
	}
	return true
}

// deliverResult passes the result of a resource operation to the core.
func (p *process) deliverResult(r core.RunDone) {
	if p.m.w.opt.Many == 0 {
		p.step(r)
		return
	}
	if p.results = append(p.results, r); len(p.results) == 1 {
		p.after(40*time.Millisecond, func() {
			batch := core.BatchOf(p.results)
			p.results = nil
			p.step(batch)
		})
	}
}
