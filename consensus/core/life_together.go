package core

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// What a clean stop owes the others when the majority goes with it: all nodes are stopped one after the other, or at
// once.

// others is what a node that leaves sees of the groups that still run elsewhere.
type others struct {
	was  string        // what it looked like when it changed last
	at   time.Duration // and when that was
	told string        // the groups that were named last
}

// keepsMajority reports whether this node must stay for the groups of others: without it there is no majority, and the
// leader has them stopped in order while there is one (consensus/plan, majority_stops.go). It waits for as long as that goes
// on: for each stop its own time, and for a stop to be ordered as long as a decision may take.
func (n *life) keepsMajority() bool {
	if n.inc.Gen == 0 || len(n.servers) < 2 || !n.decides() {
		n.others.told = ""
		return false
	}
	var names, look []string
	patience := n.timing.LostTimeout()
	for i := range n.st.Groups {
		g := &n.st.Groups[i]
		if g.Epoch == 0 || g.Owner.Node == n.opt.Self || !n.peers.hears(g.Owner.Node) ||
			n.st.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot) ||
			n.st.IsUnmanaged(g) {
			continue
		}
		if g.Phase == state.PhaseRevoked {
			patience = max(patience, g.RevokeFor+n.timing.LostTimeout())
		}
		names, look = append(names, string(g.Name)), append(look, string(g.Name)+"="+string(g.Phase))
	}
	if len(names) == 0 {
		n.others.told = ""
		return false
	}
	if now := strings.Join(look, " "); now != n.others.was {
		n.others.was, n.others.at = now, n.now
	}
	if now := strings.Join(names, ", "); now != n.others.told {
		n.others.told = now
		n.tellOfSelf(0, n.about(reason.LeaveWaits, "groups", now))
	}
	return !n.passed(n.others.at, patience)
}

// lastToLead reports whether a leader that could go stays a moment: for others that are leaving too, since whoever is
// left without a leader has nobody to tell that it has stopped everything; and until those who stay have read that it
// left, for nobody tells them later.
func (n *life) lastToLead() bool {
	if n.leftAt == 0 {
		n.leftAt, n.leftIndex = n.now, n.st.Index
	}
	return n.leads() && !n.passed(n.leftAt, n.timing.Lease) && slices.ContainsFunc(n.st.Nodes, func(node state.Node) bool {
		return node.Name != n.opt.Self && !node.Left && n.peers.hears(node.Name) &&
			(node.Leaving || n.peers.of(node.Name).Beat.Applied < n.leftIndex)
	})
}

// decides reports whether the voters that store the log are a majority with this node, and none without it.
// Another one that is leaving as well helps as long as it is here, and is not counted on afterwards.
func (n *life) decides() bool {
	voters, now, after := 0, 1, 0
	for _, s := range n.servers {
		if !s.Voter {
			continue
		}
		voters++
		leaves := n.peers.leaves(s.Name)
		switch {
		case s.Name == n.opt.Self:
		case n.st.IsMarkedForFencing(s.Name, n.peers.of(s.Name).Beat.Boot): // it was heard a moment ago, and is about to die
		case n.peers.restarts(s.Name) && !leaves: // its daemon is being started anew
			now, after = now+1, after+1
		case !n.peers.replicates(s.Name):
		case leaves:
			now++
		default:
			now, after = now+1, after+1
		}
	}
	if third := n.voter.standing(); third.Counts() {
		voters++
		if stays := after > 0; stays && third.WillServe(n.partner()) {
			now, after = now+1, after+1
		} else if third.Holder == n.opt.Self {
			now++
		}
	}
	return n.isVoter(n.opt.Self) && now*2 > voters && after*2 <= voters
}

// alone reports whether this node knows no leader and hears no majority: nobody can take what it has to say.
func (n *life) alone() bool {
	voters, here := n.heardVoters()
	return n.leader == "" && len(n.servers) > 0 && 2*here <= voters
}

// heardVoters counts the voters, and those that are heard, this node among them.
func (n *life) heardVoters() (voters, here int) {
	for _, s := range n.servers {
		if s.Voter {
			voters++
			if s.Name == n.opt.Self || n.peers.hears(s.Name) {
				here++
			}
		}
	}
	return voters, here
}

// waitsFor are the groups of others, in words, whose stop this node waits for; "" for none.
func (n *life) waitsFor() string { return n.others.told }
