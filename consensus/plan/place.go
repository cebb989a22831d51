package plan

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// placement is where one group belongs, with a verdict on every node of its list.
type placement struct {
	group *state.Group
	conf  *state.GroupConfig // nil once the configuration no longer names it
	// best is the node that should own it; zero when none may, or when it is better to wait.
	best ids.Incarnation
	why  reason.Reason
	// wait says that nobody gets it yet although somebody could have it.
	wait reason.Reason
	// out is why its owner has to stop it, hold what must stop before it does.
	out, hold reason.Reason
	// majorityStops says that no majority will be left (majority_stops.go).
	majorityStops reason.Reason
	nodes         []Verdict
	sight         *sight
	// unproven is what must still be shown about the best node before the group may fail back to it.
	unproven string
	// reportsOverdue says that the group has had no owner for longer than replicas take to report.
	reportsOverdue bool
	// beside and crowd are the nodes of groups from which it is apart: by its own policy, and by theirs. idle says that
	// it takes nothing even where there is room.
	beside, crowd []neighbour
	idle          bool
}

// placements finds the best node for every group, owned or not.
func placements(s state.State, f Facts, v nodeViews) []placement {
	v.exclude(s, f)
	v.load(s)
	out := make([]placement, len(s.Groups))
	k, last := s.Reserved(), majorityStops(s, f)
	for i := range s.Groups {
		out[i] = placement{group: &s.Groups[i], conf: s.Config.Group(s.Groups[i].Name), majorityStops: last}
	}
	r := relate(out)
	for _, i := range r.order {
		p := &out[i]
		if p.conf != nil {
			p.reportsOverdue = len(s.Replicas) > 0 && p.group.Epoch == 0 && f.unserved(p.group).Unowned >= ReplicaReportTimeout
			r.meet(out, i)
			p.place(s, f, v, k, r, out, i)
		}
		if g := p.group; (g.Phase == state.PhaseGranted || g.Phase == state.PhaseStarted) && v.tells(g) {
			p.out = p.leave(s, f, v.get(g.Owner.Node), k, r, out, i)
		}
		p.idle = r.idles(out, i)
		p.reserve(v)
	}
	r.hold(v, out)
	return out
}

// order lists the group's nodes as they are tried.
func (p *placement) order(s *state.State) []ids.Node {
	// A node on which it failed lately comes after those on which it did not: a service that lost its NIC
	// must not be tried first where the NIC is gone.
	order := slices.Clone(p.conf.Nodes)
	slices.SortStableFunc(order, func(a, b ids.Node) int {
		if d := failures(p.group, a) - failures(p.group, b); d != 0 {
			return d
		}
		return cmp.Or(cmp.Compare(p.score(s, b), p.score(s, a)), p.ailing(s, a)-p.ailing(s, b), p.crowded(a)-p.crowded(b))
	})
	return firstOf(order, p.group.MoveTo)
}

