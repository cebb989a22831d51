package heartbeat

import (
	"path"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/consensus/state"
)

// isScript reports whether the resource is a script with one of the names.
func (r resource) isScript(names ...string) bool {
	return r.Conf.Script != nil && slices.Contains(names, path.Base(r.Conf.Script.Path))
}

// drbdDevice is the device of DRBD that a resource uses, "" for none.
func (r resource) drbdDevice() string {
	var words []string
	switch c := r.Conf; {
	case c.Filesystem != nil:
		words = []string{c.Filesystem.Device}
	case c.OCF != nil: // a mount that is left to the agent; the device is its first parameter
		words = []string{c.OCF.Params[0].Value}
	case c.Script != nil:
		words = c.Script.Args
	}
	if i := slices.IndexFunc(words, convert.IsDRBDDevice); i >= 0 {
		return words[i]
	}
	return ""
}

// auditDRBD finds what uses DRBD on a node where no 'drbd' comes before it.
func (im *importer) auditDRBD() {
	promoted := map[*group]bool{} // by the group that leads
	for _, g := range im.groups {
		for _, r := range g.resources {
			switch {
			case promoted[g.anchor()]:
			case r.isScript("drbdupper", "drbdlinks", "datadisk"): // drbdupper names its own resource, and not the one below
				im.NoteUnmanagedDRBD("haresources", g.line, r.spec)
			case r.drbdDevice() != "":
				im.NoteUnmanagedDRBD("haresources", g.line, r.drbdDevice())
			case r.Conf.Copies != state.Promoted:
				continue
			}
			promoted[g.anchor()] = true
		}
	}
}
