package plan

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// ReplicaReportTimeout is how long a failover waits for every replica to report after the last owner has ended. Then it chooses
// among those that have: a node whose data disk hangs never reports.
const ReplicaReportTimeout = 10 * time.Second

// replicaExclusion says what speaks against a node for the copies that the group needs there.
func (p *placement) replicaExclusion(s *state.State, n ids.Node) reason.Reason {
	if why := p.stoppedCloneReason(s); !why.IsZero() {
		return why
	}
	owns := p.group.Owner.Node == n
	if r, b := s.MissingWrites(p.conf, n); b != nil && (!owns || s.Replica(r).Version != 0) {
		return b.Reason(p.group.Name, r)
	}
	if why := s.PrimaryElsewhere(p.conf, n); !why.IsZero() && !owns {
		return why
	}
	for r := range s.Config.RequiredReplicas(p.conf) {
		switch c := s.Copy(r.ID, n); {
		case p.reportsOverdue && r.Copies == state.Promoted && c != nil && c.Is == state.CopyReady && c.After != p.group.LastEpoch:
			return reason.New(reason.CopyUnheard, "node", string(n), "resource", string(r.ID))
		case c == nil && owns, c != nil && c.Is == state.CopyReady:
		case owns && r.Copies == state.Cloned && c.Is == state.CopyBusy: // it is new, and about to start
		case c == nil:
			return reason.New(reason.CopyUnheard, "node", string(n), "resource", string(r.ID))
		case owns && r.Copies == state.Promoted && c.Is != state.CopyLost:
			// What is wrong with a primary its monitor says, and on_fail decides.
		default:
			return ReplicaReason(r, *c)
		}
	}
	return reason.Reason{}
}

// stoppedCloneReason names a stopped group whose clones this one needs.
func (p *placement) stoppedCloneReason(s *state.State) reason.Reason {
	for _, name := range p.conf.Beside {
		if g := s.Group(name); g != nil && g.Stopped {
			return reason.New(reason.BesideStopped, "group", string(name))
		}
	}
	return reason.Reason{}
}

// ReplicaReason says how a copy is that is not well.
func ReplicaReason(r *state.ResourceConfig, c state.Copy) reason.Reason {
	code := reason.CopyBusy
	switch {
	case c.Is == state.CopyFailed || c.Is == state.CopyLost:
		code = reason.CopyFailed
	case isReplicaDegraded(&c):
		code = reason.CopyAils
	case r.Copies == state.Followed:
		code = reason.LeadsNot
	}
	return reason.New(code, "node", string(c.Node), "resource", string(r.ID), "why", cmp.Or(c.Why, "its state is "+string(c.Is)))
}

// replicaReleaseReason says why an owner has to give the group up for its own copy: always where the leader that it follows is
// elsewhere or its clones are to stop, and otherwise where another node can serve.
func (p *placement) replicaReleaseReason(s *state.State) reason.Reason {
	if why := p.stoppedCloneReason(s); !why.IsZero() {
		return why
	}
	owner := p.group.Owner.Node
	for r := range s.Config.RequiredReplicas(p.conf) {
		if c := s.Copy(r.ID, owner); r.Copies == state.Followed && c != nil && c.Is != state.CopyReady {
			return ReplicaReason(r, *c)
		}
	}
	if p.best.IsZero() || p.best.Node == owner || !p.waitReason.IsZero() {
		return reason.Reason{}
	}
	return p.replicaExclusion(s, owner)
}

// usesScores reports whether the scores of the copies choose the next owner. After a failback they do not: they might choose
// the node that has just given way.
func (p *placement) usesScores() bool {
	return p.group.Epoch == 0 && p.group.Why.Code != reason.Failback
}

// replicaScore is that of a node's copy of the first resource that is promoted, if it was looked at after the last owner.
func (p *placement) replicaScore(s *state.State, n ids.Node) int64 {
	for i := range p.conf.Resources {
		if r := &p.conf.Resources[i]; r.Copies == state.Promoted {
			if c := s.Copy(r.ID, n); c != nil && p.usesScores() && c.After == p.group.LastEpoch {
				return c.Score
			}
			break
		}
	}
	return 0
}

