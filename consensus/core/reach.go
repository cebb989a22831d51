package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

const (
	// reachEvery is how often a node repeats what it sees of its clients' network, and reachStale how old its newest
	// word may be: older than that, it is not known. Each word wakes two nodes. Before format 7 a leader may take none
	// that is older than 2 s, and is told every reachSoon, as anybody is once after a change.
	reachEvery = 5 * time.Second
	reachStale = 4 * reachEvery
	reachSoon  = 1500 * time.Millisecond
	// reachBurst more words follow a change, reachAgain apart: what has changed may be the network that the first one
	// was sent over.
	reachBurst = 4
	reachAgain = 50 * time.Millisecond
	// reachGrace is how long beyond its own timings a node that has just come may take to say something.
	reachGrace = 2 * time.Second
	// maxReach bounds the names that one node may say.
	maxReach     = 64
	maxReachText = 512
)

// Reach is what this node sees of its clients' network: ping nodes that it reaches and misses, and NICs of service
// addresses with and without carrier, all sorted. What is in neither list is not known. Walled are NICs on which TCP
// passes and heartbeats do not: a firewall, and no dead port. Err is why ping nodes cannot be asked at all.
type Reach struct {
	Reached []string `json:"reached,omitempty"`
	Missing []string `json:"missing,omitempty"`
	Up      []string `json:"up,omitempty"`
	Down    []string `json:"down,omitempty"`
	Walled  []string `json:"walled,omitempty"`
	Err     string   `json:"err,omitempty"`
	// Off are those of Down that are set down.
	Off []string `json:"off,omitempty"`
	// Absent are NICs of service addresses that this node does not have, and NICs those that it has instead.
	Absent []string `json:"absent,omitempty"`
	NICs   []string `json:"nics,omitempty"`
}

func (r Reach) equal(o Reach) bool {
	return slices.Equal(r.Reached, o.Reached) && slices.Equal(r.Missing, o.Missing) && slices.Equal(r.Up, o.Up) &&
		slices.Equal(r.Down, o.Down) && slices.Equal(r.Walled, o.Walled) && slices.Equal(r.Absent, o.Absent) &&
		slices.Equal(r.NICs, o.NICs) && slices.Equal(r.Off, o.Off) && r.Err == o.Err
}

func (r Reach) empty() bool { return r.equal(Reach{}) }

// sane reports whether another node's word keeps the bounds.
func (r Reach) sane() bool {
	ok := len(r.Err) <= maxReachText
	for _, list := range [][]string{r.Reached, r.Missing, r.Up, r.Down, r.Off, r.Walled, r.Absent, r.NICs} {
		ok = ok && len(list) <= maxReach &&
			!slices.ContainsFunc(list, func(s string) bool { return s == "" || len(s) > maxReachText })
	}
	return ok
}

// ReachReport is Reach on its way to the leader. N rises with each of one boot: a word that was overtaken by a newer
// one is dropped.
type ReachReport struct {
	Boot  ids.Boot `json:"boot"`
	N     uint64   `json:"n"`
	Reach Reach    `json:"reach"`
}

// word is the newest that a node said of its clients' network, and since when it says just that.
type word struct {
	boot        ids.Boot
	n           uint64
	reach       Reach
	at, changed time.Duration
	// regained is when it last reached a ping node that it had missed, if it has.
	regained    time.Duration
	hasRegained bool
}

// run is since when an incarnation of a node is heard, with room on its disk.
type run struct {
	gen   uint64
	since time.Duration
}

// reach is what this node sees of its clients' network, and what others have told it.
type reach struct {
	*shared
	peers   *peers
	own     Reach
	words   map[ids.Node]word
	ahead   map[aheadKey]time.Duration // since when the one reaches more ping nodes than the other
	passing map[ids.Node]passing
	runs    map[ids.Node]run
	to      ids.Node // the leader that was told
	due     time.Duration
	burst   int
}

func newReach(s *shared, p *peers) *reach {
	return &reach{
		shared: s,
		peers:  p,
		words:  map[ids.Node]word{},
		ahead:  map[aheadKey]time.Duration{},
		runs:   map[ids.Node]run{},
	}
}

