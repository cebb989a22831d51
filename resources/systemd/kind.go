package systemd

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// Kind is the resource kind for systemd service units.
var Kind = kind.Kind{
	Name:    "systemd",
	Keys:    keys.Specs(),
	Read:    func(e *clusterfile.Entry, c *state.ResourceConfig) { keys.Read(e, c) },
	Running: isRunning,
	ReadLog: readJournal,
	Process: describeProcess,
	New: func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
		return New(Options{ID: c.ID, Unit: c.Systemd.Unit, Clone: c.Copies == state.Cloned, Logger: on.Log})
	},
}

var keys = clusterfile.Keys[state.ResourceConfig]{
	{
		Name: "systemd", Default: clusterfile.Required,
		Doc:   "A systemd unit. A name without a suffix refers to a service.",
		Value: clusterfile.Custom(schema.Text, readUnit),
	},
}

func readUnit(e *clusterfile.Entry, f clusterfile.Field, res *state.ResourceConfig) {
	s, ok := e.Text(f, "systemd", "the unit name with its suffix, such as nginx.service")
	if !ok {
		return
	}
	s = withDefaultSuffix(s)
	e.FailIfError(f.Val, CheckUnit(s))
	res.ID, res.Systemd = ids.Resource("systemd:"+s), &state.SystemdResource{Unit: s}
}

// unitTypes lists the valid suffixes of a unit name (see systemd.unit(5)).
var unitTypes = []string{
	"service",
	"socket",
	"device",
	"mount",
	"automount",
	"swap",
	"target",
	"path",
	"timer",
	"slice",
	"scope",
}

// withDefaultSuffix appends ".service" to a name without a unit type, as systemctl does. For example, both
// "nginx" and "php8.2-fpm" get the suffix.
func withDefaultSuffix(s string) string {
	if s == "" || slices.Contains(unitTypes, s[strings.LastIndexByte(s, '.')+1:]) {
		return s
	}
	return s + ".service"
}
