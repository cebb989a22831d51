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

// StopQuery asks whether a node can go down without an outage.
type StopQuery struct {
	Node ids.Node
	// AllowDown lists groups that may be down, in addition to those that the node's drain allows.
	AllowDown []ids.Group
	// Unconfirmed lists the nodes that have not applied an entry that the leader wrote to test whether they are
	// alive. Without such a test, their latest heartbeats are the only evidence.
	Unconfirmed []ids.Node
	// Goes is as in Assumptions.
	Goes func() bool
}

// StopObstacle returns the reason why it is not safe to take the node down now, or the zero Reason if it is safe
// (rule 26). Both a drain and the status depend on it.
func StopObstacle(s state.State, f Facts, q StopQuery) reason.Reason {
	if why := ClusterStopObstacle(s, f, q); !why.IsZero() {
		return why
	}
	return GroupStopObstacle(s, f, q)
}

// ClusterStopObstacle is the part of StopObstacle that concerns the drain lock, fencing and quorum. It is cheap, and
// its result changes with every late heartbeat.
func ClusterStopObstacle(s state.State, f Facts, q StopQuery) reason.Reason {
	f = sortedFacts(f)
	v := assessNodes(s, f)
	if why := s.StopObstacle(q.Node); !why.IsZero() {
		return why
	}
	if why := f.divergenceReason(); !why.IsZero() {
		return why
	}
	if why := quorumStopObstacle(s, f, v, q.Node); !why.IsZero() {
		return why
	}
	unconfirmed := func(n ids.Node, why string) reason.Reason {
		return reason.New(reason.UnsafeUnconfirmed, "node", string(n), "why", why)
	}
	if !v.get(q.Node).rejoinReason().IsZero() { // Its announcement would count as its return from the drain.
		return unconfirmed(q.Node, "it is still rejoining the cluster")
	}
	t := timingOf(s)
	for i := range v {
		switch x, name := &v[i], v[i].node.Name; {
		case x.self || !x.isStaying() || x.node.Role == state.ReplicaOnly:
		case f.Settled < t.Dead:
			return unconfirmed(name, "the leader has only just been elected")
		case x.fact.Refused:
			return unconfirmed(name, "its daemon refuses connections")
		case x.fact.Age > 2*t.Interval:
			return unconfirmed(name, "its heartbeats are late")
		case x.fact.Lag >= t.Dead || slices.Contains(q.Unconfirmed, name):
			return unconfirmed(name, "it has not applied the latest Raft log entries")
		}
	}
	return reason.Reason{}
}

// isStaying reports whether the node is online, stores the Raft log, and is not on its way down.
func (x *nodeView) isStaying() bool {
	return x.present && !x.lost && x.storesLog && !x.isMarkedForFencing() && !x.node.Leaving && !x.fact.Leaving && x.rejoinReason().IsZero()
}

// quorumStopObstacle returns the reason why the cluster would have no quorum without node n, or the zero Reason. The
// only node of a cluster leaves nobody without quorum.
func quorumStopObstacle(s state.State, f Facts, v nodeViews, n ids.Node) reason.Reason {
	if s.CountPossibleVoters() == 1 {
		return reason.Reason{}
	}
	w := world{s: s, f: f, assume: Assumptions{Lost: []ids.Node{n}}}
	var causes []string
	for i := range v {
		switch x, name := &v[i], v[i].node.Name; {
		case name == n, x.node.Role == state.ReplicaOnly:
		case !x.isStaying():
			w.assume.Lost = append(w.assume.Lost, name)
			causes = append(causes, string(name)+" "+x.describeDeparture())
		case !x.fact.Voter:
			causes = append(causes, string(name)+" does not vote")
		}
	}
	w.recordQuorumCounts()
	for _, d := range w.out.Apart {
		causes = append(causes, d.text())
	}
	if why := witnessStopObstacle(f, v.get(n), w.out.Third); why != "" && len(causes) == 0 {
		return reason.New(reason.UnsafeWitness, "node", string(n), "why", why)
	}
	if w.out.Quorum {
		return reason.Reason{}
	}
	return reason.New(reason.UnsafeQuorum, "node", string(n), "left", strconv.Itoa(w.out.Left), "voters", strconv.Itoa(w.out.Voters),
		"why", cmp.Or(strings.Join(causes, "; "), "the cluster has no witness"))
}

