package plan_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/integration/scenario"
)

// parseFacts parses the leader's facts from text, one fact per line. By default the leader is n3, and every
// announced node sends heartbeats from its latest boot and renewed its lease 100 ms ago. A silent node has not
// renewed its lease since its last heartbeat, unless tick is given. The main forms are:
//
//	self N [settled=D] [uptime=D] [alone=D] [leaderless=D] [boot=B]
//	node N [never] [heard] [silent=D | age=D] [boot=B] [agreed] [others] [alone] [refused] [tick=D]
//	       [nonvoter] [leaving] [lag=D still=D] [mute=D] [answers] [well=D] [short | full] [cleans=G]
//	       [cleanup=RESOURCE [why=T]]     a resource of group web that blocks the node's announcement
//	fence N [proof=D] [end=D] [intent=D] [tick=D] [heard=B] [expired=N,N] [overdue=N,N]
//	       [began=D,D]                    the ages of this leader's attempts, in order
//	device EXECUTOR NODE DEVICE [failed] [detail=T] [age=D] [wait=D] [noanswer]
//	revoke G age=D
//	lapse G age=D
//	doing G RESOURCE for=D [op=start|stop|monitor] [failed] [unasked] [incomplete] [why=T] [e=EPOCH]
//	unserved G for=D [failed] [older] [unowned=D]
//	reach N [has=P,P] [misses=P,P] [up=NIC,NIC] [down=NIC,NIC] [off=NIC] [heard=NIC]
//	       [unheard=NIC unconfirmed=NIC passing=D] [err=T] [since=D] [pending] [absent=NIC,NIC nics=NIC,NIC]
//	ahead N M for=D                       N has reached more ping nodes than M
//	cannot G N RESOURCE [unreachable]     a start blocker
//	probe G N OUTCOME [for=D] [run=R] [recovering] [discounted] [never-served]
//	                                      the result of N's client check, by default for the current run
//	inspected G [passed=N,N] [revision=R] [gen=G]
//	vote PLACE [claim=N] [emptied] [fails=N,N] [overruled=N]
//	deaf N M [tcp]                        N rejects all messages from M
//	diverged N
//	wishes age=D                          the age of all pending expiries and of the drain lock
//	unconfirmed age=D                     the age of the entry from which the pending confirmation is measured
//	failures age=D                        the age of all failures
func parseFacts(s state.State, text string) (plan.Facts, error) {
	f := plan.Facts{Self: "n3", Settled: time.Minute, Uptime: time.Hour}
	for _, n := range s.Nodes {
		f.Nodes = append(f.Nodes, plan.NodeFact{Name: n.Name, Ever: n.Up.Gen != 0 && !n.Left, Silent: n.Up.Gen == 0 || n.Left, Age: 100 * time.Millisecond, Boot: n.Up.Boot, TickAge: 100 * time.Millisecond, Voter: true})
	}
	for i := range s.Fences {
		f.Fences = append(f.Fences, plan.FenceFact{ID: s.Fences[i].ID, SinceProof: -1, SinceEnd: -1})
	}
	for _, line := range strings.Split(strings.TrimSpace(text), "\n") {
		l := scenario.ParseLine(line)
		switch l.Word(0) {
		case "":
		case "self":
			f.Self, f.Settled, f.Uptime = ids.Node(l.Word(1)), l.Duration("settled", f.Settled), l.Duration("uptime", f.Uptime)
			f.Leaderless = l.Duration("leaderless", 0)
			f.SinceAlone, f.Boot = l.Duration("alone", 0), ids.Boot(l.Args["boot"])
		case "node":
			parseNodeFact(&f, l)
		case "fence":
			parseFenceFact(s, &f, l)
		case "device":
			f.Devices = append(f.Devices, plan.DeviceFact{Executor: ids.Node(l.Word(1)), Node: ids.Node(l.Word(2)),
				Device: l.Word(3), OK: !l.HasWord("failed"), Detail: l.Args["detail"], Age: l.Duration("age", 0), Wait: l.Duration("wait", 0),
				NoAnswer: l.HasWord("noanswer")})
		case "wishes":
			for _, t := range s.PendingExpiries() {
				f.Endings = append(f.Endings, plan.ExpiryAge{Entry: t.Entry, Age: l.Duration("age", 0)})
			}
			if d := s.Drain; d.IsCompleted() {
				f.Endings = append(f.Endings, plan.ExpiryAge{Entry: d.Entry, Age: l.Duration("age", 0)})
			}
		case "unconfirmed":
			f.Endings = append(f.Endings, plan.ExpiryAge{Entry: s.Confirmation.Entry, Age: l.Duration("age", 0)})
		case "failures":
			for _, g := range s.Groups {
				for _, fl := range g.Failures {
					f.Failures = append(f.Failures, plan.FailureFact{Entry: fl.Index, Age: l.Duration("age", 0)})
				}
			}
		case "revoke", "order":
			// The leader has at most one such fact per group.
			f.Orders = slices.DeleteFunc(f.Orders, func(r plan.OrderFact) bool { return string(r.Group) == l.Word(1) })
			f.Orders = append(f.Orders, plan.OrderFact{Group: ids.Group(l.Word(1)), Age: l.Duration("age", 0), Idle: l.Duration("idle", 0), Applied: l.Uint("applied", s.Index)})
		case "doing":
			d := plan.GroupActivity{Group: ids.Group(l.Word(1)), Resource: ids.Resource(l.Word(2)), Op: l.Args["op"],
				Failed: l.HasWord("failed"), Unasked: l.HasWord("unasked"), Incomplete: l.HasWord("incomplete"), Why: l.Args["why"], For: l.Duration("for", 0)}
			if g := s.Group(d.Group); g != nil {
				d.Epoch = g.Epoch
			}
			d.Epoch = ids.Epoch(l.Uint("e", uint64(d.Epoch)))
			d.FailedProbes = int(l.Uint("probes", 0))
			f.Doings = append(f.Doings, d)
		case "unserved":
			f.Unserved = append(f.Unserved,
				plan.Outage{Group: ids.Group(l.Word(1)), Age: l.Duration("for", 0), Failed: l.HasWord("failed"), Older: l.HasWord("older"), Unowned: l.Duration("unowned", 0)})
		case "lapse":
			f.Lapses = slices.DeleteFunc(f.Lapses, func(x plan.LapseFact) bool { return string(x.Group) == l.Word(1) })
			f.Lapses = append(f.Lapses, plan.LapseFact{Group: ids.Group(l.Word(1)), Age: l.Duration("age", 0)})
		case "reach":
			f.Reach = append(f.Reach, plan.ReachFact{Node: ids.Node(l.Word(1)), Reached: splitList(l.Args["has"]), Missing: splitList(l.Args["misses"]), Up: splitList(l.Args["up"]),
				Down: splitList(l.Args["down"]), Heard: splitList(l.Args["heard"]), Unheard: splitList(l.Args["unheard"]),
				Unconfirmed: splitList(l.Args["unconfirmed"]), Passing: l.Duration("passing", time.Minute), Err: l.Args["err"], Since: l.Duration("since", time.Minute), Pending: l.HasWord("pending"),
				Off: splitList(l.Args["off"]), Absent: splitList(l.Args["absent"]), NICs: splitList(l.Args["nics"])})
		case "probe":
			g, outcome := ids.Group(l.Word(1)), plan.ProbeOutcome(l.Word(3))
			r := plan.ProbeResult{Group: g, Run: l.Uint("run", plan.ProbeRun(&s, g)), Outcome: outcome, Discounted: l.HasWord("discounted"),
				LatestFailed: outcome == plan.ProbeUnreachable && !l.HasWord("recovering"), FailedSinceStart: l.HasWord("never-served"), Why: l.Args["why"]}
			f.ClientChecks = append(f.ClientChecks, plan.ClientCheckFact{ProbeResult: r, Node: ids.Node(l.Word(2)), For: l.Duration("for", time.Minute)})
		case "vote":
			by := ids.Node(l.Args["claim"])
			f.Vote = &vote.Status{Vote: vote.Vote{Epoch: 1, Place: vote.Place(l.Word(1))}, Read: true, Holder: by,
				Note: vote.StoredState{Offered: !l.HasWord("emptied"), Claim: vote.Claim{By: by, Entry: s.Index}}}
			for _, n := range splitList(l.Args["fails"]) {
				f.Vote.Obstacles = append(f.Vote.Obstacles, vote.Obstacle{Node: ids.Node(n), Place: f.Vote.Place, Why: "no answer"})
			}
			f.Vote.Overruled = ids.Node(l.Args["overruled"])
		case "diverged":
			f.Diverged = append(f.Diverged, plan.Divergence{Node: ids.Node(l.Word(1)), Index: s.Index})
		case "cannot":
			f.Cannot = append(f.Cannot, plan.StartBlocker{Group: ids.Group(l.Word(1)), Node: ids.Node(l.Word(2)), Resource: ids.Resource(l.Word(3)), Why: "it is not there",
				Unreachable: l.Word(4) == "unreachable"})
		case "inspected":
			f.Inspection = &plan.Inspection{Revision: l.Uint("revision", s.Revision)}
			for _, n := range splitList(l.Args["passed"]) {
				node := s.Node(ids.Node(n)).Up
				node.Gen = l.Uint("gen", node.Gen)
				f.Inspection.Passed = append(f.Inspection.Passed, plan.PassedCheck{Group: ids.Group(l.Word(1)), Node: node})
			}
		case "deaf":
			f.Deaf = append(f.Deaf, plan.BlockedPeerFact{Node: ids.Node(l.Word(1)), To: ids.Node(l.Word(2)), TCP: l.HasWord("tcp")})
		case "ahead":
			f.Ahead = append(f.Ahead, plan.PingLeadFact{Node: ids.Node(l.Word(1)), Than: ids.Node(l.Word(2)), For: l.Duration("for", 0)})
		default:
			return f, fmt.Errorf("%s: not a fact", line)
		}
		if l.Bad != nil {
			return f, fmt.Errorf("%s: %w", line, l.Bad)
		}
	}
	return f, nil
}