// countDegradedReplicas counts the copies of a node that the group needs, and that work with a warning.
func (p *placement) countDegradedReplicas(s *state.State, n ids.Node) (count int) {
	if len(s.Replicas) == 0 {
		return 0
	}
	for r := range s.Config.RequiredReplicas(p.conf) {
		if isReplicaDegraded(s.Copy(r.ID, n)) {
			count++
		}
	}
	return count
}

// pendingReplicaReport says whose copy has yet to be looked at since the last owner ended: that of the best node, and where scores
// choose, those of all that may have the group.
// A new group also waits for the clones of the nodes that it prefers, which are started at the same moment.
func (p *placement) pendingReplicaReport(s *state.State) reason.Reason {
	for _, verdict := range p.verdicts {
		if verdict.Is == "chosen" || p.group.LastEpoch != 0 {
			break
		}
		if verdict.Reason.Code == reason.CopyUnheard || verdict.Reason.Code == reason.CopyBusy {
			for r := range s.Config.RequiredReplicas(p.conf) {
				if c := s.Copy(r.ID, verdict.Node); r.RunsEverywhere() && (c == nil || r.Copies == state.Cloned && c.Is == state.CopyBusy) {
					return reason.New(reason.CopyUnheard, "node", string(verdict.Node), "resource", string(r.ID))
				}
			}
		}
	}
	for r := range s.Config.RequiredReplicas(p.conf) {
		for _, verdict := range p.verdicts {
			isCandidate := verdict.Is == "chosen" || verdict.Is == "eligible" && p.usesScores() && p.group.MoveTo != p.best.Node
			if c := s.Copy(r.ID, verdict.Node); isCandidate && r.Copies == state.Promoted && (c == nil || c.After != p.group.LastEpoch) {
				return reason.New(reason.CopyUnheard, "node", string(verdict.Node), "resource", string(r.ID))
			}
		}
	}
	return reason.Reason{}
}

// replicaWaitStatus says how a group stands that no node may have because of its copies; "" where they are not the reason.
func (p *placement) replicaWaitStatus(s *state.State, views nodeViews) (string, reason.Reason) {
	findVerdict := func(codes ...reason.Code) *Verdict {
		if i := slices.IndexFunc(p.verdicts, func(v Verdict) bool { return slices.Contains(codes, v.Reason.Code) }); i >= 0 {
			return &p.verdicts[i]
		}
		return nil
	}
	if why := p.stoppedCloneReason(s); !why.IsZero() {
		return "stopped", why
	}
	if v := findVerdict(reason.LeadsNot); v != nil {
		if findVerdict(reason.StartFailedHere, reason.FailedOften) != nil { // that node may be the leader
			return "", reason.Reason{}
		}
		return "stopped", reason.New(reason.NobodyLeads, "resource", v.Reason.Get("resource"), "why", describeExclusions(p.verdicts))
	}
	if v := findVerdict(reason.PrimaryElsewhere); v != nil {
		return "held", v.Reason
	}
	if v := findVerdict(reason.CopyUnheard, reason.CopyBusy); v != nil {
		return "starting", v.Reason
	}
	fallbacks := p.fallbacks(s, views)
	best, maybeBetter := p.bestFallback(fallbacks)
	if best == nil {
		return "", reason.Reason{}
	}
	resource, caution := best.resource, uncertaintyNote(best, maybeBetter)
	if i := slices.IndexFunc(fallbacks, func(f fallback) bool { return f.unreported }); i >= 0 && len(fallbacks) > 1 && !p.reportsOverdue {
		return "starting", reason.New(reason.CopyUnheard, "node", string(fallbacks[i].behind.Node), "resource", string(resource))
	}
	nodes, unreported := s.PromotionCandidates(p.conf, resource)
	lossID, cost := s.DataLoss(resource, best.behind.Node)
	args := []string{"group", string(p.group.Name), "resource", string(resource), "node", string(best.behind.Node),
		"loss", strconv.FormatUint(lossID, 10), "cost", cost}
	if len(nodes)+len(unreported) == 0 {
		return "held", reason.New(reason.DataUnknown, append(args, "why", p.describeUnknownData(s, resource)+caution)...)
	}
	for _, n := range nodes {
		// Nothing has to be given up for a node that is up with its copy: what keeps the group from it is the cause.
		if x := views.get(n); x != nil && x.present && !x.lost && !x.isCondemned() && HasUsableReplicas(s, p.conf, n) {
			if slices.Contains(p.conf.Nodes, n) {
				return "", reason.Reason{}
			}
			args = append(args, "do", KeepNodeListedAdvice(p.group.Name, n))
		}
	}
	var dataHolders []Verdict
	for _, v := range p.verdicts {
		if slices.Contains(nodes, v.Node) || slices.Contains(unreported, v.Node) {
			if c := s.Copy(resource, v.Node); v.Reason.Code == reason.CopyBehind && c == nil {
				return "starting", reason.New(reason.CopyUnheard, "node", string(v.Node), "resource", string(resource))
			} else if v.Reason.Code == reason.CopyBehind && c.Is == state.CopyFailed {
				v.Reason = ReplicaReason(p.conf.Resource(resource), *c)
			} else if x := views.get(v.Node); x != nil && !x.present && slices.Contains(operatorClearableCodes, v.Reason.Code) {
				v.Reason = reason.New(reason.NodeLost, "node", string(v.Node), "why", x.describeAbsence()) // its standby is not the cause
			}
			dataHolders = append(dataHolders, v)
		}
	}
	why := cmp.Or(describeExclusions(dataHolders), "the group's list of nodes does not include it") + caution
	return "held", reason.New(reason.WaitsForNewer, append(args, "nodes", state.JoinNodes(slices.Concat(nodes, unreported)), "why", why)...)
}

