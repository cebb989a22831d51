package pacemaker

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// relationKind is the type of a relation between the resources a and b.
type relationKind int

const (
	relWith        relationKind = iota // a runs on the same node as b
	relApart                           // a does not run on the same node as b
	relAfter                           // a starts after b and stops before it
	relLocation                        // a has location scores for nodes
	relTicket                          // a runs at the site that holds a ticket
	relUnsupported                     // picket cannot express the relation between a and b
)

// relation is an edge of the graph whose vertices are the resources. Sets, tags, templates and patterns are
// already resolved, and an order between two stops is reversed into an order between starts.
type relation struct {
	kind   relationKind
	a, b   *resource
	source *constraint // nil for an implicit relation between the members of a group
	// mandatory is true if the relation must always hold, and false if it is only a preference.
	mandatory bool
	// score is the score of a colocation.
	score int
	// required is true if a cannot run without b or, if oneOf is not empty, without at least one of those
	// resources.
	required bool
	oneOf    []*resource
	// promoted is true if the relation refers to the promoted instance of b.
	promoted bool
	// gatesStart is true if a is promotable and the relation restricts the start of its instances, not only
	// their promotion.
	gatesStart bool
	// ordersStops is true if the relation comes from an order between two stops or demotions.
	ordersStops bool
	// withUnpromoted is true if a is colocated with an unpromoted instance of b.
	withUnpromoted bool
	// detail is the name of the ticket for relTicket, or a description for relUnsupported.
	detail   string
	location *locationInfo
}

// constraint is a location, colocation, order or ticket constraint, together with the relations derived from
// it.
type constraint struct {
	e         *elem
	relations []*relation
	// missing starts with the first resource name in the constraint that the input does not define.
	missing []string
}

// infinity is Pacemaker's INFINITY score (CRM_SCORE_INFINITY), which no finite score outweighs.
const infinity = 1_000_000