func parseNodeFact(f *plan.Facts, l scenario.Line) {
	i := slices.IndexFunc(f.Nodes, func(n plan.NodeFact) bool { return string(n.Name) == l.Word(1) })
	if i < 0 {
		f.Nodes = append(f.Nodes, plan.NodeFact{Name: ids.Node(l.Word(1)), TickAge: -1})
		i = len(f.Nodes) - 1
	}
	n := &f.Nodes[i]
	n.Age = l.Duration("age", n.Age)
	if d := l.Duration("silent", -1); d >= 0 {
		n.Silent, n.Age, n.TickAge = true, d, d
	}
	if l.HasWord("heard") {
		n.Ever, n.Silent = true, false
	}
	if l.HasWord("never") {
		n.Ever, n.Silent, n.Boot, n.TickAge = false, true, "", -1
	}
	if b, ok := l.Args["boot"]; ok {
		n.Ever, n.Boot = true, ids.Boot(b)
		n.Silent = l.Args["silent"] != ""
	}
	n.Agreed, n.Others, n.Refused, n.Voter = l.HasWord("agreed"), l.HasWord("others"), l.HasWord("refused"), !l.HasWord("nonvoter")
	n.Leaving, n.Alone = l.HasWord("leaving"), l.HasWord("alone")
	if r, ok := l.Args["cleanup"]; ok {
		n.Cleanup = &plan.BlockedCleanup{Group: "web", Resource: ids.Resource(r), Why: l.Args["why"]}
	}
	n.DiskFull = l.HasWord("full")
	n.DiskShort = n.DiskFull || l.HasWord("short")
	n.TickAge, n.Answers = l.Duration("tick", n.TickAge), l.HasWord("answers")
	n.Lag, n.Still, n.Mute = l.Duration("lag", 0), l.Duration("still", 0), l.Duration("mute", 0)
	if g := l.Args["cleans"]; g != "" {
		n.Cleans = []ids.Group{ids.Group(g)}
	}
	n.Well = l.Duration("well", n.Well)
}

func parseFenceFact(s state.State, f *plan.Facts, l scenario.Line) {
	for i := range s.Fences {
		if string(s.Fences[i].Target.Node) != l.Word(1) {
			continue
		}
		x := &f.Fences[i]
		x.SinceProof, x.SinceEnd, x.SinceIntent = l.Duration("proof", -1), l.Duration("end", -1), l.Duration("intent", 0)
		x.SinceTick = l.Duration("tick", 0)
		for n, age := range splitList(l.Args["began"]) {
			if d, err := time.ParseDuration(age); err == nil {
				x.Began = append(x.Began, plan.AttemptFact{N: n + 1, Age: d})
			}
		}
		x.Heard, x.Expired, x.Overdue = ids.Boot(l.Args["heard"]), parseInts(l.Args["expired"]), parseInts(l.Args["overdue"])
	}
}

func splitList(s string) []string {
	if s == "" {
		return nil
	}
	return strings.Split(s, ",")
}

func parseInts(s string) []int {
	var out []int
	for _, w := range strings.Split(s, ",") {
		if n, err := strconv.Atoi(w); err == nil {
			out = append(out, n)
		}
	}
	return out
}
