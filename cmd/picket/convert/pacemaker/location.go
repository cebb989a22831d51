package pacemaker

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// locationInfo is the result of evaluating a location constraint for one resource.
type locationInfo struct {
	scores   map[*node]int // only for the nodes that the constraint applies to
	usesPing bool          // a rule tests how many hosts a node can reach
	nic      string        // a rule tests the link state of this interface
	// unknown describes the conditions in the rules that the importer cannot evaluate. maybeNodes lists the
	// nodes that such a rule may favor.
	unknown    string
	maybeNodes []*node
	// nonMember is a host that the constraint names but that is not a cluster member.
	nonMember string
	// unpromoted is true if the constraint refers to unpromoted instances.
	unpromoted bool
	// promoted is true if the constraint refers only to the promoted instance.
	promoted bool
}

// isFromDRBDHandler reports whether crm-fence-peer.sh created the constraint to prevent the promotion of an
// outdated DRBD replica.
func (c *constraint) isFromDRBDHandler() bool {
	return strings.HasPrefix(c.e.get("id"), "drbd-fence-by-")
}

// relateLocation adds the relations of a location constraint (see pcmk_sched_location.c in Pacemaker 3.0).
func (im *importer) relateLocation(c *constraint) {
	subjects := im.constraintSubjects(c)
	if len(subjects) == 0 {
		c.e.discard() // constraintVerdict reports that it had no effect
	}
	for _, r := range subjects {
		rel := relation{kind: relLocation, a: r, source: c, location: &locationInfo{scores: map[*node]int{}}}
		role, hasRules := c.e.get("role"), c.e.hasChild("rule")
		if role != "" || !hasRules {
			im.takeRole(c, c.e.attrs, r)
		}
		rel.location.promoted = isPromoted(role)
		switch host, s := c.e.take("node"), parseScore(c.e.get("score")); {
		case c.isFromDRBDHandler():
			c.e.discard()
		case isUnpromoted(role) && r.root().isPromotable():
			rel.location.unpromoted = true
			c.e.discard()
		case c.e.hasChild("lifetime"):
			c.e.discard()
			rel.location.unknown, rel.mandatory = "the time", im.isBindingScore(s)
		case host == "":
			for _, k := range c.e.takeChildren("rule") {
				im.applyRule(&rel, k)
			}
		case im.findMember(host) != nil:
			im.takeScore(c.e.attrs, reasonNodeScores)
			rel.location.scores[im.findMember(host)], rel.mandatory = s, im.isBindingScore(s)
		default:
			c.e.discard()
			rel.location.nonMember, rel.mandatory = host, s > 0 && im.isRemote(host)
		}
		im.addRelation(rel)
	}
}

// isOptIn reports whether the cluster has symmetric-cluster=false, in which case a resource runs only on the
// nodes that its location constraints name.
func (im *importer) isOptIn() bool {
	return isSetAndNotTrue(im.cib.properties.takeIf(isBoolean, "symmetric-cluster"))
}

// isBindingScore reports whether a location score determines where a resource may run, rather than only
// expressing a preference.
func (im *importer) isBindingScore(score int) bool {
	return score < 0 || score >= infinity || im.isOptIn()
}

// findMember returns the cluster member with the given host name, or nil.
func (im *importer) findMember(host string) *node {
	for _, n := range im.nodes {
		if strings.EqualFold(n.host, host) {
			return n
		}
	}
	return nil
}

// remoteHosts returns the names of the remote and guest nodes, which are managed through pacemaker_remote.
func (im *importer) remoteHosts() (out []string) {
	for _, n := range im.cib.nodes {
		if !slices.Contains(im.nodes, n) {
			out = append(out, n.host)
		}
	}
	for _, p := range im.primitives {
		if p.usesAgent("remote") {
			out = append(out, p.id)
		} else if guest := p.meta.get("remote-node"); guest != "" {
			out = append(out, guest)
		}
	}
	return out
}

