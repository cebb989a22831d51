package pacemaker

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// placement is what a location says of the nodes.
type placement struct {
	scores map[*node]int // of the nodes that it is about
	pinged bool          // a rule asks how many hosts a node reaches
	nic    string        // a rule asks whether this NIC has a carrier
	// unsure is what a rule asks that cannot be known here, and maybe are the nodes that such a rule may be in favour of.
	unsure string
	maybe  []*node
	// stranger is a machine that it names, and that is no member.
	stranger string
	// unpromoted is set if it is about instances that are not promoted.
	unpromoted bool
	// promoted is set if it is about the promoted one alone.
	promoted bool
}

// byHandler reports whether crm-fence-peer.sh has left a location, to keep a copy of DRBD with old data from promotion.
func (c *constraint) byHandler() bool { return strings.HasPrefix(c.e.get("id"), "drbd-fence-by-") }

// location makes the relations of a location (pcmk_sched_location.c of Pacemaker 3.0).
func (im *importer) location(c *constraint) {
	subjects := im.subjects(c)
	if len(subjects) == 0 {
		c.e.discard() // constraintVerdict reports that it had no effect
	}
	for _, r := range subjects {
		rel := relation{kind: at, a: r, of: c, place: &placement{scores: map[*node]int{}}}
		role, hasRules := c.e.get("role"), c.e.has("rule")
		if role != "" || !hasRules {
			im.takeRole(c, c.e.attrs, r)
		}
		rel.place.promoted = isPromoted(role)
		switch host, s := c.e.take("node"), score(c.e.get("score")); {
		case c.byHandler():
			c.e.discard()
		case isUnpromoted(role) && r.top().promotable():
			rel.place.unpromoted = true
			c.e.discard()
		case c.e.has("lifetime"):
			c.e.discard()
			rel.place.unsure, rel.mandatory = "the time", im.decides(s)
		case host == "":
			for _, k := range c.e.takeChildren("rule") {
				im.rule(&rel, k)
			}
		case im.member(host) != nil:
			im.takeScore(c.e.attrs, noNodeScores)
			rel.place.scores[im.member(host)], rel.mandatory = s, im.decides(s)
		default:
			c.e.discard()
			rel.place.stranger, rel.mandatory = host, s > 0 && im.isRemote(host)
		}
		im.relate(rel)
	}
}

// optIn reports whether a resource runs only on the nodes that a location names for it.
func (im *importer) optIn() bool { return no(im.cib.properties.takeIf(isBoolean, "symmetric-cluster")) }

// decides reports whether a score says where a resource may run, and not merely where it likes to.
func (im *importer) decides(score int) bool { return score < 0 || score >= infinity || im.optIn() }

// member finds a member of the cluster by its name.
func (im *importer) member(host string) *node {
	for _, n := range im.nodes {
		if strings.EqualFold(n.host, host) {
			return n
		}
	}
	return nil
}

// remotes are the machines that pacemaker_remote made nodes.
func (im *importer) remotes() (out []string) {
	for _, n := range im.cib.nodes {
		if !slices.Contains(im.nodes, n) {
			out = append(out, n.host)
		}
	}
	for _, p := range im.primitives {
		if p.is("remote") {
			out = append(out, p.id)
		} else if guest := p.meta.get("remote-node"); guest != "" {
			out = append(out, guest)
		}
	}
	return out
}

func (im *importer) isRemote(host string) bool { return slices.Contains(im.remotes(), host) }

// addScores adds two scores. The sum stays between the infinities, and minus infinity wins.
func addScores(a, b int) int {
	switch {
	case a <= -infinity || b <= -infinity:
		return -infinity
	case a >= infinity || b >= infinity:
		return infinity
	}
	return min(max(a+b, -infinity), infinity)
}

