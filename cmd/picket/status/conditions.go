package status

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// timedCondition is a condition with the time when it was first seen.
type timedCondition struct {
	plan.Condition
	since time.Time
}

func (c timedCondition) render() control.Condition {
	return control.Condition{
		Code:     string(c.Reason.Code),
		Text:     c.Reason.Text(),
		Action:   c.Reason.Action(),
		Subject:  c.Subject,
		Severity: severityName(c.Reason.Code),
		Since:    c.since.UTC(),
	}
}

// currentConditions lists what an operator should know, the most damaging first.
func (r *Status) currentConditions(v core.View, q control.Quorum, now time.Time) []timedCondition {
	list := r.Leaderless.PutCauseFirst(dropRedundantConditions(listConditions(v, q, r.reportedConditions(v.State, v.Leading), r.Conditions.All())))
	out := make([]timedCondition, len(list))
	for i, at := range r.Reports.firstSeen.update(now, list) {
		out[i] = timedCondition{list[i], at}
	}
	return out
}

// listConditions collects the conditions of the plan, those that nodes report of themselves, and those that this
// node sees. own are this node's reports.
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
	list = slices.Concat(list, v.Plan.Conditions, movingGroupConditions(v.Plan), watchdogConditions(v.State), reported)
	isRebooting := func(n ids.Node) bool { // it is rebooting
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
			continue // a more exact condition is reported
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
			list = append(list, plan.Condition{
				Subject: string(l.Peer) + ":" + l.Interface,
				Reason:  reason.New(reason.LinkDead, "node", string(l.Peer), "interface", l.Interface),
			})
		}
	}
	slices.SortStableFunc(list, func(a, b plan.Condition) int {
		return int(reason.Explain(b.Reason.Code).Severity) - int(reason.Explain(a.Reason.Code).Severity)
	})
	return list
}

// partitionedPeerConditions names pairs of nodes that do not hear each other although this node hears both. Neither of them can
// tell.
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

// nonReceivingNICs lists the NICs of this node that hear none of at least two peers, while another NIC hears somebody.
// Then the fault is the NIC, and not that all peers are gone.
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

// isPeerSilent reports whether a peer is heard on no link. Then its node is reported, and not its links.
func isPeerSilent(v core.View, p ids.Node) bool {
	return slices.ContainsFunc(v.Peers, func(x heartbeat.PeerView) bool { return x.Peer == p && x.Silent })
}

func severityName(c reason.Code) string {
	switch reason.Explain(c).Severity {
	case reason.Critical:
		return "critical"
	case reason.Warning:
		return "warning"
	}
	return "info"
}

// removedNodeConditions lists the conditions of a node that was removed from the cluster, with that one first; nil
// for any other node. Its silent peers and its old log would send the administrator to look for faults in cables
// and voters.
func removedNodeConditions(own []plan.Condition) []plan.Condition {
	i := slices.IndexFunc(own, func(c plan.Condition) bool {
		return c.Reason.Code == reason.NodeRemoved || c.Reason.Code == reason.NodeReplaced
	})
	if i < 0 {
		return nil
	}
	return slices.Concat(own[i:i+1], own[:i], own[i+1:])
}

// dropRedundantConditions removes conditions that another one covers: what others see of a node that reports its own disk or
// link, and an address conflict that both nodes report.
func dropRedundantConditions(list []plan.Condition) []plan.Condition {
	return slices.DeleteFunc(slices.Clone(list), func(c plan.Condition) bool {
		return slices.ContainsFunc(list, func(x plan.Condition) bool {
			switch c.Reason.Code {
			case reason.LogStands:
				return x.Reason.Code == reason.DiskHangs && x.Subject == c.Subject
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

// mergeLocalConditions adds this node's newest conditions to the leader's status, which may be some seconds old.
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

// reportedConditions lists what nodes report of themselves. The leader knows the reports of all; any other node has its
// own.
func (r *Status) reportedConditions(s state.State, leading bool) []plan.Condition {
	out := r.Conditions.All()
	if !leading {
		return out
	}
	isReachable := func(n ids.Node) bool { return !slices.Contains(r.Silent(), n) }
	return slices.Concat(out, r.Keys(s), r.Reports.FailedStarts.Conditions(isReachable), r.Reports.Conditions())
}

// conditionPollInterval is how often the conditions are checked, whether anybody asks or not. So "since" is when one began,
// and not when somebody first asked.
const conditionPollInterval = time.Second

// Run checks the conditions until ctx ends.
func (r *Status) Run(ctx context.Context) error {
	return cluster.Every(ctx, conditionPollInterval, func() {
		v, err := r.localView(ctx)
		if err != nil {
			return // it is stopping, or too busy to answer
		}
		if !v.Leading {
			v.Plan = plan.Plan{}
		}
		r.currentConditions(v, r.Quorum(v), time.Now())
	})
}
