package plan

import (
	"slices"
	"strconv"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// relations are the policies between groups, by their positions in State.Groups. In a cluster without any, all but
// order are empty. Each group is worked out once, in as many steps as policies name it or are its own.
type relations struct {
	// order is the one in which groups are placed: first those whose place others depend on.
	order []int
	with  [][]int // on whose node it has to run
	after [][]int // what has to run before it
	yield [][]int // beside whom it never runs, by its own policy
	// yields and followers are the other ends of yield and after.
	yields, followers [][]int
	// nics are those of the addresses of a group and of all that have to run on its node.
	nics [][]string
}

// relate reads the policies of a configuration. Contradictions were refused (state.CheckPolicies); a circle of apart is
// none, and is cut where it is met.
func relate(places []placement) relations {
	n := len(places)
	r := relations{order: make([]int, 0, n), nics: make([][]string, n)}
	var related bool
	for i := range places {
		if c := places[i].conf; c != nil {
			r.nics[i] = interfaces(c)
			related = related || len(c.With)+len(c.Apart)+len(c.After) > 0
		}
	}
	if !related {
		for i := range places {
			r.order = append(r.order, i)
		}
		return r
	}
	at := make(map[ids.Group]int, n)
	for i := range places {
		at[places[i].group.Name] = i
	}
	r.with, r.after, r.yield, r.yields, r.followers = make([][]int, n), make([][]int, n), make([][]int, n), make([][]int, n), make([][]int, n)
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
	for i := range places {
		if c := places[i].conf; c != nil {
			link(i, c.With, r.with, nil)
			link(i, c.After, r.after, r.followers)
			link(i, c.Apart, r.yield, r.yields)
		}
	}
	seen := make([]bool, n)
	var visit func(int)
	visit = func(i int) {
		if seen[i] {
			return
		}
		seen[i] = true
		for _, list := range [][]int{r.with[i], r.after[i], r.yield[i]} {
			for _, j := range list {
				visit(j)
			}
		}
		r.order = append(r.order, i)
	}
	for i := range places {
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

// pick is the entry of a group, where there are any policies.
func pick(of [][]int, i int) []int {
	if of == nil {
		return nil
	}
	return of[i]
}

// keeps reports whether a group has an owner that goes on with it.
func (p *placement) keeps() bool {
	g := p.group
	return (g.Phase == state.PhaseGranted || g.Phase == state.PhaseStarted) && p.out.IsZero()
}

// target is the node on which a group is, or is next; "" for none.
func (p *placement) target() ids.Node {
	switch {
	case p.keeps():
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

// meet notes, before a group is placed, on which nodes it would meet groups that it is apart from: once, and not for
// each node that it may have.
func (r relations) meet(places []placement, i int) {
	p := &places[i]
	add := func(list []neighbour, n ids.Node, g ids.Group) []neighbour {
		if n == "" || slices.ContainsFunc(list, func(x neighbour) bool { return x.node == n }) {
			return list
		}
		return append(list, neighbour{n, g})
	}
	for _, j := range pick(r.yield, i) {
		o := &places[j]
		p.beside = add(p.beside, o.group.Owner.Node, o.group.Name)
		if !o.idle {
			p.beside = add(p.beside, o.target(), o.group.Name)
		}
	}
	for _, j := range pick(r.yields, i) {
		p.crowd = add(p.crowd, places[j].group.Owner.Node, places[j].group.Name)
	}
}

// tied says why the policies keep a group from a node now, or nothing.
func (r relations) tied(places []placement, i int, n ids.Node) reason.Reason {
	for _, j := range pick(r.with, i) {
		o := &places[j]
		switch t := o.target(); t {
		case n:
		case "":
			return reason.New(reason.WithNowhere, "group", string(o.group.Name))
		default:
			return reason.New(reason.WithElsewhere, "group", string(o.group.Name), "node", string(t))
		}
	}
	for _, x := range places[i].beside {
		if x.node == n {
			return reason.New(reason.ApartFrom, "group", string(x.group), "node", string(n))
		}
	}
	return reason.Reason{}
}

// idles reports whether a group that was placed would not take its target now even if nobody were in its way: others
// make room only for one that would.
func (r relations) idles(places []placement, i int) bool {
	switch p := &places[i]; {
	case p.keeps(), p.wait.IsZero(), p.wait.Code == reason.WaitsForApart:
		return false
	case p.wait.Code == reason.WaitsForWith:
		return slices.ContainsFunc(r.with[i], func(j int) bool { return places[j].idle })
	case p.wait.Code == reason.WaitsForAfter:
		// One that is on its way will run in a moment: whoever took the room meanwhile would have to leave again.
		return slices.ContainsFunc(r.after[i], func(j int) bool { return places[j].idle || places[j].target() == "" })
	}
	return true
}

// crowded is 1 where a node has a group that would have to leave first, and 0 elsewhere.
func (p *placement) crowded(n ids.Node) int {
	if slices.ContainsFunc(p.crowd, func(x neighbour) bool { return x.node == n }) {
		return 1
	}
	return 0
}

// early says what a group without an owner still waits for at its best node, or nothing.
func (r relations) early(s state.State, v nodeViews, places []placement, i int) reason.Reason {
	p := &places[i]
	for _, j := range pick(r.with, i) {
		if o := &places[j]; !o.keeps() || o.group.Owner.Node != p.best.Node {
			return reason.New(reason.WaitsForWith, "group", string(o.group.Name), "node", string(p.best.Node))
		}
	}
	for _, j := range pick(r.after, i) {
		if o := &places[j]; !s.IsRunning(o.group) || !o.keeps() || v.dying(o.group) {
			return reason.New(reason.WaitsForAfter, "group", string(o.group.Name))
		}
	}
	for _, x := range p.crowd {
		if x.node == p.best.Node {
			return reason.New(reason.WaitsForApart, "group", string(x.group), "node", string(p.best.Node))
		}
	}
	return reason.Reason{}
}

// parted says why the policies make an owner give a group up, or nothing. For whoever comes after a group, that group
// stops last, unless it has failed or its node has died: a failure knows no order.
func (r relations) parted(s state.State, places []placement, i int, owner ids.Node) reason.Reason {
	for _, j := range pick(r.after, i) {
		switch o := &places[j]; {
		case !o.out.IsZero():
			return reason.New(reason.AfterStops, "group", string(o.group.Name), "why", o.out.Text())
		case !s.IsRunning(o.group):
			return reason.New(reason.AfterGone, "group", string(o.group.Name))
		}
	}
	return r.tied(places, i, owner)
}

// hold keeps every group that has to stop until those that come after it have stopped. Nothing can be asked of an owner
// that is lost: nobody waits for that.
func (r relations) hold(v nodeViews, places []placement) {
	for j, list := range r.followers {
		if p := &places[j]; !p.out.IsZero() {
			for _, i := range list {
				if g := places[i].group; g.Epoch != 0 && v.tells(g) {
					p.hold = reason.New(reason.WaitsForAfterStop, "group", string(g.Name), "why", p.out.Text())
					break
				}
			}
		}
	}
}

// tells returns whether a group's owner can be told to stop it.
func (v nodeViews) tells(g *state.Group) bool {
	x := v.get(g.Owner.Node)
	return x != nil && !x.lost && !x.condemned() && g.Owner == x.node.Up
}

// dying reports whether a group's owner is lost or on its way to be fenced, perhaps by this very plan: what comes after the group
// waits until it runs elsewhere.
func (v nodeViews) dying(g *state.Group) bool {
	x := v.get(g.Owner.Node)
	return !v.tells(g) || x.doomed
}

// load counts, for nodes that may own only so many groups, what they own.
func (v nodeViews) load(s state.State) {
	for i := range v {
		if nc := s.Config.Node(v[i].node.Name); nc != nil {
			v[i].most = nc.MaxGroups
		}
	}
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Epoch != 0 {
			if x := v.get(g.Owner.Node); x != nil {
				x.owns++
			}
		}
	}
}

// full says that a node may own no other group, or nothing.
func (x *nodeView) full(g *state.Group) reason.Reason {
	if x.most == 0 || x.owns < x.most || g.Owner.Node == x.node.Name {
		return reason.Reason{}
	}
	return reason.New(reason.NodeFull, "node", string(x.node.Name), "count", strconv.Itoa(x.owns), "max", strconv.Itoa(x.most))
}

// reserve counts a group for the node that it goes to, so that the next one finds it full.
func (p *placement) reserve(v nodeViews) {
	switch {
	case p.best.IsZero() || p.group.Stopped || p.best.Node == p.group.Owner.Node:
	case p.group.Epoch == 0 || !p.keeps():
		v.get(p.best.Node).owns++
	}
}

// firstOf moves a node to the front of a list that has it.
func firstOf(list []ids.Node, n ids.Node) []ids.Node {
	if n == "" || !slices.Contains(list, n) {
		return list
	}
	return append([]ids.Node{n}, slices.DeleteFunc(list, func(x ids.Node) bool { return x == n })...)
}
