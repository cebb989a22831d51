package config

import (
	"fmt"
	"slices"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
)

// RequiredTimes holds the minimum time that a resource needs to start and to stop. A zero duration means
// unknown.
type RequiredTimes struct {
	Start time.Duration `json:"start,omitempty"`
	Stop  time.Duration `json:"stop,omitempty"`
	// Interval is the recommended time between two health checks.
	Interval time.Duration `json:"interval,omitempty"`
	// Asked is true if the resource's own metadata specifies these times. Otherwise they are typical values.
	Asked bool `json:"asked,omitempty"`
	// Unread explains why the times could not be read, or is empty if they were.
	Unread string `json:"unread,omitempty"`
}

// unsetTimeouts records whether the file omits a group's start and stop timeouts, and which of the group's
// resources have no monitor interval.
type unsetTimeouts struct {
	start, stop bool
	monitor     []ids.Resource
}

// ApplyRequiredTimes sets the timeouts and monitor intervals that the file omits to the values that the
// resources require. Values that the file specifies are not changed, but the method reports each timeout that is shorter than the
// resource's metadata recommends. That is a danger if it would kill a service that is saving its data, and otherwise a warning.
func (c *Cluster) ApplyRequiredTimes(required map[ids.Resource]RequiredTimes) (warnings, dangers []string) {
	for i := range c.Config.Groups {
		g := &c.Config.Groups[i]
		if o := c.unsetTimeouts[g.Name]; o.start || o.stop || len(o.monitor) > 0 {
			g.Resources = append([]state.ResourceConfig(nil), g.Resources...)
			fillUnsetTimeouts(g, o, required)
		}
		for _, r := range g.Resources {
			if l := required[r.ID]; l.Asked {
				warnings = append(warnings, c.describeIfTooShort(r, "start_timeout", effectiveTimeout(r.StartTimeout, g.StartTimeout), l.Start)...)
				stop := c.describeIfTooShort(r, "stop_timeout", effectiveTimeout(r.StopTimeout, g.StopTimeout), l.Stop)
				if c.mayLoseDataIfKilled(g, &r) {
					dangers = append(dangers, stop...)
				} else {
					warnings = append(warnings, stop...)
				}
			}
		}
	}
	return warnings, dangers
}

// mayLoseDataIfKilled reports whether r belongs to a group with data, and is not known to keep none of its own.
func (c *Cluster) mayLoseDataIfKilled(g *state.GroupConfig, r *state.ResourceConfig) bool {
	return slices.ContainsFunc(g.Resources, HoldsData) && !IsStateless(r) && c.declarations[r.ID].data != dataDisposable
}

// OmitsStopTimeout reports whether a resource has no stop timeout, and the file sets none for its group either.
func (c *Cluster) OmitsStopTimeout(group ids.Group, r state.ResourceConfig) bool {
	return r.StopTimeout == 0 && c.unsetTimeouts[group].stop
}

// OmitsStartTimeout is like OmitsStopTimeout, for the start timeout.
func (c *Cluster) OmitsStartTimeout(group ids.Group, r state.ResourceConfig) bool {
	return r.StartTimeout == 0 && c.unsetTimeouts[group].start
}

// effectiveTimeout returns a resource's own timeout d if it is set, and otherwise its group's timeout.
func effectiveTimeout(d, group time.Duration) time.Duration {
	if d > 0 {
		return d
	}
	return group
}

func (c *Cluster) describeIfTooShort(r state.ResourceConfig, key string, have, need time.Duration) []string {
	if have >= need {
		return nil
	}
	at := c.DiagAtResource(r.ID)
	at.Text = fmt.Sprintf("the %s of %s is %s, but the agent recommends at least %s; an operation that exceeds the timeout is killed",
		key, r.ID, display.Duration(have), display.Duration(need))
	at.Fix = "remove the key, or write '" + key + ": " + display.Duration(addKillMargin(need)) + "'"
	return []string{at.OneLine()}
}