func (im *importer) isRemote(host string) bool { return slices.Contains(im.remoteHosts(), host) }

// addScores adds two scores as Pacemaker does: the sum is clamped to ±infinity, and negative infinity
// overrides positive infinity.
func addScores(a, b int) int {
	switch {
	case a <= -infinity || b <= -infinity:
		return -infinity
	case a >= infinity || b >= infinity:
		return infinity
	}
	return min(max(a+b, -infinity), infinity)
}

// applyRule adds the score of the rule r to every node for which the rule holds.
func (im *importer) applyRule(rel *relation, r *elem) {
	p := rel.location
	role := im.takeRole(rel.source, slices.Concat(r.attrs, rel.source.e.attrs), rel.a)
	if isUnpromoted(role) && rel.a.root().isPromotable() {
		p.unpromoted = true
		im.notes = append(im.notes, note{convert.Dropped, rel.source.e, r.line, "the rule for unpromoted instances",
			"picket runs a replica on every node of the group"})
		r.discard()
		return
	}
	if b := im.followedPrimary(r); b != nil {
		rel.kind, rel.b, rel.mandatory, rel.required, rel.promoted = relWith, b, true, true, true
		r.discard()
		return
	}
	p.promoted = p.promoted || isPromoted(r.get("role"))
	attr := r.get("score-attribute")
	if attr == "" {
		im.takeScore(r.attrs, reasonNodeScores)
	}
	im.approximate(r.attrs.effective("score-attribute"), reasonNodeScores)
	for _, n := range im.nodes {
		holds, unknown := im.evalRule(r, n, rel)
		s := parseScore(r.get("score"))
		if attr != "" {
			v, exists := n.attribute(attr)
			switch s = parseScore(v); {
			case im.isPingAttr(attr):
				s, p.usesPing = 0, true
			case !im.isStaticAttr(attr):
				s, unknown = 0, "the attribute "+printable(attr)
			case !exists:
				s = -infinity
			}
		}
		rel.mandatory = rel.mandatory || im.isBindingScore(s)
		switch {
		case unknown != "":
			if p.unknown = joinUnknowns(p.unknown, unknown); s >= 0 {
				p.maybeNodes = append(p.maybeNodes, n)
			}
		case holds:
			p.scores[n] = addScores(p.scores[n], s)
		}
	}
	if p.usesPing {
		im.approximate(slices.Concat(r.attrs.effective("score"), r.attrs.effective("boolean-op")), reasonPingRules)
	}
}

// followedPrimary recognizes a rule that favors the primary of SAP HANA by testing for the promotion score that
// its agents assign. It returns the promotable resource, or nil for any other rule.
func (im *importer) followedPrimary(r *elem) *resource {
	if len(r.children) != 1 || parseScore(r.get("score")) <= 0 {
		return nil
	}
	e := r.children[0]
	if resourceID, ok := strings.CutPrefix(e.get("attribute"), "master-"); ok && e.get("operation") == "eq" && e.get("value") == "150" {
		return im.byID[resourceID]
	}
	return nil
}

// joinUnknowns merges two " or "-separated lists of conditions that cannot be evaluated, sorted and without
// duplicates.
func joinUnknowns(a, b string) string {
	const or = " or "
	all := slices.Concat(strings.Split(a, or), strings.Split(b, or))
	slices.Sort(all)
	return strings.TrimPrefix(strings.Join(slices.Compact(all), or), or)
}