// parseScore parses a score and clamps it to ±infinity. An empty score is infinity, because a constraint
// without a score is mandatory. An invalid score is 0.
func parseScore(s string) int {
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

// buildGraph creates the relations of all groups and constraints. It sorts them, because the tools print
// constraints in different orders and with different IDs.
func (im *importer) buildGraph() {
	for _, r := range im.cib.resources {
		im.addGroupMemberRelations(r)
	}
	for _, c := range im.cib.constraints {
		for _, k := range c.e.takeChildren("lifetime") {
			k.markReported() // constraintVerdict reports it
		}
		switch c.e.name {
		case "rsc_location":
			im.addLocationRelations(c)
		case "rsc_colocation":
			im.addColocationRelations(c)
		case "rsc_order":
			im.addOrderRelations(c)
		case "rsc_ticket":
			for _, r := range im.constraintSubjects(c) {
				im.addRelation(relation{kind: relTicket, a: r, source: c, mandatory: true, detail: c.e.take("ticket")})
			}
		}
		if im.IsOversized() {
			return
		}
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

func (im *importer) addRelation(r relation) {
	line := r.a.line
	if r.source != nil {
		line = r.source.e.line
	}
	if !im.checkRelationCount(len(im.relations)+1, line) {
		return
	}
	im.relations = append(im.relations, &r)
	if r.source != nil {
		r.source.relations = append(r.source.relations, &r)
	}
}

// addGroupMemberRelations adds the implicit colocation and order between each member of a group and its predecessor.
func (im *importer) addGroupMemberRelations(g *resource) {
	for i, m := range g.members {
		im.addGroupMemberRelations(m)
		if i == 0 || g.kind != "group" {
			continue
		}
		if !isSetAndNotTrue(g.meta.takeIf(isBoolean, "collocated", "colocated")) {
			im.addRelation(relation{kind: relWith, a: m, b: g.members[i-1], mandatory: true, required: true})
		}
		if !isSetAndNotTrue(g.meta.takeIf(isBoolean, "ordered")) {
			im.addRelation(relation{kind: relAfter, a: m, b: g.members[i-1], mandatory: true, required: true})
		}
	}
}

// resolveName returns the resources that a name in a constraint denotes: one resource, the members of a tag, or
// the primitives based on a template. It adds undefined names to c.missing.
func (im *importer) resolveName(c *constraint, id string) (out []*resource) {
	names, tagged := im.cib.tags[id]
	if !tagged || im.byID[id] != nil {
		names = []string{id}
	}
	for _, name := range names {
		if !im.checkRelationCount(len(out), c.e.line) {
			return nil
		}
		switch r := im.byID[name]; {
		case r == nil:
			if len(c.missing) == 0 {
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

// resourceSet is a resource set of a constraint, or one side of a constraint without sets.
type resourceSet struct {
	refs       []*resource
	attrs      pairs
	sequential bool
}

// first returns the first resource of a sequential set, or all resources of an unordered set.

func (s resourceSet) firstResources() []*resource {
	if s.sequential && len(s.refs) > 0 {
		return s.refs[:1]
	}
	return s.refs
}

// lastResources returns the last resource of a sequential set, or all resources of an unordered set.
func (s resourceSet) lastResources() []*resource {
	if s.sequential && len(s.refs) > 0 {
		return s.refs[len(s.refs)-1:]
	}
	return s.refs
}

func (im *importer) readSets(c *constraint) (out []resourceSet) {
	total := 0
	for _, k := range c.e.takeChildren("resource_set") {
		s := resourceSet{attrs: k.attrs, sequential: !isSetAndNotTrue(k.attrs.takeIf(isBoolean, "sequential"))}
		for _, ref := range k.takeChildren("resource_ref") {
			s.refs = append(s.refs, im.resolveName(c, ref.get("id"))...)
			if !im.checkRelationCount(total+len(s.refs), c.e.line) {
				return nil
			}
		}
		total += len(s.refs)
		out = append(out, s)
	}
	return out
}

// singletonSet returns a set for the resource name in the constraint's attribute attr. attrs holds its role or
// action.
func (im *importer) singletonSet(c *constraint, attr string, attrs pairs) resourceSet {
	return resourceSet{refs: im.resolveName(c, c.e.take(attr)), attrs: attrs}
}

// constraintSubjects returns the resources that a location or ticket constraint applies to. A pattern matches
// only top-level resources.
func (im *importer) constraintSubjects(c *constraint) (out []*resource) {
	for _, s := range im.readSets(c) {
		out = append(out, s.refs...)
	}
	if id := c.e.take("rsc"); id != "" {
		return append(out, im.resolveName(c, id)...)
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

// addColocationRelations adds the relations of a colocation constraint (see pcmk_sched_colocation.c in Pacemaker
// 3.0). Within a set, each resource is colocated with its predecessor or, for a negative score, kept apart from
// all earlier resources. Between adjacent sets, the first resource of the earlier set is colocated with the
// last resource of the later set.
func (im *importer) addColocationRelations(c *constraint) {
	all := im.readSets(c)
	if len(all) == 0 {
		all = []resourceSet{
			im.singletonSet(c, "rsc", c.e.attrs.renamed("rsc-role", "role")),
			im.singletonSet(c, "with-rsc", c.e.attrs.renamed("with-rsc-role", "role")),
		}
	}
	if isFalse(c.e.attrs.takeIf(isBoolean, "influence")) {
		im.reportApproximated(c.e.attrs.effective("influence"),
			"picket has no such option; the importer keeps the resources in separate groups where the start order allows it")
	}
	for i, s := range all {
		if i > 0 {
			for _, a := range all[i-1].firstResources() {
				if im.IsOversized() {
					return
				}
				for _, b := range s.lastResources() {
					im.addColocation(c, a, b, all[i-1], s, im.takeScore(c.e.attrs, reasonWeakConstraints))
				}
			}
		}
		for k := 1; s.sequential && k < len(s.refs) && !im.IsOversized(); k++ {
			n := im.takeScore(slices.Concat(s.attrs, c.e.attrs), reasonWeakConstraints)
			switch ordering := s.attrs.takeIf(oneOf("group", "listed"), "ordering"); {
			case n < 0:
				for _, b := range s.refs[:k] {
					im.addColocation(c, s.refs[k], b, s, s, n)
				}
			case ordering == "" || ordering == "group":
				im.addColocation(c, s.refs[k], s.refs[k-1], s, s, n)
			default:
				im.addColocation(c, s.refs[k-1], s.refs[k], s, s, n)
			}
		}
	}
}

// addColocation adds a colocation of a with b that has the score n. x and y are the sets that supply their
// roles.
func (im *importer) addColocation(c *constraint, a, b *resource, x, y resourceSet, n int) {
	if n == 0 || a == b {
		return
	}
	aRole, bRole := im.takeRole(c, x.attrs, a), im.takeRole(c, y.attrs, b)
	r := relation{kind: relWith, a: a, b: b, source: c, score: n, promoted: isPromoted(bRole) && b.root().isPromotable()}
	// Treat any positive score for a promoted or unpromoted instance as mandatory: a virtual IP for the
	// primary, or one for readers, is useless on any other node.
	r.mandatory = n >= infinity || n <= -infinity || n > 0 && (r.promoted || isUnpromoted(bRole) && b.root().isPromotable())
	r.required = r.mandatory && n > 0
	r.gatesStart = r.required && r.promoted && a.root().isPromotable() && !isPromoted(aRole)
	relation := "runs"
	if n < 0 {
		r.kind, relation = relApart, "does not run"
	}
	switch attr := c.e.take("node-attribute"); {
	case isUnpromoted(aRole) && a.root().isPromotable():
		r.kind, r.required, r.detail = relUnsupported, false, "has unpromoted instances that are placed relative to "+printable(b.id)
	case isUnpromoted(bRole) && b.root().isPromotable():
		r.kind, r.detail = relUnsupported, relation+" where "+printable(b.id)+" is not promoted"
		r.withUnpromoted = n > 0
	case attr != "" && !im.isUniquePerNode(attr):
		r.kind, r.detail = relUnsupported, relation+" on a node with the same "+printable(attr)+" attribute as the node of "+
			printable(b.id)
	}
	im.addRelation(r)
}

// isUniquePerNode reports whether every node has a different value of the attribute.
func (im *importer) isUniquePerNode(attr string) bool {
	seen := map[string]bool{}
	for _, n := range im.nodes {
		v, _ := n.attribute(attr)
		seen[v] = true
	}
	return len(seen) == len(im.nodes)
}

// addOrderRelations adds the relations of an order constraint (see pcmk_sched_ordering.c in Pacemaker 3.0).
func (im *importer) addOrderRelations(c *constraint) {
	all := im.readSets(c)
	if len(all) == 0 {
		first, then := c.e.attrs.renamed("first-action", "action"), c.e.attrs.renamed("then-action", "action")
		all = []resourceSet{im.singletonSet(c, "first", first), im.singletonSet(c, "then", slices.Concat(then, first))}
	}
	for i, s := range all {
		if i > 0 {
			before, firsts := all[i-1], all[i-1].lastResources()
			var oneOf []*resource
			if len(before.refs) > 1 && isSetAndNotTrue(slices.Concat(before.attrs, c.e.attrs).takeIf(isBoolean, "require-all")) {
				oneOf, firsts = before.refs, before.refs
			}
			for _, first := range firsts {
				if im.IsOversized() {
					return
				}
				for _, then := range s.firstResources() {
					im.addOrder(relation{a: then, b: first, source: c, oneOf: oneOf}, before, s, c.e.attrs)
				}
			}
		}
		options := slices.Concat(s.attrs, c.e.attrs)
		for k := 1; s.sequential && k < len(s.refs); k++ {
			im.addOrder(relation{a: s.refs[k], b: s.refs[k-1], source: c}, s, s, options)
		}
	}
}

// addOrder completes and adds the relation r, in which an action of r.b, from the set first, precedes an action
// of r.a, from the set then.
func (im *importer) addOrder(r relation, first, then resourceSet, options pairs) {
	if r.a == r.b {
		return
	}
	r.kind, r.mandatory = relAfter, im.isMandatory(options)
	if isFalse(options.takeIf(isBoolean, "symmetrical")) {
		im.reportApproximated(options.effective("symmetrical"), "picket always stops resources in the reverse of their start order")
	}
	firstAction, thenAction := im.takeAction(r.source, first.attrs, r.b), im.takeAction(r.source, then.attrs, r.a)
	switch firstStops, thenStops := isStopOrDemote(firstAction), isStopOrDemote(thenAction); {
	case firstStops && thenStops:
		r.a, r.b, r.oneOf, r.ordersStops = r.b, r.a, nil, true
	case firstStops:
		r.kind, r.detail = relUnsupported, "starts after "+printable(r.b.id)+" has stopped"
	case thenStops:
		r.kind, r.detail = relUnsupported, "stops after "+printable(r.b.id)+" has started"
	default:
		r.required = r.mandatory
		r.promoted = strings.EqualFold(firstAction, "promote") && r.b.root().isPromotable()
		r.gatesStart = r.required && r.a.root().isPromotable() && !strings.EqualFold(thenAction, "promote") &&
			(r.promoted || !r.b.root().isPromotable())
	}
	im.addRelation(r)
}