// witnessStopObstacle explains why the peer of node x cannot rely on the witness vote, or returns "". unavailable is
// the reason why the peer could not take the vote now.
func witnessStopObstacle(f Facts, x *nodeView, unavailable string) string {
	switch t := f.Vote; {
	case !t.IsInRaftConfig() || unavailable != "" || !x.isStaying():
		return unavailable
	case t.Overruled != "":
		return string(t.Overruled) + " was overruled and has not caught up yet"
	case t.Holder != "":
		return "it has not been returned to the witness store yet" // For a moment during that return, neither node has it.
	case !t.Read:
		return t.Place.Describe() + " has not responded yet"
	}
	return ""
}

// describeDeparture returns a predicate that explains why isStaying is false.
func (x *nodeView) describeDeparture() string {
	switch {
	case !x.rejoinReason().IsZero():
		return "is still rejoining"
	case x.node.Left:
		return "is shut down"
	case x.node.Leaving || x.fact.Leaving:
		return "is shutting down"
	case x.present && !x.storesLog:
		return "does not store the Raft log"
	}
	return "is not online"
}

// GroupStopObstacle is the part of StopObstacle that concerns groups and their replicas. It runs a forecast, and its
// result does not depend on the ages of heartbeats.
func GroupStopObstacle(s state.State, f Facts, q StopQuery) reason.Reason {
	f = sortedFacts(f).AtSteadyState(s)
	if s.Drain.Node == q.Node {
		q.AllowDown = slices.Concat(q.AllowDown, s.Drain.AllowDown)
	}
	_, v, placements := decideOps(s, f)
	views := groupViews(s, f, v, placements)
	for i := range placements {
		if why := placements[i].currentStopObstacle(&s, v, views, i, q); !why.IsZero() {
			return why
		}
	}
	if len(s.OwningBoots(q.Node)) == 0 {
		return reason.Reason{}
	}
	orders := []ownerOrder{allAtOnce}
	if hasPlacementContention(s.Config) {
		orders = append(orders, firstGroupFirst, lastGroupFirst)
	}
	s.Drain = state.Drain{Node: q.Node, Entry: s.Index, AllowDown: q.AllowDown}
	for _, order := range orders {
		w := newWorld(s, f, Assumptions{Cannot: f.Cannot, Goes: q.Goes})
		w.order = order
		forecast := w.run()
		if !forecast.Settled || !forecast.Quorum {
			return reason.New(reason.UnsafeUnknown, "node", string(q.Node), "why", "picket could not predict where its groups would run")
		}
		for i := range placements {
			if why := placements[i].predictedStopObstacle(&s, &forecast, q); !why.IsZero() {
				return why
			}
		}
	}
	return reason.Reason{}
}

// currentStopObstacle returns the reason why the present state of the group, which is views[at], keeps the node from
// going down. A group that cannot use the node and does not run there is not affected.
func (p *placement) currentStopObstacle(s *state.State, v nodeViews, views []GroupView, at int, q StopQuery) reason.Reason {
	g, view := p.group, &views[at]
	owned := g.Owner.Node == q.Node
	if owned && view.Is(state.GroupUnmanaged, state.GroupHeld) { // The node could not be made to release it.
		remedy := view.Reason.Remedy()
		if len(remedy) == 0 {
			remedy = reason.Remedy{reason.Run("see", "picket why "+string(g.Name))}
		}
		return unsafeGroupReason(q.Node, g.Name, view.Reason.Text()).WithRemedy(remedy...)
	}
	if p.conf == nil || !owned && !slices.Contains(p.conf.Nodes, q.Node) || slices.Contains(q.AllowDown, g.Name) {
		return reason.Reason{}
	}
	if root := lastAwaitedGroup(views, view); g.Stopped || s.Group(root.Name).Stopped || root.Reason.Code == reason.BesideStopped ||
		root.Reason.Code == reason.ReadSourceStopped {
		return reason.Reason{}
	}
	if why := describeBlockedWrites(s, p.conf, q.Node); why != "" {
		return unsafeGroupReason(q.Node, g.Name, why)
	}
	switch {
	case view.Is(state.GroupStarting, state.GroupStopping):
		return reason.New(reason.UnsafeMoving, "group", string(g.Name), "why", view.Reason.Text())
	case g.Phase != state.PhaseStarted || view.Is(state.GroupHeld):
		return unsafeGroupReason(q.Node, g.Name, "it is not running: "+view.Reason.Text())
	case !p.releaseReason.IsZero():
		return reason.New(reason.UnsafeMoving, "group", string(g.Name), "why", p.releaseReason.Text())
	case owned:
		return reason.Reason{}
	case !v.get(g.Owner.Node).isStaying():
		return unsafeGroupReason(q.Node, g.Name, "its active node "+string(g.Owner.Node)+" "+v.get(g.Owner.Node).describeDeparture())
	}
	return p.survivorObstacle(s, q.Node, g.Owner.Node)
}