// evalRule reports whether the rule r holds for node n. If the result depends on conditions that the importer
// cannot evaluate, undecided describes them.
func (im *importer) evalRule(r *elem, n *node, rel *relation) (holds bool, undecided string) {
	if len(r.children) == 0 {
		return false, "a condition that is not in the input"
	}
	or := strings.EqualFold(r.attrs.takeIf(oneOf("and", "or"), "boolean-op"), "or")
	decided := false
	for _, e := range r.children {
		ok, unknown := false, ""
		e.read = true
		switch e.name {
		case "rule":
			ok, unknown = im.evalRule(e, n, rel)
		case "expression":
			ok, unknown = im.evalExpression(e, n, rel)
		default:
			e.read = e.name == "date_expression"
			if unknown = "the time"; e.read {
				e.discard()
				im.notes = append(im.notes, note{convert.Dropped, r, e.line, "the date expression", "picket has no time-based rules"})
			}
		}
		undecided = joinUnknowns(undecided, unknown)
		decided = decided || unknown == "" && ok == or
	}
	if decided {
		return or, ""
	}
	return !or, undecided
}

// attribute returns the value of a node attribute, including the built-in attributes #uname and #kind.
func (n *node) attribute(name string) (value string, exists bool) {
	switch name {
	case "#uname":
		return n.host, true
	case "#kind":
		return "cluster", true
	}
	value = n.attrs.get(name)
	return value, value != ""
}

// isStaticAttr reports whether the configuration sets the attribute on some node. Other attributes are set by
// agents at run time.
func (im *importer) isStaticAttr(name string) bool {
	return !agentStateAttr.MatchString(name) && slices.ContainsFunc(im.nodes, func(n *node) bool {
		_, exists := n.attribute(name)
		return exists
	})
}

// evalExpression evaluates an attribute expression for node n. If it cannot, unknown describes the missing
// information. The attributes of ping agents and of ethmonitor are assumed to have their healthy values,
// because picket monitors connectivity and link state itself.
func (im *importer) evalExpression(e *elem, n *node, rel *relation) (holds bool, unknown string) {
	name, op, want := e.take("attribute"), strings.ToLower(e.take("operation")), e.take("value")
	e.attrs.takeIf(oneOf("string", "number", "integer"), "type")
	e.attrs.takeIf(oneOf("literal"), "value-source")
	how := "picket has no rules, so the importer evaluated the expression once, as far as the input allows"
	if im.isPingAttr(name) {
		how = reasonPingRules
	}
	text := strings.TrimSpace(printable(name) + " " + printable(op) + " " + printable(want))
	im.notes = append(im.notes, note{convert.Mapped, rel.source.e, e.line, "'" + text + "'", how})
	have, exists := n.attribute(name)
	resourceID, promotion := strings.CutPrefix(name, "master-") // the promotion score of a resource
	switch nic := im.watchedNIC(name); {
	case im.isPingAttr(name):
		rel.location.usesPing = true
		return slices.Contains([]string{"defined", "gt", "gte", "ne"}, op) || op == "eq" && want != "0", ""
	case nic != "":
		rel.location.nic, have, exists = nic, "1", true
	case promotion && im.byID[resourceID] != nil:
		rel.b, rel.required, rel.promoted, rel.mandatory = im.byID[resourceID], true, true, true
		return false, "the promotion of " + printable(resourceID)
	case !im.isStaticAttr(name):
		return false, "the attribute " + printable(name)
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
		return exists, ""
	case "not_defined":
		return !exists, ""
	case "eq":
		return exists && c == 0, ""
	case "ne":
		return !exists || c != 0, ""
	case "lt":
		return exists && c < 0, ""
	case "lte":
		return exists && c <= 0, ""
	case "gt":
		return exists && c > 0, ""
	case "gte":
		return exists && c >= 0, ""
	}
	return false, "'" + printable(op) + "'"
}

// watchedNIC returns the network interface whose state an ethmonitor resource writes to attr, or "" if there is
// none.
func (im *importer) watchedNIC(attr string) string {
	for _, p := range im.primitives {
		if nic := p.params.get("interface"); p.usesAgent("ethmonitor") && attr == cmp.Or(p.params.get("name"), "ethmonitor-"+nic) {
			return nic
		}
	}
	return ""
}

