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

// voter is what a node without a leader knows of a voter.
type voter struct {
	name        ids.Node
	self, votes bool
	heard       bool // by heartbeats
	neverHeard  bool // not since this daemon started, so its address may have changed
	refused     bool // its kernel answers, but nobody listens
	answers     bool // over TCP, just now
	links       []mesh.PathStatus
	word        *logReport // nil if it sent none
	fails       string     // why its daemon does not start, by its own report
}

// cause is why there is no leader, what helps, and which voters are at fault.
type cause struct {
	why, remedy string
	bad         []ids.Node
}

// fault is something that keeps voters out of a majority. In its texts %s stands for their names.
type fault struct {
	why, remedy string
	nodes       []string
	follows     bool // it follows from other faults, if there are any
	heard       bool // it concerns a voter that is heard
	moved       bool // a change of address could explain it
}

// setBackOfTwo is the fault of a node that cannot join anew, since the only other one has no majority without it.
var setBackOfTwo = fault{
	why:    "%s cannot vote, because its state directory was restored from an older copy",
	remedy: "power %s off and follow the advice of picket status on the other node; then power %s on and join it to the cluster again",
}

// why returns why a node has no leader. Voters with the same fault are named together.
func why(self ids.Node, port int, all []voter) cause {
	var c cause
	var faults []fault
	total, good := 0, 0
	for _, v := range all {
		if v.votes {
			total++
		}
		f := v.fault(self, port)
		if len(all) == 2 && v.word != nil && v.word.SetBack {
			f = setBackOfTwo
		}
		if f.why == "" {
			if v.votes {
				good++
			}
			continue
		}
		f.heard = v.heard
		c.bad = append(c.bad, v.name)
		i := slices.IndexFunc(faults, func(x fault) bool { return x.why == f.why && x.remedy == f.remedy })
		if i < 0 {
			i, faults = len(faults), append(faults, f)
		}
		faults[i].nodes = append(faults[i].nodes, string(v.name))
		faults[i].moved = faults[i].moved || f.moved
	}
	if slices.ContainsFunc(faults, func(f fault) bool { return !f.follows }) {
		faults = slices.DeleteFunc(faults, func(f fault) bool { return f.follows })
	}
	needed := total/2 + 1 - good
	led := leaderOf(all)
	enough, unled := needed <= 0 && led == "", undecided(all)
	if enough {
		// What separates a living voter may separate the others, too: a new firewall lets old connections pass.
		faults = slices.DeleteFunc(faults, func(f fault) bool { return !f.heard })
		if len(faults) == 0 {
			return unled
		}
	}
	var why, remedy []string
	for _, f := range faults {
		names := and(f.nodes)
		why = append(why, strings.ReplaceAll(f.why, "%s", names))
		remedy = append(remedy, strings.ReplaceAll(f.remedy, "%s", names))
	}
	if enough {
		why = append(why, unled.why)
	}
	between := "; and "
	if needed <= 1 || led != "" {
		between = "; or "
	}
	c.why, c.remedy = strings.Join(why, "; "), strings.Join(remedy, between)
	if slices.ContainsFunc(faults, func(f fault) bool { return f.moved }) {
		c.remedy += renumberAdvice
	}
	if led == "" {
		return c
	}
	if c.why == "" {
		c.why, c.remedy = "the leader is not reaching this node", waitThenReadLog(led)
	}
	c.why = fmt.Sprintf("%s is the leader of the other nodes; %s", led, c.why)
	return c
}

// cutOff is the cause where no link of this node can work, by its own conditions. Then the other nodes are not at fault.
func cutOff(self ids.Node, list []plan.Condition, ways []mesh.PathStatus) cause {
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
	case len(nics) == 0 || slices.ContainsFunc(ways, func(w mesh.PathStatus) bool { return !slices.Contains(nics, w.Link) }):
		return cause{}
	case unplugged:
		return cause{
			why:    "no network interface of " + string(self) + " has a carrier (" + and(nics) + ")",
			remedy: "check the cables and the switch ports of " + and(nics) + " on " + string(self),
		}
	}
	return cause{why: and(why), remedy: strings.Join(remedy, "; ")}
}

