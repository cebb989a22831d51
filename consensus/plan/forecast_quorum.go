package plan

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// recordQuorumCounts counts the voters before and after the assumed failure, and records whether quorum remains.
func (w *world) recordQuorumCounts() {
	for _, x := range w.f.Nodes {
		if !x.Voter {
			continue
		}
		w.out.Voters++
		if x.Name == w.f.Self || (x.Ever && !x.Silent && x.IsReplicating(timingOf(w.s))) {
			w.out.Reachable++
			if !w.isLost(x.Name) {
				w.out.Left++
			}
		}
	}
	w.addWitnessVoteToCounts()
	w.out.Apart = w.blockedVoters()
	w.out.Left -= len(w.out.Apart)
	w.out.Needed = w.out.Voters/2 + 1
	w.out.Quorum = w.out.Left >= w.out.Needed
}

// addWitnessVoteToCounts adds the witness vote of a two-node cluster to the voter counts.
func (w *world) addWitnessVoteToCounts() {
	t := w.f.Vote
	if !t.IsInRaftConfig() {
		return
	}
	w.out.Voters++
	reachable, left := false, false
	for _, x := range w.f.Nodes {
		if !x.Voter || !w.isHeard(x.Name) {
			continue
		}
		reachable = reachable || t.IsAvailableTo(x.Name)
		switch storeLost := w.assume.Proof == ProofNone && w.isLost(t.Place.BMCNode()) && t.Holder == ""; {
		case w.isLost(x.Name):
		case storeLost:
			w.out.Third = "it is stored at " + t.Place.Describe()
		case t.IsAvailableTo(x.Name):
			left = true
		default:
			w.out.Third = voteUnavailableReason(t, x.Name)
		}
	}
	if reachable {
		w.out.Reachable++
	}
	if left {
		w.out.Left, w.out.Third = w.out.Left+1, ""
	}
}

// blockedVoters returns the surviving voters that cannot form a quorum with all other survivors. In each fact,
// To is the voter that is not counted. If the leader survives, the result is nil, because the leader
// communicates with each of them.
func (w *world) blockedVoters() []BlockedPeerFact {
	if !w.isLost(w.f.Self) {
		return nil
	}
	var out []BlockedPeerFact
	isListed := func(n ids.Node) bool {
		return slices.ContainsFunc(out, func(d BlockedPeerFact) bool { return d.To == n })
	}
	isRemainingVoter := func(n ids.Node) bool {
		return !w.isLost(n) && slices.ContainsFunc(w.f.Nodes, func(x NodeFact) bool {
			return x.Name == n && x.Voter && x.Ever && !x.Silent && x.IsReplicating(timingOf(w.s))
		})
	}
	for _, d := range w.f.Deaf {
		if isRemainingVoter(d.Node) && isRemainingVoter(d.To) && !isListed(d.Node) && !isListed(d.To) {
			out = append(out, d)
		}
	}
	return out
}

// noQuorumReason returns the reason for the loss of quorum, including why any surviving votes do not count.
func (f Forecast) noQuorumReason() reason.Reason {
	args := []string{"reachable", fmt.Sprint(f.Left), "voters", fmt.Sprint(f.Voters)}
	if len(f.Apart) > 0 {
		args = append(args, "apart", f.Apart[0].text(), "remedy", f.Apart[0].remedy())
	}
	if f.Third != "" {
		args = append(args, "third", f.Third)
	}
	return reason.New(reason.NoQuorum, args...)
}

// recordQuorumLoss records the outcome when quorum is lost: owners stop their groups as their leases expire,
// unless those are kept without quorum, and no group fails over.
func (w *world) recordQuorumLoss() {
	for _, n := range w.assume.Lost {
		w.addStep(Step{Kind: StepLost, Node: n, Text: fmt.Sprintf("%s fails", n)})
	}
	why, detail := w.out.noQuorumReason(), ""
	if text := why.Get("apart"); text != "" {
		detail = " (" + text + ")"
	} else if w.out.Third != "" {
		detail = " (the witness vote is unavailable: " + w.out.Third + ")"
	}
	w.addStep(Step{
		Kind:   StepQuorum,
		Reason: why,
		Text: fmt.Sprintf("%d of %d voters remain%s, and quorum requires %d: no group is started and no node is fenced until enough nodes return",
			w.out.Left, w.out.Voters, detail, w.out.Needed),
	})
	groups := Decide(w.s, w.f).Groups
	for i, g := range w.s.Groups {
		if g.Epoch == 0 {
			w.out.Groups = append(w.out.Groups, groups[i])
			continue
		}
		v := GroupView{Name: g.Name, State: string(state.GroupHeld), Reason: why}
		if w.isLost(g.Owner.Node) || !w.isOwnerLatestUnfencedBoot(&g) {
			w.addStep(Step{
				Kind:   StepHeld,
				Group:  g.Name,
				Node:   g.Owner.Node,
				Reason: why,
				Text:   fmt.Sprintf("group %s is held: it stays assigned to %s, because fencing of %s cannot be confirmed", g.Name, g.Owner.Node, g.Owner.Node),
			})
		} else if w.s.IsKeptWithoutQuorum(&g) {
			v.State, v.Reason = string(state.GroupRunning), reason.New(reason.KeptWithoutQuorum, "group", string(g.Name), "node", string(g.Owner.Node))
			w.addStep(Step{Kind: StepKeep, Group: g.Name, Node: g.Owner.Node, Reason: v.Reason, Text: v.Reason.Text()})
		} else {
			v.State = string(state.GroupStopped)
			w.addStep(Step{
				Kind:   StepStop,
				Group:  g.Name,
				Node:   g.Owner.Node,
				Reason: reason.New(reason.LeaseLost, "node", string(g.Owner.Node)),
				Text:   fmt.Sprintf("%s stops group %s within its lease of %v, because it cannot renew the lease", g.Owner.Node, g.Name, timingOf(w.s).Lease),
			})
		}
		w.out.Groups = append(w.out.Groups, v)
	}
	w.out.Settled = true
}