// HasUsableReplicas reports whether a node has every write of a group, and has not said that its copy is broken.
func HasUsableReplicas(s *state.State, g *state.GroupConfig, n ids.Node) bool {
	_, lacks := s.MissingWrites(g, n)
	return lacks == nil && !slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool {
		return r.Copies == state.Promoted && isReplicaBroken(s.Copy(r.ID, n))
	})
}

func isReplicaBroken(c *state.Copy) bool {
	return c != nil && (c.Is == state.CopyFailed || c.Is == state.CopyLost)
}

func isReplicaDegraded(c *state.Copy) bool { return c != nil && c.Is == state.CopyReady && c.Why != "" }

// KeepNodeListedAdvice is the remedy where the cluster file leaves out the node that has the data of a group.
func KeepNodeListedAdvice(g ids.Group, n ids.Node) string {
	return "keep " + string(n) + " in the nodes of group " + string(g) + " until another replica has caught up, then run: picket apply FILE"
}

// SoleInSyncReplica names a resource of which only that node has every write, and its group; "" for none.
func SoleInSyncReplica(s *state.State, n ids.Node) (ids.Group, ids.Resource) {
	for _, r := range s.Replicas {
		if len(r.Complete) == 1 && r.Complete[0] == n {
			return s.GroupOf(r.Resource), r.Resource
		}
	}
	return "", ""
}

// chosenByScore reports whether the scores of the copies have put the best node before another that may have the group.
func (p *placement) chosenByScore(s *state.State) bool {
	return slices.ContainsFunc(p.verdicts, func(v Verdict) bool {
		return v.Is == "eligible" && p.replicaScore(s, v.Node) < p.replicaScore(s, p.best.Node)
	})
}

// describeUnknownData says why the copies of a resource do not agree whose data counts.
func (p *placement) describeUnknownData(s *state.State, r ids.Resource) string {
	if s.Replica(r).Version != 0 {
		return "the last node with an in-sync replica was removed"
	}
	var claimants []ids.Node
	for _, n := range p.conf.Nodes {
		if c := s.Copy(r, n); c != nil && c.Origin != "" {
			claimants = append(claimants, n)
		}
	}
	if len(claimants) == 0 {
		return "no node reports that it has any data"
	}
	return state.JoinNodes(claimants) + " have different data"
}