func (p *placement) place(s state.State, f Facts, v nodeViews, k state.Reserved, r relations, all []placement, at int) {
	// besides is what speaks against a node apart from its own state and from what failed there.
	besides := func(n ids.Node) reason.Reason {
		no := banned(f, p.group, n)
		if no.IsZero() && len(s.Replicas) > 0 {
			no = p.copies(&s, n)
		}
		if no.IsZero() {
			no = r.tied(all, at, n)
		}
		if no.IsZero() {
			no = p.cannotAsk(&s, f, n)
		}
		if no.IsZero() {
			no = v.late(s, p.group, n)
		}
		if no.IsZero() { // nothing that the log has speaks against it then
			no = v.get(n).quarantine
		}
		if no.IsZero() {
			no = v.get(n).noRoom(p.group)
		}
		if no.IsZero() {
			no = p.unable(f, n)
		}
		return no
	}
	bars := func(n ids.Node) reason.Reason {
		if no := exclusion(f, v, p.conf, p.group, n); !no.IsZero() {
			return no
		}
		return besides(n)
	}
	order := p.order(&s)
	p.sight = p.look(s, f, order, r.nics[at], func(n ids.Node) bool { no := bars(n); return no.IsZero() })
	order = firstOf(order, p.sight.first(p.group))
	eligible := 0
	for _, name := range order {
		no := bars(name)
		ver := Verdict{Node: name, Is: "eligible", Reason: no}
		if !no.IsZero() {
			ver.Is = "excluded"
		} else {
			eligible++
			if p.best.IsZero() {
				p.best = v.get(name).node.Up
				ver.Is = "chosen"
			}
		}
		p.nodes = append(p.nodes, ver)
	}
	if p.lastResort(s, f, v, besides); p.best.IsZero() {
		return
	}
	p.why, p.unproven = p.because(&s, v, eligible), p.missingProof(&s, f.Inspection)
	switch p.wait = p.waits(s, f, v, order, k); {
	case p.group.Epoch != 0:
	case p.group.Unmanaged:
		p.wait = unmanaged(f, p.group)
	case p.wait.IsZero():
		if p.wait = r.early(s, v, all, at); p.wait.IsZero() {
			p.wait = p.unseen(&s)
		}
	}
	for i := range p.nodes {
		if p.nodes[i].Is != "excluded" {
			p.nodes[i].Reason = v.get(p.nodes[i].Node).eligible
			if at := slices.IndexFunc(p.group.Failures, demotes(p.nodes[i].Node)); at >= 0 && (p.group.Epoch == 0 || p.group.Owner.Node != p.nodes[i].Node) {
				p.nodes[i].Reason = failureOf(&s, p.group, p.group.Failures[at])
			}
			if less := p.sight.verdict(p.nodes[i].Node); !less.IsZero() {
				p.nodes[i].Reason = less
			}
		}
		if p.nodes[i].Is == "chosen" {
			p.nodes[i].Reason = p.why
		}
	}
}

// because says why its best node is that, of so many that may have it.
func (p *placement) because(s *state.State, v nodeViews, eligible int) reason.Reason {
	best := p.best.Node
	switch {
	case !v.get(best).quarantine.IsZero():
		return v.lastResort(best)
	case best == p.group.MoveTo && p.group.Why.Code == reason.RanAlready && p.group.Why.Get("node") == string(best):
		return p.group.Why
	case best == p.group.MoveTo:
		return reason.New(reason.Moved, "node", string(best))
	case p.newest(s):
		return reason.New(reason.BestCopy, "node", string(best))
	case eligible > 1 && p.sight.nodes != nil && p.sight.nodes[0] != best:
		less := p.sight.verdict(p.sight.nodes[0])
		if less.IsZero() {
			less = p.group.Why // what it was left for, which may be over
		}
		return reason.New(reason.ReachesMore, "node", string(best), "instead", string(p.sight.nodes[0]), "why", less.Text())
	case eligible > 1:
		return reason.New(reason.PreferredNode, "node", string(best))
	}
	return reason.New(reason.OnlyCandidate, "node", string(best))
}

// failures is 1 where the group left a node because it failed there, and 0 elsewhere.
func failures(g *state.Group, n ids.Node) int {
	if slices.ContainsFunc(g.Failures, demotes(n)) {
		return 1
	}
	return 0
}

// demotes returns a function that reports whether a failure ranks a node after the others.
func demotes(n ids.Node) func(state.Failure) bool {
	return func(f state.Failure) bool { return f.Node == n && (f.Away || f.ExcludesNode()) }
}

