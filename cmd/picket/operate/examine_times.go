package operate

import (
	"context"
	"slices"
	"sync"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// localRequiredTimes returns the minimum timeouts that the resources need on this machine. It also lists the resources whose
// timeouts may be missing or incomplete because ctx ended first.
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
		if ctx.Err() != nil {
			unread = append(unread, x.ID)
		}
	})
	return times, unread
}

// unreadTimesWarnings warns about each resource that gets the default timeouts because the nodes could not read its own in time.
// required is the result of requiredTimes.
func (e examineResults) unreadTimesWarnings(c config.Cluster, required map[ids.Resource]config.RequiredTimes) (warnings []string) {
	for _, g := range c.Config.Groups {
		for _, r := range g.Resources {
			isUnread := slices.ContainsFunc(g.Nodes, func(n ids.Node) bool { return slices.Contains(e.responses[n].UnreadTimes, r.ID) })
			if isUnread && required[r.ID].Stop == 0 && c.OmitsStopTimeout(g.Name, r) {
				d := c.DiagAtResource(r.ID)
				d.Text = "the nodes could not find out in time how long " + string(r.ID) + " needs to stop, so it gets the default stop_timeout"
				d.Fix = "apply the file again, or set stop_timeout"
				warnings = append(warnings, d.OneLine())
			}
		}
	}
	return warnings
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
