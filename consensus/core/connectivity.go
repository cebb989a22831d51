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
	// connectivityInterval is how often a node repeats what it sees of its clients' network, and connectivityMaxAge how old its newest
	// word may be: older than that, it is not known. Each word wakes two nodes. Before format 7 a leader may take none
	// that is older than 2 s, and is told every connectivityShortInterval, as anybody is once after a change.
	connectivityInterval      = 5 * time.Second
	connectivityMaxAge        = 4 * connectivityInterval
	connectivityShortInterval = 1500 * time.Millisecond
	// connectivityBurst more words follow a change, connectivityBurstGap apart: what has changed may be the network that the first one
	// was sent over.
	connectivityBurst    = 4
	connectivityBurstGap = 50 * time.Millisecond
	// connectivityGrace is how long beyond its own timings a node that has just come may take to say something.
	connectivityGrace = 2 * time.Second
	// maxConnectivityNames bounds the names that one node may say.
	maxConnectivityNames = 64
	maxConnectivityText  = 512
)

// Connectivity is what this node sees of its clients' network: ping nodes that it reaches and misses, and NICs of service
// addresses with and without carrier, all sorted. What is in neither list is not known. Walled are NICs on which TCP
// passes and heartbeats do not: a firewall, and no dead port. Err is why ping nodes cannot be asked at all.
type Connectivity struct {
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

func (r Connectivity) equal(o Connectivity) bool {
	return slices.Equal(r.Reached, o.Reached) && slices.Equal(r.Missing, o.Missing) && slices.Equal(r.Up, o.Up) &&
		slices.Equal(r.Down, o.Down) && slices.Equal(r.Walled, o.Walled) && slices.Equal(r.Absent, o.Absent) &&
		slices.Equal(r.NICs, o.NICs) && slices.Equal(r.Off, o.Off) && r.Err == o.Err
}

func (r Connectivity) isEmpty() bool { return r.equal(Connectivity{}) }

// isWithinLimits reports whether another node's word keeps the bounds.
func (r Connectivity) isWithinLimits() bool {
	ok := len(r.Err) <= maxConnectivityText
	for _, list := range [][]string{r.Reached, r.Missing, r.Up, r.Down, r.Off, r.Walled, r.Absent, r.NICs} {
		ok = ok && len(list) <= maxConnectivityNames &&
			!slices.ContainsFunc(list, func(s string) bool { return s == "" || len(s) > maxConnectivityText })
	}
	return ok
}

// ConnectivityMessage is Reach on its way to the leader. N rises with each of one boot: a word that was overtaken by a newer
// one is dropped.
type ConnectivityMessage struct {
	Boot  ids.Boot     `json:"boot"`
	N     uint64       `json:"n"`
	Reach Connectivity `json:"reach"`
}

// connectivityReport is the newest that a node said of its clients' network, and since when it says just that.
type connectivityReport struct {
	boot                  ids.Boot
	seq                   uint64
	status                Connectivity
	receivedAt, changedAt time.Duration
	// regainedAt is when it last reached a ping node that it had missed, if it has.
	regainedAt  time.Duration
	hasRegained bool
}

// healthyPeriod is since when an incarnation of a node is heard, with room on its disk.
type healthyPeriod struct {
	gen   uint64
	since time.Duration
}

// connectivityTracker is what this node sees of its clients' network, and what others have told it.
type connectivityTracker struct {
	*shared
	peers      *peers
	own        Connectivity
	latest     map[ids.Node]connectivityReport
	ahead      map[aheadKey]time.Duration // since when the one reaches more ping nodes than the other
	nics       map[ids.Node]nicHealth
	healthy    map[ids.Node]healthyPeriod
	sentTo     ids.Node // the leader that was told
	nextSendAt time.Duration
	burstLeft  int
}

func newConnectivityTracker(s *shared, p *peers) *connectivityTracker {
	return &connectivityTracker{
		shared:  s,
		peers:   p,
		latest:  map[ids.Node]connectivityReport{},
		ahead:   map[aheadKey]time.Duration{},
		healthy: map[ids.Node]healthyPeriod{},
	}
}

// resetTerm forgets what belongs to the term of a leader.
func (v *connectivityTracker) resetTerm() {
	clear(v.ahead)
	clear(v.healthy)
}

func (v *connectivityTracker) local() Connectivity { return v.own }

type aheadKey struct{ node, than ids.Node }

// setLocal takes in what this node sees.
func (v *connectivityTracker) setLocal(r Connectivity) {
	was := v.own
	if was.equal(r) {
		return
	}
	v.journalChanges(was, r)
	v.own = r
	v.handleReport(v.opt.Self, ConnectivityMessage{Boot: v.opt.Boot, N: uint64(max(v.now, 0)), Reach: r})
	v.nextSendAt, v.burstLeft = v.now, connectivityBurst+1
}

// handleReport takes in what a node says that it sees. Only the leader uses it; every node listens, so that another knows
// it at once when it comes to lead.
func (v *connectivityTracker) handleReport(from ids.Node, r ConnectivityMessage) {
	if !r.Reach.isWithinLimits() {
		return
	}
	w, ok := v.latest[from]
	if ok && w.boot == r.Boot && r.N < w.seq {
		return
	}
	if !ok || w.boot != r.Boot || !w.status.equal(r.Reach) || v.now-w.receivedAt > connectivityMaxAge {
		w.changedAt = v.now
		v.requestReplan()
	}
	if slices.ContainsFunc(r.Reach.Reached, func(p string) bool { return slices.Contains(w.status.Missing, p) }) {
		w.regainedAt, w.hasRegained = v.now, true
	}
	w.boot = r.Boot
	w.seq = r.N
	w.status = r.Reach
	w.receivedAt = v.now
	v.latest[from] = w
}

// step tells the leader what this node sees: at once when it has changed, a few times, and then now and again.
func (v *connectivityTracker) step() {
	v.updateNICHealth()
	if v.leader == "" || v.leader == v.opt.Self || v.own.isEmpty() {
		return
	}
	if v.sentTo != v.leader {
		v.sentTo, v.nextSendAt, v.burstLeft = v.leader, v.now, connectivityBurst+1
	}
	if !v.hasReached(v.nextSendAt) {
		return
	}
	v.nextSendAt = v.now + v.nextSendDelay()
	v.emit(Send{v.leader, Message{Reach: &ConnectivityMessage{Boot: v.opt.Boot, N: uint64(max(v.now, 0)), Reach: v.own}}})
}

// nextSendDelay is the time between this word and the next.
func (v *connectivityTracker) nextSendDelay() time.Duration {
	if v.burstLeft > 0 {
		if v.burstLeft--; v.burstLeft > 0 {
			return connectivityBurstGap
		}
	} else if v.st.FormatEnabled(7) {
		return connectivityInterval
	}
	return connectivityShortInterval
}

// facts is what the planner is told of it, by a leader that knows the log for so long; up is for how long it knows an
// incarnation. A word of another boot than the node's newest one says nothing.
func (v *connectivityTracker) facts(leaderAge time.Duration, generationAge func(gen uint64) time.Duration) []plan.ReachFact {
	conf := v.st.Config.Connectivity
	var out []plan.ReachFact
	for i := range v.st.Nodes {
		n := &v.st.Nodes[i]
		w, ok := v.latest[n.Name]
		if n.Name == v.opt.Self {
			w.receivedAt = v.now
		}
		if ok && w.boot == n.Up.Boot && !v.hasExceeded(w.receivedAt, connectivityMaxAge) {
			f := plan.ReachFact{
				Node:    n.Name,
				Reached: w.status.Reached,
				Missing: w.status.Missing,
				Up:      w.status.Up,
				Down:    w.status.Down,
				Off:     w.status.Off,
				Err:     w.status.Err,
				Since:   v.now - w.changedAt,
				Absent:  w.status.Absent,
				NICs:    w.status.NICs,
			}
			relevant := func(nic string) bool { return slices.Contains(f.Up, nic) && !slices.Contains(w.status.Walled, nic) }
			pass := v.nics[n.Name]
			f.Heard, f.Unheard, f.Passing = filter(pass.working, relevant), filter(pass.failing, relevant), v.now-pass.since
			f.Since = min(f.Since, f.Passing)
			out = append(out, f)
			continue
		}
		if conf == nil || n.Role != state.Member || n.Up.Gen == 0 {
			continue
		}
		if wait := conf.Timeout + conf.Damping + connectivityGrace; leaderAge < wait || generationAge(n.Up.Gen) < wait {
			out = append(out, plan.ReachFact{Node: n.Name, Pending: true})
		}
	}
	return out
}

// filter is what of a list is so.
func filter(list []string, keep func(string) bool) []string {
	return slices.DeleteFunc(slices.Clone(list), func(x string) bool { return !keep(x) })
}

// fillHealthyTime says for how long nothing has happened to each node that would drive a group away.
func (v *connectivityTracker) fillHealthyTime(nodes []plan.NodeFact, list []plan.ReachFact) {
	for i := range nodes {
		n := &nodes[i]
		period := healthyPeriod{gen: v.st.Node(n.Name).Up.Gen, since: v.now}
		if prev, ok := v.healthy[n.Name]; ok && prev.gen == period.gen && (n.Name == v.opt.Self || !n.Silent) && !n.DiskShort {
			period = prev
		}
		v.healthy[n.Name], n.Well = period, v.now-period.since
		for j := range list {
			if list[j].Node == n.Name {
				n.Well = min(n.Well, list[j].Since)
			}
		}
	}
}

// pingLeads says which nodes reach more than which others, and since when.
func (v *connectivityTracker) pingLeads(list []plan.ReachFact) []plan.PingLeadFact {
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
				f, w := plan.PingLeadFact{Node: a.Node, Than: b.Node, For: ageOrStart(v.ahead, k, v.now)}, v.latest[a.Node]
				f.Regained = w.hasRegained && v.now-w.regainedAt < f.For+plan.PingRecoverySkew
				out = append(out, f)
				now[k] = v.ahead[k]
			}
		}
	}
	v.ahead = now
	return out
}

