package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
)

// Reasons why the options of a constraint are only approximated.
const (
	reasonWeakConstraints = "picket has no optional or weighted constraints, so this constraint is either always enforced or dropped"
	reasonPingRules       = "picket has no ping thresholds or scores: it prefers the nodes that reach the most hosts, and keeps a group " +
		"running even if no node reaches any"
	reasonNodeScores = "picket has no scores: a negative total excludes a node, and other totals only determine the order " +
		"of 'nodes' and the value of 'failback'"
)

// takeScore returns the score among the options. picket has an equivalent only for infinite scores.
func (im *importer) takeScore(options pairs, why string) int {
	text := options.takeIf(isScore, "score")
	n := parseScore(text)
	if isScore(text) && n > -infinity && n < infinity {
		im.reportApproximated(options.effective("score"), why)
	}
	return n
}

// isMandatory reports whether an ordering constraint with these options always applies. The kind option
// overrides the score, which is its older equivalent.
func (im *importer) isMandatory(options pairs) bool {
	name, mandatory := "kind", strings.EqualFold(options.get("kind"), "mandatory")
	switch kind := options.takeIf(oneOf("mandatory", "optional", "serialize"), "kind"); {
	case strings.EqualFold(kind, "serialize"):
		im.reportApproximated(options.effective("kind"),
			"picket cannot serialize actions without ordering them, so this is treated as an optional ordering constraint")
		return false
	case kind == "":
		name = "score"
		mandatory = parseScore(options.takeIf(func(s string) bool { return isScore(s) && parseScore(s) >= 0 }, "score")) != 0
	}
	if !mandatory {
		im.reportApproximated(options.effective(name), reasonWeakConstraints)
	}
	return mandatory
}

// takeRole returns the role in which a constraint refers to a resource.
func (im *importer) takeRole(c *constraint, options pairs, r *resource) string {
	special := func(role string) bool { return r.inPromotableClone() && (isPromoted(role) || isUnpromoted(role)) }
	role := options.takeIf(func(s string) bool { return strings.EqualFold(s, "started") || special(s) }, "role")
	if !special(role) {
		im.noteRolelessConstraint(c, r)
	}
	return role
}

// takeAction returns the action of a resource that an ordering constraint refers to.
func (im *importer) takeAction(c *constraint, options pairs, r *resource) string {
	special := func(action string) bool {
		return r.inPromotableClone() && slices.Contains([]string{"promote", "demote"}, strings.ToLower(action))
	}
	action := options.takeIf(func(s string) bool { return oneOf("start", "stop")(s) || special(s) }, "action")
	if !special(action) {
		im.noteRolelessConstraint(c, r)
	}
	return action
}

// noteRolelessConstraint reports a constraint that refers to all instances of a promotable resource.
func (im *importer) noteRolelessConstraint(c *constraint, r *resource) {
	if r.inPromotableClone() {
		im.notes = append(im.notes, note{convert.Mapped, c.e, c.e.line, "the reference to " + printable(r.id),
			"it covers instances in any role, but picket's groups and constraints follow the promoted instance"})
	}
}