// begin forgets what belongs to the term of a leader.
func (v *reach) begin() {
	clear(v.ahead)
	clear(v.runs)
}

func (v *reach) view() Reach { return v.own }

type aheadKey struct{ node, than ids.Node }

// see takes in what this node sees.
func (v *reach) see(r Reach) {
	was := v.own
	if was.equal(r) {
		return
	}
	v.tellOf(was, r)
	v.own = r
	v.hear(v.opt.Self, ReachReport{Boot: v.opt.Boot, N: uint64(max(v.now, 0)), Reach: r})
	v.due, v.burst = v.now, reachBurst+1
}

// hear takes in what a node says that it sees. Only the leader uses it; every node listens, so that another knows
// it at once when it comes to lead.
func (v *reach) hear(from ids.Node, r ReachReport) {
	if !r.Reach.sane() {
		return
	}
	w, ok := v.words[from]
	if ok && w.boot == r.Boot && r.N < w.n {
		return
	}
	if !ok || w.boot != r.Boot || !w.reach.equal(r.Reach) || v.now-w.at > reachStale {
		w.changed = v.now
		v.changed()
	}
	if slices.ContainsFunc(r.Reach.Reached, func(p string) bool { return slices.Contains(w.reach.Missing, p) }) {
		w.regained, w.hasRegained = v.now, true
	}
	w.boot = r.Boot
	w.n = r.N
	w.reach = r.Reach
	w.at = v.now
	v.words[from] = w
}

// step tells the leader what this node sees: at once when it has changed, a few times, and then now and again.
func (v *reach) step() {
	v.listen()
	if v.leader == "" || v.leader == v.opt.Self || v.own.empty() {
		return
	}
	if v.to != v.leader {
		v.to, v.due, v.burst = v.leader, v.now, reachBurst+1
	}
	if !v.reached(v.due) {
		return
	}
	v.due = v.now + v.pause()
	v.do(Send{v.leader, Message{Reach: &ReachReport{Boot: v.opt.Boot, N: uint64(max(v.now, 0)), Reach: v.own}}})
}

// pause is the time between this word and the next.
func (v *reach) pause() time.Duration {
	if v.burst > 0 {
		if v.burst--; v.burst > 0 {
			return reachAgain
		}
	} else if v.st.FormatEnabled(7) {
		return reachEvery
	}
	return reachSoon
}

// facts is what the planner is told of it, by a leader that knows the log for so long; up is for how long it knows an
// incarnation. A word of another boot than the node's newest one says nothing.
func (v *reach) facts(leads time.Duration, up func(gen uint64) time.Duration) []plan.ReachFact {
	conf := v.st.Config.Connectivity
	var out []plan.ReachFact
	for i := range v.st.Nodes {
		n := &v.st.Nodes[i]
		w, ok := v.words[n.Name]
		if n.Name == v.opt.Self {
			w.at = v.now
		}
		if ok && w.boot == n.Up.Boot && !v.exceeded(w.at, reachStale) {
			f := plan.ReachFact{
				Node:    n.Name,
				Reached: w.reach.Reached,
				Missing: w.reach.Missing,
				Up:      w.reach.Up,
				Down:    w.reach.Down,
				Off:     w.reach.Off,
				Err:     w.reach.Err,
				Since:   v.now - w.changed,
				Absent:  w.reach.Absent,
				NICs:    w.reach.NICs,
			}
			on := func(nic string) bool { return slices.Contains(f.Up, nic) && !slices.Contains(w.reach.Walled, nic) }
			pass := v.passing[n.Name]
			f.Heard, f.Unheard, f.Passing = only(pass.heard, on), only(pass.unheard, on), v.now-pass.since
			f.Since = min(f.Since, f.Passing)
			out = append(out, f)
			continue
		}
		if conf == nil || n.Role != state.Member || n.Up.Gen == 0 {
			continue
		}
		if wait := conf.Timeout + conf.Damping + reachGrace; leads < wait || up(n.Up.Gen) < wait {
			out = append(out, plan.ReachFact{Node: n.Name, Pending: true})
		}
	}
	return out
}