// waits says why a group without an owner is not granted although a node could have it: a node that
// it needs has not joined, a more preferred one may still be booting, a node still stops a copy, or a resource is reserved.
func (p *placement) waits(s state.State, f Facts, v nodeViews, order []ids.Node, k state.Reserved) reason.Reason {
	if why := f.diverged(); !why.IsZero() {
		return why
	}
	if !p.majorityStops.IsZero() {
		return p.majorityStops
	}
	if !s.Config.SingleNode {
		for _, name := range p.conf.Nodes {
			if s.Node(name) == nil {
				return reason.New(reason.NodeNotAdmitted, "node", string(name), "group", string(p.group.Name))
			}
		}
	}
	t := timing(s)
	for _, name := range order {
		x := v.get(name)
		if name == p.best.Node || x == nil {
			break
		}
		// Only at the cluster's first start of the group: later, service comes before preference.
		if p.group.LastEpoch == 0 && x.node.Up.Gen == 0 && f.Uptime < t.InitialDead {
			return reason.New(reason.WaitsForInitial, "node", string(name), "left", dur((t.InitialDead - f.Uptime).Round(time.Second)))
		}
	}
	for i := range v {
		if _, stops := slices.BinarySearch(v[i].fact.Cleans, p.group.Name); stops && p.group.Epoch == 0 {
			return reason.New(reason.WaitsForCleanup, "node", string(v[i].node.Name))
		}
	}
	for i := range p.conf.Resources {
		if why := k.ConflictReason(&s, p.group.Name, &p.conf.Resources[i]); !why.IsZero() {
			return why
		}
	}
	if nic := p.sight.dark(); nic != "" {
		return reason.New(reason.CarrierWaits, "interface", nic)
	}
	return p.untried(s, v)
}

// exclusion says why a node may not own a group now, or nothing if it may.
func exclusion(f Facts, v nodeViews, conf *state.GroupConfig, g *state.Group, name ids.Node) reason.Reason {
	x := v.get(name)
	if x == nil {
		return reason.New(reason.NodeNotAdmitted, "node", string(name), "group", string(g.Name))
	}
	if !x.excluded.IsZero() {
		return x.excluded
	}
	if no := f.failed(conf, g, name); !no.IsZero() {
		return no
	}
	return x.full(g)
}

// exclude says of every node, once for all groups, why it may own none of them.
func (v nodeViews) exclude(s state.State, f Facts) {
	for i := range v {
		v[i].excluded, v[i].eligible = v[i].exclusion(s, f), reason.New(reason.Eligible, "node", string(v[i].node.Name))
		v[i].quarantine = s.QuarantineReason(v[i].node)
	}
}

func (x *nodeView) exclusion(s state.State, f Facts) reason.Reason {
	name := x.node.Name
	n := string(name)
	switch {
	case x.node.Role != state.Member:
		return reason.New(reason.NodeWitness, "node", n)
	case (x.condemned() || !x.here) && !x.rejoining().IsZero():
		return x.rejoining()
	case x.condemned() && s.OpenFence(name, x.node.Up.Boot) != nil:
		return reason.New(reason.NodeFencing, "node", n)
	case x.condemned():
		return x.fenced()
	case x.node.Left || x.node.Leaving || x.fact.Leaving:
		return reason.New(reason.NodeLeft, "node", n)
	case x.node.Up.Gen == 0:
		return reason.New(reason.NodeNotUp, "node", n)
	case x.node.Maintenance:
		return maintenance(f, x.node)
	case x.node.Standby:
		return standby(f, x.node)
	case !x.here || x.lost:
		return reason.New(reason.NodeLost, "node", n, "why", x.lostWhy())
	case needsWatchdog(s, x.node):
		return reason.New(reason.WatchdogMissing, "node", n)
	case s.HasPendingPowerOff(name):
		return reason.New(reason.LateAttempt, "node", n)
	case x.doomed || powerMayCome(s, name):
		return reason.New(reason.NodeFencing, "node", n)
	}
	return reason.Reason{}
}

// powerMayCome reports whether an earlier boot of the node is not proven dead yet and has a fence device:
// the machine may have to be switched off for it, which is refused once its new boot owns something.
// The proof by the new boot's own packet takes one heartbeat; until then it gets nothing.
func powerMayCome(s state.State, name ids.Node) bool {
	for i := range s.Fences {
		if f := &s.Fences[i]; f.Open() && f.Target.Node == name && len(f.Devices) > 0 {
			return true
		}
	}
	return false
}

// Why a node is not here.
const (
	neverHeard  = "no heartbeat has been received from it yet"
	unannounced = "it has rebooted and has not rejoined the cluster yet"
)

func (x nodeView) lostWhy() string {
	if !x.why.IsZero() {
		return x.why.Text()
	}
	if !x.fact.Ever {
		return neverHeard
	}
	if !x.fact.Silent {
		return unannounced
	}
	return "no heartbeat for " + dur(x.fact.Age)
}

