package pacemaker

import (
	"cmp"
	"slices"
	"strings"
)

// disposition says how a primitive is imported. The zero value is a loss, so a primitive that no step
// classifies is reported.
type disposition int

const (
	dispOmitted  disposition = iota // picket cannot run it
	dispSingle                      // it runs, or is promoted, on the active node of a group
	dispClone                       // it runs on every node of a group of clones
	dispFence                       // it becomes a fence device
	dispPing                        // it is a ping agent, which 'connectivity' replaces
	dispUnneeded                    // only Pacemaker needed it
)

// classifyPrimitives sets the disposition of every primitive. uncloneSingleNodeClones may later change dispClone to
// dispSingle.
func (im *importer) classifyPrimitives() {
	for _, p := range im.primitives {
		why, isLoss := p.exclusionReason()
		switch {
		case p.root().kind == "bundle":
			p.exclusion = "it runs in a container of the bundle " + printable(p.root().id)
		case p.class == "stonith":
			p.disposition = dispFence
			im.fenceResources = append(im.fenceResources, p)
		case p.isPing():
			p.disposition = dispPing
		case why != "" && !isLoss:
			p.disposition, p.exclusion = dispUnneeded, why
		case why != "":
			p.exclusion = why
		case p.root().isClone():
			im.classifyCloned(p)
		default:
			p.disposition = dispSingle
		}
	}
}

// classifyCloned sets the disposition of a primitive that is part of a clone.
func (im *importer) classifyCloned(p *resource) {
	clone := p.root()
	most := clone.meta.get("promoted-max", "master-max")
	switch dual := most != "" && parseScore(most) > 1; {
	case p.isDRBD() && dual && !im.hasSingleWriter(clone):
		p.exclusion = "DRBD is primary on both nodes for a cluster file system, and " + reasonDLM
	case p.isDRBD() && im.isStackedDRBD(clone):
		p.exclusion = "it is stacked on another DRBD resource, so it has no replica on every node. With DRBD 9, add the " +
			"other site as a third node of that resource"
	case p.isDRBD() && dual:
		im.noteUnsafe(clone.line, "remove 'allow-two-primaries' from its file in /etc/drbd.d",
			"%s was primary on both nodes although its contents allow only one writer, so a second mount would have "+
				"corrupted it; it is now primary only on the node that uses it", printable(clone.id))
		p.disposition = dispSingle
	case clone.isPromotable() && dual:
		p.exclusion = reasonMultiPrimary
	case clone.isPromotable() && (p.class != "ocf" || p.isAddress() || p.usesAgent("Filesystem")):
		p.exclusion = "it is part of a promotable clone, but its agent does not support promotion. Put it in a separate clone"
	case clone.isPromotable(), p.isDRBD():
		p.disposition = dispSingle
	case p.isAddress() && isTrue(p.params.get("unique_clone_address")):
		p.exclusion = "each of its instances had a separate address from a range (unique_clone_address). Add one group for each address"
	case p.isAddress() && isTrue(clone.meta.get("globally-unique")):
		p.exclusion = "current kernels no longer support sharing one address among several nodes (CLUSTERIP). Give each " +
			"node its own virtual IP in a separate group and publish all of them in DNS, or use a load balancer"
	case clone.meta.get("clone-max") == "1":
		p.disposition = dispSingle
	case p.isAddress():
		im.noteUnsafe(clone.line, "", "%s configured the same address on every node at once; now only one node has it", printable(clone.id))
		p.disposition = dispSingle
	case p.startRank() <= rankMount && !strings.Contains(p.params.get("device"), ":/") && !strings.HasPrefix(p.params.get("device"), "//"):
		p.exclusion = "it activates a disk or mounts a file system on every node, but picket does that on only one node. " +
			"Configure it on each node instead (/etc/fstab or a systemd unit)"
	case parseScore(cmp.Or(clone.meta.get("clone-node-max"), "1")) > 1 && isTrue(clone.meta.get("globally-unique")):
		p.exclusion = "it ran several instances on one node, but picket runs one instance of a clone per node. Define a " +
			"separate resource for each instance"
	default:
		p.disposition = dispClone
	}
}

// isStackedDRBD reports whether a DRBD resource runs only where another DRBD resource is primary.
func (im *importer) isStackedDRBD(disk *resource) bool {
	return slices.ContainsFunc(im.relations, func(r *relation) bool {
		return r.gatesStart && r.a.root() == disk && slices.ContainsFunc(r.b.primitives(), (*resource).isDRBD)
	})
}

// hasSingleWriter reports whether some resources are colocated with the disk, and each of them runs on only one
// node at a time.
func (im *importer) hasSingleWriter(disk *resource) bool {
	users := 0
	for _, r := range im.relations {
		if r.source == nil || r.kind != relWith || r.b.root() != disk {
			continue
		}
		if users++; r.a.root().isClone() {
			return false
		}
	}
	return users > 0
}

// hasDisposition reports whether any primitive of r has the given disposition.
func (r *resource) hasDisposition(f disposition) bool {
	return slices.ContainsFunc(r.primitives(), func(p *resource) bool { return p.disposition == f })
}

// uncloneSingleNodeClones turns a clone into a regular resource if a mandatory colocation ties it to a resource
// that runs on only one node.
func (im *importer) uncloneSingleNodeClones() {
	colocations := map[*resource][]*relation{}
	for _, r := range im.relations {
		if r.source != nil && r.kind == relWith && r.required {
			colocations[r.a.root()] = append(colocations[r.a.root()], r)
		}
	}
	sorted := im.sortedResources()
	for changed := true; changed; {
		changed = false
		for _, c := range sorted {
			bound := func(r *relation) bool {
				return r.b.hasDisposition(dispSingle) && (r.promoted || !r.b.root().isPromotable())
			}
			if !c.hasDisposition(dispClone) || !slices.ContainsFunc(colocations[c], bound) {
				continue
			}
			for _, p := range c.primitives() {
				if p.disposition == dispClone {
					p.disposition, changed = dispSingle, true
				}
			}
			im.noteMapped(c.line, "", "%s is imported as a regular resource, because a colocation constraint limited the "+
				"clone to one instance", printable(c.id))
		}
	}
}

// sortedResources returns the top-level resources, sorted by ID.
func (im *importer) sortedResources() []*resource {
	return slices.SortedFunc(slices.Values(im.cib.resources), func(a, b *resource) int { return cmp.Compare(a.id, b.id) })
}
