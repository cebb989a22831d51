package witness

import "hash/maphash"

// compact removes the state that can no longer have an effect: the committed entries that both nodes have,
// except the last one, and the votes that no log refers to any more. The bounds therefore limit how far the
// logs differ, not how long the history is.
func (m *model) compact(w *world) {
	a, b := &w.nodes[0], &w.nodes[1]
	if k := min(a.log.commonPrefixLen(&b.log), a.log.commonPrefixLen(&w.committed)) - 1; k > 0 {
		w.compacted += uint8(k)
		w.committed.dropFirst(k)
		w.branch = shiftIndex(w.branch, k)
		for i := range w.nodes {
			n := &w.nodes[i]
			n.log.dropFirst(k)
			n.commit = shiftIndex(n.commit, k)
		}
	}
	live := w.liveVotes()
	for v := range voteID(len(w.votes)) {
		if !live.has(v) {
			w.votes[v], w.epochs[v] = witnessVote{}, 0
		}
	}
	w.contested &= live
	for i := range w.nodes {
		n := &w.nodes[i]
		if n.held&^live != 0 && !m.enforces(LatestVoteOnly) {
			n.held |= obsoleteVote
		}
		n.held &= live | obsoleteVote
		if !live.has(n.taking) {
			n.taking = 0
		}
	}
}

// shiftIndex adjusts a log index, which may be zero for none, to the removal of the first k entries.
func shiftIndex(index uint8, k int) uint8 {
	if index == 0 {
		return 0
	}
	return uint8(max(int(index)-k, 1))
}

// liveVotes returns the votes that the nodes' logs refer to.
func (w *world) liveVotes() (live voteSet) {
	for i := range w.nodes {
		for _, e := range &w.nodes[i].log {
			live |= singletonVoteSet(e.vote())
		}
	}
	return live
}

// hash identifies a world regardless of the IDs of its votes and the number of compacted entries.
func (w world) hash(seed maphash.Seed) uint64 {
	var renamed [maxVotes + 1]voteID
	var count voteID
	votes := w.votes
	clear(w.votes[:])
	for _, l := range []*raftLog{&w.nodes[0].log, &w.nodes[1].log, &w.committed} {
		for k, e := range l[:l.len()] {
			v := e.vote()
			if renamed[v] == 0 {
				count++
				renamed[v], w.votes[count] = count, votes[v]
			}
			l[k] = e.withVote(renamed[v])
		}
	}
	rename := func(s voteSet) voteSet {
		out := s & obsoleteVote
		for v, to := range renamed {
			if s.has(voteID(v)) {
				out |= singletonVoteSet(to)
			}
		}
		return out
	}
	w.contested = rename(w.contested)
	for i := range w.nodes {
		n := &w.nodes[i]
		n.held, n.taking = rename(n.held), renamed[n.taking]
	}
	return maphash.Comparable(seed, w.significantState)
}
