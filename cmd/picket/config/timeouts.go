package config

import (
	"fmt"
	"slices"
	"time"

	"github.com/goccy/go-yaml/ast"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// RequiredTimes is the shortest time that a resource needs for a start and for a stop; zero where that is not known.
type RequiredTimes struct {
	Start time.Duration `json:"start,omitempty"`
	Stop  time.Duration `json:"stop,omitempty"`
	// Interval is the time between two checks.
	Interval time.Duration `json:"interval,omitempty"`
	// Asked says that the resource's own metadata names these times. Otherwise they are usual values.
	Asked bool `json:"asked,omitempty"`
}

// unsetTimeouts says which times of a group the file leaves open, and of which resources the time between two checks.
type unsetTimeouts struct {
	start, stop bool
	monitor     []ids.Resource
}

// ApplyRequiredTimes sets the times that the file leaves open to what the resources need. Times in the file stay as they are; a
// warning names those that are shorter than the resource's own metadata asks for.
func (c *Cluster) ApplyRequiredTimes(required map[ids.Resource]RequiredTimes) (warnings []string) {
	for i := range c.Config.Groups {
		g := &c.Config.Groups[i]
		if o := c.unsetTimeouts[g.Name]; o.start || o.stop || len(o.monitor) > 0 {
			g.Resources = append([]state.ResourceConfig(nil), g.Resources...)
			fillUnsetTimeouts(g, o, required)
		}
		for _, r := range g.Resources {
			if l := required[r.ID]; l.Asked {
				warnings = append(warnings, c.warnIfTooShort(r, "start_timeout", effectiveTimeout(r.StartTimeout, g.StartTimeout), l.Start)...)
				warnings = append(warnings, c.warnIfTooShort(r, "stop_timeout", effectiveTimeout(r.StopTimeout, g.StopTimeout), l.Stop)...)
			}
		}
	}
	return warnings
}

func effectiveTimeout(d, group time.Duration) time.Duration {
	if d > 0 {
		return d
	}
	return group
}

func (c *Cluster) warnIfTooShort(r state.ResourceConfig, key string, have, need time.Duration) []string {
	if have >= need {
		return nil
	}
	at := c.AtResource(r.ID)
	at.Text = fmt.Sprintf("the %s of %s is %s, but the agent recommends at least %s; an operation that exceeds the timeout is killed",
		key, r.ID, formatDuration(have), formatDuration(need))
	at.Fix = "remove the key, or write '" + key + ": " + formatDuration(addKillMargin(need)) + "'"
	return []string{at.Head()}
}

// fillUnsetTimeouts sets the open times of one group and of its resources.
func fillUnsetTimeouts(g *state.GroupConfig, unset unsetTimeouts, required map[ids.Resource]RequiredTimes) {
	add := func(sum *time.Duration, d time.Duration) {
		if g.Parallel {
			*sum = max(*sum, d)
		} else {
			*sum += d
		}
	}
	var start, stop time.Duration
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
		add(&start, r.StartTimeout)
		add(&stop, r.StopTimeout)
	}
	if filled.Start > 0 {
		g.StartTimeout = max(g.StartTimeout, min(start+DefaultStartTimeout, state.MaxTimeout))
	}
	if filled.Stop > 0 {
		g.StopTimeout = max(g.StopTimeout, min(stop+DefaultStopTimeout, state.MaxTimeout))
	}
}

// addKillMargin makes a stop_timeout of the time that a stop needs: the last quarter is for killing (resources/process,
// StopService).
func addKillMargin(d time.Duration) time.Duration {
	return (d*4/3 + time.Second - 1).Truncate(time.Second)
}

// RemoveKillMargin takes the margin away again that Allow has added to a stop_timeout.
func RemoveKillMargin(d time.Duration) time.Duration { return d * 3 / 4 }

// deriveGroupTimeouts sets the timeouts that a group does not name to the sum of its resources' ones, or to the longest for a
// parallel group. Nodes that do not know log format 8 refuse a stop_timeout below twice the longest check.
func (r *clusterReader) deriveGroupTimeouts(at ast.Node, g *state.GroupConfig, seen map[string]bool) {
	add := func(sum *time.Duration, d time.Duration) {
		if g.Parallel {
			*sum = max(*sum, d)
		} else {
			*sum += d
		}
	}
	var start, stop, check time.Duration
	unset := unsetTimeouts{start: !seen["start_timeout"], stop: !seen["stop_timeout"]}
	for i := range g.Resources {
		res := &g.Resources[i]
		if res.Monitor == 0 {
			res.Monitor, unset.monitor = DefaultMonitor, append(unset.monitor, res.ID)
		}
		add(&start, res.StartTimeout)
		add(&stop, res.StopTimeout)
		check = max(check, res.MonitorTimeout)
		for _, d := range res.Deep {
			check = max(check, d.Timeout)
		}
	}
	r.unsetTimeouts[g.Name] = unset
	if !seen["start_timeout"] {
		g.StartTimeout = max(g.StartTimeout, min(start, time.Hour))
	}
	if !seen["stop_timeout"] {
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
