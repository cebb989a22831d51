package pacemaker

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// kind says what a relation asks for.
type kind int

const (
	with   kind = iota // a runs on the node of b
	apart              // a does not run on the node of b
	after              // a starts when b runs, and stops before it
	at                 // a has scores for nodes
	ticket             // a runs at the site that has a ticket
	exotic             // something between a and b for which picket has no word
)

// relation is an edge of the graph, whose vertices are the resources. Sets, tags, templates and patterns are resolved,
// and an order of stops is turned round.
type relation struct {
	kind kind
	a, b *resource
	of   *constraint // nil for what holds between the members of a group
	// mandatory is set if it always held. The others were wishes.
	mandatory bool
	// score is that of a colocation.
	score int
	// needs is set if a does not run without b, or without one of oneOf where that has any.
	needs bool
	oneOf []*resource
	// promoted is set if it is about the promoted instance of b.
	promoted bool
	// raises is set if it is about the start of a promotable a, and not about its promotion alone.
	raises bool
	// reads is set if a is with an instance of b that is not promoted.
	reads bool
	// what is the name of the ticket, or what an exotic relation says.
	what  string
	place *placement
}

// constraint is a statement of the configuration about resources.
type constraint struct {
	e         *elem
	relations []*relation
	// missing are the names in it that the text does not define.
	missing []string
}

// infinity is the score that nothing outweighs (CRM_SCORE_INFINITY).
const infinity = 1_000_000

// score reads a score. A constraint without one always holds.
func score(s string) int {
	switch strings.ToLower(strings.TrimLeft(s, "+-")) {
	case "inf", "infinity", "mandatory", "":
		if strings.HasPrefix(s, "-") {
			return -infinity
		}
		return infinity
	}
	n, err := strconv.Atoi(strings.TrimPrefix(s, "+"))
	if err != nil {
		return 0
	}
	return min(max(n, -infinity), infinity)
}

// maxRelations bounds the graph: sets and tags multiply.
const maxRelations = 50_000

// buildGraph makes the relations of all groups and constraints. They are sorted, since the tools print them in different
// orders and under different names.
func (im *importer) buildGraph() {
	for _, r := range im.cib.resources {
		im.relateMembers(r)
	}
	for _, c := range im.cib.constraints {
		for _, k := range c.e.takeChildren("lifetime") {
			k.discard() // constraintVerdict reports it
		}
		switch c.e.name {
		case "rsc_location":
			im.location(c)
		case "rsc_colocation":
			im.colocation(c)
		case "rsc_order":
			im.order(c)
		case "rsc_ticket":
			for _, r := range im.subjects(c) {
				im.relate(relation{kind: ticket, a: r, of: c, mandatory: true, what: c.e.take("ticket")})
			}
		}
	}
	if len(im.relations) >= maxRelations {
		im.fail(0, "import the cluster in parts", "the constraints expand to more than %d relations between resources",
			maxRelations)
	}
	id := func(r *resource) string {
		if r == nil {
			return ""
		}
		return r.id
	}
	slices.SortStableFunc(im.relations, func(x, y *relation) int {
		return cmp.Or(cmp.Compare(x.kind, y.kind), cmp.Compare(x.a.id, y.a.id), cmp.Compare(id(x.b), id(y.b)))
	})
}

func (im *importer) relate(r relation) {
	if len(im.relations) >= maxRelations {
		return
	}
	im.relations = append(im.relations, &r)
	if r.of != nil {
		r.of.relations = append(r.of.relations, &r)
	}
}

// relateMembers ties each member of a group to the one before it.
func (im *importer) relateMembers(g *resource) {
	for i, m := range g.members {
		im.relateMembers(m)
		if i == 0 || g.kind != "group" {
			continue
		}
		if !no(g.meta.takeIf(isBoolean, "collocated", "colocated")) {
			im.relate(relation{kind: with, a: m, b: g.members[i-1], mandatory: true, needs: true})
		}
		if !no(g.meta.takeIf(isBoolean, "ordered")) {
			im.relate(relation{kind: after, a: m, b: g.members[i-1], mandatory: true, needs: true})
		}
	}
}