// discountDelay takes the time in which this process did not run out of what counts against others.
func (v *connectivityTracker) discountDelay(shift func(time.Duration) time.Duration) {
	for k, at := range v.ahead {
		v.ahead[k] = shift(at)
	}
	for k, x := range v.nics {
		x.since = shift(x.since)
		v.nics[k] = x
	}
	for k, x := range v.healthy {
		x.since = shift(x.since)
		v.healthy[k] = x
	}
	for k, w := range v.latest {
		w.receivedAt, w.changedAt, w.regainedAt = shift(w.receivedAt), shift(w.changedAt), shift(w.regainedAt)
		v.latest[k] = w
	}
}

// journalChanges tells of every ping node and every carrier that came or went here.
func (v *connectivityTracker) journalChanges(prev, cur Connectivity) {
	self := string(v.opt.Self)
	count, total := fmt.Sprint(len(cur.Reached)), fmt.Sprint(len(cur.Reached)+len(cur.Missing))
	for _, p := range cur.Missing {
		if !slices.Contains(prev.Missing, p) {
			r := v.selfReason(reason.PingLost, "count", count, "total", total, "missing", p)
			v.journalWithLine("link", 0, r, self, "", "Status update for node "+p+": status dead")
		}
	}
	for _, p := range cur.Reached {
		if slices.Contains(prev.Missing, p) {
			r := v.selfReason(reason.PingBack, "target", p)
			v.journalWithLine("link", 0, r, self, "", "Status update for node "+p+": status ping")
		}
	}
	for _, nic := range cur.Down {
		if !slices.Contains(prev.Down, nic) {
			r := plan.NICDownReason(v.opt.Self, nic, cur.Off)
			if slices.Contains(cur.Absent, nic) {
				r = plan.MissingNICReason(v.opt.Self, nic, cur.NICs)
			}
			v.emitLinkChanged(heartbeat.Path{Peer: v.opt.Self, Interface: nic}, heartbeat.LinkDead, r, "", "")
		}
	}
	for _, nic := range cur.Up {
		if slices.Contains(prev.Down, nic) {
			v.emitLinkChanged(heartbeat.Path{Peer: v.opt.Self, Interface: nic}, heartbeat.LinkUp, reason.Reason{},
				nic+" of "+self+" has a carrier again", "")
		}
	}
	if cur.Err != "" && cur.Err != prev.Err {
		v.journal("link", 0, v.selfReason(reason.PingRefused, "why", cur.Err), self, "")
	}
}
