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
	// connectivityInterval is how often a node repeats its connectivity report. The interval is long because
	// each report wakes two nodes. A report that is older than connectivityMaxAge is ignored.
	//
	// connectivityShortInterval is used once after each burst.
	connectivityInterval      = 5 * time.Second
	connectivityMaxAge        = 4 * connectivityInterval
	connectivityShortInterval = 1500 * time.Millisecond
	// After a change, the report is repeated connectivityBurst times, connectivityBurstGap apart, because the
	// change may have affected the network over which the first report was sent.
	connectivityBurst    = 4
	connectivityBurstGap = 50 * time.Millisecond
	// connectivityGrace is how long a new node may take to send its first report, in addition to the configured
	// ping timeout and damping.
	connectivityGrace = 2 * time.Second
	// maxConnectivityNames limits the length of each list in a report, and maxConnectivityText the length of
	// each string.
	maxConnectivityNames = 256
	maxConnectivityText  = 512
)

// Connectivity is an event that describes this node's connectivity to the client network.
//
// Reached and Missing list the ping nodes that do and do not respond. Up and Down list the NICs for virtual IPs
// that do and do not have a carrier. All lists are sorted, and the state of anything in neither list is
// unknown.
//
// Walled lists the NICs on which TCP passes but heartbeats do not, which indicates a firewall and not a dead
// port. Err, if set, is why the node cannot send pings at all.
type Connectivity struct {
	Reached []string `json:"reached,omitempty"`
	Missing []string `json:"missing,omitempty"`
	Up      []string `json:"up,omitempty"`
	Down    []string `json:"down,omitempty"`
	Walled  []string `json:"walled,omitempty"`
	Err     string   `json:"err,omitempty"`
	// Off lists the NICs in Down that are administratively down.
	Off []string `json:"off,omitempty"`
	// Absent lists the NICs for virtual IPs that do not exist on this node, and NICs lists the interfaces that
	// it does have.
	Absent []string `json:"absent,omitempty"`
	NICs   []string `json:"nics,omitempty"`
}

func (r Connectivity) equal(o Connectivity) bool {
	return slices.Equal(r.Reached, o.Reached) && slices.Equal(r.Missing, o.Missing) && slices.Equal(r.Up, o.Up) &&
		slices.Equal(r.Down, o.Down) && slices.Equal(r.Walled, o.Walled) && slices.Equal(r.Absent, o.Absent) &&
		slices.Equal(r.NICs, o.NICs) && slices.Equal(r.Off, o.Off) && r.Err == o.Err
}

func (r Connectivity) isEmpty() bool { return r.equal(Connectivity{}) }

// isWithinLimits reports whether a report from another node respects the size limits and contains no empty
// names.
func (r Connectivity) isWithinLimits() bool {
	ok := len(r.Err) <= maxConnectivityText
	for _, list := range [][]string{r.Reached, r.Missing, r.Up, r.Down, r.Off, r.Walled, r.Absent, r.NICs} {
		ok = ok && len(list) <= maxConnectivityNames &&
			!slices.ContainsFunc(list, func(s string) bool { return s == "" || len(s) > maxConnectivityText })
	}
	return ok
}

// ConnectivityMessage carries a node's Connectivity to the leader. N increases with each message of a boot, so
// that a message that was overtaken by a newer one can be dropped.
type ConnectivityMessage struct {
	Boot  ids.Boot     `json:"boot"`
	N     uint64       `json:"n"`
	Reach Connectivity `json:"reach"`
}

// connectivityReport is the newest connectivity that a node has reported, with the times at which it was
// received and at which it last changed.
type connectivityReport struct {
	boot                  ids.Boot
	seq                   uint64
	status                Connectivity
	receivedAt, changedAt time.Duration
	// regainedAt is when the node last reached a ping node that it had been missing. It is valid if hasRegained
	// is true.
	regainedAt  time.Duration
	hasRegained bool
}

// healthyPeriod records since when one generation of a node has been continuously reachable with enough disk
// space.
type healthyPeriod struct {
	gen   uint64
	since time.Duration
}

