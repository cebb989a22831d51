// Package kinds is the registry of resource types.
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

// All lists the resource types in the order in which messages name them. To add a type, write its package and
// add its Kind here.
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

// Lookup returns the kind with the given name, and false if this version of picket has no such kind.
func Lookup(name string) (kind.Kind, bool) {
	if i := slices.IndexFunc(All, func(k kind.Kind) bool { return k.Name == name }); i >= 0 {
		return All[i], true
	}
	return kind.Kind{}, false
}

// HasAdvisedTimeouts reports whether the minimum timeouts of a resource are those that its author requires,
// rather than typical values (see kind.Kind.Asks).
func HasAdvisedTimeouts(c state.ResourceConfig) bool {
	k, _ := Lookup(c.Kind())
	return k.Asks
}

// IsSingleInstance reports whether a resource is of a known kind and must run on only one node.
func IsSingleInstance(c state.ResourceConfig) bool {
	k, ok := Lookup(c.Kind())
	return ok && !c.RunsEverywhere() && (k.Shared == nil || !k.Shared(c))
}

// CanReuse reports whether a resource that was created for configuration a can also serve configuration b.
func CanReuse(a, b state.ResourceConfig) bool {
	k, _ := Lookup(a.Kind())
	return state.SameParameters(a, b) && (!k.Paced || a.Monitor == b.Monitor)
}
