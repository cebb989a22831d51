package pacemaker

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// locationInfo is what a location says of the nodes.
type locationInfo struct {
	scores   map[*node]int // of the nodes that it is about
	usesPing bool          // a rule asks how many hosts a node reaches
	nic      string        // a rule asks whether this NIC has a carrier
	// unknown is what a rule asks that cannot be known here, and maybe are the nodes that such a rule may be in favour of.
	unknown    string
	maybeNodes []*node
	// nonMember is a machine that it names, and that is no member.
	nonMember string
	// unpromoted is set if it is about instances that are not promoted.
	unpromoted bool
	// promoted is set if it is about the promoted one alone.
	promoted bool
}

// isFromDRBDHandler reports whether crm-fence-peer.sh has left a location, to keep a copy of DRBD with old data from promotion.
func (c *constraint) isFromDRBDHandler() bool {
	return strings.HasPrefix(c.e.get("id"), "drbd-fence-by-")
}

// relateLocation makes the relations of a location (pcmk_sched_location.c of Pacemaker 3.0).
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

// isOptIn reports whether a resource runs only on the nodes that a location names for it.
func (im *importer) isOptIn() bool {
	return isSetAndNotTrue(im.cib.properties.takeIf(isBoolean, "symmetric-cluster"))
}

// isBindingScore reports whether a score says where a resource may run, and not merely where it likes to.
func (im *importer) isBindingScore(score int) bool {
	return score < 0 || score >= infinity || im.isOptIn()
}

// findMember finds a member of the cluster by its name.
func (im *importer) findMember(host string) *node {
	for _, n := range im.nodes {
		if strings.EqualFold(n.host, host) {
			return n
		}
	}
	return nil
}

// remoteHosts are the machines that pacemaker_remote made nodes.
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

// applyRule adds the score of a rule to the nodes for which it holds.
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

// followedPrimary is the resource whose promoted instance a rule is in favour of, by the score that the agents of SAP HANA
// give to their primary; nil for any other rule.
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

// joinUnknowns joins two lists of things that cannot be known here.
func joinUnknowns(a, b string) string {
	const or = " or "
	all := slices.Concat(strings.Split(a, or), strings.Split(b, or))
	slices.Sort(all)
	return strings.TrimPrefix(strings.Join(slices.Compact(all), or), or)
}

// evalRule reports whether a rule holds for a node. why is what cannot be known here, if that decides.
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

// attribute is the value that a node has of an attribute.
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

// isStaticAttr reports whether the configuration gives some node an attribute. Agents set others while they run.
func (im *importer) isStaticAttr(name string) bool {
	return !agentStateAttr.MatchString(name) && slices.ContainsFunc(im.nodes, func(n *node) bool {
		_, exists := n.attribute(name)
		return exists
	})
}

// evalExpression compares an attribute of a node. What a ping agent or an ethmonitor counts is taken as it is if all is
// well: picket watches both itself.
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
	resourceID, promotion := strings.CutPrefix(name, "master-") // the score by which Pacemaker promotes a resource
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

// watchedNIC is the NIC whose state an ethmonitor writes to an attribute, "" if none does.
func (im *importer) watchedNIC(attr string) string {
	for _, p := range im.primitives {
		if nic := p.params.get("interface"); p.usesAgent("ethmonitor") && attr == cmp.Or(p.params.get("name"), "ethmonitor-"+nic) {
			return nic
		}
	}
	return ""
}

// findAllowedNodes gives each primitive the nodes on which it may run: those on which its scores add up to 0 or more, and on
// which all may run that it has to be with.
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
				if i > 0 && s > -infinity { // the score of a group is that of its first member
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

// commonNodes are the nodes that are in both lists.
func commonNodes(a, b []*node) []*node {
	return slices.DeleteFunc(slices.Clone(a), func(n *node) bool { return !slices.Contains(b, n) })
}

// allowedNodes are those on which all members of a unit may run.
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

// narrowUnits keeps each unit off the nodes to which those that are with it cannot follow: Pacemaker went there only
// when no other was left, and picket places a group without asking its followers. A unit that would have no node to
// fail over to keeps all.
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

// scoreUnits adds up the scores of the nodes for each unit. As in Pacemaker, a unit heeds the wishes of those that
// follow it.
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

// separateUnits lets units that wished to be apart begin on different nodes, unless their locations weigh more.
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

// initialNode is the node on which a unit begins.
func (im *importer) initialNode(u *unit) *node { return im.preferredNodes(u.anchors()[0])[0] }

// preferredNodes are the nodes that may own a unit, the most preferred first. One that may run nowhere has 'start: false', and
// the cluster file wants nodes all the same.
func (im *importer) preferredNodes(u *unit) []*node {
	out := u.allowedNodes()
	if len(out) == 0 {
		out = slices.Clone(im.nodes)
	}
	slices.SortStableFunc(out, func(a, b *node) int { return u.score[b] + u.apartPenalty[b] - u.score[a] - u.apartPenalty[a] })
	return out
}

// failsBack reports whether a unit went back to the node that it prefers: its score there outweighs its stickiness.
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

// effectiveMeta returns all meta attributes that apply to a resource, including the defaults, in order of precedence.
func (im *importer) effectiveMeta(r *resource) pairs {
	return append(r.inheritedMeta(), im.cib.rscDefaults...)
}
