package pacemaker

import (
	"slices"
	"strings"
)

// runState says whether the generated configuration starts a resource, and whether the resource ran under
// Pacemaker.
type runState int

const (
	stateStarted runState = iota
	stateHeld             // it may have been running, but must not start until an administrator reviews it
	stateStopped          // it was not running under Pacemaker
)

// startDecision holds the run state of a primitive. If the primitive is not started, it also holds the reason
// and the remedy.
type startDecision struct {
	state    runState
	why, fix string
}

const startRemedy = "to start it, remove 'start: false' from its group and apply the configuration"

// markStopped sets stateStopped on the primitives that Pacemaker did not run.
func (im *importer) markStopped() {
	// If some nodes may be missing from the import, a resource with no allowed node may have run on one of
	// them.
	nowhere := startDecision{stateStopped, "the location constraints exclude every node", "set its 'nodes' and remove 'start: false'"}
	if im.noNodeList || len(im.remoteHosts()) > 0 {
		nowhere.state = stateHeld
	}
	for _, p := range im.primitives {
		switch role := im.effectiveMeta(p).takeIf(p.supportsTargetRole, "target-role"); {
		case !im.isManaged(p): // target-role has no effect on an unmanaged resource
		case isTrue(im.cib.properties.takeIf(isBoolean, "stop-all-resources")):
			p.startDecision = startDecision{stateStopped, "stop-all-resources is set", startRemedy}
		case strings.EqualFold(role, "stopped"):
			p.startDecision = startDecision{stateStopped, "target-role is Stopped", startRemedy}
		case p.root().isClone() && p.root().meta.get("clone-max") == "0":
			p.startDecision = startDecision{stateStopped, "clone-max is 0", startRemedy}
		case len(p.nodes) == 0:
			p.startDecision = nowhere
		case allNodesHave(p.nodes, "standby"):
			p.startDecision = startDecision{stateStopped, "all of its nodes are in standby mode", startRemedy}
		}
	}
	im.propagateState(stateStopped)
	for _, p := range im.primitives {
		if p.state == stateStarted && im.isNeverPromoted(p) {
			p.startDecision = startDecision{stateStopped, "it is configured not to be promoted", startRemedy}
		}
	}
}

// supportsTargetRole reports whether the importer can honor the given target-role for this primitive.
func (r *resource) supportsTargetRole(role string) bool {
	return oneOf("started")(role) || oneOf("stopped")(role) && !r.isPing() || r.inPromotableClone() && (isPromoted(role) || isUnpromoted(role))
}

// allNodesHave reports whether nodes is not empty and the boolean attribute attr is true on each of them.
func allNodesHave(nodes []*node, attr string) bool {
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n *node) bool { return !isTrue(n.attrs.get(attr)) })
}

// isNeverPromoted reports whether r is promotable but configured so that no instance is promoted.
func (im *importer) isNeverPromoted(r *resource) bool {
	return r.root().isPromotable() && (r.root().meta.get("promoted-max", "master-max") == "0" ||
		slices.ContainsFunc(r.primitives(), func(p *resource) bool { return isUnpromoted(im.effectiveMeta(p).get("target-role")) }))
}

// isManaged reports whether Pacemaker started and stopped the primitive, which it does not do in maintenance
// mode or with is-managed=false.
func (im *importer) isManaged(p *resource) bool {
	// A fence device or a ping resource is imported whether it was managed or not.
	exact := p.class != "stonith" && !p.isPing()
	is := im.effectiveMeta(p).takeIf(func(s string) bool { return isTrue(s) || oneOf("default")(s) || exact && isFalse(s) }, "is-managed")
	if is == "" || strings.EqualFold(is, "default") {
		is = im.cib.properties.takeIf(isBoolean, "is-managed-default")
	}
	own := im.effectiveMeta(p).takeIf(func(s string) bool { return isFalse(s) || exact && isTrue(s) }, "maintenance")
	all := im.cib.properties.takeIf(isBoolean, "maintenance-mode")
	return !isSetAndNotTrue(is) && !isTrue(own) && !allNodesHave(p.nodes, "maintenance") && !isTrue(all)
}

// markHeld sets stateHeld on the primitives that may have been running but that picket must not start
// automatically.
func (im *importer) markHeld() {
	const remedy = "if picket should run it, remove 'start: false' from its group"
	hold := func(r *resource, why, fix string) {
		for _, p := range r.primitives() {
			if p.state == stateStarted {
				p.startDecision = startDecision{stateHeld, why, fix}
			}
		}
	}
	for _, p := range im.primitives {
		switch {
		case im.isManaged(p):
		case isTrue(im.cib.properties.get("maintenance-mode")):
			hold(p, "the cluster is in maintenance mode", "turn off maintenance mode and import again; or, "+remedy)
		default:
			hold(p, "Pacemaker does not manage it (see is-managed and maintenance)", remedy)
		}
	}
	for _, r := range im.relations {
		switch {
		case r.kind == relTicket:
			hold(r.a, "it runs only at the site that holds the ticket "+printable(r.detail),
				"picket does not support tickets, so remove 'start: false' at only one site and switch sites manually")
		case r.kind == relLocation && r.mandatory && r.location.nonMember != "":
			hold(r.a, "it runs on "+printable(r.location.nonMember)+", which is not a cluster member",
				"add that machine as a node, list it in 'nodes', and remove 'start: false'")
		}
	}
	im.propagateState(stateHeld)
}

// propagateState gives the state s to every primitive that requires a resource in that state. A resource that
// is omitted also puts its dependents in stateHeld, because a virtual IP without its database, for example,
// would serve nothing.
func (im *importer) propagateState(s runState) {
	blocker := func(r *resource) *resource {
		for _, p := range r.primitives() {
			if s == stateStopped && p.state == stateStopped ||
				s == stateHeld && (p.disposition == dispOmitted || p.state == stateHeld && p.becomesGroupResource()) {
				return p
			}
		}
		return nil
	}
	isApplied := make([]bool, len(im.relations))
	for changed := true; changed; {
		changed = false
		for i, r := range im.relations {
			if isApplied[i] || !r.required || slices.ContainsFunc(r.oneOf, func(o *resource) bool { return blocker(o) == nil }) {
				continue
			}
			h := startDecision{state: s, fix: "to start it, resolve that dependency first, and then remove " +
				"'start: false' from its group"}
			switch b := blocker(r.b); {
			case b != nil && s == stateHeld && b.disposition == dispOmitted:
				h.why = "it depends on " + printable(b.id) + ", which was not imported"
			case b != nil:
				h.why = "it depends on " + printable(b.id) + ", which is not started"
			case s == stateStopped && r.promoted && im.isNeverPromoted(r.b):
				h.why = "it depends on " + printable(r.b.id) + ", which is configured not to be promoted"
			default:
				continue
			}
			isApplied[i] = true
			for _, a := range r.a.primitives() {
				// An unmanaged resource may be running even if its dependencies are stopped.
				if a.state != stateStopped && a.state != s && (s == stateHeld || im.isManaged(a)) {
					a.startDecision, changed = h, true
				}
			}
		}
	}
}