// only is what of a list is so.
func only(list []string, is func(string) bool) []string {
	return slices.DeleteFunc(slices.Clone(list), func(x string) bool { return !is(x) })
}

// well says for how long nothing has happened to each node that would drive a group away.
func (v *reach) well(nodes []plan.NodeFact, list []plan.ReachFact) {
	for i := range nodes {
		n := &nodes[i]
		is := run{gen: v.st.Node(n.Name).Up.Gen, since: v.now}
		if was, ok := v.runs[n.Name]; ok && was.gen == is.gen && (n.Name == v.opt.Self || !n.Silent) && !n.DiskShort {
			is = was
		}
		v.runs[n.Name], n.Well = is, v.now-is.since
		for j := range list {
			if list[j].Node == n.Name {
				n.Well = min(n.Well, list[j].Since)
			}
		}
	}
}

// compare says which nodes reach more than which others, and since when.
func (v *reach) compare(list []plan.ReachFact) []plan.PingLeadFact {
	conf := v.st.Config.Connectivity
	if conf == nil {
		clear(v.ahead)
		return nil
	}
	var out []plan.PingLeadFact
	now := make(map[aheadKey]time.Duration, len(v.ahead))
	for _, a := range list {
		for _, b := range list {
			if k := (aheadKey{a.Node, b.Node}); plan.ReachesMorePingNodes(conf, a, b) {
				f, w := plan.PingLeadFact{Node: a.Node, Than: b.Node, For: since(v.ahead, k, v.now)}, v.words[a.Node]
				f.Regained = w.hasRegained && v.now-w.regained < f.For+plan.PingRecoverySkew
				out = append(out, f)
				now[k] = v.ahead[k]
			}
		}
	}
	v.ahead = now
	return out
}

// late takes the time in which this process did not run out of what counts against others.
func (v *reach) late(move func(time.Duration) time.Duration) {
	for k, at := range v.ahead {
		v.ahead[k] = move(at)
	}
	for k, x := range v.passing {
		x.since = move(x.since)
		v.passing[k] = x
	}
	for k, x := range v.runs {
		x.since = move(x.since)
		v.runs[k] = x
	}
	for k, w := range v.words {
		w.at, w.changed, w.regained = move(w.at), move(w.changed), move(w.regained)
		v.words[k] = w
	}
}

// tellOf tells of every ping node and every carrier that came or went here.
func (v *reach) tellOf(was, is Reach) {
	self := string(v.opt.Self)
	count, total := fmt.Sprint(len(is.Reached)), fmt.Sprint(len(is.Reached)+len(is.Missing))
	for _, p := range is.Missing {
		if !slices.Contains(was.Missing, p) {
			r := v.about(reason.PingLost, "count", count, "total", total, "missing", p)
			v.tell("link", 0, r, self, "", "Status update for node "+p+": status dead")
		}
	}
	for _, p := range is.Reached {
		if slices.Contains(was.Missing, p) {
			r := v.about(reason.PingBack, "target", p)
			v.tell("link", 0, r, self, "", "Status update for node "+p+": status ping")
		}
	}
	for _, nic := range is.Down {
		if !slices.Contains(was.Down, nic) {
			r := plan.NICDownReason(v.opt.Self, nic, is.Off)
			if slices.Contains(is.Absent, nic) {
				r = plan.MissingNICReason(v.opt.Self, nic, is.NICs)
			}
			v.linkChanged(heartbeat.Path{Peer: v.opt.Self, Interface: nic}, heartbeat.LinkDead, r, "", "")
		}
	}
	for _, nic := range is.Up {
		if slices.Contains(was.Down, nic) {
			v.linkChanged(heartbeat.Path{Peer: v.opt.Self, Interface: nic}, heartbeat.LinkUp, reason.Reason{},
				nic+" of "+self+" has a carrier again", "")
		}
	}
	if is.Err != "" && is.Err != was.Err {
		v.journal("link", 0, v.about(reason.PingRefused, "why", is.Err), self, "")
	}
}