// fault returns what is wrong with a voter, as seen from this node; zero if nothing is.
func (v voter) fault(self ids.Node, port int) fault {
	if f := v.word.fault(self, port); f.why != "" || v.self || v.answers {
		return f
	}
	blocked, stuck := and(v.on(mesh.TCPBlocked)), and(v.on(mesh.TCPStuck))
	switch {
	case !v.heard && v.fails != "":
		return fault{why: "picket fails to start on %s: " + v.fails, remedy: "fix the problem on %s; the start is retried automatically every few seconds"}
	case v.neverHeard && v.refused:
		return fault{
			why:    "picket is not running on %s, or another machine now has the address of %s",
			remedy: "start picket on %s: systemctl start picket",
			moved:  true,
		}
	case !v.heard && v.refused:
		return fault{why: "picket is not running on %s", remedy: "start picket on %s: systemctl start picket"}
	case !v.heard:
		return fault{why: "no heartbeats are arriving from %s on any link", remedy: "bring %s back, or repair the network between the nodes", moved: v.neverHeard}
	case v.passes(): // then a fault of another link is not why it does not answer
	case blocked != "":
		why, remedy := "", ""
		if stuck != "" {
			why, remedy = ", and large packets are being dropped on "+stuck, "; compare the MTU of "+stuck+" at both ends"
		}
		return fault{
			why:    fmt.Sprintf("TCP port %d of %%s is blocked on %s%s, although heartbeats are arriving", port, blocked, why),
			remedy: fmt.Sprintf("check the firewall, and open TCP port %d to and from %%s on %s%s", port, blocked, remedy),
		}
	case stuck != "":
		return fault{
			why:    "large packets to %s are being dropped on " + stuck,
			remedy: "compare the MTU of " + stuck + " on this node, on %s and on the switch between them",
		}
	}
	return fault{why: "heartbeats are arriving from %s, but TCP requests get no response", remedy: "read the log on %s: " + itsLog}
}

// renumberAdvice ends the remedy if a missing node may have another address. It is the same on every node: quorum
// returns as soon as a majority has found each other, and the advice is then no longer shown there.
const renumberAdvice = "; if addresses have changed, correct 'links' in /etc/picket/node.yaml on each node that moved, " +
	"choose one running node and add 'peers: [ADDRESS]' with its current address to that file on every other node, " +
	"and run on each node whose file you changed: picket reload"

// itsLog shows the log of a daemon.
const itsLog = "journalctl -u picket"

func waitThenReadLog(node ids.Node) string {
	return fmt.Sprintf("wait a few seconds; if the problem persists, read the log on %s: %s", node, itsLog)
}

// fault returns what a node reports of itself, or of its way to the node that asks.
func (w *logReport) fault(self ids.Node, port int) fault {
	switch {
	case w == nil:
		return fault{}
	case w.hangs():
		age := (time.Duration(w.StallMS) * time.Millisecond).Round(time.Second)
		return fault{
			why:    "the disk of %s is stalled: a write has been pending for " + age.String(),
			remedy: "check the disk of %s, and run dmesg there",
		}
	case slices.Contains(w.Shut, self):
		return fault{
			why:    fmt.Sprintf("%%s cannot connect to TCP port %d of %s", port, self),
			remedy: fmt.Sprintf("check the possible causes on the way from %%s to %s (routing, packet filters, an outdated address)", self),
		}
	case w.Held:
		return fault{
			why:     "%s cannot vote until the other voters confirm that its Raft log is current",
			remedy:  "bring the other voters back",
			follows: true,
		}
	}
	return fault{}
}

func (w *logReport) hangs() bool { return w.StallMS >= StallReported.Milliseconds() }

// passes reports whether TCP may pass on some link. Links are checked one after the other, so after a fault that
// concerns all of them one may still look good for some seconds.
func (v voter) passes() bool {
	return slices.ContainsFunc(v.links, func(w mesh.PathStatus) bool { return w.TCP != mesh.TCPBlocked && w.TCP != mesh.TCPStuck })
}

// on lists the links on which TCP is in that state.
func (v voter) on(is mesh.TCP) []string {
	var out []string
	for _, w := range v.links {
		if w.TCP == is && !slices.Contains(out, w.Link) {
			out = append(out, w.Link)
		}
	}
	slices.Sort(out)
	return out
}

// leaderOf is the leader that the other voters report, or "". A node whose disk hangs may name one that is gone.
func leaderOf(all []voter) ids.Node {
	for _, v := range all {
		// Who names this node has not noticed yet that it was away.
		own := func(o voter) bool { return o.self && o.name == v.word.Leader }
		if !v.self && v.word != nil && !v.word.hangs() && v.word.Leader != "" && !slices.ContainsFunc(all, own) {
			return v.word.Leader
		}
	}
	return ""
}

// undecided is the cause if enough voters answer each other. Only a voter with the newest log can be elected.
func undecided(all []voter) cause {
	var best voter
	var names []string
	for _, v := range all {
		if v.word == nil {
			continue
		}
		names = append(names, string(v.name))
		if best.word == nil || v.word.Last > best.word.Last {
			best = v
		}
	}
	if best.word == nil {
		return cause{}
	}
	return cause{
		why: fmt.Sprintf("no leader has been elected, although enough voters respond; of those that reported their Raft log (%s), %s has the latest entry, %d",
			and(names), best.name, best.word.Last),
		remedy: waitThenReadLog(best.name),
	}
}

// and joins names: "a, b and c".
func and(names []string) string { return headline.List(names, len(names)) }