// fillUnsetTimeouts sets the unset timeouts and monitor intervals of g and its resources from required.
func fillUnsetTimeouts(g *state.GroupConfig, unset unsetTimeouts, required map[ids.Resource]RequiredTimes) {
	add := func(sum *time.Duration, d time.Duration) {
		if g.Parallel {
			*sum = max(*sum, d)
		} else {
			*sum += d
		}
	}
	var stop time.Duration
	filled := RequiredTimes{}
	for i := range g.Resources {
		r := &g.Resources[i]
		l := required[r.ID]
		if unset.start && r.StartTimeout == 0 {
			r.StartTimeout = min(l.Start, state.MaxTimeout)
			filled.Start += r.StartTimeout
		}
		if unset.stop && r.StopTimeout == 0 {
			r.StopTimeout = min(addKillMargin(l.Stop), state.MaxTimeout)
			filled.Stop += r.StopTimeout
		}
		if l.Interval > 0 && slices.Contains(unset.monitor, r.ID) {
			r.Monitor = min(max(l.Interval, minMonitorInterval), state.MaxTimeout)
		}
		add(&stop, r.StopTimeout)
	}
	if filled.Start > 0 {
		g.StartTimeout = max(g.StartTimeout, min(startTimeOf(g)+DefaultStartTimeout, state.MaxTimeout))
	}
	if filled.Stop > 0 {
		g.StopTimeout = max(g.StopTimeout, min(stop+DefaultStopTimeout, state.MaxTimeout))
	}
}

// maxKillMargin is the longest part of a stop timeout that is reserved for killing processes. A short timeout reserves its last
// quarter (see Supervisor.StopService in resources/process).
const maxKillMargin = 10 * time.Second

// addKillMargin converts the time that a stop needs into a stop timeout, rounded up to a whole second, under which processes are
// killed when that time has passed.
func addKillMargin(d time.Duration) time.Duration {
	return (d + min(d/3, maxKillMargin) + time.Second - 1).Truncate(time.Second)
}

// RemoveKillMargin returns a stop timeout without the margin that [Cluster.ApplyRequiredTimes] added for
// killing processes.
func RemoveKillMargin(d time.Duration) time.Duration { return d - min(d/4, maxKillMargin) }

// deriveGroupTimeouts raises each timeout that the group does not specify to the sum of its resources'
// timeouts, or to the longest of them for a parallel group. It applies the default monitor interval, and
// rejects a group timeout that is shorter than that of one resource. fields holds the keys that the group
// specifies.
//
// A derived stop timeout is also at least twice the longest health check timeout, because a stop may wait for a check.
func (r *clusterReader) deriveGroupTimeouts(at *yaml.Node, g *state.GroupConfig, fields map[string]field) {
	add := func(sum *time.Duration, d time.Duration) {
		if g.Parallel {
			*sum = max(*sum, d)
		} else {
			*sum += d
		}
	}
	var stop, check time.Duration
	unset := unsetTimeouts{start: fields["start_timeout"].key == nil, stop: fields["stop_timeout"].key == nil}
	for i := range g.Resources {
		res := &g.Resources[i]
		if res.Monitor == 0 {
			res.Monitor, unset.monitor = DefaultMonitor, append(unset.monitor, res.ID)
		}
		add(&stop, res.StopTimeout)
		check = max(check, res.MonitorTimeout)
		for _, d := range res.Deep {
			check = max(check, d.Timeout)
		}
	}
	r.unsetTimeouts[g.Name] = unset
	if unset.start {
		g.StartTimeout = max(g.StartTimeout, min(startTimeOf(g), time.Hour))
	}
	if unset.stop {
		g.StopTimeout = max(g.StopTimeout, min(max(stop, 2*check), time.Hour))
	}
	failIfTooShort := func(key string, have, need time.Duration, why string) {
		if have < need {
			r.fail(at, "write '"+key+": "+need.String()+"', or remove the key to derive it from the timeouts of the resources",
				"group %s has a %s of %v, which is too short for %s", g.Name, key, have, why)
		}
	}
	for _, res := range g.Resources {
		failIfTooShort("start_timeout", g.StartTimeout, res.StartTimeout, "a start of "+string(res.ID)+" of up to "+res.StartTimeout.String())
		failIfTooShort("stop_timeout", g.StopTimeout, res.StopTimeout, "a stop of "+string(res.ID)+" of up to "+res.StopTimeout.String())
	}
}

// HoldsData reports whether a resource is known to keep data.
func HoldsData(r state.ResourceConfig) bool { return r.Copies == state.Promoted || storesData(&r) }
