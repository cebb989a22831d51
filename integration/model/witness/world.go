package witness

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
)

const (
	maxEntries = 6
	maxVotes   = 6
	// termRange is the size of the ranges of terms that vote.MinOverruleTerm uses.
	termRange = 10_000
)

var nodeNames = [2]ids.Node{"a", "b"}

// A voteID is an index into world.votes. Zero means no vote.
type voteID uint8

// A voteSet is a set of votes.
type voteSet uint8

// obsoleteVote represents the votes that no log refers to any more. They matter only to a mutant.
const obsoleteVote voteSet = 1

func singletonVoteSet(v voteID) voteSet { return 1 << v &^ obsoleteVote }
func (s voteSet) has(v voteID) bool     { return s&singletonVoteSet(v) != 0 }

// A voteSource says how a node can obtain a vote.
type voteSource uint8

const (
	overruleOnly voteSource = iota // no node can take it without an overrule
	inStore
	assignedToA
	assignedToB
)

func sourceAssignedTo(i uint8) voteSource { return assignedToA + voteSource(i) }

// A witnessVote is a vote together with the store's record of it.
type witnessVote struct {
	source   voteSource
	offered  bool
	claimed  bool
	claimant uint8
}

// storedState returns the store's record of v. A claim always refers to the initial entry, because no log in
// the model is ever restored from a snapshot.
func (v witnessVote) storedState() vote.StoredState {
	n := vote.StoredState{Offered: v.offered}
	if v.claimed {
		n.Claim = vote.Claim{By: nodeNames[v.claimant], Entry: 1}
	}
	return n
}

// An entry packs a term, the leader that wrote the entry, and the vote of the latest configuration up to the
// entry. Zero means no entry.
type entry uint32

func newEntry(term uint32, author uint8, v voteID) entry {
	return entry(term<<8 | uint32(author)<<7 | uint32(v))
}

func (e entry) term() uint32 { return uint32(e >> 8) }
func (e entry) vote() voteID { return voteID(e & 0x7f) }

func (e entry) withVote(v voteID) entry { return e&^0x7f | entry(v) }

// A raftLog is a sequence of entries, padded with zeros.
type raftLog [maxEntries]entry

func (l *raftLog) len() int {
	n := 0
	for n < len(l) && l[n] != 0 {
		n++
	}
	return n
}

func (l *raftLog) last() entry    { return l[l.len()-1] }
func (l *raftLog) truncate(n int) { clear(l[n:]) }

func (l *raftLog) dropFirst(n int) { l.truncate(copy(l[:], l[n:])) }

// commonPrefixLen returns the length of the common prefix of two logs.
func (l *raftLog) commonPrefixLen(o *raftLog) int {
	n := 0
	for n < len(l) && l[n] != 0 && l[n] == o[n] {
		n++
	}
	return n
}

// isUpToDate reports whether Raft lets a node with the log o vote for a candidate with the log l.
func (l *raftLog) isUpToDate(o *raftLog) bool {
	a, b := l.last().term(), o.last().term()
	return a > b || a == b && l.len() >= o.len()
}

// A node is one machine. Its log and term are on disk.
type node struct {
	log  raftLog
	term uint32
	volatileState
}

// volatileState is the state that a node loses when it is switched off.
type volatileState struct {
	minTerm uint32 // lowest term in which held votes count
	off     bool
	leader  bool
	commit  uint8 // a leader's commit index; 0 until it commits an entry of its own term
	held    voteSet
	taking  voteID // the vote for which the first of two reads of the store has succeeded
	// overruling is set from an overrule until the election that follows it, while the operator's command has
	// not returned yet.
	overruling bool
	// guarded is set on an overruled node while the operator keeps the survivor running and reachable.
	guarded bool
	// unannounced is set on an overruled node from its boot until it has a leader's whole log, which then
	// contains its announcement. Other nodes count as announced immediately, which can only add schedules.
	unannounced bool
}

func (n *node) vote() voteID { return n.log.last().vote() }

// becomeFollower makes n a follower in the given term.
func (n *node) becomeFollower(term uint32) { n.term, n.leader, n.commit = term, false, 0 }

// A world is one state of the model.
type world struct {
	significantState
	// The remaining fields only label votes and entries. Worlds that differ in nothing else are the same state.
	epochs    [maxVotes + 1]vote.Epoch
	serials   [2]uint8 // number of votes that each node has created as the leader of its term
	compacted uint8    // number of entries that were removed from the start of the logs
}

// significantState is the part of a world that determines what can happen next.
type significantState struct {
	nodes [2]node
	// The checker and the operator know the following, but the nodes do not.
	committed raftLog
	votes     [maxVotes + 1]witnessVote
	overrules uint8
	overruled [2]bool // the node has not caught up since it was overruled
	contested voteSet // votes that an overrule has given to a node
	branch    uint8   // index of the first entry after the latest overrule, until the other node has caught up
	violated  Property
}

func initialWorld() world {
	var w world
	w.epochs[1], w.serials[0] = vote.NewEpoch(1, 1), 1
	w.votes[1] = witnessVote{source: inStore, offered: true}
	w.committed[0] = newEntry(1, 0, 1)
	for i := range w.nodes {
		w.nodes[i] = node{log: w.committed, term: 1}
	}
	w.nodes[0].volatileState = volatileState{leader: true, commit: 1}
	return w
}
