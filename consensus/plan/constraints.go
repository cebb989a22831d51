package plan

import (
	"slices"
	"strconv"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// constraints is the graph of constraints between groups, which are identified by their index among the placements.
// If the cluster has no constraints, only order and nics are set. Each group is placed once, at a cost
// proportional to the number of constraints that involve it.
type constraints struct {
	// order is the order in which groups are placed. A group comes after the groups that its placement depends
	// on.
	order []int
	with  [][]int // the groups on whose node each group must run
	after [][]int // the groups that must be running before each group starts
	apart [][]int // the groups whose nodes each group must avoid
	// companions, followers and avoidedBy are the reverse edges of with, after and apart.
	companions, followers, avoidedBy [][]int
	// preferApart holds the edges of 'prefer_apart', and shunnedBy their reverse. recovering holds the reverse edges of
	// 'recover_with', which does not affect the order, because it depends only on where a group is running.
	preferApart, shunnedBy, recovering [][]int
	// nics lists, for each group, the NICs of its own virtual IPs and of the groups that must run with it.
	nics [][]string
}

// buildConstraints builds the constraint graph from the groups' configurations. state.CheckPolicies has already
// rejected contradictions. A cycle of anti-colocation constraints is valid, and the ordering breaks it where
// the traversal finds it.
func buildConstraints(placements []placement) constraints {
	n := len(placements)
	r := constraints{order: make([]int, 0, n), nics: make([][]string, n)}
	var related bool
	for i := range placements {
		if c := placements[i].conf; c != nil {
			r.nics[i] = addressInterfaces(c)
			related = related || len(c.RelatedGroups()) > 0
		}
	}
	if !related {
		for i := range placements {
			r.order = append(r.order, i)
		}
		return r
	}
	at := make(map[ids.Group]int, n)
	for i := range placements {
		at[placements[i].group.Name] = i
	}
	r.with, r.after, r.apart = make([][]int, n), make([][]int, n), make([][]int, n)
	r.companions, r.followers, r.avoidedBy = make([][]int, n), make([][]int, n), make([][]int, n)
	r.preferApart, r.shunnedBy, r.recovering = make([][]int, n), make([][]int, n), make([][]int, n)
	link := func(i int, names []ids.Group, to, back [][]int) {
		for _, x := range names {
			if j, ok := at[x]; ok {
				to[i], back[j] = append(to[i], j), append(back[j], i)
			}
		}
	}
	for i := range placements {
		if c := placements[i].conf; c != nil {
			link(i, c.With, r.with, r.companions)
			link(i, c.After, r.after, r.followers)
			link(i, c.Apart, r.apart, r.avoidedBy)
			link(i, c.PreferApart, r.preferApart, r.shunnedBy)
			if j, ok := at[c.RecoverWith]; ok {
				r.recovering[j] = append(r.recovering[j], i)
			}
		}
	}
	seen := make([]bool, n)
	var visit func(int)
	visit = func(i int) {
		if seen[i] {
			return
		}
		seen[i] = true
		for _, list := range [][]int{r.with[i], r.after[i], r.apart[i], r.preferApart[i]} {
			for _, j := range list {
				visit(j)
			}
		}
		r.order = append(r.order, i)
	}
	for i := range placements {
		visit(i)
	}
	for _, i := range slices.Backward(r.order) { // Visit each group after the groups that must run with it.
		for _, j := range r.with[i] {
			for _, nic := range r.nics[i] {
				if !slices.Contains(r.nics[j], nic) {
					r.nics[j] = append(r.nics[j], nic)
				}
			}
		}
	}
	return r
}

// edgesOf returns edges[i], or nil if the cluster has no constraints.
func edgesOf(edges [][]int, i int) []int {
	if edges == nil {
		return nil
	}
	return edges[i]
}

// staysOnOwner reports whether the group is granted or started and its owner does not have to release it.
func (p *placement) staysOnOwner() bool {
	g := p.group
	return (g.Phase == state.PhaseGranted || g.Phase == state.PhaseStarted) && p.releaseReason.IsZero()
}

// target returns the node on which the group stays or will run next, or "" if there is none.
func (p *placement) target() ids.Node {
	switch {
	case p.staysOnOwner():
		return p.group.Owner.Node
	case p.group.Stopped:
		return ""
	}
	return p.best.Node
}

// neighbour is a group that another group must not share a node with, and a node that it runs on or is about to
// run on.
type neighbour struct {
	node  ids.Node
	group ids.Group
}

// fillAvoidedAndDisplaced fills in the avoided and displaced lists of group i. It runs once before the group is placed,
// so that the work is not repeated for each candidate node.
func (r constraints) fillAvoidedAndDisplaced(placements []placement, i int) {
	p := &placements[i]
	add := func(list []neighbour, n ids.Node, g ids.Group) []neighbour {
		if n == "" || slices.ContainsFunc(list, func(x neighbour) bool { return x.node == n }) {
			return list
		}
		return append(list, neighbour{n, g})
	}
	for _, j := range edgesOf(r.apart, i) {
		o := &placements[j]
		p.avoided = add(p.avoided, o.group.Owner.Node, o.group.Name)
		if !o.idle {
			p.avoided = add(p.avoided, o.target(), o.group.Name)
		}
	}
	for _, j := range edgesOf(r.avoidedBy, i) {
		p.displaced = add(p.displaced, placements[j].group.Owner.Node, placements[j].group.Name)
	}
}

// exclusion returns the reason why a colocation or anti-colocation constraint keeps group i off node n, or the
// zero Reason.
func (r constraints) exclusion(placements []placement, i int, n ids.Node) reason.Reason {
	for _, j := range edgesOf(r.with, i) {
		o := &placements[j]
		switch t := o.target(); t {
		case n:
		case "":
			return reason.New(reason.WithNowhere, "group", string(o.group.Name))
		default:
			return reason.New(reason.WithElsewhere, "group", string(o.group.Name), "node", string(t))
		}
	}
	for _, x := range placements[i].avoided {
		if x.node == n {
			return reason.New(reason.ApartFrom, "group", string(x.group), "node", string(n))
		}
	}
	for _, j := range edgesOf(r.avoidedBy, i) {
		if o := &placements[j]; o.isPinned() && o.group.Owner.Node == n && placements[i].group.Owner.Node != n {
			return reason.New(reason.ApartFrom, "group", string(o.group.Name), "node", string(n))
		}
	}
	return reason.Reason{}
}

// isDormant reports whether group i, which has already been placed, cannot start on any other node until something is repaired or an
// operator acts.
func (r constraints) isDormant(placements []placement, i int) bool {
	p := &placements[i]
	if p.staysOnOwner() {
		return false
	}
	isDormant := func(j int) bool { return placements[j].dormant }
	return p.target() == "" || p.group.Halted != "" || p.group.Unmanaged || p.stopBlocked ||
		slices.ContainsFunc(edgesOf(r.with, i), isDormant) || slices.ContainsFunc(edgesOf(r.after, i), isDormant)
}

// wouldNotStartNow reports whether group i, which has already been placed, would not start on its target now even if no
// other group were in its way. Other groups do not make room for an idle group.
func (r constraints) wouldNotStartNow(placements []placement, i int) bool {
	switch p := &placements[i]; {
	case p.dormant:
		return true
	case p.staysOnOwner(), p.waitReason.IsZero(), p.waitReason.Code == reason.WaitsForApart:
		return false
	case p.waitReason.Code == reason.WaitsForWith:
		return slices.ContainsFunc(r.with[i], func(j int) bool { return placements[j].idle })
	case p.waitReason.Code == reason.WaitsForAfter:
		// A prerequisite that is starting will run shortly, and any group that took the node in the meantime
		// would have to leave again.
		return slices.ContainsFunc(r.after[i], func(j int) bool { return placements[j].idle })
	}
	return true
}

// displacementPenalty returns 1 if another group would have to leave node n before this group could start
// there, and 0 otherwise.
func (p *placement) displacementPenalty(n ids.Node) int {
	if slices.ContainsFunc(p.displaced, func(x neighbour) bool { return x.node == n }) {
		return 1
	}
	return 0
}

// startWaitReason returns the constraint that unowned group i is waiting for before it can start on its best
// node, or the zero Reason.
func (r constraints) startWaitReason(s state.State, v nodeViews, placements []placement, i int) reason.Reason {
	p := &placements[i]
	for _, j := range edgesOf(r.with, i) {
		if o := &placements[j]; !o.staysOnOwner() || o.group.Owner.Node != p.best.Node {
			return reason.New(reason.WaitsForWith, "group", string(o.group.Name), "node", string(p.best.Node))
		}
	}
	for _, j := range edgesOf(r.after, i) {
		if o := &placements[j]; !s.IsRunning(o.group) || !o.staysOnOwner() || v.isOwnerFailing(o.group) {
			return reason.New(reason.WaitsForAfter, "group", string(o.group.Name))
		}
	}
	for _, x := range p.displaced {
		if x.node == p.best.Node {
			return reason.New(reason.WaitsForApart, "group", string(x.group), "node", string(p.best.Node))
		}
	}
	return reason.Reason{}
}

// releaseReason returns the reason why a constraint forces the owner to release group i, or the zero Reason. A
// group is released when a prerequisite is about to stop or is no longer running. The prerequisite normally
// stops last, but if it or its node fails, that order cannot be kept.
func (r constraints) releaseReason(s state.State, placements []placement, i int, owner ids.Node) reason.Reason {
	for _, j := range edgesOf(r.after, i) {
		switch o := &placements[j]; {
		case !o.releaseReason.IsZero():
			return o.dependentReleaseReason()
		case !s.IsRunning(o.group):
			return reason.New(reason.AfterGone, "group", string(o.group.Name))
		}
	}
	return r.exclusion(placements, i, owner)
}

// canRevoke reports whether the group's owner can be asked to stop it.
func (v nodeViews) canRevoke(g *state.Group) bool {
	x := v.get(g.Owner.Node)
	return x != nil && !x.lost && !x.isMarkedForFencing() && g.Owner == x.node.Up
}

// isOwnerFailing reports whether the group's owner is lost or marked for fencing, possibly by the current plan.
// Groups that are ordered after the group then wait until it runs elsewhere.
func (v nodeViews) isOwnerFailing(g *state.Group) bool {
	x := v.get(g.Owner.Node)
	return !v.canRevoke(g) || x.markedForFencing
}

// fillGroupCounts fills in each node's groupCount and maxGroups.
func (v nodeViews) fillGroupCounts(s state.State) {
	for i := range v {
		if nc := s.Config.Node(v[i].node.Name); nc != nil {
			v[i].maxGroups = nc.MaxGroups
		}
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Epoch != 0 {
			if x := v.get(g.Owner.Node); x != nil {
				x.groupCount++
			}
		}
	}
}

// countDisplaced returns the number of slots that this group would gain on node n from the groups that must make room for it.
func (c *situation) countDisplaced(n ids.Node) (count int) {
	if c.v.get(n).slotAwaited {
		return 0
	}
	for _, j := range edgesOf(c.constraints.avoidedBy, c.at) {
		if c.all[j].group.Owner.Node == n {
			count++
		}
	}
	return count
}

// groupLimitExclusion returns a reason if the node does not already own g, and is at its group limit even without the groups that g
// displaces. Otherwise it returns the zero Reason.
func (x *nodeView) groupLimitExclusion(g *state.Group, displaced int) reason.Reason {
	if x.maxGroups == 0 || x.groupCount-displaced < x.maxGroups || g.Owner.Node == x.node.Name {
		return reason.Reason{}
	}
	return reason.New(reason.NodeFull, "node", string(x.node.Name), "count", strconv.Itoa(x.groupCount), "max", strconv.Itoa(x.maxGroups))
}

// reserveSlot counts the group against the limit of the node that it is about to start on, so that groups
// placed later do not exceed that limit.
func (p *placement) reserveSlot(v nodeViews) {
	switch {
	case p.best.IsZero() && p.group.Epoch == 0 && !p.unwanted:
		for _, x := range p.verdicts {
			if x.Reason.Code == reason.NodeFull {
				v.get(x.Node).slotAwaited = true
			}
		}
	case p.best.IsZero() || p.dormant || p.best.Node == p.group.Owner.Node:
	case p.group.Epoch == 0 || !p.staysOnOwner():
		v.get(p.best.Node).groupCount++
	}
}

// moveToFront returns list with n moved to the front, or list unchanged if it does not contain n. It may
// overwrite the elements of list.
func moveToFront(list []ids.Node, n ids.Node) []ids.Node {
	if n == "" || !slices.Contains(list, n) {
		return list
	}
	return append([]ids.Node{n}, slices.DeleteFunc(list, func(x ids.Node) bool { return x == n })...)
}
