package examine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// localRequiredTimes returns the minimum timeouts that the resources need on this machine. It also lists the resources whose
// timeouts could not be read.
func (r *Examiner) localRequiredTimes(ctx context.Context, list []state.ResourceConfig) (times map[ids.Resource]config.RequiredTimes, unread []ids.Resource) {
	var mu sync.Mutex
	times = map[ids.Resource]config.RequiredTimes{}
	forEachResource(list, func(x state.ResourceConfig) {
		l, ok := r.Resources.LeastTimes(ctx, x)
		mu.Lock()
		defer mu.Unlock()
		if ok {
			times[x.ID] = l
		}
		if ok && l.Unread != "" {
			unread = append(unread, x.ID)
		}
	})
	return times, unread
}

// unknownTimeout stands in for a timeout that could not be read. It is long, because a stop that exceeds its timeout gets the
// node fenced.
const unknownTimeout = 15 * time.Minute

// applyRequiredTimes sets the timeouts that c omits to those that the nodes report in e. It asks again, with more patience, for
// those that no node has read, and refuses the file if a stop timeout is still unknown.
func (r *Examiner) applyRequiredTimes(ctx context.Context, c *config.Cluster, s state.State, e examineResults, force bool, v *examineReport) {
	required := e.requiredTimes(c.Config, s.Config)
	unread, requests := e.resourcesWithUnreadTimes(c, required), map[ids.Node]examineRequest{}
	for _, x := range unread {
		for _, n := range x.group.Nodes {
			requests[n] = examineRequest{Times: append(requests[n].Times, x.ResourceConfig), Patient: true}
		}
	}
	again, isRefused := r.queryNodes(ctx, s, requests), len(v.refusals) > 0
	late := again.requiredTimes(c.Config, state.Config{})
	for _, x := range unread {
		why := again.whyTimesUnread(x.group, x.ID)
		switch {
		case why == "":
			required[x.ID] = late[x.ID]
			continue
		case !declaresTimeouts(x.ResourceConfig):
			required[x.ID], _ = r.Resources.LeastTimes(ctx, x.ResourceConfig)
			continue
		}
		known := required[x.ID]
		required[x.ID] = config.RequiredTimes{Start: cmp.Or(known.Start, unknownTimeout), Stop: cmp.Or(known.Stop, unknownTimeout), Interval: known.Interval}
		d := c.DiagAtResource(x.ID)
		d.Text = "picket cannot find out how long " + string(x.ID) + " needs to stop (" + why + ")"
		d.Fix = "apply the file again, or add the time that it may take to the resource, such as 'stop_timeout: 5m'"
		switch {
		case known.Stop != 0 || !c.OmitsStopTimeout(x.group.Name, x.ResourceConfig) || enabledGroup(c.Config, x.group.Name) == nil:
		case force:
			d.Text += ", so it gets 15 minutes"
			v.notes = append(v.notes, d.OneLine())
		case !isRefused: // Another refusal, such as a missing agent, names the cause better.
			v.refusals = append(v.refusals, d.OneLine())
		}
	}
	tooShort, dangerouslyShort := c.ApplyRequiredTimes(required)
	v.warnings, v.dangers = append(v.warnings, tooShort...), append(v.dangers, dangerouslyShort...)
}

// resourcesWithDefaultStop returns the agents and units of the active configuration that have no stop timeout from either the
// file or a node.
func resourcesWithDefaultStop(active *state.Config) map[ids.Resource]bool {
	parse := sync.OnceValues(func() (config.Cluster, error) { return config.ParseStoredCluster("", []byte(active.Source)) })
	out := map[ids.Resource]bool{}
	for _, g := range active.Groups {
		for _, r := range g.Resources {
			if declaresTimeouts(r) && r.StopTimeout == 0 {
				file, err := parse()
				out[r.ID] = err == nil && file.OmitsStopTimeout(g.Name, r)
			}
		}
	}
	return out
}

// declaresTimeouts reports whether a resource's timeouts are read from the node. Those of other types are the same everywhere.
func declaresTimeouts(r state.ResourceConfig) bool { return r.OCF != nil || r.Systemd != nil }

// describeShortDefault returns a danger if an older version could not read the time that a resource of the active group g needs
// to stop, and left it with less. Otherwise it returns "".
func describeShortDefault(active *state.Config, g *state.GroupConfig, id ids.Resource, need time.Duration) string {
	if g.StopTimeout >= need || g.Resource(id).StopTimeout != 0 || !resourcesWithDefaultStop(active)[id] {
		return ""
	}
	return fmt.Sprintf("it may need %v to stop, but has the default stop_timeout of %v, after which the node is fenced; "+
		"apply the cluster configuration again", need, g.StopTimeout)
}

// groupResource is a resource together with its group.
type groupResource struct {
	state.ResourceConfig
	group state.GroupConfig
}

// resourcesWithUnreadTimes returns the resources for which c omits a timeout that neither a node nor the active configuration provides.
func (e examineResults) resourcesWithUnreadTimes(c *config.Cluster, required map[ids.Resource]config.RequiredTimes) (unread []groupResource) {
	for _, g := range c.Config.Groups {
		for _, r := range g.Resources {
			l := required[r.ID]
			isNeeded := l.Stop == 0 && c.OmitsStopTimeout(g.Name, r) || l.Start == 0 && c.OmitsStartTimeout(g.Name, r)
			if r.IP == nil && isNeeded && e.whyTimesUnread(g, r.ID) != "" {
				unread = append(unread, groupResource{r, g})
			}
		}
	}
	return unread
}

// whyTimesUnread explains why no node of g has reported the timeouts of a resource. It returns "" if one has.
func (e examineResults) whyTimesUnread(g state.GroupConfig, id ids.Resource) string {
	why := "none of the group's nodes responded"
	for _, n := range slices.Backward(g.Nodes) {
		switch a, responded := e.responses[n]; {
		case !responded:
		case slices.Contains(a.UnreadTimes, id):
			why = string(n) + ": " + cmp.Or(a.Times[id].Unread, "it ran out of time")
		default:
			return ""
		}
	}
	return why
}

// requiredTimes returns, for each resource, the longest times that any node requires. If a node of a group did
// not report them, the times are not reduced below those of the active configuration old, because that node may
// be the one that has the agent.
func (e examineResults) requiredTimes(c, old state.Config) map[ids.Resource]config.RequiredTimes {
	out := map[ids.Resource]config.RequiredTimes{}
	for _, a := range e.responses {
		for id, l := range a.Times {
			have := out[id]
			out[id] = config.RequiredTimes{
				Start:    max(have.Start, l.Start),
				Stop:     max(have.Stop, l.Stop),
				Interval: max(have.Interval, l.Interval),
				Asked:    have.Asked || l.Asked,
			}
		}
	}
	for _, g := range c.Groups {
		was := old.Group(g.Name)
		if was == nil {
			continue
		}
		for _, r := range was.Resources {
			isIncomplete := slices.ContainsFunc(g.Nodes, func(n ids.Node) bool {
				return e.responses[n].Times == nil || slices.Contains(e.responses[n].UnreadTimes, r.ID)
			})
			if isIncomplete && r.IP == nil &&
				slices.ContainsFunc(g.Resources, func(o state.ResourceConfig) bool { return state.SameParameters(o, r) }) {
				l := out[r.ID]
				l.Start, l.Stop = max(l.Start, r.StartTimeout), max(l.Stop, config.RemoveKillMargin(r.StopTimeout))
				if l.Interval == 0 {
					l.Interval = r.Monitor
				}
				out[r.ID] = l
			}
		}
	}
	return out
}
