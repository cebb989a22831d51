package plan

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Before the first grant, the Raft log does not know which replica is the newest. Status recommends a node for accept-loss only
// if the replicas' own reports show that no other one has more.

// initialClaims returns the reports of the nodes that may have the newest data of resource r.
func (p *placement) initialClaims(s *state.State, r ids.Resource) (claims []*state.Copy) {
	for _, n := range p.conf.NodesFor(p.conf.Resource(r)) {
		if c := s.LatestReplicaReport(r, n); c != nil && c.Origin != "" {
			claims = append(claims, c)
		}
	}
	return claims
}

// stoppedClaimantWaitReason makes the first grant wait for an available node whose replica is still stopped. It has not looked at its
// data yet, which may be newer than that of the first node to report. From format 11 on, State.PromotionCandidates waits for any node.
func (p *placement) stoppedClaimantWaitReason(s *state.State) reason.Reason {
	for _, v := range p.verdicts {
		if v.Reason.Code != reason.CopyBehind {
			continue
		}
		r := ids.Resource(v.Reason.Get("resource"))
		if c := s.LatestReplicaReport(r, v.Node); c != nil && c.Is == state.CopyStopped && s.Replica(r).Version == 0 {
			return reason.New(reason.CopyUnheard, "node", string(v.Node), "resource", string(r))
		}
	}
	return reason.Reason{}
}

// isKnownNewest reports whether no replica is known or suspected to have data that the one of best lacks.
func (p *placement) isKnownNewest(s *state.State, best *fallback) bool {
	own := s.LatestReplicaReport(best.resource, best.behind.Node)
	return best.grade >= gradeAsync && !slices.ContainsFunc(p.initialClaims(s, best.resource), func(c *state.Copy) bool {
		isOlder := c.Position.Known() && own.Position.Known() && c.Position.Compare(own.Position) <= 0
		return c.Origin != own.Origin && !isOlder && (c.Primary || !own.Primary)
	})
}

// withoutRecommendation returns why with an accept-loss command that names no node, after the given steps.
func withoutRecommendation(why reason.Reason, loss uint64, first ...reason.Step) reason.Reason {
	command := "picket group accept-loss " + why.Get("group") + " --node NODE --loss " + strconv.FormatUint(loss, 10)
	return withoutNode(why).WithRemedy(append(first, reason.Run("to keep the data of one node and overwrite that of the others, run", command).Risky())...)
}

// withoutNode returns why without the arguments that describe the recommended node.
func withoutNode(why reason.Reason) reason.Reason {
	why.Args = slices.DeleteFunc(slices.Clone(why.Args), func(a reason.Arg) bool { return a.Key == "node" || a.Key == "cost" })
	return why
}

// unknownInitialData returns the reason of a group whose replicas do not agree on their data. args are the arguments of a reason that
// recommends best.
func (p *placement) unknownInitialData(s *state.State, best *fallback, args []string) reason.Reason {
	r, claims := best.resource, p.initialClaims(s, best.resource)
	why := reason.New(reason.DataUnknown, append(args, "why", p.describeInitialData(s, best)+p.asyncNote(s, r))...)
	switch {
	case p.isKnownNewest(s, best):
		return why
	case len(claims) == 0 && p.conf.Resource(r).Kind() == "postgresql":
		return withoutNode(why).WithRemedy(reason.Do("correct the resource's version, name and data_dir in the cluster configuration, or restore its data"),
			reason.Run("only if you want an empty database, run", "picket postgresql create-empty "+string(p.group.Name)).Risky())
	}
	compare := "compare the data on the nodes"
	if p.conf.Resource(r).OCF != nil {
		compare += ", as described in docs/how-to/replicated-agents.md"
	}
	return withoutRecommendation(why, s.Replica(r).Since, reason.Do(compare))
}

// describeInitialData explains why no replica has been chosen, and gives the evidence that the nodes have reported.
func (p *placement) describeInitialData(s *state.State, best *fallback) string {
	claims := p.initialClaims(s, best.resource)
	if len(claims) == 0 {
		return p.describeMissingData(s, best.resource)
	}
	var nodes []ids.Node
	var evidence string
	for _, c := range claims {
		if nodes = append(nodes, c.Node); c.Origin != string(c.Node) {
			evidence += "; " + string(c.Node) + " has " + strings.Replace(c.Origin, " on "+string(c.Node), "", 1)
		}
	}
	isAsync := func(c *state.Copy) bool { return p.conf.AsyncNode(c.Node) != nil }
	switch i := slices.IndexFunc(claims, isAsync); {
	case p.isKnownNewest(s, best) && !slices.ContainsFunc(claims, func(c *state.Copy) bool { return c.Position != best.position }):
		return state.JoinNodes(nodes) + " have the same data, and one of them must be chosen" + evidence
	case p.isKnownNewest(s, best):
		return string(best.behind.Node) + " has the newest data, which must be confirmed" + evidence
	case i >= 0:
		return "the asynchronous node " + string(claims[i].Node) + " may have newer data; to keep that, list it under 'nodes'" + evidence
	}
	return "picket cannot tell which of " + state.JoinNodes(nodes) + " has the newest data" + evidence
}

// describeMissingData explains what the nodes have if none of them claims to have the data of resource r.
func (p *placement) describeMissingData(s *state.State, r ids.Resource) string {
	var losses []string
	var evidence string
	for _, n := range p.conf.Nodes {
		switch c := s.LatestReplicaReport(r, n); {
		case c == nil:
		case c.Cause == state.CauseAsync:
			_, cost := s.DataLoss(r, n)
			losses = append(losses, string(n)+" has only an asynchronous replica, and promoting it would lose "+cost)
		case isReplicaDegraded(c) && evidence == "":
			evidence = "; on " + string(n) + ", " + c.Why
		}
	}
	if p.conf.Resource(r).OCF != nil { // Its replicas claim nothing in a tie.
		return "the replicas do not show which of them has the newest data" + evidence
	}
	return cmp.Or(strings.Join(losses, "; "), "no node reports that it has any data"+evidence)
}