// resolve returns the resources that a name in a constraint stands for: one, those of a tag, or those that are made of a
// template.
func (im *importer) resolve(c *constraint, id string) (out []*resource) {
	names, tagged := im.cib.tags[id]
	if !tagged || im.byID[id] != nil {
		names = []string{id}
	}
	for _, name := range names {
		switch r := im.byID[name]; {
		case r == nil:
			if !slices.Contains(c.missing, name) {
				c.missing = append(c.missing, name)
			}
		case r.kind == "template":
			for _, p := range im.primitives {
				if p.template == name {
					out = append(out, p)
				}
			}
		default:
			out = append(out, r)
		}
	}
	return out
}

// set is a resource set of a constraint, or one side of a constraint without sets.
type set struct {
	refs       []*resource
	attrs      pairs
	sequential bool
}

// first and last are the resources at an end of a set: all of them, if they have no order.

func (s set) first() []*resource {
	if s.sequential && len(s.refs) > 0 {
		return s.refs[:1]
	}
	return s.refs
}

func (s set) last() []*resource {
	if s.sequential && len(s.refs) > 0 {
		return s.refs[len(s.refs)-1:]
	}
	return s.refs
}

func (im *importer) sets(c *constraint) (out []set) {
	for _, k := range c.e.takeChildren("resource_set") {
		s := set{attrs: k.attrs, sequential: !no(k.attrs.takeIf(isBoolean, "sequential"))}
		for _, ref := range k.takeChildren("resource_ref") {
			s.refs = append(s.refs, im.resolve(c, ref.get("id"))...)
		}
		out = append(out, s)
	}
	return out
}

// side makes a set of the resource that an attribute of a constraint names, with its role or its action.
func (im *importer) side(c *constraint, attr string, attrs pairs) set {
	return set{refs: im.resolve(c, c.e.take(attr)), attrs: attrs}
}

// subjects are the resources that a location or a ticket is about. A pattern is for those that are inside no other.
func (im *importer) subjects(c *constraint) (out []*resource) {
	for _, s := range im.sets(c) {
		out = append(out, s.refs...)
	}
	if id := c.e.take("rsc"); id != "" {
		return append(out, im.resolve(c, id)...)
	}
	pattern, invert := strings.CutPrefix(c.e.take("rsc-pattern"), "!")
	if pattern == "" {
		return out
	}
	re, err := regexp.Compile(pattern)
	if err != nil {
		c.missing = append(c.missing, "/"+pattern+"/")
		return out
	}
	for _, r := range im.cib.resources {
		if r.kind != "template" && re.MatchString(r.id) != invert {
			out = append(out, r)
		}
	}
	return out
}

// colocation makes the relations of a colocation (pcmk_sched_colocation.c of Pacemaker 3.0). In a set each resource is
// with the one before it, or apart from all before it. Of two sets the first of the one is with the last of the other.
func (im *importer) colocation(c *constraint) {
	all := im.sets(c)
	if len(all) == 0 {
		all = []set{
			im.side(c, "rsc", c.e.attrs.renamed("rsc-role", "role")),
			im.side(c, "with-rsc", c.e.attrs.renamed("with-rsc-role", "role")),
		}
	}
	if isFalse(c.e.attrs.takeIf(isBoolean, "influence")) {
		im.approximate(c.e.attrs.effective("influence"),
			"picket has no such option; the importer keeps the resources in separate groups where the start order allows it")
	}
	for i, s := range all {
		if i > 0 {
			for _, a := range all[i-1].first() {
				for _, b := range s.last() {
					im.colocate(c, a, b, all[i-1], s, im.takeScore(c.e.attrs, noWeakConstraints))
				}
			}
		}
		for k := 1; s.sequential && k < len(s.refs); k++ {
			n := im.takeScore(slices.Concat(s.attrs, c.e.attrs), noWeakConstraints)
			switch ordering := s.attrs.takeIf(oneOf("group", "listed"), "ordering"); {
			case n < 0:
				for _, b := range s.refs[:k] {
					im.colocate(c, s.refs[k], b, s, s, n)
				}
			case ordering == "" || ordering == "group":
				im.colocate(c, s.refs[k], s.refs[k-1], s, s, n)
			default:
				im.colocate(c, s.refs[k-1], s.refs[k], s, s, n)
			}
		}
	}
}

