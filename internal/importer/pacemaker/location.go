package pacemaker

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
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

// addLocationRelations adds the relations of a location constraint (see pcmk_sched_location.c in Pacemaker 3.0).
func (im *importer) addLocationRelations(c *constraint) {
	subjects := im.constraintSubjects(c)
	if len(subjects) == 0 {
		c.e.markReported() // constraintVerdict reports that it had no effect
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
			c.e.markReported()
		case isUnpromoted(role) && r.root().isPromotable():
			rel.location.unpromoted = true
			c.e.markReported()
		case c.e.hasChild("lifetime"):
			c.e.markReported()
			rel.location.unknown, rel.mandatory = "the time", im.isBindingScore(s)
		case host == "":
			for _, k := range c.e.takeChildren("rule") {
				im.applyRule(&rel, k)
			}
		case im.findMember(host) != nil:
			im.takeScore(c.e.attrs, reasonNodeScores)
			rel.location.scores[im.findMember(host)], rel.mandatory = s, im.isBindingScore(s)
		default:
			c.e.markReported()
			rel.location.nonMember, rel.mandatory = host, s > 0 && im.isRemote(host)
		}
		im.addRelation(rel)
	}
}

// isOptInCluster reports whether the cluster has symmetric-cluster=false, in which case a resource runs only on the
// nodes that its location constraints name.
func (im *importer) isOptInCluster() bool {
	return isSetAndNotTrue(im.cib.properties.takeIf(isBoolean, "symmetric-cluster"))
}

// isBindingScore reports whether a location score determines where a resource may run, rather than only
// expressing a preference.
func (im *importer) isBindingScore(score int) bool {
	return score < 0 || score >= infinity || im.isOptInCluster()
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
		r.markReported()
		return
	}
	if b := im.hanaPrimaryFavoredBy(r); b != nil {
		rel.kind, rel.b, rel.mandatory, rel.required, rel.promoted = relWith, b, true, true, true
		r.markReported()
		return
	}
	p.promoted = p.promoted || isPromoted(r.get("role"))
	attr := r.get("score-attribute")
	if attr == "" {
		im.takeScore(r.attrs, reasonNodeScores)
	}
	im.reportApproximated(r.attrs.effective("score-attribute"), reasonNodeScores)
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
			if p.unknown = mergeUndecidedConditions(p.unknown, unknown); s >= 0 {
				p.maybeNodes = append(p.maybeNodes, n)
			}
		case holds:
			p.scores[n] = addScores(p.scores[n], s)
		}
	}
	if p.usesPing {
		im.reportApproximated(slices.Concat(r.attrs.effective("score"), r.attrs.effective("boolean-op")), reasonPingRules)
	}
}

// hanaPrimaryFavoredBy recognizes a rule that favors the primary of SAP HANA by testing for the promotion score that
// its agents assign. It returns the promotable resource, or nil for any other rule.
func (im *importer) hanaPrimaryFavoredBy(r *elem) *resource {
	if len(r.children) != 1 || parseScore(r.get("score")) <= 0 {
		return nil
	}
	e := r.children[0]
	if resourceID, ok := strings.CutPrefix(e.get("attribute"), "master-"); ok && e.get("operation") == "eq" && e.get("value") == "150" {
		return im.byID[resourceID]
	}
	return nil
}

// mergeUndecidedConditions merges two " or "-separated lists of conditions that cannot be evaluated, sorted and without
// duplicates.
func mergeUndecidedConditions(a, b string) string {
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
				e.markReported()
				im.notes = append(im.notes, note{convert.Dropped, r, e.line, "the date expression", "picket has no time-based rules"})
			}
		}
		undecided = mergeUndecidedConditions(undecided, unknown)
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
