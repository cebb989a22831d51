package plan

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// primaryReadRank is the rank of the primary, which a read group takes only after every replica.
const primaryReadRank = math.MaxInt32

// rankReadNodes fills in p.readRank. A group that spreads counts the other such groups where they are going if they have
// been placed already, so that only one of two groups leaves a shared replica.
func (p *placement) rankReadNodes(s *state.State, all []placement) {
	of := p.conf.ReplicaOf
	if of == nil {
		return
	}
	p.readRank = map[ids.Node]int{}
	for i := range all {
		if o := &all[i]; of.Spread && o != p && o.spreadsOver(of.Group) && !p.outstays(o) {
			p.readRank[o.target()]++
		}
	}
	if primary := s.Group(of.Group).Owner.Node; primary != "" {
		p.readRank[primary] = primaryReadRank
	}
}

func (p *placement) spreadsOver(source ids.Group) bool {
	return p.conf != nil && p.conf.ReplicaOf != nil && p.conf.ReplicaOf.Spread && p.conf.ReplicaOf.Group == source
}

// outstays reports whether p keeps a replica that it shares with o. The newcomer leaves again, which spares the clients of the
// other group, unless an operator has sent it there or it may have fewer nodes to choose from.
func (p *placement) outstays(o *placement) bool {
	if p.group.Epoch == 0 || o.target() != p.group.Owner.Node {
		return false
	}
	if o.staysOnOwner() && o.group.Epoch < p.group.Epoch {
		return p.group.Why.Code == reason.Moved
	}
	isBarredFrom := func(n ids.Node) bool {
		return !slices.Contains(o.conf.Nodes, n) || barringRestriction(o.group, n) != state.Unrestricted || failurePenalty(o.group, n) > 0
	}
	return o.group.MoveTo == "" && o.group.Why.Code != reason.Moved && o.conf.ReplicaOf.MaxLag >= p.conf.ReplicaOf.MaxLag &&
		!slices.ContainsFunc(p.conf.Nodes, isBarredFrom)
}

// compareReadNodes orders two nodes for a read group. Among replicas of equal rank, it puts last those that the group would
// probably have to leave again: the target of a switchover, and a replica with a warning such as paused replay.
func (p *placement) compareReadNodes(s *state.State, a, b ids.Node) int {
	of := p.conf.ReplicaOf
	if of == nil {
		return 0
	}
	source := placement{group: s.Group(of.Group), conf: s.Config.Group(of.Group)}
	doubts := func(n ids.Node) int {
		if n == source.group.MoveTo {
			return 1
		}
		return source.countDegradedReplicas(s, n)
	}
	return cmp.Or(cmp.Compare(p.readRank[a], p.readRank[b]), doubts(a)-doubts(b))
}

// readExclusion returns the reason why a read group cannot run on node n, or the zero Reason. An owner keeps the group until
// its replica has been judged and, with fallback, while it is being promoted or demoted.
func (p *placement) readExclusion(s *state.State, n ids.Node) reason.Reason {
	of := p.conf.ReplicaOf
	if of == nil {
		return reason.Reason{}
	}
	why, owns := s.ReadObstacle(p.conf, n), p.group.Owner.Node == n
	switch fallsBack := why.Code == reason.ReadIsPrimary && of.Fallback; {
	case owns && why.Code == reason.CopyUnheard, fallsBack && (owns || s.IsRunning(s.Group(of.Group))):
		return reason.Reason{}
	case fallsBack:
		return reason.New(reason.CopyBusy, "node", string(n), "resource", string(of.Group), "why", "the primary is starting or stopping")
	}
	return why
}

// readWaitReason delays the first start of a read group until every node has judged its replica. They all begin at the same
// time, and the group would otherwise go to the primary or to whichever node is fastest.
func (p *placement) readWaitReason() reason.Reason {
	i := slices.IndexFunc(p.verdicts, func(v Verdict) bool { return v.Reason.Code == reason.CopyUnheard })
	if p.conf.ReplicaOf == nil || p.group.LastEpoch != 0 || p.reportsOverdue || i < 0 {
		return reason.Reason{}
	}
	return p.verdicts[i].Reason
}

// prefersReadNode reports whether a read group should leave its working owner for the best node, because the owner is the
// primary or has more groups that spread.
func (p *placement) prefersReadNode(owner ids.Node) bool {
	return p.readRank[p.best.Node] < p.readRank[owner] && p.group.MoveTo != owner
}

// readMoveReason returns the reason for the move that prefersReadNode asks for, once the best node meets the conditions of a
// failback. Otherwise it returns the zero Reason.
func (p *placement) readMoveReason(owner ids.Node) reason.Reason {
	if !p.prefersReadNode(owner) || p.unmetFailbackCondition(owner) != "" {
		return reason.Reason{}
	}
	why := "shares its replica with another read group"
	if p.readRank[owner] == primaryReadRank {
		why = "is on the primary"
	}
	return reason.New(reason.ReadMoves, "node", string(p.best.Node), "why", why)
}

// readStatus returns the reason why a running read group is on its owner. It returns the zero Reason for any other group.
func (p *placement) readStatus(s *state.State) reason.Reason {
	owner := p.group.Owner.Node
	switch {
	case p.conf == nil || p.conf.ReplicaOf == nil:
		return reason.Reason{}
	case !p.releaseReason.IsZero():
		return reason.New(reason.Releasing, "node", string(owner), "why", p.releaseReason.Text())
	case p.group.MoveTo == owner:
		return reason.New(reason.Moved, "node", string(owner))
	}
	args := []string{"node", string(owner), "source", string(p.conf.ReplicaOf.Group)}
	if p.readRank[owner] != primaryReadRank {
		if why := s.ReadObstacle(p.conf, owner); !why.IsZero() {
			return why
		}
		return reason.New(reason.ReadOnReplica, args...)
	}
	var causes []string
	for _, v := range p.verdicts {
		switch {
		case v.Node == owner:
		case v.Node == p.best.Node && p.unmetFailbackCondition(owner) != "":
			causes = append(causes, "the group moves to "+string(v.Node)+" when "+p.unmetFailbackCondition(owner))
		case v.Is != VerdictExcluded && p.displacementPenalty(v.Node) > 0:
			causes = append(causes, string(v.Node)+" runs a group that must be apart from this one")
		default:
			causes = append(causes, v.Reason.Text())
		}
	}
	why := cmp.Or(strings.Join(causes, "; "), "the group lists no other node")
	return reason.New(reason.ReadOnPrimary, append(args, "group", string(p.group.Name), "why", why)...)
}

// hasSingleReadNode reports whether gc is a read group whose only other node is a primary that it may not use.
func hasSingleReadNode(s *state.State, gc *state.GroupConfig) bool {
	of := gc.ReplicaOf
	return of != nil && !of.Fallback && len(gc.Nodes) == 2 && slices.Contains(gc.Nodes, s.Group(of.Group).Owner.Node)
}