func (im *importer) colocate(c *constraint, a, b *resource, x, y set, n int) {
	if n == 0 || a == b {
		return
	}
	aRole, bRole := im.takeRole(c, x.attrs, a), im.takeRole(c, y.attrs, b)
	r := relation{kind: with, a: a, b: b, of: c, score: n, promoted: isPromoted(bRole) && b.top().promotable()}
	// An address that merely likes the promoted instance is of no use anywhere else, nor is one for readers.
	r.mandatory = n >= infinity || n <= -infinity || n > 0 && (r.promoted || isUnpromoted(bRole) && b.top().promotable())
	r.needs = r.mandatory && n > 0
	r.raises = r.needs && r.promoted && a.top().promotable() && !isPromoted(aRole)
	relation := "runs"
	if n < 0 {
		r.kind, relation = apart, "does not run"
	}
	switch attr := c.e.take("node-attribute"); {
	case isUnpromoted(aRole) && a.top().promotable():
		r.kind, r.needs, r.what = exotic, false, "has unpromoted instances that are placed relative to "+show(b.id)
	case isUnpromoted(bRole) && b.top().promotable():
		r.kind, r.what = exotic, relation+" where "+show(b.id)+" is not promoted"
		r.reads = n > 0
	case attr != "" && !im.tellsNodesApart(attr):
		r.kind, r.what = exotic, relation+" on a node with the same "+show(attr)+" attribute as the node of "+
			show(b.id)
	}
	im.relate(r)
}

// tellsNodesApart reports whether each node has its own value of an attribute.
func (im *importer) tellsNodesApart(attr string) bool {
	seen := map[string]bool{}
	for _, n := range im.nodes {
		v, _ := n.attribute(attr)
		seen[v] = true
	}
	return len(seen) == len(im.nodes)
}

// order makes the relations of an order (pcmk_sched_ordering.c of Pacemaker 3.0).
func (im *importer) order(c *constraint) {
	all := im.sets(c)
	if len(all) == 0 {
		first, then := c.e.attrs.renamed("first-action", "action"), c.e.attrs.renamed("then-action", "action")
		all = []set{im.side(c, "first", first), im.side(c, "then", slices.Concat(then, first))}
	}
	for i, s := range all {
		if i > 0 {
			before, firsts := all[i-1], all[i-1].last()
			var oneOf []*resource
			if len(before.refs) > 1 && no(slices.Concat(before.attrs, c.e.attrs).takeIf(isBoolean, "require-all")) {
				oneOf, firsts = before.refs, before.refs
			}
			for _, first := range firsts {
				for _, then := range s.first() {
					im.sequence(relation{a: then, b: first, of: c, oneOf: oneOf}, before, s, c.e.attrs)
				}
			}
		}
		options := slices.Concat(s.attrs, c.e.attrs)
		for k := 1; s.sequential && k < len(s.refs); k++ {
			im.sequence(relation{a: s.refs[k], b: s.refs[k-1], of: c}, s, s, options)
		}
	}
}

// sequence completes the relation in which something happens to b, of the set first, and then to a.
func (im *importer) sequence(r relation, first, then set, options pairs) {
	if r.a == r.b {
		return
	}
	r.kind, r.mandatory = after, im.isMandatory(options)
	if isFalse(options.takeIf(isBoolean, "symmetrical")) {
		im.approximate(options.effective("symmetrical"), "picket always stops resources in the reverse of their start order")
	}
	firstAction, thenAction := im.takeAction(r.of, first.attrs, r.b), im.takeAction(r.of, then.attrs, r.a)
	switch firstStops, thenStops := isStop(firstAction), isStop(thenAction); {
	case firstStops && thenStops:
		r.a, r.b, r.oneOf = r.b, r.a, nil
	case firstStops:
		r.kind, r.what = exotic, "starts after "+show(r.b.id)+" has stopped"
	case thenStops:
		r.kind, r.what = exotic, "stops after "+show(r.b.id)+" has started"
	default:
		r.needs = r.mandatory
		r.promoted = strings.EqualFold(firstAction, "promote") && r.b.top().promotable()
		r.raises = r.needs && r.a.top().promotable() && !strings.EqualFold(thenAction, "promote") &&
			(r.promoted || !r.b.top().promotable())
	}
	im.relate(r)
}
