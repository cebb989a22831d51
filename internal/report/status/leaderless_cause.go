package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/display"
)

// voterProbe holds what a node without a leader knows about one voter, or about itself.
type voterProbe struct {
	name            ids.Node
	isSelf, isVoter bool
	hasHeartbeats   bool // its heartbeats are arriving
	neverSeen       bool // no heartbeat since this daemon started, so its address may have changed
	isRenumbered    bool // it is this node, and the log does not have its current addresses
	connRefused     bool // its kernel responds, but nothing listens on the port
	isRejected      bool // that refusal comes from a firewall instead
	responded       bool // it has just responded over TCP
	links           []mesh.PathStatus
	report          *logReport // nil if it sent no report
	startError      string     // why its daemon fails to start, according to its own report

	isOff, areDevicesSilent bool // see LeaderlessOptions.FenceReadings
}

// leaderlessCause states why there is no leader, how to fix that, and which voters are at fault.
type leaderlessCause struct {
	why, remedy  string
	faultyVoters []ids.Node
	othersLeader ids.Node // the leader that the other voters follow, if any
}

// voterFault is a problem that keeps voters from forming a quorum. In why and remedy, %s stands for the names
// of the affected voters.
type voterFault struct {
	why, remedy       string
	nodes             []string
	isSecondary       bool // it results from the other faults, if there are any
	hasHeartbeats     bool // it affects a voter whose heartbeats are arriving
	mayHaveNewAddress bool // a changed address could explain it
}

// twoNodeRollbackFault is the fault of a rolled-back node in a two-node cluster. The node cannot simply join
// again, because its peer has no quorum without it.
var twoNodeRollbackFault = voterFault{
	why:    "%s cannot vote, because its state directory was restored from an older copy",
	remedy: "power %s off and follow the advice of picket status on the other node; then power %s on and join it to the cluster again",
}

// findLeaderlessCause determines from the probes why node self has no leader. Voters with the same fault are
// named together.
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
		// Enough voters respond, but keep the faults of live voters: whatever blocks one of them may affect the
		// others too, because a new firewall rule lets established connections pass.
		faults = slices.DeleteFunc(faults, func(f voterFault) bool { return !f.hasHeartbeats })
		if len(faults) == 0 {
			return electionCause
		}
	}
	var why, remedy []string
	for _, f := range faults {
		names := display.And(f.nodes)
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
	isRenumbered := slices.ContainsFunc(voters, func(v voterProbe) bool { return v.isRenumbered })
	mayBeRunning := slices.ContainsFunc(voters, func(v voterProbe) bool { return !v.isSelf && !v.isOff })
	if mayBeRunning && !isRenumbered && !slices.ContainsFunc(voters, voterProbe.isPeerInContact) {
		c.remedy += isolationAdvice
	}
	if slices.ContainsFunc(faults, func(f voterFault) bool { return f.mayHaveNewAddress }) {
		c.remedy += renumberAdvice
	}
	if leader == "" {
		return c
	}
	if c.why == "" {
		c.why, c.remedy = "the leader is not reaching this node", waitAndReadLogAdvice(leader)
	}
	c.why, c.othersLeader = fmt.Sprintf("%s is the leader of the other nodes; %s", leader, c.why), leader
	return c
}

// localLinkCause returns a cause if this node's own conditions show that none of its links can work, in which
// case the other nodes are not at fault. Otherwise it returns the zero value.
func localLinkCause(self ids.Node, list []plan.Condition, paths []mesh.PathStatus) leaderlessCause {
	var nics, why, remedy []string
	unplugged := true
	for _, c := range list {
		r := c.Reason
		if r.Get("node") == string(self) && slices.Contains([]reason.Code{reason.LinkNoCarrier, reason.LinkNoNIC, reason.LinkDown,
			reason.LinkNoAddress}, r.Code) {
			nics, why, remedy = append(nics, r.Get("interface")), append(why, r.Text()), append(remedy, r.Advice())
			unplugged = unplugged && r.Code == reason.LinkNoCarrier
		}
	}
	switch {
	case len(nics) == 0 || slices.ContainsFunc(paths, func(w mesh.PathStatus) bool { return !slices.Contains(nics, w.Link) }):
		return leaderlessCause{}
	case unplugged:
		return leaderlessCause{
			why:    "no network interface of " + string(self) + " has a carrier (" + display.And(nics) + ")",
			remedy: "check the cables and the switch ports of " + display.And(nics) + " on " + string(self),
		}
	}
	return leaderlessCause{why: display.And(why), remedy: strings.Join(remedy, "; ")}
}

