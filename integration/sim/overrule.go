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
func (d *raftStorage) termOf(index uint64) (uint64, bool) {
	switch {
	case index == 0 || index > d.snapIndex+uint64(len(d.log)):
		return 0, false
	case index <= d.snapIndex:
		return d.snapTerms[index-1], true
	}
	return d.log[index-d.snapIndex-1].term, true
}

// commonPrefixLen returns the number of a ledger's entries that are on a disk, judged by their terms as Raft does.
func (l *ledger) commonPrefixLen(d *raftStorage) int {
	for i, e := range l.entries {
		if term, ok := d.termOf(e.index); !ok || term != e.term {
			return i
		}
	}
	return len(l.entries)
}

// upTo returns the ledger as it was after its first n entries.
func (l *ledger) upTo(n int) ledger {
	out := ledger{entries: slices.Clip(l.entries[:n]), committedAt: slices.Clip(l.committedAt[:n]), digests: maps.Clone(l.digests)}
	for _, e := range out.entries {
		if en, err := state.Decode(e.cmd); err == nil {
			out.head, _ = state.Apply(out.head, e.index, en)
		}
	}
	return out
}

// adoptOverrulingLog makes the log of a server the one that counts, because it leads by an operator's overrule. The command
// warns that what the other node has written alone is lost.
func (w *World) adoptOverrulingLog(s *raftServer) {
	kept := w.ledger.commonPrefixLen(s.storage)
	w.tracef("the overrule discards entries %d to %d", kept+1, len(w.ledger.entries))
	w.stats.Forks++
	alone := w.ledger.committedAt[kept]
	w.clients.mustSurvive = slices.DeleteFunc(w.clients.mustSurvive, func(a acknowledgement) bool { return a.at >= alone || w.opt.Async })
	w.clients.switchover, w.clients.drained = 0, false
	w.branches = append(w.branches, w.ledger)
	best := slices.MaxFunc(w.branches, func(a, b ledger) int { return a.commonPrefixLen(s.storage) - b.commonPrefixLen(s.storage) })
	w.ledger = best.upTo(best.commonPrefixLen(s.storage))
	w.tracedEntries = map[uint64]bool{}
	w.forgetDiscardedLapses()
	if m := s.p.m; !w.ledger.head.IsMarkedForFencing(m.name, m.boot) {
		delete(w.renewals.confirmedDown, m.boot) // The node that relied on this machine's watchdog is off, and its decision is discarded.
	}
}

// handleLeaderMissingEntries handles a server that becomes leader without having all committed entries. That is normally a
// violation. If the server leads because of an overrule, its log becomes the branch that counts. If the server
// is itself the overruled node, it cannot know that, so the run ends, and passes only if status was warning of
// the hazard.
func (w *World) handleLeaderMissingEntries(s *raftServer) {
	m := s.p.m
	switch {
	case s.holdsWitnessVote() && m.heldVotes.Word == s.vote.Epoch && w.randomOtherMachine(m).overruled:
		w.adoptOverrulingLog(s)
	case m.overruled && w.overruleWarned && !w.randomOtherMachine(m).canLeadPeer():
		w.tracef("the overruled %s continues with its old log, as status has warned", m.name)
		w.stats.Hazards++
		w.ended = true
	default:
		w.violationf("AN OLD LOG DECIDES: %s leads without entry %d", m.name, len(w.ledger.entries))
	}
}

// canLeadPeer reports whether a machine holds the witness vote, is running normally and can reach its peer, so
// that it leads or can do so immediately.
func (m *machine) canLeadPeer() bool {
	p := m.proc
	return p != nil && !p.paused && !m.frozen && !p.stall.active && !m.isDiskStalled() && p.raft.holdsWitnessVote() && m.w.canConnect(m, m.w.randomOtherMachine(m))
}

// updateOverruleFlags records whether status warns of an overruled node, and clears machine.overruled when that node
// has caught up.
func (w *World) updateOverruleFlags(p *process) {
	if !w.opt.Operator || len(w.machines) != 2 {
		return
	}
	o := w.randomOtherMachine(p.m)
	if v := p.core.View(); o.overruled && v.Leading && v.Facts.Self != "" {
		w.overruleWarned = slices.ContainsFunc(v.Plan.Conditions, func(c plan.Condition) bool { return c.Reason.Code == reason.NodeOverruled })
	}
	if q := o.proc; o.overruled && q != nil && q.raft.vote == p.raft.vote && p.raft.vote.Epoch != p.m.heldVotes.Word &&
		w.ledger.commonPrefixLen(q.raft.storage) == len(w.ledger.entries) {
		o.overruled = false
	}
}

// exitIfForked reports whether the leader's log contradicts what this server has applied. If it does, the
// process exits and does not restart, as in package raftnode.
func (s *raftServer) exitIfForked(leader *raftStorage) bool {
	index := min(s.applied, leader.snapIndex+uint64(len(leader.log)))
	own, _ := s.storage.termOf(index)
	if theirs, _ := leader.termOf(index); own == theirs {
		return false
	}
	m := s.p.m
	m.w.tracef("%s: picket exits: its log has forked, and the node must join again", m.name)
	if m.forked = true; len(m.running) > 0 {
		m.w.violationf("%s exits because of a forked log while it runs %v", m.name, m.runningResources())
	}
	m.killDaemon()
	return true
}

// noteDiscardedJoin detects a reinstalled node that an overrule made continue alone before it had received its
// own admission. Its log then mistakes it for the old node with a restored disk and refuses its announcement.
// The refusal tells the operator to join the node again.
func (w *World) noteDiscardedJoin(cmd state.Command, refusal reason.Reason) {
	if up, ok := cmd.(state.NodeUp); ok && refusal.Code == reason.RefusedRestored && w.stats.Forks > 0 {
		m := w.machine(up.Node)
		m.mustRejoin = m.rejoinAttempts > 0 && m.proc != nil
	}
}
