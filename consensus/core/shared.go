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

// shared is what every machine reads, and the list of actions that all of them add to. Core writes it as events come
// in; a machine changes it by its methods only.
type shared struct {
	opt    Options
	now    time.Duration
	raw    time.Duration // CLOCK_MONOTONIC_RAW at now
	hasRaw bool          // the caller gives raw; else it is now

	st            state.State
	timing        state.Timing
	inc           ids.Incarnation // own incarnation; Gen is zero before the own NodeUp was applied
	stage         stage           // how far the node has come
	disk          DiskSpace       // of this node's log
	startBlockers StartBlockers
	inspection    *plan.Inspection // nil unless Options.Inspects is set
	leader        ids.Node         // who leads, "" while nobody is known to
	term          uint64
	servers       []Server
	vote          vote.Vote // the third one of two nodes; zero for none

	actions         []Action
	nextWake        time.Duration // when something is to be done next; see reached
	lastID          uint64        // ids of proposals, nonces and tokens
	resetting       bool          // this machine was given up
	needsReplan     bool          // something has happened that a decision may rest on
	inHeartbeatStep bool          // this step is for a heartbeat, which has woken other machines, too
}

func (s *shared) emit(a Action) { s.actions = append(s.actions, a) }

func (s *shared) nextID() uint64 {
	s.lastID++
	return s.lastID
}

// setStage takes the node a stage on in its life.
func (s *shared) setStage(st stage) {
	s.stage = st
	s.wakeNow()
}

// clearAnnouncement says that another process of this node took the place of this one in the log.
func (s *shared) clearAnnouncement() { s.inc.Gen = 0 }

// requestReplan lets a leader decide anew.
func (s *shared) requestReplan() { s.needsReplan = true }

// clearReplanFlag notes that the leader decides on all that has changed.
func (s *shared) clearReplanFlag() { s.needsReplan = false }

// isLeader reports whether this node is the leader, ready or not.
func (s *shared) isLeader() bool { return s.leader == s.opt.Self }

// clock is the reading of both clocks by which evidence waits.
func (s *shared) clock() lease.Clock { return lease.Clock{Boot: s.now, Raw: s.raw} }

// resetMachine gives this machine up: nothing but the answer no is done after it.
func (s *shared) resetMachine(why reason.Reason) {
	s.resetting = true
	s.emit(SelfReset{why})
}

func (s *shared) isVoter(n ids.Node) bool {
	return slices.ContainsFunc(s.servers, func(srv Server) bool { return srv.Name == n && srv.Voter })
}

func (s *shared) voters() []ids.Node { return votersOf(s.servers) }

// votersOf are the nodes that vote, by name.
func votersOf(servers []Server) (out []ids.Node) {
	for _, srv := range servers {
		if srv.Voter {
			out = append(out, srv.Name)
		}
	}
	return out
}

func (s *shared) votingPair() []ids.Node { return VotingPair(s.servers) }

// VotingPair are the two nodes that have a third vote or may get one, by name; nil for any other number.
func VotingPair(servers []Server) []ids.Node {
	if len(servers) == 2 {
		return []ids.Node{servers[0].Name, servers[1].Name}
	}
	if list := votersOf(servers); len(list) == 2 {
		return list
	}
	return nil
}

// partner is the other node of the pair; "" for none.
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

func (s *shared) journal(kind string, index uint64, r reason.Reason, subject, text string) {
	s.journalWithLine(kind, index, r, subject, text, "")
}

// selfReason is a reason about this node.
func (s *shared) selfReason(code reason.Code, kv ...string) reason.Reason {
	return reason.New(code, append([]string{"node", string(s.opt.Self)}, kv...)...)
}

func (s *shared) journalSelf(index uint64, r reason.Reason) {
	s.journal("node", index, r, string(s.opt.Self), "")
}

// journalWithLine is journal with another wording for the log.
func (s *shared) journalWithLine(kind string, index uint64, r reason.Reason, subject, text, line string) {
	if text == "" {
		text = r.Text()
	}
	s.emit(Journal{Kind: kind, Index: index, Reason: r, Subject: subject, Text: text, Line: line})
}

// emitLinkChanged says that a link changed, with the words for people; "" are those of the reason.
func (s *shared) emitLinkChanged(p heartbeat.Path, linkState heartbeat.LinkState, r reason.Reason, text, line string) {
	if text == "" {
		text = r.Text()
	}
	entry := Journal{Kind: "link", Reason: r, Subject: string(p.Peer), Text: text, Line: line}
	s.emit(LinkChanged{Path: p, State: linkState, Told: entry})
}

// wantsWatchdog reports whether the configuration wants a watchdog here.
func (s *shared) wantsWatchdog() bool {
	n := s.st.Config.Node(s.opt.Self)
	return n != nil && n.Watchdog != nil
}

// declaredWatchdog is what the log says of this boot's watchdog, nil for nothing.
func (s *shared) declaredWatchdog() *state.Watchdog {
	if n := s.st.Node(s.opt.Self); n != nil && n.Up.Boot == s.opt.Boot {
		return n.Watchdog
	}
	return nil
}

func formatMillis(d time.Duration) string { return d.Round(time.Millisecond).String() }

// ageOrStart is how long ago something was first asked for, which is now where it is news.
func ageOrStart[K comparable](m map[K]time.Duration, k K, now time.Duration) time.Duration {
	if _, ok := m[k]; !ok {
		m[k] = now
	}
	return now - m[k]
}
