package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// entry is one Raft log entry. It holds a command, a configuration, or neither if it is a barrier or the first
// entry of a term.
type entry struct {
	term    uint64
	index   uint64
	cmd     []byte // encoded as it would be on disk
	servers []core.Server
	vote    vote.Vote // witness vote of the configuration, valid if servers is set
}

// raftStorage is the Raft state that survives a restart of the process.
type raftStorage struct {
	term      uint64
	snapIndex uint64
	snapTerm  uint64
	snapTerms []uint64 // terms of the entries that the snapshot has replaced
	snapState []byte
	snapConf  []core.Server
	snapVote  vote.Vote
	log       []entry // log[i].index == snapIndex+1+i
}

type role int

const (
	followerRole role = iota
	leaderRole
)

// pendingProposal is a proposal whose outcome is not yet known.
type pendingProposal struct {
	term   uint64
	answer func(ok, known bool)
}

// quorumRound is one exchange in which a quorum confirms that the leader still leads.
type quorumRound struct {
	nonce     uint64
	commit    uint64
	startedAt time.Duration
	term      uint64
	n         uint64
	acks      map[ids.Node]bool
}

// raftServer is the volatile state of the Raft model in one process.
//
// An election happens in a single instant among the voters that can communicate, and a candidate whose log is
// behind that of a majority never wins. Replication uses simulated messages. As in real Raft, a leader
// therefore has every committed entry, a deposed leader cannot commit, and an entry that was in flight when its
// leader failed may or may not be committed later.
type raftServer struct {
	p                   *process
	storage             *raftStorage
	st                  state.State
	commit              uint64
	applied             uint64
	role                role
	leader              ids.Node
	lastContact         time.Duration // virtual time of the last message from a leader
	electionTimeout     time.Duration
	next                map[ids.Node]uint64
	match               map[ids.Node]uint64
	lastResponse        map[ids.Node]time.Duration // time of each follower's last answer in this term
	answered            core.RaftAnswered          // as last reported to the core
	pending             map[uint64]pendingProposal // by log index
	rounds              []*quorumRound
	roundN              uint64
	lastRoundAt         map[uint64]time.Duration // by term, on the machine's clock
	conf                []core.Server
	vote                vote.Vote
	lastHeartbeatAt     time.Duration
	isStoring           bool // whether a message waits for the disk
	leaderSince         time.Duration
	droppedLeadershipAt time.Duration // when proposeWithFaults last ended the leadership between two entries
	uncommitted         uint64        // last reported to the core
	unresponsive        []ids.Node    // peers last reported to the core as unresponsive
	responsive          []ids.Node    // peers last reported to the core as responsive
}

func newRaftServer(p *process) *raftServer {
	d := &p.m.disk
	s := &raftServer{p: p, storage: d, applied: d.snapIndex, commit: d.snapIndex, lastContact: p.m.w.now, pending: map[uint64]pendingProposal{}}
	s.electionTimeout = s.randomElectionTimeout()
	s.lastRoundAt = map[uint64]time.Duration{0: p.m.clock()}
	return s
}

// randomElectionTimeout returns the heartbeat timeout plus a random part of the election timeout.
func (s *raftServer) randomElectionTimeout() time.Duration {
	t := s.p.m.w.timing()
	return t.RaftHeartbeat + s.p.m.w.randomDuration(0, t.RaftElection)
}

// start restores the snapshot and passes the initial Raft state to the core.
func (s *raftServer) start() {
	if s.storage.snapIndex > 0 {
		st, err := state.DecodeState(s.storage.snapState)
		if err != nil {
			s.p.m.w.violationf("snapshot of %s does not decode: %v", s.p.m.name, err)
			return
		}
		s.adopt(st, core.Restored{State: st})
	}
	s.loadConfiguration()
	if s.p.m.w.opt.Operator { // An overrule starts from the term, which the driver reports at once.
		s.p.step(core.Leadership{Term: s.storage.term})
	}
	if s.holdsWitnessVote() {
		s.p.setHeldVotes(s.p.m.heldVotes)
	}
}

func (s *raftServer) lastEntry() (index, term uint64) {
	if n := len(s.storage.log); n > 0 {
		return s.storage.log[n-1].index, s.storage.log[n-1].term
	}
	return s.storage.snapIndex, s.storage.snapTerm
}

