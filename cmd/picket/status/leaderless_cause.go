package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
)

// voterProbe is what a node without a leader knows of a voter.
type voterProbe struct {
	name            ids.Node
	isSelf, isVoter bool
	hasHeartbeats   bool // by heartbeats
	neverSeen       bool // not since this daemon started, so its address may have changed
	connRefused     bool // its kernel answers, but nobody listens
	responded       bool // over TCP, just now
	links           []mesh.PathStatus
	report          *logReport // nil if it sent none
	startError      string     // why its daemon does not start, by its own report
}

// leaderlessCause is why there is no leader, what helps, and which voters are at fault.
type leaderlessCause struct {
	why, remedy  string
	faultyVoters []ids.Node
}

// voterFault is something that keeps voters out of a majority. In its texts %s stands for their names.
type voterFault struct {
	why, remedy       string
	nodes             []string
	isSecondary       bool // it follows from other faults, if there are any
	hasHeartbeats     bool // it concerns a voter that is heard
	mayHaveNewAddress bool // a change of address could explain it
}

// twoNodeRollbackFault is the fault of a node that cannot join anew, since the only other one has no majority without it.
var twoNodeRollbackFault = voterFault{
	why:    "%s cannot vote, because its state directory was restored from an older copy",
	remedy: "power %s off and follow the advice of picket status on the other node; then power %s on and join it to the cluster again",
}

// findLeaderlessCause returns why a node has no leader. Voters with the same fault are named together.
func findLeaderlessCause(self ids.Node, port int, voters []voterProbe) leaderlessCause {
	var c leaderlessCause
	var faults []voterFault
	total, healthy := 0, 0
	for _, v := range voters {
		if v.isVoter {
			total++
		}
		f := v.findFault(self, port)
		if len(voters) == 2 && v.report != nil && v.report.SetBack {
			f = twoNodeRollbackFault
		}
		if f.why == "" {
			if v.isVoter {
				healthy++
			}
			continue
		}
		f.hasHeartbeats = v.hasHeartbeats
		c.faultyVoters = append(c.faultyVoters, v.name)
		i := slices.IndexFunc(faults, func(x voterFault) bool { return x.why == f.why && x.remedy == f.remedy })
		if i < 0 {
			i, faults = len(faults), append(faults, f)
		}
		faults[i].nodes = append(faults[i].nodes, string(v.name))
		faults[i].mayHaveNewAddress = faults[i].mayHaveNewAddress || f.mayHaveNewAddress
	}
	if slices.ContainsFunc(faults, func(f voterFault) bool { return !f.isSecondary }) {
		faults = slices.DeleteFunc(faults, func(f voterFault) bool { return f.isSecondary })
	}
	needed := total/2 + 1 - healthy
	leader := reportedLeader(voters)
	enough, electionCause := needed <= 0 && leader == "", stalledElectionCause(voters)
	if enough {
		// What separates a living voter may separate the others, too: a new firewall lets old connections pass.
		faults = slices.DeleteFunc(faults, func(f voterFault) bool { return !f.hasHeartbeats })
		if len(faults) == 0 {
			return electionCause
		}
	}
	var why, remedy []string
	for _, f := range faults {
		names := joinWithAnd(f.nodes)
		why = append(why, strings.ReplaceAll(f.why, "%s", names))
		remedy = append(remedy, strings.ReplaceAll(f.remedy, "%s", names))
	}
	if enough {
		why = append(why, electionCause.why)
	}
	separator := "; and "
	if needed <= 1 || leader != "" {
		separator = "; or "
	}
	c.why, c.remedy = strings.Join(why, "; "), strings.Join(remedy, separator)
	if slices.ContainsFunc(faults, func(f voterFault) bool { return f.mayHaveNewAddress }) {
		c.remedy += renumberAdvice
	}
	if leader == "" {
		return c
	}
	if c.why == "" {
		c.why, c.remedy = "the leader is not reaching this node", waitAndReadLogAdvice(leader)
	}
	c.why = fmt.Sprintf("%s is the leader of the other nodes; %s", leader, c.why)
	return c
}

// localLinkCause is the cause where no link of this node can work, by its own conditions. Then the other nodes are not at fault.
func localLinkCause(self ids.Node, list []plan.Condition, paths []mesh.PathStatus) leaderlessCause {
	var nics, why, remedy []string
	unplugged := true
	for _, c := range list {
		r := c.Reason
		if r.Get("node") == string(self) && slices.Contains([]reason.Code{reason.LinkNoCarrier, reason.LinkNoNIC, reason.LinkDown,
			reason.LinkNoAddress}, r.Code) {
			nics, why, remedy = append(nics, r.Get("interface")), append(why, r.Text()), append(remedy, r.Action())
			unplugged = unplugged && r.Code == reason.LinkNoCarrier
		}
	}
	switch {
	case len(nics) == 0 || slices.ContainsFunc(paths, func(w mesh.PathStatus) bool { return !slices.Contains(nics, w.Link) }):
		return leaderlessCause{}
	case unplugged:
		return leaderlessCause{
			why:    "no network interface of " + string(self) + " has a carrier (" + joinWithAnd(nics) + ")",
			remedy: "check the cables and the switch ports of " + joinWithAnd(nics) + " on " + string(self),
		}
	}
	return leaderlessCause{why: joinWithAnd(why), remedy: strings.Join(remedy, "; ")}
}