// predictedStopObstacle returns the reason why a group that runs now would not run on another node at the end of the
// forecast of a drain, or the zero Reason.
func (p *placement) predictedStopObstacle(s *state.State, forecast *Forecast, q StopQuery) reason.Reason {
	g := p.group
	if p.conf == nil || g.Stopped || g.Epoch == 0 || slices.Contains(q.AllowDown, g.Name) {
		return reason.Reason{}
	}
	switch next := forecast.Owners[g.Name]; {
	case next == q.Node || next == "":
	case next == g.Owner.Node:
		return reason.Reason{}
	default:
		return p.survivorObstacle(s, q.Node, next)
	}
	view := RootCauseGroup(Plan{Groups: forecast.Groups}, g.Name)
	others := slices.DeleteFunc(slices.Clone(view.Nodes), func(x Verdict) bool { return x.Node == q.Node })
	has := func(codes ...reason.Code) bool {
		return slices.ContainsFunc(others, func(x Verdict) bool { return slices.Contains(codes, x.Reason.Code) })
	}
	eligible := slices.IndexFunc(others, func(x Verdict) bool { return x.Is != VerdictExcluded })
	switch {
	case view.Name != g.Name:
		return unsafeGroupReason(q.Node, g.Name, "it depends on group "+string(view.Name)+", which could not run either")
	case len(others) == 0:
		return unsafeGroupReason(q.Node, g.Name, "no other node is configured to run it")
	case eligible >= 0:
		if why := p.survivorObstacle(s, q.Node, others[eligible].Node); !why.IsZero() {
			return why
		}
		return unsafeGroupReason(q.Node, g.Name, view.Reason.Text())
	case has(reason.LeadsNot):
		return unsafeGroupReason(q.Node, g.Name, "it follows a leader that is on "+string(q.Node)).
			With("do", "use the service's own tools to switch its leader to another node; to let the service fail over instead, add: --allow-down "+string(g.Name))
	case has(reason.CopyBehind, reason.CopyBusy, reason.CopyFailed, reason.CopyUnheard, reason.ReadUnfit):
		return reason.New(reason.UnsafeReplica, "node", string(q.Node), "group", string(g.Name), "why", describeExclusions(others))
	}
	return unsafeGroupReason(q.Node, g.Name, describeExclusions(others))
}

// survivorObstacle returns the reason why survivor could not serve the group without node n, although the planner
// would leave the group there or move it there. A forecast assumes that stopped replicas start, and the planner prefers
// a node with worse connectivity than the current owner's to no node at all.
func (p *placement) survivorObstacle(s *state.State, n, survivor ids.Node) reason.Reason {
	for r := range s.Config.RequiredReplicas(p.conf) {
		why := reason.New(reason.CopyUnheard, "node", string(survivor), "resource", string(r.ID))
		if c := s.LatestReplicaReport(r.ID, survivor); c != nil && c.Is != state.CopyReady {
			why = ReplicaReason(r, *c)
		} else if x := s.Replica(r.ID); r.Copies == state.Promoted && !slices.Contains(x.Complete, survivor) {
			why = x.OutOfSyncRecord(survivor).Reason(p.group.Name, r.ID)
		} else if c != nil {
			continue
		}
		return reason.New(reason.UnsafeReplica, "node", string(n), "group", string(p.group.Name), "why", why.Text())
	}
	if known := p.connectivity.byNode; p.group.Owner.Node == n && known[survivor].deficitAgainst(known[n]) != noDeficit {
		return unsafeGroupReason(n, p.group.Name, p.connectivity.deficitReason(survivor, n).Text())
	}
	return reason.Reason{}
}

func unsafeGroupReason(n ids.Node, g ids.Group, why string) reason.Reason {
	return reason.New(reason.UnsafeGroup, "node", string(n), "group", string(g), "why", why)
}
