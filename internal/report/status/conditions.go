package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/headline"
	"github.com/picket-ha/picket/internal/report/history"
)

// timedCondition is a condition together with the time when it was first seen.
type timedCondition struct {
	plan.Condition
	since time.Time
}

// age returns how long the condition has lasted, or 0 if that is unknown.
func (c timedCondition) age() time.Duration {
	if c.since.IsZero() {
		return 0
	}
	return max(0, time.Since(c.since))
}

func (c timedCondition) render() control.Condition {
	p := c.Reason.Problem(c.Subject)
	if p.Code.Has(reason.Transient) {
		headline.LimitWait(&p, c.age())
	}
	return control.Condition{
		Problem:  &p,
		Code:     string(c.Reason.Code),
		Text:     c.Reason.Text(),
		Action:   c.Reason.Advice(),
		Subject:  c.Subject,
		Severity: severityName(c.Reason.Code),
		Since:    c.since.UTC(),
	}
}

// currentConditions returns the conditions that an operator should know about, most severe first. It also
// updates the record of when each was first seen.
func (r *Status) currentConditions(v core.View, q control.Quorum, now time.Time) []timedCondition {
	list := r.Leaderless.PutCauseFirst(dropRedundantConditions(listConditions(v, q, r.reportedConditions(v.State, v.Leading), r.Conditions.All())))
	out := make([]timedCondition, len(list))
	for i, at := range r.Reports.firstSeen.update(now, list) {
		out[i] = timedCondition{list[i], at}
	}
	return out
}

// listConditions collects the planner's conditions, the conditions that nodes report about themselves
// (reported), and those that this node observes, sorted by descending severity. own holds the conditions that
// this node reports about itself.
func listConditions(v core.View, q control.Quorum, reported, own []plan.Condition) []plan.Condition {
	if list := removedNodeConditions(own); list != nil {
		return list
	}
	list := witnessVoteConditions(v)
	if !q.OK || v.Leader == "" {
		r := reason.New(reason.NoQuorum, "reachable", strconv.Itoa(q.Reachable), "voters", strconv.Itoa(q.Voters))
		if q.OK {
			r = reason.New(reason.NoLeader)
		}
		list = append(list, plan.Condition{Reason: r})
	} else if !v.Leading && !v.CaughtUp {
		list = append(list, plan.Condition{
			Subject: string(v.Inc.Node),
			Reason:  reason.New(reason.CatchingUp, "node", string(v.Inc.Node), "index", strconv.FormatUint(v.State.Index, 10)),
		})
	}
	list = slices.Concat(list, v.Plan.Conditions, movingGroupConditions(v.Plan), watchdogConditions(v.State), clientMTUConditions(&v.State, reported), reported)
	isRebooting := func(n ids.Node) bool {
		return slices.ContainsFunc(v.Plan.Conditions,
			func(x plan.Condition) bool { return x.Subject == string(n) && x.Reason.Code == reason.NodeAway })
	}
	for _, s := range v.Servers {
		if q.OK && q.Reachable < q.Voters && 2*(q.Reachable-1) <= q.Voters && s.Voter && s.Name != v.Inc.Node && !isRebooting(s.Name) &&
			slices.ContainsFunc(v.Peers, func(p heartbeat.PeerView) bool { return p.Peer == s.Name && p.Silent }) {
			list = append(list,
				plan.Condition{Subject: string(s.Name), Reason: reason.New(reason.VoterDown, "node", string(s.Name))})
		}
	}
	if q.Voters > 0 && q.Voters < 3 {
		list = append(list, plan.Condition{Reason: reason.New(reason.TooFewVoters, "voters", strconv.Itoa(q.Voters))})
	}
	isReported := func(subject string) bool {
		return slices.ContainsFunc(reported, func(c plan.Condition) bool { return c.Subject == subject })
	}
	list = append(list, partitionedPeerConditions(v)...)
	for _, nic := range nonReceivingNICs(v) {
		if isReported(string(v.Inc.Node)+":"+nic) ||
			slices.ContainsFunc(v.Links,
				func(l heartbeat.LinkView) bool { return l.Interface == nic && isReported(string(l.Peer)+":"+nic) }) {
			continue // A more specific condition has been reported.
		}
		list = append(list, plan.Condition{
			Subject: string(v.Inc.Node) + ":" + nic,
			Reason:  reason.New(reason.NICDeaf, "node", string(v.Inc.Node), "interface", nic),
		})
	}
	for _, l := range v.Links {
		if l.State == heartbeat.LinkDead && !isPeerSilent(v, l.Peer) && !slices.Contains(nonReceivingNICs(v), l.Interface) &&
			!isReported(string(l.Peer)+":"+l.Interface) &&
			!isReported(string(v.Inc.Node)+":"+l.Interface) {
			list = append(list, deadLinkCondition(v.Inc.Node, l, l.RoutedTo))
		}
	}
	list = append(list, deadPathsBetweenPeers(v, isReported)...)
	slices.SortStableFunc(list, func(a, b plan.Condition) int {
		return int(b.Reason.Code.Severity()) - int(a.Reason.Code.Severity())
	})
	return list
}