// rule adds the score of a rule to the nodes for which it holds.
func (im *importer) rule(rel *relation, r *elem) {
	p := rel.place
	role := im.takeRole(rel.of, slices.Concat(r.attrs, rel.of.e.attrs), rel.a)
	if isUnpromoted(role) && rel.a.top().promotable() {
		p.unpromoted = true
		im.notes = append(im.notes, note{convert.Dropped, rel.of.e, r.line, "the rule for unpromoted instances",
			"picket runs a replica on every node of the group"})
		r.discard()
		return
	}
	if b := im.primaryBy(r); b != nil {
		rel.kind, rel.b, rel.mandatory, rel.needs, rel.promoted = with, b, true, true, true
		r.discard()
		return
	}
	p.promoted = p.promoted || isPromoted(r.get("role"))
	attr := r.get("score-attribute")
	if attr == "" {
		im.takeScore(r.attrs, noNodeScores)
	}
	im.approximate(r.attrs.effective("score-attribute"), noNodeScores)
	for _, n := range im.nodes {
		holds, unsure := im.holdsFor(r, n, rel)
		s := score(r.get("score"))
		if attr != "" {
			v, there := n.attribute(attr)
			switch s = score(v); {
			case im.pinged(attr):
				s, p.pinged = 0, true
			case !im.isSet(attr):
				s, unsure = 0, "the attribute "+show(attr)
			case !there:
				s = -infinity
			}
		}
		rel.mandatory = rel.mandatory || im.decides(s)
		switch {
		case unsure != "":
			if p.unsure = either(p.unsure, unsure); s >= 0 {
				p.maybe = append(p.maybe, n)
			}
		case holds:
			p.scores[n] = addScores(p.scores[n], s)
		}
	}
	if p.pinged {
		im.approximate(slices.Concat(r.attrs.effective("score"), r.attrs.effective("boolean-op")), noPingRules)
	}
}

// primaryBy is the resource whose promoted instance a rule is in favour of, by the score that the agents of SAP HANA
// give to their primary; nil for any other rule.
func (im *importer) primaryBy(r *elem) *resource {
	if len(r.kids) != 1 || score(r.get("score")) <= 0 {
		return nil
	}
	e := r.kids[0]
	if of, ok := strings.CutPrefix(e.get("attribute"), "master-"); ok && e.get("operation") == "eq" && e.get("value") == "150" {
		return im.byID[of]
	}
	return nil
}

// either joins two lists of things that cannot be known here.
func either(a, b string) string {
	const or = " or "
	all := slices.Concat(strings.Split(a, or), strings.Split(b, or))
	slices.Sort(all)
	return strings.TrimPrefix(strings.Join(slices.Compact(all), or), or)
}

// holdsFor reports whether a rule holds for a node. why is what cannot be known here, if that decides.
func (im *importer) holdsFor(r *elem, n *node, rel *relation) (holds bool, why string) {
	if len(r.kids) == 0 {
		return false, "a condition that is not in the input"
	}
	or := strings.EqualFold(r.attrs.takeIf(oneOf("and", "or"), "boolean-op"), "or")
	decided := false
	for _, e := range r.kids {
		ok, unsure := false, ""
		e.read = true
		switch e.name {
		case "rule":
			ok, unsure = im.holdsFor(e, n, rel)
		case "expression":
			ok, unsure = im.expression(e, n, rel)
		default:
			e.read = e.name == "date_expression"
			if unsure = "the time"; e.read {
				e.discard()
				im.notes = append(im.notes, note{convert.Dropped, r, e.line, "the date expression", "picket has no time-based rules"})
			}
		}
		why = either(why, unsure)
		decided = decided || unsure == "" && ok == or
	}
	if decided {
		return or, ""
	}
	return !or, why
}

// attribute is the value that a node has of an attribute.
func (n *node) attribute(name string) (value string, there bool) {
	switch name {
	case "#uname":
		return n.host, true
	case "#kind":
		return "cluster", true
	}
	value = n.attrs.get(name)
	return value, value != ""
}

// isSet reports whether the configuration gives some node an attribute. Agents set others while they run.
func (im *importer) isSet(name string) bool {
	return !agentsNote.MatchString(name) && slices.ContainsFunc(im.nodes, func(n *node) bool {
		_, there := n.attribute(name)
		return there
	})
}