// termAt returns the term of entry i. The second result is false if the entry was compacted or does not exist.
func (s *raftServer) termAt(i uint64) (uint64, bool) {
	switch {
	case i == s.storage.snapIndex:
		return s.storage.snapTerm, true
	case i < s.storage.snapIndex || i > s.storage.snapIndex+uint64(len(s.storage.log)):
		return 0, false
	}
	return s.storage.log[i-s.storage.snapIndex-1].term, true
}

// loadConfiguration adopts the newest configuration in the log, whether or not it is committed, as Raft does.
func (s *raftServer) loadConfiguration() {
	conf, third := s.storage.snapConf, s.storage.snapVote
	for i := len(s.storage.log) - 1; i >= 0; i-- {
		if s.storage.log[i].servers != nil {
			conf, third = s.storage.log[i].servers, s.storage.log[i].vote
			break
		}
	}
	if slices.Equal(conf, s.conf) && third == s.vote {
		return
	}
	s.conf, s.vote = conf, third
	s.p.step(core.Servers{List: slices.Clone(conf), Vote: third})
}

func voters(conf []core.Server) []ids.Node {
	out := make([]ids.Node, 0, 4) // A constant capacity lets callers keep the list on the stack.
	for _, v := range conf {
		if v.Voter {
			out = append(out, v.Name)
		}
	}
	return out
}

func (s *raftServer) isVoter() bool { return slices.Contains(voters(s.conf), s.p.m.name) }

// tick runs the periodic Raft work. A leader sends heartbeats and checks its quorum, and a follower stands for
// election after its election timeout.
func (s *raftServer) tick() {
	w := s.p.m.w
	s.reportResponsiveness()
	if s.role == leaderRole {
		if s.p.m.isDiskStalled() {
			s.heartbeatIfDue() // The loop that would make the leader step down is blocked in a write.
			return
		}
		if w.now-s.lastHeartbeatAt >= w.timing().RaftHeartbeat/4 {
			s.lastHeartbeatAt = w.now
			s.replicate()
		}
		s.stepDownIfLeaseExpired()
		return
	}
	isBlocked := s.p.m.isDiskStalled() // The loop that would time out is blocked too, but raftnode forgets the leader after a lease.
	if w.now-s.lastContact < s.electionTimeout || isBlocked && w.now-s.lastContact <= w.timing().Lease {
		return
	}
	if !isBlocked {
		s.electionTimeout = s.randomElectionTimeout()
	}
	if s.leader != "" {
		s.leader = ""
		s.p.step(core.Leadership{Term: s.storage.term})
	}
	if !isBlocked && !s.p.dead && s.isVoter() && (w.chance(80) || w.firstElectionWins) {
		s.campaign(false)
	}
	s.lastContact = w.now
}

// stepDownIfLeaseExpired makes a leader step down if no quorum has answered it for the Raft lease time plus
// World.leaderOverstay. Until then, it still believes that it leads.
func (s *raftServer) stepDownIfLeaseExpired() {
	w := s.p.m.w
	limit := w.timing().RaftLease + w.leaderOverstay
	if s.vote.Epoch != 0 {
		limit += w.timing().TwoNodeLeaderGrace()
	}
	n := 0
	for _, v := range voters(s.conf) {
		if v == s.p.m.name || w.now-s.lastResponse[v] <= limit && 2*distance(s.p.m, w.machine(v)) <= limit {
			n++
		}
	}
	if !s.isQuorum(n) {
		w.tracef("raft: %s gives up term %d: no majority", s.p.m.name, s.storage.term)
		s.stepDown(s.storage.term, "")
	}
}

// stepDown makes the server a follower. If it was the leader, the outcome of every pending proposal is unknown.
func (s *raftServer) stepDown(term uint64, leader ids.Node) {
	was := s.role
	s.role, s.leader, s.lastContact = followerRole, leader, s.p.m.w.now
	if term > s.storage.term {
		s.storage.term = term
	}
	if was == leaderRole {
		s.p.step(core.Leadership{Leader: leader, Term: s.storage.term})
		s.failPending()
	}
}