// clientMTUConditions returns a condition for each running group that has a virtual IP on an interface that loses large packets
// to all other nodes. A client check rarely notices that, because its responses are small.
func clientMTUConditions(s *state.State, reported []plan.Condition) (out []plan.Condition) {
	for _, c := range reported {
		if c.Reason.Code != reason.LinkMTU || c.Reason.Get("peers") != "all" {
			continue
		}
		node, nic := c.Reason.Get("self"), c.Reason.Get("interface")
		usesNIC := func(r state.ResourceConfig) bool { return r.IP != nil && r.IP.Interface == nic }
		for i := range s.Groups {
			g := &s.Groups[i]
			isListed := func(x plan.Condition) bool { return x.Subject == string(g.Name) }
			conf := s.Config.Group(g.Name)
			if string(g.Owner.Node) == node && s.IsRunning(g) && conf != nil && slices.ContainsFunc(conf.Resources, usesNIC) && !slices.ContainsFunc(out, isListed) {
				out = append(out, plan.Condition{Subject: string(g.Name), Reason: reason.New(reason.ClientLinkMTU, "group", string(g.Name), "node", node, "interface", nic)})
			}
		}
	}
	return out
}

// deadLinkCondition reports that node's link l is dead. If farNIC, the peer's interface, is given, the advice names both ends.
func deadLinkCondition(node ids.Node, l heartbeat.LinkView, farNIC string) plan.Condition {
	why := reason.New(reason.LinkDead, "node", string(l.Peer), "interface", l.Interface)
	if farNIC != "" {
		devices := "switches"
		if l.RoutedTo != "" {
			devices = "routers"
		}
		why = why.With("do", fmt.Sprintf("check %s of %s, %s of %s, and the %s and firewalls between them", l.Interface, node, farNIC, l.Peer, devices))
	}
	return plan.Condition{Subject: string(l.Peer) + ":" + l.Interface, Reason: why}
}

// deadPathsBetweenPeers returns a condition for each path between two other nodes that both of them report as dead, as
// when the connection between two sites fails. It leaves out the paths that another condition explains: those of a node to
// which one of this node's links is not up either, and those for whose subject isReported returns true.
func deadPathsBetweenPeers(v core.View, isReported func(subject string) bool) (out []plan.Condition) {
	peers := slices.DeleteFunc(slices.Clone(v.Peers), func(p heartbeat.PeerView) bool {
		return p.Silent || slices.ContainsFunc(v.Links, func(l heartbeat.LinkView) bool { return l.Peer == p.Peer && l.State != heartbeat.LinkUp })
	})
	deadLinks := func(from, to heartbeat.PeerView) []heartbeat.LinkView {
		return slices.DeleteFunc(slices.Clone(from.Beat.Links), func(l heartbeat.LinkView) bool {
			return l.Peer != to.Peer || l.State != heartbeat.LinkDead || slices.Contains(from.Beat.Silent, to.Peer) ||
				isReported(string(from.Peer)+":"+l.Interface) || isReported(string(to.Peer)+":"+l.Interface)
		})
	}
	for i, a := range peers {
		for _, b := range peers[i+1:] {
			for _, l := range deadLinks(a, b) {
				back := deadLinks(b, a)
				far := slices.IndexFunc(back, func(x heartbeat.LinkView) bool { return x.Interface == cmp.Or(l.RoutedTo, l.Interface) })
				if far < 0 && l.RoutedTo == "" { // The two interfaces in a subnet can have different names.
					far = slices.IndexFunc(back, func(x heartbeat.LinkView) bool { return x.RoutedTo == "" })
				}
				if far < 0 {
					continue
				}
				// Alerts and metrics identify a condition by its code and subject.
				if c := deadLinkCondition(a.Peer, l, back[far].Interface); !slices.ContainsFunc(out, func(x plan.Condition) bool { return x.Subject == c.Subject }) {
					out = append(out, c)
				}
			}
		}
	}
	return out
}

// partitionedPeerConditions returns a condition for each pair of peers that receive no heartbeats from each
// other, although this node receives heartbeats from both. Neither of the two has enough information to
// diagnose that.
func partitionedPeerConditions(v core.View) []plan.Condition {
	var out []plan.Condition
	for i, a := range v.Peers {
		for _, b := range v.Peers[i+1:] {
			if a.Ever && b.Ever && !a.Silent && !b.Silent &&
				slices.Contains(a.Beat.Silent, b.Peer) && slices.Contains(b.Beat.Silent, a.Peer) {
				out = append(out, plan.Condition{
					Subject: string(a.Peer),
					Reason: reason.New(reason.NodesApart,
						"node", string(a.Peer),
						"peer", string(b.Peer),
						"self", string(v.Inc.Node),
					),
				})
			}
		}
	}
	return out
}

