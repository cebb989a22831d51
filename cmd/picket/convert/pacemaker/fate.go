package pacemaker

import (
	"cmp"
	"slices"
	"strings"
)

// fate is what becomes of a primitive. The zero value is a loss, so that nothing can be forgotten in silence.
type fate int

const (
	leftOut    fate = iota // picket cannot run it
	once                   // it is a resource of a group; of a promotable one, the owner has the promoted instance
	everywhere             // it is a clone in a group of clones
	device                 // it is a fence device
	pinger                 // it counts the hosts that a node reaches
	needless               // it served Pacemaker alone
)

// decideFates decides what each primitive becomes. A clone may still turn out to run once: see takeClones.
func (im *importer) decideFates() {
	for _, p := range im.primitives {
		why, missed := p.unusedWhy()
		switch {
		case p.top().kind == "bundle":
			p.reason = "it runs in a container of the bundle " + show(p.top().id)
		case p.class == "stonith":
			p.fate = device
			im.devices = append(im.devices, p)
		case p.isPing():
			p.fate = pinger
		case why != "" && !missed:
			p.fate, p.reason = needless, why
		case why != "":
			p.reason = why
		case p.top().isClone():
			im.decideInstance(p)
		default:
			p.fate = once
		}
	}
}

// decideInstance decides what becomes of a primitive that ran on several nodes at once.
func (im *importer) decideInstance(p *resource) {
	clone := p.top()
	most := clone.meta.get("promoted-max", "master-max")
	switch dual := most != "" && score(most) > 1; {
	case p.isDRBD() && dual && !im.oneWriter(clone):
		p.reason = "DRBD is primary on both nodes for a cluster file system, and " + needsDLM
	case p.isDRBD() && im.stacked(clone):
		p.reason = "it is stacked on another DRBD resource, so it has no replica on every node. With DRBD 9, add the " +
			"other site as a third node of that resource"
	case p.isDRBD() && dual:
		im.unsafe(clone.line, "remove 'allow-two-primaries' from its file in /etc/drbd.d",
			"%s was primary on both nodes although its contents allow only one writer, so a second mount would have "+
				"corrupted it; it is now primary only on the node that uses it", show(clone.id))
		p.fate = once
	case clone.promotable() && dual:
		p.reason = manyPrimaries
	case clone.promotable() && (p.class != "ocf" || p.isAddress() || p.is("Filesystem")):
		p.reason = "it is part of a promotable clone, but its agent does not support promotion. Put it in a separate clone"
	case clone.promotable(), p.isDRBD():
		p.fate = once
	case p.isAddress() && yes(clone.meta.get("globally-unique")):
		p.reason = "current kernels no longer support sharing one address among several nodes (CLUSTERIP). Give each " +
			"node its own virtual IP in a separate group and publish all of them in DNS, or use a load balancer"
	case clone.meta.get("clone-max") == "1":
		p.fate = once
	case p.isAddress():
		im.unsafe(clone.line, "", "%s configured the same address on every node at once; now only one node has it", show(clone.id))
		p.fate = once
	case p.rank() <= rankMount && !strings.Contains(p.params.get("device"), ":/") && !strings.HasPrefix(p.params.get("device"), "//"):
		p.reason = "it activates a disk or mounts a file system on every node, but picket does that on only one node. " +
			"Configure it on each node instead (/etc/fstab or a systemd unit)"
	case score(cmp.Or(clone.meta.get("clone-node-max"), "1")) > 1 && yes(clone.meta.get("globally-unique")):
		p.reason = "it ran several instances on one node, but picket runs one instance of a clone per node. Define a " +
			"separate resource for each instance"
	default:
		p.fate = everywhere
	}
}

// stacked reports whether a resource of DRBD is up only where another one is primary.
func (im *importer) stacked(disk *resource) bool {
	return slices.ContainsFunc(im.relations, func(r *relation) bool {
		return r.raises && r.a.top() == disk && slices.ContainsFunc(r.b.all(), (*resource).isDRBD)
	})
}

// oneWriter reports whether everything on a disk runs on one node at a time.
func (im *importer) oneWriter(disk *resource) bool {
	users := 0
	for _, r := range im.relations {
		if r.of == nil || r.kind != with || r.b.top() != disk {
			continue
		}
		if users++; r.a.top().isClone() {
			return false
		}
	}
	return users > 0
}

// has reports whether a primitive of a resource has the fate.
func (r *resource) has(f fate) bool {
	return slices.ContainsFunc(r.all(), func(p *resource) bool { return p.fate == f })
}

// takeClones lets the clones run once that were bound to something that does.
func (im *importer) takeClones() {
	for again := true; again; {
		again = false
		for _, c := range im.sorted() {
			bound := func(r *relation) bool {
				return r.of != nil && r.kind == with && r.needs && r.a.top() == c && r.b.has(once) &&
					(r.promoted || !r.b.top().promotable())
			}
			if !c.has(everywhere) || !slices.ContainsFunc(im.relations, bound) {
				continue
			}
			for _, p := range c.all() {
				if p.fate == everywhere {
					p.fate, again = once, true
				}
			}
			im.mapped(c.line, "", "%s is imported as a regular resource, because a colocation constraint limited the "+
				"clone to one instance", show(c.id))
		}
	}
}

// sorted are the resources that are inside no other, by their names.
func (im *importer) sorted() []*resource {
	return slices.SortedFunc(slices.Values(im.cib.resources), func(a, b *resource) int { return cmp.Compare(a.id, b.id) })
}
