package state

import (
	"fmt"
	"slices"
	"time"
)

// MaxMonitorDepth is the greatest depth of a health check, and MaxDeepMonitors is the largest number of deep
// health checks per resource.
const (
	MaxMonitorDepth = 100
	MaxDeepMonitors = 8
)

// checkRestarts validates the group's restart limit and the on_fail settings of its resources.
func checkRestarts(g *GroupConfig) error {
	if l := g.Restarts; l != nil && (l.Count < 0 || l.Count > MaxRestarts || l.Window <= 0 || l.Window > MaxRestartWindow) {
		return fmt.Errorf("group %s: restarts must be 0 to %d within at most %v", g.Name, MaxRestarts, MaxRestartWindow)
	}
	for _, r := range g.Resources {
		switch r.OnFail {
		case "", OnFailRestart, OnFailMove, OnFailStop, OnFailFence, OnFailIgnore:
		default:
			return fmt.Errorf("group %s: on_fail of resource %s has the invalid value %q", g.Name, r.ID, r.OnFail)
		}
	}
	return nil
}

// MaxRestartWindow is the longest valid Window in GroupConfig.Restarts.
const MaxRestartWindow = 7 * 24 * time.Hour

// hasLongMonitorTimeout reports whether a health check may take more than half of the group's stop timeout. Before
// format 8, a stop waited for a running health check, so such a configuration was refused.
func hasLongMonitorTimeout(g *GroupConfig) bool {
	return slices.ContainsFunc(g.Resources, func(r ResourceConfig) bool {
		return r.MonitorTimeout > g.StopTimeout/2 ||
			slices.ContainsFunc(r.Deep, func(d DeepMonitor) bool { return d.Timeout > g.StopTimeout/2 })
	})
}

// checkOperationTimeouts validates the timeouts and deep health checks of a resource. Its start and stop
// timeouts must not exceed the group's.
func checkOperationTimeouts(g *GroupConfig, r *ResourceConfig) error {
	for _, t := range []struct {
		what    string
		d, most time.Duration
		of      string
	}{
		{"start_timeout", r.StartTimeout, g.StartTimeout, "group's start_timeout"},
		{"stop_timeout", r.StopTimeout, g.StopTimeout, "group's stop_timeout"},
		{"monitor timeout", r.MonitorTimeout, MaxTimeout, "maximum timeout"},
	} {
		if t.d < 0 || t.d > t.most {
			return fmt.Errorf("group %s: the %s of resource %s is %v, which exceeds the %s of %v", g.Name, t.what, r.ID, t.d, t.of, t.most)
		}
	}
	if len(r.Deep) > MaxDeepMonitors {
		return fmt.Errorf("group %s: resource %s has %d deep checks: at most %d are accepted", g.Name, r.ID, len(r.Deep), MaxDeepMonitors)
	}
	for i, d := range r.Deep {
		switch {
		case d.Depth < 1 || d.Depth > MaxMonitorDepth || d.Interval <= 0 || d.Interval > MaxTimeout:
			return fmt.Errorf("group %s: a deep check of resource %s needs a depth of 1 to %d and an interval of at most %v", g.Name, r.ID, MaxMonitorDepth, MaxTimeout)
		case d.Timeout < 0 || d.Timeout > MaxTimeout:
			return fmt.Errorf("group %s: the timeout of the check of depth %d of resource %s is %v: at most %v is accepted",
				g.Name, d.Depth, r.ID, d.Timeout, MaxTimeout)
		case slices.ContainsFunc(r.Deep[:i], func(o DeepMonitor) bool { return o.Depth == d.Depth }):
			return fmt.Errorf("group %s: resource %s has two checks of depth %d", g.Name, r.ID, d.Depth)
		}
	}
	return nil
}
