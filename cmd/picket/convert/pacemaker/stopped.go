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

const toStart = "to start it, take 'start: false' out of its group and apply the file"

// findStopped finds what Pacemaker did not run.
func (im *importer) findStopped() {
	// Where machines are missing here, a resource without a node may have run on one of them.
	nowhere := halt{stopped, "the locations leave it no node", "write its 'nodes', and take 'start: false' out"}
	if im.guessed || len(im.remotes()) > 0 {
		nowhere.state = held
	}
	for _, p := range im.primitives {
		switch role := im.meta(p, "target-role"); {
		case !im.managed(p): // target-role means nothing to it
		case yes(im.cib.properties.get("stop-all-resources")):
			p.halt = halt{stopped, "stop-all-resources is set", toStart}
		case strings.EqualFold(role, "stopped"):
			p.halt = halt{stopped, "target-role is Stopped", toStart}
		case p.top().isClone() && p.top().meta.get("clone-max") == "0":
			p.halt = halt{stopped, "clone-max is 0", toStart}
		case len(p.nodes) == 0:
			p.halt = nowhere
		case allHave(p.nodes, "standby"):
			p.halt = halt{stopped, "all of its nodes are on standby", toStart}
		}
	}
	im.spread(stopped)
	for _, p := range im.primitives {
		if p.state == started && im.neverPromoted(p) {
			p.halt = halt{stopped, "it is not to be promoted", toStart}
		}
	}
}

// allHave reports whether there are nodes, and each has an attribute switched on.
func allHave(nodes []*node, attr string) bool {
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n *node) bool { return !yes(n.attrs.get(attr)) })
}

// neverPromoted reports whether all instances of a promotable resource stay unpromoted.
func (im *importer) neverPromoted(r *resource) bool {
	return r.top().promotable() && (r.top().meta.get("promoted-max", "master-max") == "0" ||
		slices.ContainsFunc(r.all(), func(p *resource) bool { return isUnpromoted(im.meta(p, "target-role")) }))
}

// managed reports whether Pacemaker started and stopped a primitive.
func (im *importer) managed(p *resource) bool {
	is := im.meta(p, "is-managed")
	if is == "" || strings.EqualFold(is, "default") {
		is = im.cib.properties.get("is-managed-default")
	}
	return !no(is) && !yes(im.meta(p, "maintenance")) && !allHave(p.nodes, "maintenance") &&
		!yes(im.cib.properties.get("maintenance-mode"))
}

// findHeld finds what may have run there, and must not simply be started here.
func (im *importer) findHeld() {
	const look = "where picket is to run it, take 'start: false' out of its group"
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
			hold(p, "the cluster is in maintenance mode", "import the configuration as it is without that mode; or, "+look)
		default:
			hold(p, "Pacemaker does not manage it (is-managed, maintenance)", look)
		}
	}
	for _, r := range im.relations {
		switch {
		case r.kind == ticket:
			hold(r.a, "it runs at the site that has the ticket "+show(r.what),
				"picket knows no tickets: take 'start: false' out at one site only, and move it by hand")
		case r.kind == at && r.mandatory && r.place.stranger != "":
			hold(r.a, "it runs on "+show(r.place.stranger)+", which is no member",
				"make that a node, name it in 'nodes', and take 'start: false' out")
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
			h := halt{state: s, fix: "to start it, see to that first, and take 'start: false' out of its group"}
			switch b := lacks(r.b); {
			case b != nil && s == held && b.fate == leftOut:
				h.why = "it needs " + show(b.id) + ", which is left out"
			case b != nil:
				h.why = "it needs " + show(b.id) + ", which is not started"
			case s == stopped && r.promoted && im.neverPromoted(r.b):
				h.why = "it needs " + show(r.b.id) + ", which is not to be promoted"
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
