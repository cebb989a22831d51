package pacemaker

import (
	"slices"
	"strings"
)

// runState says whether the cluster file starts a resource.
type runState int

const (
	started runState = iota
	held             // it ran there, or may have, and must not start before a person has looked at it
	stopped          // it did not run there
)

// halt is why a resource is not started.
type halt struct {
	state    runState
	why, fix string
}

const toStart = "to start it, remove 'start: false' from its group and apply the configuration"

// findStopped finds what Pacemaker did not run.
func (im *importer) findStopped() {
	// Where machines are missing here, a resource without a node may have run on one of them.
	nowhere := halt{stopped, "the location constraints exclude every node", "set its 'nodes' and remove 'start: false'"}
	if im.guessed || len(im.remotes()) > 0 {
		nowhere.state = held
	}
	for _, p := range im.primitives {
		switch role := im.meta(p).takeIf(p.supportsTargetRole, "target-role"); {
		case !im.managed(p): // target-role means nothing to it
		case yes(im.cib.properties.takeIf(isBoolean, "stop-all-resources")):
			p.halt = halt{stopped, "stop-all-resources is set", toStart}
		case strings.EqualFold(role, "stopped"):
			p.halt = halt{stopped, "target-role is Stopped", toStart}
		case p.top().isClone() && p.top().meta.get("clone-max") == "0":
			p.halt = halt{stopped, "clone-max is 0", toStart}
		case len(p.nodes) == 0:
			p.halt = nowhere
		case allHave(p.nodes, "standby"):
			p.halt = halt{stopped, "all of its nodes are in standby mode", toStart}
		}
	}
	im.spread(stopped)
	for _, p := range im.primitives {
		if p.state == started && im.neverPromoted(p) {
			p.halt = halt{stopped, "it is configured not to be promoted", toStart}
		}
	}
}

// supportsTargetRole reports whether the import gives a primitive the role.
func (r *resource) supportsTargetRole(role string) bool {
	return oneOf("started")(role) || oneOf("stopped")(role) && !r.isPing() || r.promotes() && (isPromoted(role) || isUnpromoted(role))
}

// allHave reports whether there are nodes, and each has an attribute switched on.
func allHave(nodes []*node, attr string) bool {
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n *node) bool { return !yes(n.attrs.get(attr)) })
}

// neverPromoted reports whether all instances of a promotable resource stay unpromoted.
func (im *importer) neverPromoted(r *resource) bool {
	return r.top().promotable() && (r.top().meta.get("promoted-max", "master-max") == "0" ||
		slices.ContainsFunc(r.all(), func(p *resource) bool { return isUnpromoted(im.meta(p).get("target-role")) }))
}

// managed reports whether Pacemaker started and stopped a primitive.
func (im *importer) managed(p *resource) bool {
	// A fence device or a ping resource is imported whether it was managed or not.
	exact := p.class != "stonith" && !p.isPing()
	is := im.meta(p).takeIf(func(s string) bool { return yes(s) || oneOf("default")(s) || exact && isFalse(s) }, "is-managed")
	if is == "" || strings.EqualFold(is, "default") {
		is = im.cib.properties.takeIf(isBoolean, "is-managed-default")
	}
	own := im.meta(p).takeIf(func(s string) bool { return isFalse(s) || exact && yes(s) }, "maintenance")
	all := im.cib.properties.takeIf(isBoolean, "maintenance-mode")
	return !no(is) && !yes(own) && !allHave(p.nodes, "maintenance") && !yes(all)
}

// findHeld finds what may have run there, and must not simply be started here.
func (im *importer) findHeld() {
	const look = "if picket should run it, remove 'start: false' from its group"
	hold := func(r *resource, why, fix string) {
		for _, p := range r.all() {
			if p.state == started {
				p.halt = halt{held, why, fix}
			}
		}
	}
	for _, p := range im.primitives {
		switch {
		case im.managed(p):
		case yes(im.cib.properties.get("maintenance-mode")):
			hold(p, "the cluster is in maintenance mode", "turn off maintenance mode and import again; or, "+look)
		default:
			hold(p, "Pacemaker does not manage it (see is-managed and maintenance)", look)
		}
	}
	for _, r := range im.relations {
		switch {
		case r.kind == ticket:
			hold(r.a, "it runs only at the site that holds the ticket "+show(r.what),
				"picket does not support tickets, so remove 'start: false' at only one site and switch sites manually")
		case r.kind == at && r.mandatory && r.place.stranger != "":
			hold(r.a, "it runs on "+show(r.place.stranger)+", which is not a cluster member",
				"add that machine as a node, list it in 'nodes', and remove 'start: false'")
		}
	}
	im.spread(held)
}

// spread gives a state to all that needs something in that state. What is left out holds those that need it: an address
// without its database would answer for nobody.
func (im *importer) spread(s runState) {
	lacks := func(r *resource) *resource {
		for _, p := range r.all() {
			if s == stopped && p.state == stopped ||
				s == held && (p.fate == leftOut || p.state == held && p.runs()) {
				return p
			}
		}
		return nil
	}
	for again := true; again; {
		again = false
		for _, r := range im.relations {
			if !r.needs || slices.ContainsFunc(r.oneOf, func(o *resource) bool { return lacks(o) == nil }) {
				continue
			}
			h := halt{state: s, fix: "to start it, resolve that dependency first, and then remove " +
				"'start: false' from its group"}
			switch b := lacks(r.b); {
			case b != nil && s == held && b.fate == leftOut:
				h.why = "it depends on " + show(b.id) + ", which was not imported"
			case b != nil:
				h.why = "it depends on " + show(b.id) + ", which is not started"
			case s == stopped && r.promoted && im.neverPromoted(r.b):
				h.why = "it depends on " + show(r.b.id) + ", which is configured not to be promoted"
			default:
				continue
			}
			for _, a := range r.a.all() {
				// What Pacemaker does not manage may run whatever it needs.
				if a.state != stopped && a.state != s && (s == held || im.managed(a)) {
					a.halt, again = h, true
				}
			}
		}
	}
}