// releases decides which owners must stop what they have.
func releases(places []placement) []Op {
	var ops []Op
	for _, p := range places {
		if g := p.group; !p.out.IsZero() && p.hold.IsZero() {
			most := max(g.HeldStop, time.Second)
			if p.conf != nil {
				most = max(most, p.conf.StopTimeout) // the owner takes more time over while it runs
			}
			ops = append(ops, Op{"revoke/" + string(g.Name), state.Revoke{Group: g.Name, Epoch: g.Epoch, Why: p.out, For: most}})
		}
	}
	return ops
}

// heirs are the next owners of what is released although it is well where it is: they may make ready before.
func heirs(places []placement) map[ids.Group]ids.Node {
	out := map[ids.Group]ids.Node{}
	for _, p := range places {
		if p.out.IsZero() || !p.hold.IsZero() || p.best.IsZero() || p.best.Node == p.group.Owner.Node {
			continue
		}
		switch p.out.Code {
		case reason.Moved, reason.NodeStandby, reason.NodeStandbyFor, reason.Failback, reason.NoRoom:
			out[p.group.Name] = p.best.Node
		}
	}
	return out
}

// leave says why the owner must give the group up, or nothing if it keeps it.
func (p *placement) leave(s state.State, f Facts, x *nodeView, k state.Reserved, r relations, all []placement, at int) reason.Reason {
	owner := string(x.node.Name)
	switch {
	case p.conf == nil:
		return reason.New(reason.Removed)
	case s.IsUnmanaged(p.group):
		return reason.Reason{}
	case p.group.Stopped:
		return stoppedBy(&s.Config, p.group)
	case x.node.Leaving:
		return reason.New(reason.CleanStop, "node", owner)
	case x.node.Standby:
		return standby(f, x.node)
	case !p.majorityStops.IsZero():
		return p.majorityStops
	case p.group.Ban(x.node.Name) != nil:
		return banned(f, p.group, x.node.Name)
	case !slices.Contains(p.conf.Nodes, x.node.Name):
		return reason.New(reason.NodeNotListed, "node", owner)
	case !state.SameResources(p.group.Held, p.conf.Resources) && !s.AwaitsResources(p.group, k):
		return reason.New(reason.ConfigChanged)
	}
	if why := r.parted(s, all, at, x.node.Name); !why.IsZero() {
		return why
	}
	if why := p.deserted(&s); !why.IsZero() {
		return why
	}
	switch {
	case p.best.IsZero() || p.best.Node == x.node.Name || !p.wait.IsZero():
		return reason.Reason{}
	case !x.self && x.fact.Age > 2*timing(s).Interval:
		return reason.Reason{} // it may have just died: others would stop for a move that never comes
	case p.group.MoveTo == p.best.Node:
		return reason.New(reason.Moved, "node", string(p.best.Node))
	}
	if full := x.noRoom(p.group); !full.IsZero() {
		return full
	}
	if less, left := p.sight.leave(x.node.Name, p.best.Node); !less.IsZero() {
		if left > 0 {
			return reason.Reason{}
		}
		return less
	}
	if p.conf.Failback && p.preferred(p.best.Node, x.node.Name) && p.failbackCondition(x.node.Name) == "" {
		return reason.New(reason.Failback, "node", string(p.best.Node))
	}
	return reason.Reason{}
}

// preferred reports whether a stands before b in the group's list, or b has been moved away from.
func (p *placement) preferred(a, b ids.Node) bool {
	if p.group.MoveTo == b {
		return false
	}
	if d := failures(p.group, a) - failures(p.group, b); d != 0 {
		return d < 0
	}
	return slices.Index(p.conf.Nodes, a) < slices.Index(p.conf.Nodes, b)
}

// grants gives every group without an owner to its best node.
func grants(s state.State, places []placement) []Op {
	var ops []Op
	for _, p := range places {
		g := p.group
		if g.Epoch != 0 || g.Stopped || g.Halted != "" || p.conf == nil || p.best.IsZero() || !p.wait.IsZero() {
			continue
		}
		ops = append(ops, Op{"grant/" + string(g.Name), state.Grant{Group: g.Name, To: p.best, Revision: s.Revision, Why: p.why}})
	}
	return ops
}
