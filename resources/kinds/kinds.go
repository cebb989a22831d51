// Package kinds is the registry of resource types.
package kinds

import (
	"reflect"
	"slices"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/drbd"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/follow"
	"github.com/picket-ha/picket/resources/internal/check"
	"github.com/picket-ha/picket/resources/internal/pgbouncer"
	"github.com/picket-ha/picket/resources/internal/storage"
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
	pgbouncer.Kind,
	storage.DiskKind,
	storage.VolumeGroupKind,
}

// PoolGuard is the part of the pgbouncer type that runs on every node.
type PoolGuard = pgbouncer.Guard

// Checks lists the kinds of built-in health checks. They run as resources, but the cluster configuration lists them
// under 'checks' instead of 'resources'.
var Checks = check.Kinds

// DefaultCheckTimeout is the time allowed for a probe whose entry does not set one.
const DefaultCheckTimeout = check.DefaultTimeout

// CheckScheduleKeys are the keys that all kinds of checks have. They require state.ResourceConfig.Check to be set.
var CheckScheduleKeys = check.ScheduleKeys

// Lookup returns the resource type or the kind of check with the given name, and false if this version of picket has
// no such kind.
func Lookup(name string) (kind.Kind, bool) {
	for _, list := range [][]kind.Kind{All, Checks} {
		if i := slices.IndexFunc(list, func(k kind.Kind) bool { return k.Name == name }); i >= 0 {
			return list[i], true
		}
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

// Reuse adapts r, which was created for configuration a, to configuration b. It returns false, and leaves r unchanged, if
// r must be replaced instead.
func Reuse(r resources.Resource, a, b state.ResourceConfig) bool {
	if s, ok := r.(resources.IntervalSetter); ok && !a.IsCheck() && state.SameParameters(a, b) {
		s.SetMonitorInterval(b.Monitor)
		return true
	}
	return CanReuse(a, b)
}

// CanReuse reports whether a resource that was created for configuration a can also serve configuration b.
func CanReuse(a, b state.ResourceConfig) bool {
	if a.IsCheck() { // A check also uses its schedule and its policy.
		return reflect.DeepEqual(a, b)
	}
	k, _ := Lookup(a.Kind())
	return state.SameParameters(a, b) && (!k.Paced || a.Monitor == b.Monitor)
}