// findAllowedNodes determines the nodes on which each primitive may run. Its scores for the node must add up to
// at least 0, and every resource that it must be colocated with must be allowed there as well.
func (im *importer) findAllowedNodes() {
	type pairKey struct {
		p *resource
		n *node
	}
	sum, maybe, anyRole := map[pairKey]int{}, map[pairKey]bool{}, map[pairKey]int{}
	for _, r := range im.relations {
		if r.kind != relLocation {
			continue
		}
		for i, p := range r.a.primitives() {
			for n, s := range r.location.scores {
				if i > 0 && s > -infinity { // a group's score applies only to its first member
					s = 0
				}
				if sum[pairKey{p, n}] = addScores(sum[pairKey{p, n}], s); !r.location.promoted {
					anyRole[pairKey{p, n}] = addScores(anyRole[pairKey{p, n}], s)
				}
			}
			for _, n := range r.location.maybeNodes {
				maybe[pairKey{p, n}] = true
			}
		}
	}
	for _, p := range im.primitives {
		for _, n := range im.nodes {
			s, named := sum[pairKey{p, n}]
			if s >= 0 && (named || !im.isOptIn()) || s > -infinity && maybe[pairKey{p, n}] {
				p.nodes = append(p.nodes, n)
			}
			if s, named := anyRole[pairKey{p, n}]; s >= 0 && (named || !im.isOptIn()) {
				p.instanceNodes = append(p.instanceNodes, n)
			}
		}
	}
	for changed := true; changed; {
		changed = false
		for _, r := range im.relations {
			if r.kind != relWith || !r.required {
				continue
			}
			for _, b := range r.b.primitives() {
				for _, a := range r.a.primitives() {
					if both := commonNodes(a.nodes, b.nodes); len(both) < len(a.nodes) && len(b.nodes) > 0 {
						a.nodes, changed = both, true
					}
				}
			}
		}
	}
}

// commonNodes returns the nodes of a that are also in b.
func commonNodes(a, b []*node) []*node {
	return slices.DeleteFunc(slices.Clone(a), func(n *node) bool { return !slices.Contains(b, n) })
}

// allowedNodes returns the nodes on which all members of the unit may run, limited to restrictedTo if that is
// set.
func (u *unit) allowedNodes() []*node {
	out := u.members[0].nodes
	for _, p := range u.members {
		out = commonNodes(out, p.nodes)
	}
	if u.restrictedTo != nil {
		return commonNodes(out, u.restrictedTo)
	}
	return out
}

// narrowUnits excludes from each unit the nodes on which the units colocated with it cannot run. Pacemaker used
// such a node only as a last resort, but picket places a group without considering its dependents. A unit keeps
// all of its nodes if it would otherwise have none to fail over to.
func (im *importer) narrowUnits() {
	links := im.links(relWith)
	influenced := func(u *unit) []*unit {
		return slices.DeleteFunc(slices.Clone(u.with), func(o *unit) bool {
			return slices.ContainsFunc(links, func(l link) bool {
				return l.a == u && l.b == o && l.source != nil && isSetAndNotTrue(l.source.e.get("influence"))
			})
		})
	}
	only := map[*unit][]*node{}
	for _, u := range im.units {
		nodes := u.allowedNodes()
		var confined []*unit
		for _, f := range im.units {
			if f.state == stateStarted && len(commonNodes(u.allowedNodes(), f.allowedNodes())) < len(u.allowedNodes()) && f.reaches(u, influenced) {
				nodes, confined = commonNodes(nodes, f.allowedNodes()), append(confined, f)
			}
		}
		if confined == nil {
			continue
		}
		barred := slices.DeleteFunc(slices.Clone(u.allowedNodes()), func(n *node) bool { return slices.Contains(nodes, n) })
		who, where := convert.JoinAnd(unitNames(confined)), convert.JoinAnd(nodeNames(barred))
		if len(nodes) < 2 {
			im.todo(u.firstLine(), "remove those nodes from its 'nodes' if the group is not useful on its own",
				"group %s can run on %s, where %s cannot follow it, because it would otherwise have no node to fail over to",
				u.name, where, who)
			continue
		}
		only[u] = nodes
		im.todo(u.firstLine(), "if the group is useful on its own, append those nodes to its 'nodes'",
			"group %s is excluded from %s, where %s cannot follow it; Pacemaker placed it there only as a last resort",
			u.name, where, who)
	}
	for u, nodes := range only {
		u.restrictedTo = nodes
	}
}