// failPending fails all pending proposals, in log order, and all pending rounds.
func (s *raftServer) failPending() {
	var at []uint64
	for i := range s.pending {
		at = append(at, i)
	}
	slices.Sort(at)
	for _, i := range at {
		s.p.m.w.stats.Unknown++
		answer := s.pending[i].answer
		delete(s.pending, i)
		answer(false, false)
	}
	for _, r := range s.rounds {
		s.p.step(core.Verified{Nonce: r.nonce})
	}
	s.rounds = nil
}

// isAsUpToDateAs reports whether the server's log is at least as up to date as that of o, as Raft's election
// rule defines it.
func (s *raftServer) isAsUpToDateAs(o *raftServer) bool {
	i, t := s.lastEntry()
	oi, ot := o.lastEntry()
	return t > ot || (t == ot && i >= oi)
}

// campaign runs an election in a single instant and reports whether the server won. As with pre-vote, a voter
// that is in contact with a leader refuses its vote, unless force is set for a leadership transfer.
func (s *raftServer) campaign(force bool) bool {
	w := s.p.m.w
	vs := voters(s.conf)
	if s.p.m.isDiskTooSlowToVote() || s.p.isTooStalledToLead() || !s.p.writeRaftStoreOrExit() {
		return false
	}
	var supporters []*raftServer
	for _, v := range vs {
		m := w.machine(v)
		if v == s.p.m.name || m.isDiskTooSlowToVote() || m.proc == nil || m.proc.paused || m.frozen || m.proc.raft == nil ||
			!w.canConnect(s.p.m, m) || 2*distance(s.p.m, m) > w.timing().RaftElection {
			continue
		}
		o := m.proc.raft
		hasLeader := o.role == leaderRole || (o.leader != "" && w.now-o.lastContact < w.timing().RaftHeartbeat)
		_, ownTerm := o.lastEntry()
		_, candidateTerm := s.lastEntry()
		if (force || !hasLeader) && s.isAsUpToDateAs(o) && !vote.RefusesCandidate(o.holdsWitnessVote(), ownTerm, candidateTerm) {
			supporters = append(supporters, o)
		}
	}
	if !s.isQuorum(len(supporters)+1) || !slices.Contains(vs, s.p.m.name) {
		return false
	}
	term := max(s.storage.term, s.p.m.heldVotes.Term) + 1
	for _, o := range supporters {
		term = max(term, o.storage.term+1)
	}
	w.maxTerm = term
	for _, o := range supporters {
		if o.role == leaderRole {
			o.stepDown(term, "")
		}
		if o.leader == s.p.m.name {
			o.leader = "" // Its core must learn of the new term.
		}
		o.storage.term, o.lastContact = term, w.now
	}
	s.becomeLeader(term)
	return true
}

// becomeLeader begins a term and appends its initial empty entry.
func (s *raftServer) becomeLeader(term uint64) {
	w := s.p.m.w
	w.stats.Elections++
	w.checkNewLeaderLog(s)
	w.tracef("raft: %s leads term %d", s.p.m.name, term)
	s.storage.term = term
	s.role = leaderRole
	s.leader = s.p.m.name
	s.leaderSince = w.now
	s.next, s.match, s.lastResponse = map[ids.Node]uint64{}, map[ids.Node]uint64{}, map[ids.Node]time.Duration{}
	last, _ := s.lastEntry()
	for _, m := range w.machines {
		s.next[m.name], s.lastResponse[m.name] = last+1, w.now
	}
	s.deferCoreEvent(core.Leadership{Leader: s.p.m.name, Term: term})
	s.append(entry{}, nil)
}

// deferCoreEvent passes an event to the core after the current step has finished.
func (s *raftServer) deferCoreEvent(ev core.Event) {
	s.p.m.w.after(0, func() { s.p.runOrQueue(func() { s.p.step(ev) }) })
}

// transferLeadership hands the leadership to node to. If to is empty, it picks the first reachable and
// up-to-date node in the order of core.RankSuccessors.
func (s *raftServer) transferLeadership(to ids.Node) {
	w := s.p.m.w
	s.p.after(w.randomLatency(), func() {
		if s.role != leaderRole {
			return
		}
		for _, v := range core.RankSuccessors(s.st, voters(s.conf)) {
			m := w.machine(v)
			if (to != "" && v != to) || v == s.p.m.name || m.proc == nil || m.proc.paused || m.frozen || !w.canConnect(s.p.m, m) || !m.proc.raft.isAsUpToDateAs(s) {
				continue
			}
			w.tracef("raft: %s hands over to %s", s.p.m.name, v)
			if m.proc.raft.campaign(true) {
				return
			}
		}
	})
}

