// Package kinds lists the kinds of resources.
package kinds

import (
	"slices"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/drbd"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/follow"
	"github.com/picket-ha/picket/resources/ip"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/ocf"
	"github.com/picket-ha/picket/resources/postgresql"
	"github.com/picket-ha/picket/resources/script"
	"github.com/picket-ha/picket/resources/systemd"
)

// All are the kinds of resources, in the order in which messages name them. A new one is a package and a line here.
var All = []kind.Kind{
	ip.Kind,
	filesystem.Kind,
	systemd.Kind,
	script.Kind,
	ocf.Kind,
	postgresql.Kind,
	follow.Kind,
	drbd.Kind,
}

// Lookup is the kind of a name; false for one that this version does not have.
func Lookup(name string) (kind.Kind, bool) {
	if i := slices.IndexFunc(All, func(k kind.Kind) bool { return k.Name == name }); i >= 0 {
		return All[i], true
	}
	return kind.Kind{}, false
}

// HasAdvisedTimeouts reports whether the least time of a resource is what its author asks for.
func HasAdvisedTimeouts(c state.ResourceConfig) bool {
	k, _ := Lookup(c.Kind())
	return k.Asks
}

// IsSingleInstance reports whether a resource is one that this version knows, and that runs on one node only.
func IsSingleInstance(c state.ResourceConfig) bool {
	k, ok := Lookup(c.Kind())
	return ok && !c.RunsEverywhere() && (k.Shared == nil || !k.Shared(c))
}

// CanReuse reports whether one resource, made once, serves two configurations.
func CanReuse(a, b state.ResourceConfig) bool {
	k, _ := Lookup(a.Kind())
	return state.SameParameters(a, b) && (!k.Paced || a.Monitor == b.Monitor)
}
