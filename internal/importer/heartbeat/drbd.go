package heartbeat

import (
	"path"
	"slices"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// isScript reports whether the resource is a script with one of the given base names.
func (r resource) isScript(names ...string) bool {
	return r.Conf.Script != nil && slices.Contains(names, path.Base(r.Conf.Script.Path))
}

// drbdDevice returns the DRBD device that the resource uses, or "" if it uses none.
func (r resource) drbdDevice() string {
	var words []string
	switch c := r.Conf; {
	case c.Filesystem != nil:
		words = []string{c.Filesystem.Device}
	case c.OCF != nil: // a mount by the Filesystem agent, whose first parameter is the device
		words = []string{c.OCF.Params[0].Value}
	case c.Script != nil:
		words = c.Script.Args
	}
	if i := slices.IndexFunc(words, convert.IsDRBDDevice); i >= 0 {
		return words[i]
	}
	return ""
}

// auditDRBD reports resources that use DRBD although no 'drbd' resource precedes them in their own group or in
// a colocated one.
func (im *importer) auditDRBD() {
	promoted := map[*group]bool{} // keyed by the anchor group
	for _, g := range im.groups {
		for _, r := range g.resources {
			switch {
			case promoted[g.colocationRoot()]:
			case r.isScript("drbdupper", "drbdlinks", "datadisk"): // drbdupper names the stacked resource, not the one below it
				im.NoteUnmanagedDRBD("haresources", g.line, r.spec)
			case r.drbdDevice() != "":
				im.NoteUnmanagedDRBD("haresources", g.line, r.drbdDevice())
			case r.Conf.Copies != state.Promoted:
				continue
			}
			promoted[g.colocationRoot()] = true
		}
	}
}

// reliesOnDRBD reports whether g gets 'proof: replication', because it failed over without any fencing.
func (im *importer) reliesOnDRBD(g *group) bool {
	return im.isUnfencedPair() && convert.DRBDCanProtect(g.convertedResources())
}

func (im *importer) isUnfencedPair() bool {
	return im.cf.stonithCount == 0 && im.cf.watchdog == "" && len(im.cf.nodes) == 2
}

func (g *group) convertedResources() (list []convert.Resource) {
	for _, r := range g.resources {
		list = append(list, r.Resource)
	}
	return list
}

func (im *importer) needsFencing() bool {
	return len(im.groups) == 0 || slices.ContainsFunc(im.groups, func(g *group) bool { return !im.reliesOnDRBD(g) })
}