// append adds an entry to the leader's log, begins to replicate it, and returns its index. If answer is not
// nil, it receives the outcome.
func (s *raftServer) append(e entry, answer func(ok, known bool)) uint64 {
	last, _ := s.lastEntry()
	if !s.p.writeRaftStoreOrExit() {
		return last
	}
	e.term, e.index = s.storage.term, last+1
	s.storage.log = append(s.storage.log, e)
	s.p.m.beginWrite()
	if answer != nil {
		s.pending[e.index] = pendingProposal{s.storage.term, answer}
	}
	if e.servers != nil {
		s.loadConfiguration()
	}
	term := s.storage.term
	s.p.after(s.p.m.w.randomDuration(300*time.Microsecond, 2*time.Millisecond), func() {
		s.p.whenDiskReady(func() {
			if s.role != leaderRole || s.storage.term != term {
				return
			}
			s.match[s.p.m.name] = max(s.match[s.p.m.name], e.index)
			s.advanceCommit()
		})
	})
	s.replicate()
	return e.index
}

// proposeWithFaults is like propose, but may drop the command if World.dropProposals is set. The core proposes
// entries that depend on each other at the same moment. In reality, any one of them can be lost alone because
// Raft's queue is full, and the leadership can be lost between any two of them.
func (s *raftServer) proposeWithFaults(cmd state.Command, answer func(ok, known bool)) {
	w := s.p.m.w
	switch cmd.(type) {
	case state.Released, state.FenceEnd, state.FenceConfirm, state.Grant:
		dropped := s.droppedLeadershipAt == w.now && s.droppedLeadershipAt != 0
		if s.role != leaderRole || !w.dropProposals || !(dropped || w.chance(4)) {
			break
		}
		w.stats.Severed++
		if !dropped && w.chance(30) {
			s.droppedLeadershipAt = w.now
			s.p.after(0, func() {
				if s.role == leaderRole {
					s.stepDown(s.storage.term, "")
				}
			})
		}
		w.after(0, func() { s.p.runOrQueue(func() { answer(false, true) }) })
		return
	}
	s.propose(cmd, answer)
}

// propose tries to commit a command. Unless the process ends first, it calls answer exactly once: ok reports
// whether the command was committed, and known is false if the outcome is uncertain.
func (s *raftServer) propose(cmd state.Command, answer func(ok, known bool)) {
	w := s.p.m.w
	later := func(ok, known bool) { w.after(0, func() { s.p.runOrQueue(func() { answer(ok, known) }) }) }
	if s.role != leaderRole {
		later(false, true)
		return
	}
	b, err := state.Encode(state.Entry{At: s.p.m.wallClock().Milliseconds(), Cmd: cmd})
	if err != nil {
		w.violationf("%s proposes an entry that cannot be encoded: %v", s.p.m.name, err)
		later(false, true)
		return
	}
	s.append(entry{cmd: b}, answer)
}

func (s *raftServer) barrier(term uint64) {
	done := func(ok, known bool) {
		s.migrateThen(term, func(isMigrated bool) {
			s.reportResponsiveness()
			s.p.step(core.BarrierDone{Term: term, OK: ok && isMigrated})
		})
	}
	if s.role != leaderRole || s.storage.term != term {
		s.deferCoreEvent(core.BarrierDone{Term: term})
		return
	}
	s.append(entry{}, done)
}

// isConfigChangeBlocked reports whether the Raft configuration cannot be changed now. A change requires a
// leader that has committed an entry of its own term and has no other change pending.
func (s *raftServer) isConfigChangeBlocked() bool {
	t, ok := s.termAt(s.commit)
	return s.role != leaderRole || !ok || t != s.storage.term ||
		slices.ContainsFunc(s.storage.log, func(e entry) bool { return e.servers != nil && e.index > s.commit })
}

