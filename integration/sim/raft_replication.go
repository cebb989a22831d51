package sim

import (
	"slices"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// appendMsg is an AppendEntries request or, if snap is set, a snapshot that replaces the follower's log.
type appendMsg struct {
	from      ids.Node
	term      uint64
	prevIndex uint64
	prevTerm  uint64
	entries   []entry
	commit    uint64
	round     uint64
	snap      *raftStorage
	log       raftStorage // The leader's whole log, which replaces the backward search for a common entry.
}

// heartbeatIfDue replicates to all followers if the heartbeat interval has passed. A leader whose disk is
// stalled keeps doing so until the stall exceeds the limit of rule 21.
func (s *raftServer) heartbeatIfDue() {
	if w := s.p.m.w; w.now-s.lastHeartbeatAt >= w.timing().RaftHeartbeat/4 {
		s.lastHeartbeatAt = w.now
		s.replicate()
	}
}

// replicate sends each follower the entries that it lacks, as far as the leader knows. It sends nothing if the
// server no longer leads or the process is too stalled to lead, as in package raftnode.
func (s *raftServer) replicate() {
	if s.role != leaderRole || s.p.isTooStalledToLead() {
		return
	}
	for _, c := range s.conf {
		if c.Name != s.p.m.name {
			s.sendAppend(c.Name)
		}
	}
}

// maxBatch is the maximum number of entries in one message.
const maxBatch = 64

func (s *raftServer) sendAppend(to ids.Node) {
	w := s.p.m.w
	m := w.machine(to)
	if m == nil {
		return
	}
	if s.next[to] == 0 {
		s.next[to] = 1
	}
	msg := appendMsg{from: s.p.m.name, term: s.storage.term, commit: s.commit, round: s.roundN, prevIndex: s.next[to] - 1, log: *s.storage}
	t, ok := s.termAt(msg.prevIndex)
	if !ok {
		snap := raftStorage{snapIndex: s.storage.snapIndex, snapTerm: s.storage.snapTerm, snapTerms: slices.Clip(s.storage.snapTerms),
			snapState: s.storage.snapState, snapConf: s.storage.snapConf, snapVote: s.storage.snapVote}
		msg.snap = &snap
	} else {
		msg.prevTerm = t
		rest := s.storage.log[msg.prevIndex-s.storage.snapIndex:]
		msg.entries = slices.Clone(rest[:min(len(rest), maxBatch)])
	}
	from := s.p
	w.sendTCP(s.p.m, m, func(q *process) {
		q.raft.receiveAppend(msg, func(ok bool, match, hint uint64) {
			w.sendTCP(m, from.m, func(back *process) {
				if back == from {
					back.whenDiskReady(func() { s.handleAppendResponse(to, msg, ok, match, hint, q.raft.storage.term) })
				}
			})
		})
	})
}

// receiveAppend answers an appendMsg when the follower has stored it. Real Raft sends heartbeats separately from entries, and they
// need no disk write within a term. While the disk is stalled, each message is therefore answered as a heartbeat first.
func (s *raftServer) receiveAppend(m appendMsg, answer func(ok bool, match, hint uint64)) {
	isSameTerm := m.term == s.storage.term
	if len(m.entries) == 0 && m.snap == nil && isSameTerm {
		answer(s.handleAppend(m))
		return
	}
	if last, _ := s.lastEntry(); m.term > s.storage.term || m.snap != nil || m.prevIndex+uint64(len(m.entries)) > last {
		s.p.m.beginWrite()
	}
	if s.p.m.isDiskStalled() {
		if isSameTerm {
			s.acceptLeader(m)
			answer(true, 0, 0)
		}
		if s.isStoring {
			return
		}
		s.isStoring = true
	}
	s.p.afterDiskWrite(func() {
		s.isStoring = false
		answer(s.handleAppend(m))
	})
}

// acceptLeader makes the server a follower of the sender of m, whose term must not be older than its own.
func (s *raftServer) acceptLeader(m appendMsg) {
	s.lastRoundAt[m.term] = s.p.m.clock()
	if s.role == leaderRole && m.term > s.storage.term {
		s.stepDown(m.term, m.from)
	}
	if m.term > s.storage.term || s.leader != m.from {
		s.storage.term, s.leader = m.term, m.from
		s.deferCoreEvent(core.Leadership{Leader: m.from, Term: m.term})
	}
	s.lastContact = s.p.m.w.now
}

// handleAppend processes an appendMsg on the follower. On success, match is the last index that is known to
// match the leader's log. On failure, hint is the index from which the leader should retry.
func (s *raftServer) handleAppend(m appendMsg) (ok bool, match, hint uint64) {
	w := s.p.m.w
	last, _ := s.lastEntry()
	if m.term < s.storage.term {
		return false, 0, last
	}
	if (len(m.entries) > 0 || m.snap != nil || m.term > s.storage.term) && !s.p.writeRaftStoreOrExit() {
		return false, 0, last
	}
	s.acceptLeader(m)
	if m.snap != nil {
		return true, s.installSnapshot(m.snap), 0
	}
	if w.opt.Operator && s.exitIfForked(&m.log) {
		return false, 0, 0
	}
	if t, have := s.termAt(m.prevIndex); m.prevIndex < s.storage.snapIndex || !have || t != m.prevTerm {
		if m.prevIndex < s.storage.snapIndex {
			return true, s.storage.snapIndex, 0 // Everything up to the snapshot is committed.
		}
		return false, 0, min(last, m.prevIndex-1)
	}
	for _, e := range m.entries {
		if t, have := s.termAt(e.index); have && t == e.term {
			continue
		}
		if e.index <= s.commit {
			w.violationf("raft model: %s would overwrite committed entry %d", s.p.m.name, e.index)
			return false, 0, s.commit
		}
		if keep := int(e.index - s.storage.snapIndex - 1); keep < len(s.storage.log) {
			s.storage.log = slices.Clone(s.storage.log[:keep])
		}
		s.storage.log = append(s.storage.log, e)
		s.p.m.lastStoredAt = w.now
	}
	s.loadConfiguration()
	match = m.prevIndex + uint64(len(m.entries))
	if c := min(m.commit, match); c > s.commit {
		s.commit = c
		s.p.after(0, s.applyCommitted)
	}
	return true, match, 0
}

// installSnapshot replaces the log and the state with a snapshot, unless the snapshot is outdated. It returns
// the index up to which the log now matches the leader's.
func (s *raftServer) installSnapshot(d *raftStorage) uint64 {
	w := s.p.m.w
	if d.snapIndex <= s.commit { // If the log has forked, the next entries reveal that.
		return s.commit
	}
	st, err := state.DecodeState(d.snapState)
	if err != nil {
		w.violationf("a snapshot does not decode: %v", err)
		return s.commit
	}
	w.stats.Snapshots++
	w.tracef("raft: %s takes a snapshot at %d", s.p.m.name, d.snapIndex)
	term := s.storage.term
	*s.storage = *d
	s.storage.term, s.storage.log, s.p.m.lastStoredAt = term, nil, w.now
	s.commit, s.applied, s.st = d.snapIndex, d.snapIndex, st
	s.loadConfiguration()
	s.adopt(st, core.Restored{State: st})
	s.p.reportHeartbeatPaths()
	return d.snapIndex
}

// handleAppendResponse processes a follower's response to m on the leader.
func (s *raftServer) handleAppendResponse(from ids.Node, m appendMsg, ok bool, match, hint, term uint64) {
	switch {
	case term > s.storage.term:
		s.stepDown(term, "")
		return
	case s.role != leaderRole || m.term != s.storage.term:
		return
	}
	if !s.hasAnswered(from) {
		s.p.after(0, s.reportAnswers)
	}
	s.lastResponse[from] = s.p.m.w.now
	for _, r := range s.rounds {
		if m.round >= r.n && m.term == r.term {
			r.acks[from] = true
		}
	}
	s.completeQuorumRounds()
	if !ok {
		s.next[from] = max(1, min(s.next[from]-1, hint+1))
		s.sendAppend(from)
		return
	}
	s.match[from] = max(s.match[from], match)
	s.next[from] = max(s.next[from], s.match[from]+1)
	s.advanceCommit()
}

// advanceCommit commits the newest entry that a quorum has stored, provided that it belongs to the current
// term. The witness vote counts as a second copy of its holder's log.
func (s *raftServer) advanceCommit() {
	vs := voters(s.conf)
	if s.role != leaderRole || len(vs) == 0 {
		return
	}
	have := make([]uint64, 0, 4)
	for _, v := range vs {
		have = append(have, s.match[v])
	}
	if s.holdsWitnessVote() {
		have = append(have, s.match[s.p.m.name])
	} else if s.vote.Epoch != 0 {
		have = append(have, 0)
	}
	slices.Sort(have)
	c := have[(len(have)-1)/2]
	if t, ok := s.termAt(c); !ok || t != s.storage.term || c <= s.commit {
		return
	}
	s.commit = c
	s.applyCommitted()
}

// applyCommitted passes each newly committed entry to the state machine and the core, in order. It takes a
// snapshot when enough entries have accumulated.
func (s *raftServer) applyCommitted() {
	w := s.p.m.w
	for s.applied < s.commit && !s.p.dead {
		if s.applyBatch() {
			continue
		}
		e := s.storage.log[s.applied-s.storage.snapIndex]
		w.ledger.commit(w, e)
		s.applied = e.index
		if e.cmd != nil {
			s.applyEntry(e)
		}
		if p, ok := s.pending[e.index]; ok {
			delete(s.pending, e.index)
			p.answer(p.term == e.term, true)
		}
	}
	if !s.p.dead && s.applied-s.storage.snapIndex > 150+uint64(w.rng.IntN(100)) {
		s.compact()
	}
}

func (s *raftServer) applyEntry(e entry) {
	w := s.p.m.w
	en, err := state.Decode(e.cmd)
	if err != nil {
		w.violationf("entry %d does not decode: %v", e.index, err)
		return
	}
	st, r := state.Apply(s.st, e.index, en)
	w.ledger.checkState(w, s.p.m.name, st)
	s.adopt(st, core.Applied{Index: e.index, Term: e.term, Entry: en, Result: r, State: st})
	if s.p.dead {
		return
	}
	s.p.keeper.wake()
	switch en.Cmd.(type) {
	case state.NodeAdmit, state.NodeRemove:
		s.p.reportHeartbeatPaths()
	}
}

// compact takes a snapshot of the applied state and removes the applied entries from the log.
func (s *raftServer) compact() {
	t, ok := s.termAt(s.applied)
	b, err := state.EncodeState(s.st)
	if !ok || err != nil {
		s.p.m.w.violationf("%s cannot take a snapshot at %d: %v", s.p.m.name, s.applied, err)
		return
	}
	for _, e := range s.storage.log[:s.applied-s.storage.snapIndex] {
		s.storage.snapTerms = append(s.storage.snapTerms, e.term)
		if e.servers != nil {
			s.storage.snapConf, s.storage.snapVote = e.servers, e.vote
		}
	}
	s.storage.log = slices.Clone(s.storage.log[s.applied-s.storage.snapIndex:])
	s.storage.snapIndex, s.storage.snapTerm, s.storage.snapState = s.applied, t, b
}