// connectivityTracker holds this node's connectivity to the client network and the reports of the other nodes.
type connectivityTracker struct {
	*shared
	peers      *peers
	own        Connectivity
	latest     map[ids.Node]connectivityReport
	ahead      map[aheadKey]time.Duration // since when one node has reached more ping nodes than another
	nics       map[ids.Node]nicHealth
	healthy    map[ids.Node]healthyPeriod
	sentTo     ids.Node // the leader to which the report was last sent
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

// resetTerm discards the measurements that belong to one leader's term.
func (v *connectivityTracker) resetTerm() {
	clear(v.ahead)
	clear(v.healthy)
}

func (v *connectivityTracker) localConnectivity() Connectivity { return v.own }

// aheadKey is an ordered pair of nodes, of which the first reaches more ping nodes than the second.
type aheadKey struct{ node, than ids.Node }

// setLocal records this node's own connectivity. If it has changed, setLocal logs the changes and starts a
// burst of reports.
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

// handleReport stores a node's connectivity report. Only the leader uses the reports, but every node stores
// those that it receives, so that it has them if it becomes the leader.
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

// step updates the NIC health and sends this node's connectivity to the leader if a report is due. A burst of
// reports follows every change and every new leader, and periodic reports follow the burst.
func (v *connectivityTracker) step() {
	v.updateNICHealth()
	if v.leader == "" || v.leader == v.opt.Self || v.own.isEmpty() {
		return
	}
	if v.sentTo != v.leader {
		v.sentTo, v.nextSendAt, v.burstLeft = v.leader, v.now, connectivityBurst+1
	}
	if !v.reachedOrWakeAt(v.nextSendAt) {
		return
	}
	v.nextSendAt = v.now + v.takeNextSendDelay()
	v.emit(Send{v.leader, Message{Reach: &ConnectivityMessage{Boot: v.opt.Boot, N: uint64(max(v.now, 0)), Reach: v.own}}})
}

// takeNextSendDelay returns the time until the next report, and counts down the current burst.
func (v *connectivityTracker) takeNextSendDelay() time.Duration {
	if v.burstLeft == 0 {
		return connectivityInterval
	}
	v.burstLeft--
	if v.burstLeft > 0 {
		return connectivityBurstGap
	}
	return connectivityShortInterval
}

// facts returns the connectivity facts for the planner. leaderAge is how long this leader has been ready, and
// generationAge returns how long it has known a generation. Reports from any boot but the node's newest are
// ignored.
func (v *connectivityTracker) facts(leaderAge time.Duration, generationAge func(gen uint64) time.Duration) []plan.ReachFact {
	conf := v.st.Config.Connectivity
	var out []plan.ReachFact
	for i := range v.st.Nodes {
		n := &v.st.Nodes[i]
		w, ok := v.latest[n.Name]
		if n.Name == v.opt.Self {
			w.receivedAt = v.now
		}
		if ok && w.boot == n.Up.Boot && !v.exceededOrWake(w.receivedAt, connectivityMaxAge) {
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
			f.Unconfirmed, f.Since = filter(pass.unconfirmed, relevant), min(f.Since, f.Passing)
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

// filter returns a copy of list that contains the elements for which keep returns true.
func filter(list []string, keep func(string) bool) []string {
	return slices.DeleteFunc(slices.Clone(list), func(x string) bool { return !keep(x) })
}

// fillHealthyTime sets the Well field of each node to how long the node has been free of anything that would
// make a group leave it.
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

// pingLeads returns the pairs of nodes in which one reaches more ping nodes than the other, with how long that
// has been so.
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
				f, w := plan.PingLeadFact{Node: a.Node, Than: b.Node, For: ageOrStartTimer(v.ahead, k, v.now)}, v.latest[a.Node]
				f.Regained = w.hasRegained && v.now-w.regainedAt < f.For+plan.PingRecoverySkew
				out = append(out, f)
				now[k] = v.ahead[k]
			}
		}
	}
	v.ahead = now
	return out
}

// discountProcessPause shifts the timestamps by the time in which this process did not run, so that the time does not
// count against other nodes.
func (v *connectivityTracker) discountProcessPause(shift func(time.Duration) time.Duration) {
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

// journalChanges logs every ping node and every carrier that this node has lost or regained.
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
