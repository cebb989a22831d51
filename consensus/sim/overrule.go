package sim

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// An overrule discards what the overruled node has committed alone, so the log of a world can have several branches.
// World.ledger is the branch that counts.

// termOf returns the term of an entry, including one that a snapshot has replaced: Raft keeps those for a long time.
func (d *disk) termOf(index uint64) (uint64, bool) {
	switch {
	case index == 0 || index > d.snapIndex+uint64(len(d.log)):
		return 0, false
	case index <= d.snapIndex:
		return d.snapTerms[index-1], true
	}
	return d.log[index-d.snapIndex-1].term, true
}

// shared returns the number of a ledger's entries that are on a disk, judged by their terms as Raft does.
func (l *ledger) shared(d *disk) int {
	for i, e := range l.entries {
		if term, ok := d.termOf(e.index); !ok || term != e.term {
			return i
		}
	}
	return len(l.entries)
}

// upTo returns the ledger as it was after its first n entries.
func (l *ledger) upTo(n int) ledger {
	out := ledger{entries: slices.Clip(l.entries[:n]), at: slices.Clip(l.at[:n]), digests: maps.Clone(l.digests)}
	for _, e := range out.entries {
		if en, err := state.Decode(e.cmd); err == nil {
			out.head, _ = state.Apply(out.head, e.index, en)
		}
	}
	return out
}

// switchBranch makes the log of a server the one that counts, because it leads by an operator's overrule. The command
// warns that what the other node has written alone is lost.
func (w *World) switchBranch(s *server) {
	kept := w.ledger.shared(s.d)
	w.say("the overrule discards entries %d to %d", kept+1, len(w.ledger.entries))
	w.stats.Forks++
	alone := w.ledger.at[kept]
	w.clients.owed = slices.DeleteFunc(w.clients.owed, func(a acknowledgement) bool { return a.at >= alone || w.opt.Async })
	w.clients.switchover, w.clients.drained = 0, false
	w.branches = append(w.branches, w.ledger)
	best := slices.MaxFunc(w.branches, func(a, b ledger) int { return a.shared(s.d) - b.shared(s.d) })
	w.ledger = best.upTo(best.shared(s.d))
	w.told = map[uint64]bool{}
	if m := s.p.m; !w.ledger.head.IsMarkedForFencing(m.name, m.boot) {
		delete(w.truth.doomed, m.boot) // The node that relied on this machine's watchdog is off, and its decision is discarded.
	}
}

// checkOldLog judges a server that begins to lead without all committed entries. After an overrule this cannot be
// prevented, because the overruled node cannot know of it. The run then ends, and passes only if status was warning.
func (w *World) checkOldLog(s *server) {
	m := s.p.m
	switch {
	case s.speaks() && m.held.Word == s.vote.Epoch && w.other(m).overruled:
		w.switchBranch(s)
	case m.overruled && w.warned && !w.other(m).leading():
		w.say("the overruled %s continues with its old log, as status has warned", m.name)
		w.stats.Hazards++
		w.ended = true
	default:
		w.violation("AN OLD LOG DECIDES: %s leads without entry %d", m.name, len(w.ledger.entries))
	}
}

// leading reports whether a machine leads, or can at once, and can reach the other one.
func (m *machine) leading() bool {
	p := m.proc
	return p != nil && !p.paused && !m.frozen && !p.hung.on && !m.stalled() && p.raft.speaks() && m.w.stream(m, m.w.other(m))
}

// watchOverrule notes whether status warns of an overruled node, and when that node has caught up.
func (w *World) watchOverrule(p *process) {
	if !w.opt.Operator || len(w.machines) != 2 {
		return
	}
	o := w.other(p.m)
	if v := p.c.View(); o.overruled && v.Leading && v.Facts.Self != "" {
		w.warned = slices.ContainsFunc(v.Plan.Conditions, func(c plan.Condition) bool { return c.Reason.Code == reason.NodeOverruled })
	}
	if q := o.proc; o.overruled && q != nil && q.raft.vote == p.raft.vote && p.raft.vote.Epoch != p.m.held.Word &&
		w.ledger.shared(q.raft.d) == len(w.ledger.entries) {
		o.overruled = false
	}
}

// forks reports whether a leader's log contradicts what this server has applied, and then ends the process for good, as
// package raftnode does.
func (s *server) forks(leader *disk) bool {
	index := min(s.applied, leader.snapIndex+uint64(len(leader.log)))
	own, _ := s.d.termOf(index)
	if theirs, _ := leader.termOf(index); own == theirs {
		return false
	}
	m := s.p.m
	m.w.say("%s: picket exits: its log has forked, and the node must join again", m.name)
	if m.forked = true; len(m.runs) > 0 {
		m.w.violation("%s exits because of a forked log while it runs %v", m.name, m.sortedRuns())
	}
	m.kill()
	return true
}

// noteDiscardedJoin notices a reinstalled node that was told to continue alone before it had received its own admission. Its
// log then takes it for the old node with a restored disk, and the refusal tells the operator to join it again.
func (w *World) noteDiscardedJoin(cmd state.Command, refusal reason.Reason) {
	if up, ok := cmd.(state.NodeUp); ok && refusal.Code == reason.RefusedRestored && w.stats.Forks > 0 {
		m := w.machine(up.Node)
		m.mustRejoin = m.joins > 0 && m.proc != nil
	}
}
