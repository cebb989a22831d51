package plan

import (
	"slices"
	"strconv"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// constraints are the policies between groups, by their positions in State.Groups. In a cluster without any, all but
// order are empty. Each group is worked out once, in as many steps as policies name it or are its own.
type constraints struct {
	// order is the one in which groups are placed: first those whose place others depend on.
	order []int
	with  [][]int // on whose node it has to run
	after [][]int // what has to run before it
	apart [][]int // beside whom it never runs, by its own policy
	// avoidedBy and followers are the other ends of yield and after.
	avoidedBy, followers [][]int
	// nics are those of the addresses of a group and of all that have to run on its node.
	nics [][]string
}

// buildConstraints reads the policies of a configuration. Contradictions were refused (state.CheckPolicies); a circle of apart is
// none, and is cut where it is met.
func buildConstraints(placements []placement) constraints {
	n := len(placements)
	r := constraints{order: make([]int, 0, n), nics: make([][]string, n)}
	var related bool
	for i := range placements {
		if c := placements[i].conf; c != nil {
			r.nics[i] = addressInterfaces(c)
			related = related || len(c.With)+len(c.Apart)+len(c.After) > 0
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
	r.with, r.after, r.apart, r.avoidedBy, r.followers = make([][]int, n), make([][]int, n), make([][]int, n), make([][]int, n), make([][]int, n)
	link := func(i int, names []ids.Group, to, back [][]int) {
		for _, x := range names {
			if j, ok := at[x]; ok {
				to[i] = append(to[i], j)
				if back != nil {
					back[j] = append(back[j], i)
				}
			}
		}
	}
	for i := range placements {
		if c := placements[i].conf; c != nil {
			link(i, c.With, r.with, nil)
			link(i, c.After, r.after, r.followers)
			link(i, c.Apart, r.apart, r.avoidedBy)
		}
	}
	seen := make([]bool, n)
	var visit func(int)
	visit = func(i int) {
		if seen[i] {
			return
		}
		seen[i] = true
		for _, list := range [][]int{r.with[i], r.after[i], r.apart[i]} {
			for _, j := range list {
				visit(j)
			}
		}
		r.order = append(r.order, i)
	}
	for i := range placements {
		visit(i)
	}
	for _, i := range slices.Backward(r.order) { // each after those that have to run with it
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

// edgesOf is the entry of a group, where there are any policies.
func edgesOf(edges [][]int, i int) []int {
	if edges == nil {
		return nil
	}
	return edges[i]
}

// staysOnOwner reports whether a group has an owner that goes on with it.
func (p *placement) staysOnOwner() bool {
	g := p.group
	return (g.Phase == state.PhaseGranted || g.Phase == state.PhaseStarted) && p.releaseReason.IsZero()
}

// target is the node on which a group is, or is next; "" for none.
func (p *placement) target() ids.Node {
	switch {
	case p.staysOnOwner():
		return p.group.Owner.Node
	case p.group.Stopped:
		return ""
	}
	return p.best.Node
}

// neighbour is a group beside which another one never runs, and a node that it has or claims.
type neighbour struct {
	node  ids.Node
	group ids.Group
}

// findNeighbours notes, before a group is placed, on which nodes it would meet groups that it is apart from: once, and not for
// each node that it may have.
func (r constraints) findNeighbours(placements []placement, i int) {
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

// exclusion says why the policies keep a group from a node now, or nothing.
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
	return reason.Reason{}
}

// isIdle reports whether a group that was placed would not take its target now even if nobody were in its way: others
// make room only for one that would.
func (r constraints) isIdle(placements []placement, i int) bool {
	switch p := &placements[i]; {
	case p.staysOnOwner(), p.waitReason.IsZero(), p.waitReason.Code == reason.WaitsForApart:
		return false
	case p.waitReason.Code == reason.WaitsForWith:
		return slices.ContainsFunc(r.with[i], func(j int) bool { return placements[j].idle })
	case p.waitReason.Code == reason.WaitsForAfter:
		// One that is on its way will run in a moment: whoever took the room meanwhile would have to leave again.
		return slices.ContainsFunc(r.after[i], func(j int) bool { return placements[j].idle || placements[j].target() == "" })
	}
	return true
}

// displacementPenalty is 1 where a node has a group that would have to leave first, and 0 elsewhere.
func (p *placement) displacementPenalty(n ids.Node) int {
	if slices.ContainsFunc(p.displaced, func(x neighbour) bool { return x.node == n }) {
		return 1
	}
	return 0
}

// startWaitReason says what a group without an owner still waits for at its best node, or nothing.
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

// releaseReason says why the policies make an owner give a group up, or nothing. For whoever comes after a group, that group
// stops last, unless it has failed or its node has died: a failure knows no order.
func (r constraints) releaseReason(s state.State, placements []placement, i int, owner ids.Node) reason.Reason {
	for _, j := range edgesOf(r.after, i) {
		switch o := &placements[j]; {
		case !o.releaseReason.IsZero():
			return reason.New(reason.AfterStops, "group", string(o.group.Name), "why", o.releaseReason.Text())
		case !s.IsRunning(o.group):
			return reason.New(reason.AfterGone, "group", string(o.group.Name))
		}
	}
	return r.exclusion(placements, i, owner)
}

// orderReleases keeps every group that has to stop until those that come after it have stopped. Nothing can be asked of an owner
// that is lost: nobody waits for that.
func (r constraints) orderReleases(v nodeViews, placements []placement) {
	for j, list := range r.followers {
		if p := &placements[j]; !p.releaseReason.IsZero() {
			for _, i := range list {
				if g := placements[i].group; g.Epoch != 0 && v.canRevoke(g) {
					p.releaseWait = reason.New(reason.WaitsForAfterStop, "group", string(g.Name), "why", p.releaseReason.Text())
					break
				}
			}
		}
	}
}

// canRevoke returns whether a group's owner can be told to stop it.
func (v nodeViews) canRevoke(g *state.Group) bool {
	x := v.get(g.Owner.Node)
	return x != nil && !x.lost && !x.isCondemned() && g.Owner == x.node.Up
}

// isOwnerFailing reports whether a group's owner is lost or on its way to be fenced, perhaps by this very plan: what comes after the group
// waits until it runs elsewhere.
func (v nodeViews) isOwnerFailing(g *state.Group) bool {
	x := v.get(g.Owner.Node)
	return !v.canRevoke(g) || x.markedForFencing
}

// countOwnedGroups counts, for nodes that may own only so many groups, what they own.
func (v nodeViews) countOwnedGroups(s state.State) {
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

// groupLimitExclusion says that a node may own no other group, or nothing.
func (x *nodeView) groupLimitExclusion(g *state.Group) reason.Reason {
	if x.maxGroups == 0 || x.groupCount < x.maxGroups || g.Owner.Node == x.node.Name {
		return reason.Reason{}
	}
	return reason.New(reason.NodeFull, "node", string(x.node.Name), "count", strconv.Itoa(x.groupCount), "max", strconv.Itoa(x.maxGroups))
}

// reserveSlot counts a group for the node that it goes to, so that the next one finds it full.
func (p *placement) reserveSlot(v nodeViews) {
	switch {
	case p.best.IsZero() || p.group.Stopped || p.best.Node == p.group.Owner.Node:
	case p.group.Epoch == 0 || !p.staysOnOwner():
		v.get(p.best.Node).groupCount++
	}
}

// moveToFront moves a node to the front of a list that has it.
func moveToFront(list []ids.Node, n ids.Node) []ids.Node {
	if n == "" || !slices.Contains(list, n) {
		return list
	}
	return append([]ids.Node{n}, slices.DeleteFunc(list, func(x ids.Node) bool { return x == n })...)
}