// changeMembership adds, changes or removes one server in the Raft configuration. It only reports completion if
// isConfigChangeBlocked is true.
func (s *raftServer) changeMembership(a core.Membership) {
	w := s.p.m.w
	done := func(bool, bool) { s.p.step(core.MembershipDone{Name: a.Name}) }
	if s.isConfigChangeBlocked() {
		w.after(100*time.Millisecond, func() { s.p.runOrQueue(func() { done(false, true) }) })
		return
	}
	conf := slices.DeleteFunc(slices.Clone(s.conf), func(x core.Server) bool { return x.Name == a.Name })
	if !a.Remove {
		conf = append(conf, core.Server{Name: a.Name, Voter: a.Voter})
		slices.SortFunc(conf, func(x, y core.Server) int { return slices.Compare([]byte(x.Name), []byte(y.Name)) })
	}
	w.tracef("raft: %s changes %s: voter %t, remove %t", s.p.m.name, a.Name, a.Voter, a.Remove)
	s.append(entry{servers: conf, vote: s.vote}, done)
}

// startQuorumRound begins a quorum round, which fails if it has not completed after two seconds.
func (s *raftServer) startQuorumRound(a core.Verify) {
	if s.role != leaderRole {
		s.deferCoreEvent(core.Verified{Nonce: a.Nonce})
		return
	}
	s.roundN++
	s.lastRoundAt[s.storage.term] = s.p.m.clock()
	r := &quorumRound{
		nonce:     a.Nonce,
		commit:    s.lastCommittedCommandIndex(),
		startedAt: s.p.m.w.now,
		term:      s.storage.term,
		n:         s.roundN,
		acks:      map[ids.Node]bool{s.p.m.name: true},
	}
	s.rounds = append(s.rounds, r)
	s.replicate()
	s.completeQuorumRounds()
	s.p.after(2*time.Second, func() {
		if i := slices.Index(s.rounds, r); i >= 0 {
			s.rounds = slices.Delete(s.rounds, i, i+1)
			s.p.step(core.Verified{Nonce: r.nonce})
		}
	})
}

// completeQuorumRounds reports success for every round that a quorum has acknowledged.
func (s *raftServer) completeQuorumRounds() {
	vs := voters(s.conf)
	for _, r := range slices.Clone(s.rounds) {
		n := 0
		for _, v := range vs {
			if r.acks[v] {
				n++
			}
		}
		if s.isQuorum(n) {
			s.p.m.w.checkRound(s, r)
			s.rounds = slices.DeleteFunc(s.rounds, func(x *quorumRound) bool { return x == r })
			w := s.p.m.w
			w.confirmedRounds[s.p.m.name] = append(w.confirmedRounds[s.p.m.name], confirmedRound{r.startedAt, w.now})
			s.deferCoreEvent(core.Verified{Nonce: r.nonce, OK: true, Commit: r.commit})
		}
	}
}

// lastCommittedCommandIndex returns the index of the newest command that this server knows to be committed.
func (s *raftServer) lastCommittedCommandIndex() uint64 {
	for i := s.commit; i > s.storage.snapIndex; i-- {
		if s.storage.log[i-s.storage.snapIndex-1].cmd != nil {
			return i
		}
	}
	return s.st.Index
}

// wallClockOffsets lists the errors that a wall clock may have until NTP corrects it.
var wallClockOffsets = []time.Duration{0, 0, 0, time.Hour, -time.Hour, 24 * time.Hour, -24 * time.Hour, 10 * 365 * 24 * time.Hour,
	-20 * 365 * 24 * time.Hour}

// wallClockJumpInterval is how long a wall clock keeps one offset.
const wallClockJumpInterval = 7 * time.Second

// wallClock returns the machine's time of day. No decision may depend on it. The offset is therefore derived
// without the world's random number generator, so that TestWallClocksHaveNoEffect can require the same trace
// from a seed with and without jumps.
func (m *machine) wallClock() time.Duration {
	if !m.w.wallClocksJump {
		return m.w.now + m.w.wallOffsets[m.name]
	}
	x := uint64(m.w.now/wallClockJumpInterval+1)*0x9e3779b97f4a7c15 + uint64(m.index)*0xbf58476d1ce4e5b9
	return m.w.now + wallClockOffsets[x>>32%uint64(len(wallClockOffsets))]
}