// expression compares an attribute of a node. What a ping agent or an ethmonitor counts is taken as it is if all is
// well: picket watches both itself.
func (im *importer) expression(e *elem, n *node, rel *relation) (holds bool, why string) {
	name, op, want := e.take("attribute"), strings.ToLower(e.take("operation")), e.take("value")
	e.attrs.takeIf(oneOf("string", "number", "integer"), "type")
	e.attrs.takeIf(oneOf("literal"), "value-source")
	how := "picket has no rules, so the importer evaluated the expression once, as far as the input allows"
	if im.pinged(name) {
		how = noPingRules
	}
	text := strings.TrimSpace(show(name) + " " + show(op) + " " + show(want))
	im.notes = append(im.notes, note{convert.Mapped, rel.of.e, e.line, "'" + text + "'", how})
	have, there := n.attribute(name)
	of, promotion := strings.CutPrefix(name, "master-") // the score by which Pacemaker promotes a resource
	switch nic := im.watchedNIC(name); {
	case im.pinged(name):
		rel.place.pinged = true
		return slices.Contains([]string{"defined", "gt", "gte", "ne"}, op) || op == "eq" && want != "0", ""
	case nic != "":
		rel.place.nic, have, there = nic, "1", true
	case promotion && im.byID[of] != nil:
		rel.b, rel.needs, rel.promoted, rel.mandatory = im.byID[of], true, true, true
		return false, "the promotion of " + show(of)
	case !im.isSet(name):
		return false, "the attribute " + show(name)
	case cmp.Or(e.get("value-source"), "literal") != "literal":
		return false, "a parameter of the resource"
	}
	c := strings.Compare(strings.ToLower(have), strings.ToLower(want))
	if a, err := strconv.ParseFloat(have, 64); err == nil && e.get("type") != "string" {
		if b, err := strconv.ParseFloat(want, 64); err == nil {
			c = cmp.Compare(a, b)
		}
	}
	switch op {
	case "defined":
		return there, ""
	case "not_defined":
		return !there, ""
	case "eq":
		return there && c == 0, ""
	case "ne":
		return !there || c != 0, ""
	case "lt":
		return there && c < 0, ""
	case "lte":
		return there && c <= 0, ""
	case "gt":
		return there && c > 0, ""
	case "gte":
		return there && c >= 0, ""
	}
	return false, "'" + show(op) + "'"
}

// watchedNIC is the NIC whose state an ethmonitor writes to an attribute, "" if none does.
func (im *importer) watchedNIC(attr string) string {
	for _, p := range im.primitives {
		if nic := p.params.get("interface"); p.is("ethmonitor") && attr == cmp.Or(p.params.get("name"), "ethmonitor-"+nic) {
			return nic
		}
	}
	return ""
}

// findNodes gives each primitive the nodes on which it may run: those on which its scores add up to 0 or more, and on
// which all may run that it has to be with.
func (im *importer) findNodes() {
	type on struct {
		p *resource
		n *node
	}
	sum, maybe, anyRole := map[on]int{}, map[on]bool{}, map[on]int{}
	for _, r := range im.relations {
		if r.kind != at {
			continue
		}
		for i, p := range r.a.all() {
			for n, s := range r.place.scores {
				if i > 0 && s > -infinity { // the score of a group is that of its first member
					s = 0
				}
				if sum[on{p, n}] = addScores(sum[on{p, n}], s); !r.place.promoted {
					anyRole[on{p, n}] = addScores(anyRole[on{p, n}], s)
				}
			}
			for _, n := range r.place.maybe {
				maybe[on{p, n}] = true
			}
		}
	}
	for _, p := range im.primitives {
		for _, n := range im.nodes {
			s, named := sum[on{p, n}]
			if s >= 0 && (named || !im.optIn()) || s > -infinity && maybe[on{p, n}] {
				p.nodes = append(p.nodes, n)
			}
			if s, named := anyRole[on{p, n}]; s >= 0 && (named || !im.optIn()) {
				p.copies = append(p.copies, n)
			}
		}
	}
	for again := true; again; {
		again = false
		for _, r := range im.relations {
			if r.kind != with || !r.needs {
				continue
			}
			for _, b := range r.b.all() {
				for _, a := range r.a.all() {
					if both := common(a.nodes, b.nodes); len(both) < len(a.nodes) && len(b.nodes) > 0 {
						a.nodes, again = both, true
					}
				}
			}
		}
	}
}

// common are the nodes that are in both lists.
func common(a, b []*node) []*node {
	return slices.DeleteFunc(slices.Clone(a), func(n *node) bool { return !slices.Contains(b, n) })
}

// nodes are those on which all members of a unit may run.
func (u *unit) nodes() []*node {
	out := u.members[0].nodes
	for _, p := range u.members {
		out = common(out, p.nodes)
	}
	if u.only != nil {
		return common(out, u.only)
	}
	return out
}