// nonReceivingNICs returns the local interfaces that have links to at least two peers, all of them dead, while
// a link on another interface is up. In that case the interface is at fault rather than the peers.
func nonReceivingNICs(v core.View) []string {
	if !slices.ContainsFunc(v.Links, func(l heartbeat.LinkView) bool { return l.State == heartbeat.LinkUp }) {
		return nil
	}
	all, dead := map[string]int{}, map[string]int{}
	for _, l := range v.Links {
		all[l.Interface]++
		if l.State == heartbeat.LinkDead {
			dead[l.Interface]++
		}
	}
	var out []string
	for nic, n := range all {
		if n > 1 && dead[nic] == n {
			out = append(out, nic)
		}
	}
	slices.Sort(out)
	return out
}

// isPeerSilent reports whether the heartbeats of peer p have stopped on every link. The status then reports the
// node instead of its individual links.
func isPeerSilent(v core.View, p ids.Node) bool {
	return slices.ContainsFunc(v.Peers, func(x heartbeat.PeerView) bool { return x.Peer == p && x.Silent })
}

func severityName(c reason.Code) string {
	switch c.Severity() {
	case reason.Critical:
		return "critical"
	case reason.Warning:
		return "warning"
	}
	return "info"
}

// removedNodeConditions returns the conditions of a node that was removed from the cluster or replaced, with
// that fact first. It returns nil for any other node. Reporting the unreachable peers and the outdated log of
// such a node would send the administrator looking for faults in cables and voters.
func removedNodeConditions(own []plan.Condition) []plan.Condition {
	i := slices.IndexFunc(own, func(c plan.Condition) bool {
		return c.Reason.Code == reason.NodeRemoved || c.Reason.Code == reason.NodeReplaced
	})
	if i < 0 {
		return nil
	}
	return slices.Concat(own[i:i+1], own[:i], own[i+1:])
}

// dropRedundantConditions returns list without the conditions that another condition covers. These are the
// symptoms that other nodes observe when a node reports its own disk or link fault, and the second report of an
// address conflict that both nodes detect.
func dropRedundantConditions(list []plan.Condition) []plan.Condition {
	return slices.DeleteFunc(slices.Clone(list), func(c plan.Condition) bool {
		return slices.ContainsFunc(list, func(x plan.Condition) bool {
			switch c.Reason.Code {
			case reason.LogStands:
				return x.Reason.Code == reason.DiskHangs && x.Subject == c.Subject
			case reason.CopyAils:
				return x.Reason.Code == reason.DatabaseDiskFull && x.Subject == c.Subject && x.Reason.Get("node") == c.Reason.Get("node")
			case reason.LinkDead:
				return x.Subject == c.Subject && slices.Contains([]reason.Code{reason.LinkNoNIC, reason.LinkDown,
					reason.LinkNoCarrier, reason.LinkNoAddress, reason.LinkNoRoute}, x.Reason.Code)
			case reason.SecondCopy:
				what := c.Reason.Get("what")
				return x.Reason.Code == reason.LinkConflict && !strings.Contains(what, ", ") &&
					strings.HasPrefix(what, "address "+x.Reason.Get("address")+"/")
			}
			return false
		})
	})
}

// mergeLocalConditions adds this node's latest conditions to the leader's status s, whose copy of them may be
// several seconds old. own is the status that this node rendered itself.
func mergeLocalConditions(s *control.Status, own control.Status, local []plan.Condition) {
	for _, c := range local {
		same := func(x control.Condition) bool { return x.Code == string(c.Reason.Code) && x.Subject == c.Subject }
		if i := slices.IndexFunc(own.Conditions, same); i >= 0 && !slices.ContainsFunc(s.Conditions, same) {
			s.Conditions = append(s.Conditions, own.Conditions[i])
			if s.Brief != nil {
				s.Brief.Conditions = append(s.Brief.Conditions, own.Conditions[i])
			}
			if own.Conditions[i].Severity != "info" && s.State == control.StateOK {
				s.State = control.StateDegraded
			}
		}
	}
}

// reportedConditions returns the conditions that nodes report about themselves. The leader has the reports of
// all nodes, and any other node has only its own.
func (r *Status) reportedConditions(s state.State, leading bool) []plan.Condition {
	out := r.Conditions.All()
	if !leading {
		return dropOutdatedDenials(&s, out)
	}
	isReachable := func(n ids.Node) bool { return !slices.Contains(r.Silent(), n) }
	return dropOutdatedDenials(&s, slices.Concat(out, r.Keys(s), r.Reports.FailedStarts.Conditions(isReachable), r.Reports.Conditions(),
		r.unsafeSetupConditions(&s)))
}

// conditionPollInterval is how often the conditions are evaluated, even if nobody requests the status. Polling
// makes a condition's "since" the time when it began rather than the time of the first request.
const conditionPollInterval = history.ObservationInterval

// Run evaluates the conditions periodically until ctx is done, to record when each of them began. On the leader, it also
// records the outages for which the Raft log has no entry.
func (r *Status) Run(ctx context.Context) error {
	return cluster.Every(ctx, conditionPollInterval, func() {
		v, err := r.localView(ctx)
		if err != nil {
			return // The core is stopping or too busy to respond.
		}
		if !v.Leading {
			v.Plan = plan.Plan{}
		}
		r.currentConditions(v, r.reportedQuorum(v), time.Now())
		if v.Leading && !r.Shadow {
			r.observeServices(ctx, v)
		}
	})
}