// findFault returns what is wrong with a voter, as seen from this node; zero if nothing is.
func (v voterProbe) findFault(self ids.Node, port int) voterFault {
	if f := v.report.findFault(self, port); f.why != "" || v.isSelf || v.responded {
		return f
	}
	blocked, stuck := joinWithAnd(v.linksInState(mesh.TCPBlocked)), joinWithAnd(v.linksInState(mesh.TCPStuck))
	switch {
	case !v.hasHeartbeats && v.startError != "":
		return voterFault{why: "picket fails to start on %s: " + v.startError, remedy: "fix the problem on %s; the start is retried automatically every few seconds"}
	case v.neverSeen && v.connRefused:
		return voterFault{
			why:               "picket is not running on %s, or another machine now has the address of %s",
			remedy:            "start picket on %s: systemctl start picket",
			mayHaveNewAddress: true,
		}
	case !v.hasHeartbeats && v.connRefused:
		return voterFault{why: "picket is not running on %s", remedy: "start picket on %s: systemctl start picket"}
	case !v.hasHeartbeats:
		return voterFault{why: "no heartbeats are arriving from %s on any link", remedy: "bring %s back, or repair the network between the nodes", mayHaveNewAddress: v.neverSeen}
	case v.hasUsableLink(): // then a fault of another link is not why it does not answer
	case blocked != "":
		why, remedy := "", ""
		if stuck != "" {
			why, remedy = ", and large packets are being dropped on "+stuck, "; compare the MTU of "+stuck+" at both ends"
		}
		return voterFault{
			why:    fmt.Sprintf("TCP port %d of %%s is blocked on %s%s, although heartbeats are arriving", port, blocked, why),
			remedy: fmt.Sprintf("check the firewall, and open TCP port %d to and from %%s on %s%s", port, blocked, remedy),
		}
	case stuck != "":
		return voterFault{
			why:    "large packets to %s are being dropped on " + stuck,
			remedy: "compare the MTU of " + stuck + " on this node, on %s and on the switch between them",
		}
	}
	return voterFault{why: "heartbeats are arriving from %s, but TCP requests get no response", remedy: "read the log on %s: " + showLogCommand}
}

// renumberAdvice ends the remedy if a missing node may have another address. It is the same on every node: quorum
// returns as soon as a majority has found each other, and the advice is then no longer shown there.
const renumberAdvice = "; if addresses have changed, correct 'links' in /etc/picket/node.yaml on each node that moved, " +
	"choose one running node and add 'peers: [ADDRESS]' with its current address to that file on every other node, " +
	"and run on each node whose file you changed: picket reload"

// showLogCommand shows the log of a daemon.
const showLogCommand = "journalctl -u picket"

func waitAndReadLogAdvice(node ids.Node) string {
	return fmt.Sprintf("wait a few seconds; if the problem persists, read the log on %s: %s", node, showLogCommand)
}

// findFault returns what a node reports of itself, or of its way to the node that asks.
func (w *logReport) findFault(self ids.Node, port int) voterFault {
	switch {
	case w == nil:
		return voterFault{}
	case w.isStalled():
		age := (time.Duration(w.StallMS) * time.Millisecond).Round(time.Second)
		return voterFault{
			why:    "the disk of %s is stalled: a write has been pending for " + age.String(),
			remedy: "check the disk of %s, and run dmesg there",
		}
	case slices.Contains(w.Shut, self):
		return voterFault{
			why:    fmt.Sprintf("%%s cannot connect to TCP port %d of %s", port, self),
			remedy: fmt.Sprintf("check the possible causes on the way from %%s to %s (routing, packet filters, an outdated address)", self),
		}
	case w.Held:
		return voterFault{
			why:         "%s cannot vote until the other voters confirm that its Raft log is current",
			remedy:      "bring the other voters back",
			isSecondary: true,
		}
	}
	return voterFault{}
}

func (w *logReport) isStalled() bool { return w.StallMS >= StoreStallThreshold.Milliseconds() }

// hasUsableLink reports whether TCP may pass on some link. Links are checked one after the other, so after a fault that
// concerns all of them one may still look good for some seconds.
func (v voterProbe) hasUsableLink() bool {
	return slices.ContainsFunc(v.links, func(w mesh.PathStatus) bool { return w.TCP != mesh.TCPBlocked && w.TCP != mesh.TCPStuck })
}

// linksInState lists the links on which TCP is in that state.
func (v voterProbe) linksInState(tcp mesh.TCP) []string {
	var out []string
	for _, w := range v.links {
		if w.TCP == tcp && !slices.Contains(out, w.Link) {
			out = append(out, w.Link)
		}
	}
	slices.Sort(out)
	return out
}

// reportedLeader is the leader that the other voters report, or "". A node whose disk hangs may name one that is gone.
func reportedLeader(voters []voterProbe) ids.Node {
	for _, v := range voters {
		// Who names this node has not noticed yet that it was away.
		own := func(o voterProbe) bool { return o.isSelf && o.name == v.report.Leader }
		if !v.isSelf && v.report != nil && !v.report.isStalled() && v.report.Leader != "" && !slices.ContainsFunc(voters, own) {
			return v.report.Leader
		}
	}
	return ""
}

// stalledElectionCause is the cause if enough voters answer each other. Only a voter with the newest log can be elected.
func stalledElectionCause(voters []voterProbe) leaderlessCause {
	var best voterProbe
	var names []string
	for _, v := range voters {
		if v.report == nil {
			continue
		}
		names = append(names, string(v.name))
		if best.report == nil || v.report.Last > best.report.Last {
			best = v
		}
	}
	if best.report == nil {
		return leaderlessCause{}
	}
	return leaderlessCause{
		why: fmt.Sprintf("no leader has been elected, although enough voters respond; of those that reported their Raft log (%s), %s has the latest entry, %d",
			joinWithAnd(names), best.name, best.report.Last),
		remedy: waitAndReadLogAdvice(best.name),
	}
}

// joinWithAnd joins names: "a, b and c".
func joinWithAnd(names []string) string { return headline.List(names, len(names)) }
