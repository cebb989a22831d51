package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/heartbeat"
)

// shared holds the state that all components read, and the list of actions to which they append. Core writes
// its fields as events arrive. Other components may change it only through its methods.
type shared struct {
	opt    Options
	now    time.Duration
	raw    time.Duration // reading of CLOCK_MONOTONIC_RAW that corresponds to now
	hasRaw bool          // the caller supplies raw; otherwise raw equals now

	st             state.State
	commitLatency  time.Duration // how long this node's recent proposals have taken
	recentCommands []uint64      // log indexes of the last commands in st, oldest first
	timing         state.Timing
	inc            ids.Incarnation // this process's incarnation; Gen is zero until its NodeUp has been applied
	stage          stage           // current stage of the node's lifecycle
	disk           DiskSpace       // free space for this node's Raft log
	startBlockers  StartBlockers
	repaired       []uint64         // log indexes of the failed starts whose cause is gone
	inspection     *plan.Inspection // nil unless Options.Inspects is set
	leader         ids.Node         // the current leader, or "" if none is known
	term           uint64
	servers        []Server
	vote           vote.Vote // witness vote of a two-node cluster, or zero

	actions         []Action
	nextWake        time.Duration // when the next Step is due; see reachedOrWakeAt
	lastID          uint64        // newest ID of a proposal, nonce or token
	resetting       bool          // a SelfReset has been emitted
	needsReplan     bool          // an input of the planner has changed
	inHeartbeatStep bool          // this step handles a heartbeat, which has also woken other machines
}

// emit appends an action to the output of the current step.
func (s *shared) emit(a Action) { s.actions = append(s.actions, a) }

// nextID returns a nonzero ID that is unique within this process.
func (s *shared) nextID() uint64 {
	s.lastID++
	return s.lastID
}

// setStage moves the node to another stage of its lifecycle and requests an immediate further step.
func (s *shared) setStage(st stage) {
	s.stage = st
	s.wakeNow()
}

// clearAnnouncement marks this process as not announced, because the NodeUp of another process of this node has
// replaced its own.
func (s *shared) clearAnnouncement() { s.inc.Gen = 0 }

// requestReplan asks the leader component to make a new plan.
func (s *shared) requestReplan() { s.needsReplan = true }

// clearReplanFlag records that the leader is making a plan that includes all changes so far.
func (s *shared) clearReplanFlag() { s.needsReplan = false }

// isLeader reports whether this node is the Raft leader, whether or not it is ready to make decisions.
func (s *shared) isLeader() bool { return s.leader == s.opt.Self }

// clock returns the readings of both clocks, which are used for waits that serve as proof.
func (s *shared) clock() lease.ClockReading { return lease.ClockReading{Boot: s.now, Raw: s.raw} }

// resetMachine emits a SelfReset. In later steps, the core does nothing except deny power commands.
func (s *shared) resetMachine(why reason.Reason) {
	s.resetting = true
	s.emit(SelfReset{why})
}

func (s *shared) isVoter(n ids.Node) bool {
	return slices.ContainsFunc(s.servers, func(srv Server) bool { return srv.Name == n && srv.Voter })
}

func (s *shared) voters() []ids.Node { return votersOf(s.servers) }

// votersOf returns the names of the servers that are voters.
func votersOf(servers []Server) (out []ids.Node) {
	for _, srv := range servers {
		if srv.Voter {
			out = append(out, srv.Name)
		}
	}
	return out
}

func (s *shared) votingPair() []ids.Node { return VotingPair(s.possibleVoters()) }

func (s *shared) possibleVoters() []Server { return PossibleVoters(&s.st, s.servers) }

// PossibleVoters returns the servers that vote or may get a vote. The result may share its elements with servers.
func PossibleVoters(s *state.State, servers []Server) []Server {
	neverVotes := func(x Server) bool { return !x.Voter && s.IsReplicaOnly(x.Name) }
	if !slices.ContainsFunc(servers, neverVotes) {
		return servers
	}
	return slices.DeleteFunc(slices.Clone(servers), neverVotes)
}

// VotingPair returns the names of the two nodes that have a witness vote or may get one. These are the servers
// if there are exactly two, or else the voters if there are exactly two. Otherwise it returns nil.
func VotingPair(servers []Server) []ids.Node {
	if len(servers) == 2 {
		return []ids.Node{servers[0].Name, servers[1].Name}
	}
	if list := votersOf(servers); len(list) == 2 {
		return list
	}
	return nil
}

// partner returns the other node of the voting pair, or "" if this node is not part of one.
func (s *shared) partner() ids.Node {
	pair := s.votingPair()
	if i := slices.Index(pair, s.opt.Self); i >= 0 {
		return pair[1-i]
	}
	return ""
}

func (s *shared) isServer(n ids.Node) bool {
	return slices.ContainsFunc(s.servers, func(srv Server) bool { return srv.Name == n })
}

// journal emits a Journal action. If text is empty, the reason's text is used.
func (s *shared) journal(kind string, index uint64, r reason.Reason, subject, text string) {
	s.journalWithLine(kind, index, r, subject, text, "")
}

// selfReason returns a reason whose "node" argument is this node.
func (s *shared) selfReason(code reason.Code, kv ...string) reason.Reason {
	return reason.New(code, append([]string{"node", string(s.opt.Self)}, kv...)...)
}

// journalSelf emits a Journal action about this node.
func (s *shared) journalSelf(index uint64, r reason.Reason) {
	s.journal("node", index, r, string(s.opt.Self), "")
}

// journalWithLine is like journal, but also sets Journal.Line, the alternative wording for the daemon's log.
func (s *shared) journalWithLine(kind string, index uint64, r reason.Reason, subject, text, line string) {
	if text == "" {
		text = r.Text()
	}
	s.emit(Journal{Kind: kind, Index: index, Reason: r, Subject: subject, Text: text, Line: line})
}

// emitLinkChanged emits a LinkChanged action with its journal entry. If text is empty, the reason's text is
// used.
func (s *shared) emitLinkChanged(p heartbeat.Path, linkState heartbeat.LinkState, r reason.Reason, text, line string) {
	if text == "" {
		text = r.Text()
	}
	entry := Journal{Kind: "link", Reason: r, Subject: string(p.Peer), Text: text, Line: line}
	s.emit(LinkChanged{Path: p, State: linkState, Told: entry})
}

// wantsWatchdog reports whether the cluster configuration requires a watchdog on this node.
func (s *shared) wantsWatchdog() bool {
	n := s.st.Config.Node(s.opt.Self)
	return n != nil && n.Watchdog != nil
}

// declaredWatchdog returns the watchdog that this boot has declared in the log, or nil.
func (s *shared) declaredWatchdog() *state.Watchdog {
	if n := s.st.Node(s.opt.Self); n != nil && n.Up.Boot == s.opt.Boot {
		return n.Watchdog
	}
	return nil
}

// formatMillis formats d, rounded to milliseconds.
func formatMillis(d time.Duration) string { return d.Round(time.Millisecond).String() }

// ageOrStartTimer returns the time since m[k]. If m has no entry for k, it stores now and returns 0.
func ageOrStartTimer[K comparable](m map[K]time.Duration, k K, now time.Duration) time.Duration {
	if _, ok := m[k]; !ok {
		m[k] = now
	}
	return now - m[k]
}