// narrowUnits keeps each unit off the nodes to which those that are with it cannot follow: Pacemaker went there only
// when no other was left, and picket places a group without asking its followers. A unit that would have no node to
// fail over to keeps all.
func (im *importer) narrowUnits() {
	links := im.links(with)
	heeded := func(u *unit) []*unit {
		return slices.DeleteFunc(slices.Clone(u.with), func(o *unit) bool {
			return slices.ContainsFunc(links, func(l link) bool {
				return l.a == u && l.b == o && l.of != nil && no(l.of.e.get("influence"))
			})
		})
	}
	only := map[*unit][]*node{}
	for _, u := range im.units {
		nodes := u.nodes()
		var confined []*unit
		for _, f := range im.units {
			if f.state == started && len(common(u.nodes(), f.nodes())) < len(u.nodes()) && f.reaches(u, heeded) {
				nodes, confined = common(nodes, f.nodes()), append(confined, f)
			}
		}
		if confined == nil {
			continue
		}
		barred := slices.DeleteFunc(slices.Clone(u.nodes()), func(n *node) bool { return slices.Contains(nodes, n) })
		who, where := convert.JoinAnd(names(confined)), convert.JoinAnd(nodeNames(barred))
		if len(nodes) < 2 {
			im.todo(u.line(), "remove those nodes from its 'nodes' if the group is not useful on its own",
				"group %s can run on %s, where %s cannot follow it, because it would otherwise have no node to fail over to",
				u.name, where, who)
			continue
		}
		only[u] = nodes
		im.todo(u.line(), "if the group is useful on its own, append those nodes to its 'nodes'",
			"group %s is excluded from %s, where %s cannot follow it; Pacemaker placed it there only as a last resort",
			u.name, where, who)
	}
	for u, nodes := range only {
		u.only = nodes
	}
}

// weighUnits adds up the scores of the nodes for each unit. As in Pacemaker, a unit heeds the wishes of those that
// follow it.
func (im *importer) weighUnits() {
	for _, r := range im.relations {
		if r.kind != at {
			continue
		}
		var counted []*unit
		for _, u := range r.a.units() {
			for _, o := range u.reach(withs) {
				if o.state != u.state || slices.Contains(counted, o) {
					continue
				}
				counted = append(counted, o)
				o.pinged = o.pinged || r.place.pinged
				for n, s := range r.place.scores {
					o.score[n] = addScores(o.score[n], s)
				}
			}
		}
	}
}

// separateUnits lets units that wished to be apart begin on different nodes, unless their locations weigh more.
func (im *importer) separateUnits() {
	var wishes []link
	for _, r := range im.relations {
		if r.kind == apart && !r.mandatory && len(r.a.units()) > 0 && len(r.b.units()) > 0 {
			if a, b := r.a.units()[0].leaders()[0], r.b.units()[0].leaders()[0]; a != b && a.state == b.state {
				wishes = append(wishes, link{a, b, r}, link{b, a, r})
			}
		}
	}
	for _, l := range wishes {
		if im.home(l.a) != im.home(l.b) {
			continue
		}
		l.a.taken = map[*node]int{}
		for _, o := range wishes {
			if o.a == l.a {
				l.a.taken[im.home(o.b)] += o.score
			}
		}
	}
}

// home is the node on which a unit begins.
func (im *importer) home(u *unit) *node { return im.owners(u.leaders()[0])[0] }

// owners are the nodes that may own a unit, the most preferred first. One that may run nowhere has 'start: false', and
// the cluster file wants nodes all the same.
func (im *importer) owners(u *unit) []*node {
	out := u.nodes()
	if len(out) == 0 {
		out = slices.Clone(im.nodes)
	}
	slices.SortStableFunc(out, func(a, b *node) int { return u.score[b] + u.taken[b] - u.score[a] - u.taken[a] })
	return out
}

// failback reports whether a unit went back to the node that it prefers: its score there outweighs its stickiness.
func (im *importer) failback(u *unit) bool {
	all := im.owners(u)
	if len(all) < 2 || u.cloned() {
		return false
	}
	stays := 0
	for _, p := range u.members {
		meta := slices.Concat(im.meta(p), im.cib.properties.renamed("default-resource-stickiness", "resource-stickiness"))
		if s := meta.takeIf(isScore, "resource-stickiness"); isScore(s) {
			im.approximate(meta.effective("resource-stickiness"),
				"picket has no stickiness; a group gets 'failback: true' if its location scores outweigh its stickiness")
			stays = addScores(stays, score(s))
		}
	}
	return u.score[all[0]]-u.score[all[1]] > stays && stays < infinity
}

// inherited returns the meta attributes of a resource, followed by those of the resources that contain it.
func (r *resource) inherited() (out pairs) {
	for o := r; o != nil; o = o.in {
		out = append(out, o.meta...)
	}
	return out
}

// meta returns all meta attributes that apply to a resource, including the defaults, in order of precedence.
func (im *importer) meta(r *resource) pairs { return append(r.inherited(), im.cib.rscDefaults...) }