// scoreUnits sums the location scores of each unit. As in Pacemaker, a unit also takes on the preferences of
// the units that are colocated with it.
func (im *importer) scoreUnits() {
	for _, r := range im.relations {
		if r.kind != relLocation {
			continue
		}
		var counted []*unit
		for _, u := range r.a.units() {
			for _, o := range u.reachable(withEdges) {
				if o.state != u.state || slices.Contains(counted, o) {
					continue
				}
				counted = append(counted, o)
				o.usesPing = o.usesPing || r.location.usesPing
				for n, s := range r.location.scores {
					o.score[n] = addScores(o.score[n], s)
				}
			}
		}
	}
}

// separateUnits makes units with an optional anti-colocation start on different nodes, unless their location
// scores outweigh it.
func (im *importer) separateUnits() {
	var optional []link
	for _, r := range im.relations {
		if r.kind == relApart && !r.mandatory && len(r.a.units()) > 0 && len(r.b.units()) > 0 {
			if a, b := r.a.units()[0].anchors()[0], r.b.units()[0].anchors()[0]; a != b && a.state == b.state {
				optional = append(optional, link{a, b, r}, link{b, a, r})
			}
		}
	}
	for _, l := range optional {
		if im.initialNode(l.a) != im.initialNode(l.b) {
			continue
		}
		l.a.apartPenalty = map[*node]int{}
		for _, o := range optional {
			if o.a == l.a {
				l.a.apartPenalty[im.initialNode(o.b)] += o.score
			}
		}
	}
}

// initialNode returns the node on which a unit first starts.
func (im *importer) initialNode(u *unit) *node { return im.preferredNodes(u.anchors()[0])[0] }

// preferredNodes returns the nodes that may run a unit, most preferred first. If no node is allowed, it returns
// all nodes: the group then has 'start: false', but the cluster configuration still requires a node list.
func (im *importer) preferredNodes(u *unit) []*node {
	out := u.allowedNodes()
	if len(out) == 0 {
		out = slices.Clone(im.nodes)
	}
	slices.SortStableFunc(out, func(a, b *node) int { return u.score[b] + u.apartPenalty[b] - u.score[a] - u.apartPenalty[a] })
	return out
}

// failsBack reports whether Pacemaker moved the unit back to its preferred node, which it did if the score
// difference outweighed the stickiness.
func (im *importer) failsBack(u *unit) bool {
	all := im.preferredNodes(u)
	if len(all) < 2 || u.isCloned() {
		return false
	}
	stickiness := 0
	for _, p := range u.members {
		meta := slices.Concat(im.effectiveMeta(p), im.cib.properties.renamed("default-resource-stickiness", "resource-stickiness"))
		if s := meta.takeIf(isScore, "resource-stickiness"); isScore(s) {
			im.approximate(meta.effective("resource-stickiness"),
				"picket has no stickiness; a group gets 'failback: true' if its location scores outweigh its stickiness")
			stickiness = addScores(stickiness, parseScore(s))
		}
	}
	return u.score[all[0]]-u.score[all[1]] > stickiness && stickiness < infinity
}

// inheritedMeta returns the meta attributes of a resource, followed by those of the resources that contain it.
func (r *resource) inheritedMeta() (out pairs) {
	for o := r; o != nil; o = o.parent {
		out = append(out, o.meta...)
	}
	return out
}

// effectiveMeta returns all meta attributes that apply to a resource, including the defaults, in order of
// precedence.
func (im *importer) effectiveMeta(r *resource) pairs {
	return append(r.inheritedMeta(), im.cib.rscDefaults...)
}
