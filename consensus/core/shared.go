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
	rawSet bool          // the caller gives raw; else it is now

	st         state.State
	timing     state.Timing
	inc        ids.Incarnation // own incarnation; Gen is zero before the own NodeUp was applied
	stage      stage           // how far the node has come
	disk       Disk            // of this node's log
	examined   Examined
	inspection *plan.Inspection // nil unless Options.Inspects is set
	leader     ids.Node         // who leads, "" while nobody is known to
	term       uint64
	servers    []Server
	vote       vote.Vote // the third one of two nodes; zero for none

	out   []Action
	wake  time.Duration // when something is to be done next; see reached
	next  uint64        // ids of proposals, nonces and tokens
	reset bool          // this machine was given up
	news  bool          // something has happened that a decision may rest on
	beat  bool          // this step is for a heartbeat, which has woken other machines, too
}

func (s *shared) do(a Action) { s.out = append(s.out, a) }

func (s *shared) id() uint64 {
	s.next++
	return s.next
}

// become takes the node a stage on in its life.
func (s *shared) become(st stage) {
	s.stage = st
	s.again()
}

// unannounced says that another process of this node took the place of this one in the log.
func (s *shared) unannounced() { s.inc.Gen = 0 }

// changed lets a leader decide anew.
func (s *shared) changed() { s.news = true }

// heeded notes that the leader decides on all that has changed.
func (s *shared) heeded() { s.news = false }

// leads reports whether this node is the leader, ready or not.
func (s *shared) leads() bool { return s.leader == s.opt.Self }

// clock is the reading of both clocks by which evidence waits.
func (s *shared) clock() lease.Clock { return lease.Clock{Boot: s.now, Raw: s.raw} }

// resetNow gives this machine up: nothing but the answer no is done after it.
func (s *shared) resetNow(why reason.Reason) {
	s.reset = true
	s.do(SelfReset{why})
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

func (s *shared) pair() []ids.Node { return Pair(s.servers) }

// Pair are the two nodes that have a third vote or may get one, by name; nil for any other number.
func Pair(servers []Server) []ids.Node {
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
	pair := s.pair()
	if i := slices.Index(pair, s.opt.Self); i >= 0 {
		return pair[1-i]
	}
	return ""
}

func (s *shared) serves(n ids.Node) bool {
	return slices.ContainsFunc(s.servers, func(srv Server) bool { return srv.Name == n })
}

func (s *shared) journal(kind string, index uint64, r reason.Reason, subject, text string) {
	s.tell(kind, index, r, subject, text, "")
}

// about is a reason about this node.
func (s *shared) about(code reason.Code, kv ...string) reason.Reason {
	return reason.New(code, append([]string{"node", string(s.opt.Self)}, kv...)...)
}

func (s *shared) tellOfSelf(index uint64, r reason.Reason) {
	s.journal("node", index, r, string(s.opt.Self), "")
}

// tell is journal with another wording for the log.
func (s *shared) tell(kind string, index uint64, r reason.Reason, subject, text, line string) {
	if text == "" {
		text = r.Text()
	}
	s.do(Journal{Kind: kind, Index: index, Reason: r, Subject: subject, Text: text, Line: line})
}

// linkChanged says that a link changed, with the words for people; "" are those of the reason.
func (s *shared) linkChanged(p heartbeat.Path, is heartbeat.LinkState, r reason.Reason, text, line string) {
	if text == "" {
		text = r.Text()
	}
	told := Journal{Kind: "link", Reason: r, Subject: string(p.Peer), Text: text, Line: line}
	s.do(LinkChanged{Path: p, State: is, Told: told})
}

// wantsWatchdog reports whether the configuration wants a watchdog here.
func (s *shared) wantsWatchdog() bool {
	n := s.st.Config.Node(s.opt.Self)
	return n != nil && n.Watchdog != nil
}

// logged is what the log says of this boot's watchdog, nil for nothing.
func (s *shared) logged() *state.Watchdog {
	if n := s.st.Node(s.opt.Self); n != nil && n.Up.Boot == s.opt.Boot {
		return n.Watchdog
	}
	return nil
}

func ms(d time.Duration) string { return d.Round(time.Millisecond).String() }

// since is how long ago something was first asked for, which is now where it is news.
func since[K comparable](m map[K]time.Duration, k K, now time.Duration) time.Duration {
	if _, ok := m[k]; !ok {
		m[k] = now
	}
	return now - m[k]
}