// findFault returns what is wrong with the voter as seen from node self, or the zero value if nothing is.
func (v voterProbe) findFault(self ids.Node, port int) voterFault {
	if f := v.report.findFault(self, port); f.why != "" || v.isSelf || v.responded {
		return f
	}
	blocked, stuck := display.And(v.linksInState(mesh.TCPBlocked)), display.And(v.linksInState(mesh.TCPStuck))
	switch {
	case !v.hasHeartbeats && v.startError != "":
		return voterFault{why: "picket fails to start on %s: " + v.startError, remedy: "fix the problem on %s; the start is retried automatically every few seconds"}
	case v.isRejected:
		return voterFault{
			why:    fmt.Sprintf("a firewall rejects connections from %s to TCP port %d of %%s", self, port),
			remedy: fmt.Sprintf("open UDP and TCP port %d in both directions between %s and %%s", port, self),
		}
	case v.neverSeen && v.connRefused:
		return voterFault{
			why:               "picket is not running on %s, or another machine now has the address of %s",
			remedy:            "start picket on %s: systemctl start picket",
			mayHaveNewAddress: true,
		}
	case !v.hasHeartbeats && v.connRefused:
		return voterFault{why: "picket is not running on %s", remedy: "start picket on %s: systemctl start picket"}
	case v.isOff:
		return voterFault{why: "the fence devices report %s as powered off", remedy: "power %s on"}
	case v.areDevicesSilent:
		return voterFault{
			why:               "no heartbeats are arriving from %s on any link, and no fence device of %s answers either",
			remedy:            "restore the power supply of %s, or repair the network between the nodes",
			mayHaveNewAddress: v.neverSeen,
		}
	case !v.hasHeartbeats:
		return voterFault{why: "no heartbeats are arriving from %s on any link", remedy: "bring %s back, or repair the network between the nodes", mayHaveNewAddress: v.neverSeen}
	case v.hasUsableLink(): // A usable link exists, so a fault on another link does not explain the missing response.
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

// isPeerInContact reports whether the voter is another node from which anything arrives.
func (v voterProbe) isPeerInContact() bool {
	return !v.isSelf && (v.hasHeartbeats || v.responded || v.connRefused || v.startError != "")
}

// isolationAdvice is appended to the remedy of a node that hears from no peer, which makes a local cause likely.
const isolationAdvice = "; a firewall on this node may be dropping the cluster's traffic; for the ports to open, run: picket doctor"

// renumberAdvice is appended to the remedy if a missing node may have a new address. The text is the same on
// every node, because quorum returns as soon as a majority of the nodes have found each other, and those nodes
// then stop showing the advice.
const renumberAdvice = "; if addresses have changed, correct 'links' in /etc/picket/node.yaml on each node that moved, " +
	"choose one running node and add 'peers: [ADDRESS]' with its current address to that file on every other node, " +
	"and run on each node whose file you changed: picket reload"

// showLogCommand is the command that shows the daemon's log.
const showLogCommand = "journalctl -u picket"

func waitAndReadLogAdvice(node ids.Node) string {
	return fmt.Sprintf("wait a few seconds; if the problem persists, read the log on %s: %s", node, showLogCommand)
}

// findFault returns the fault that a node reports about itself or about its connection to the requesting node
// self. It returns the zero value if there is none or w is nil.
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

// hasUsableLink reports whether TCP may work on at least one link. Links are checked in turn, so after a fault
// that affects all of them, one may still look healthy for a few seconds.
func (v voterProbe) hasUsableLink() bool {
	return slices.ContainsFunc(v.links, func(w mesh.PathStatus) bool { return w.TCP != mesh.TCPBlocked && w.TCP != mesh.TCPStuck })
}

// linksInState returns the sorted names of the links on which TCP is in the given state.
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

// reportedLeader returns the leader that the other voters report, or "". It ignores voters with a stalled disk,
// which may name a leader that is gone.
func reportedLeader(voters []voterProbe) ids.Node {
	for _, v := range voters {
		// A voter that names this node as the leader has not yet noticed that this node was away.
		own := func(o voterProbe) bool { return o.isSelf && o.name == v.report.Leader }
		if !v.isSelf && v.report != nil && !v.report.isStalled() && v.report.Leader != "" && !slices.ContainsFunc(voters, own) {
			return v.report.Leader
		}
	}
	return ""
}

// stalledElectionCause returns the cause for the case that enough voters respond but none has been elected. It
// points to the voter with the newest log, because only such a voter can win the election.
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
			display.And(names), best.name, best.report.Last),
		remedy: waitAndReadLogAdvice(best.name),
	}
}
