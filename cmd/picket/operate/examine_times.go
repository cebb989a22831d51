package operate

import (
	"context"
	"slices"
	"sync"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// localRequiredTimes returns the minimum timeouts that the resources need on this machine.
func (r *Examiner) localRequiredTimes(ctx context.Context, list []state.ResourceConfig) map[ids.Resource]config.RequiredTimes {
	var mu sync.Mutex
	out := map[ids.Resource]config.RequiredTimes{}
	forEachResource(list, func(x state.ResourceConfig) {
		if l, ok := r.Resources.LeastTimes(ctx, x); ok {
			mu.Lock()
			defer mu.Unlock()
			out[x.ID] = l
		}
	})
	return out
}

// requiredTimes returns, for each resource, the longest times that any node requires. If a node of a group did
// not report any, the times are not reduced below those of the active configuration old, because that node may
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
		if was == nil || !slices.ContainsFunc(g.Nodes, func(n ids.Node) bool { return e.responses[n].Times == nil }) {
			continue
		}
		for _, r := range was.Resources {
			if r.IP == nil &&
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
