package state

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// OnFail returns the response to a failed health check of a resource in g.Held. The default is OnFailRestart.
func (g *Group) OnFail(id ids.Resource) string {
	for _, r := range g.Held {
		if r.ID == id && r.OnFail != "" {
			return r.OnFail
		}
	}
	return OnFailRestart
}

// RestartLimit returns how many failures within a window lead to a restart in place. The receiver may be nil,
// which yields the default.
func (g *GroupConfig) RestartLimit() Limit {
	if g == nil || g.Restarts == nil {
		return DefaultRestarts
	}
	return *g.Restarts
}

// recordFailure counts a failure of a group on a node and updates the list of failures within the restart
// window. The caller may modify the returned record.
func (c applyContext) recordFailure(name ids.Group, node ids.Node, id ids.Resource, why string) *Failure {
	g := c.mutableGroup(name)
	g.Failures = slices.Clone(g.Failures)
	i := slices.IndexFunc(g.Failures, func(f Failure) bool { return f.Node == node })
	if i < 0 {
		g.Failures = append(g.Failures, Failure{Node: node})
		slices.SortFunc(g.Failures, func(a, b Failure) int { return strings.Compare(string(a.Node), string(b.Node)) })
		i = slices.IndexFunc(g.Failures, func(f Failure) bool { return f.Node == node })
	}
	f := &g.Failures[i]
	f.Count, f.Why, f.Index = f.Count+1, clip(why), c.index
	if c.has(ruleFailuresNameResource) {
		f.Resource = ids.Resource(clip(string(id)))
	}
	if c.has(ruleTimedByEntries) {
		f.Recent = keepLast(append(slices.Clone(f.Recent), c.index), MaxRestarts+1)
	} else {
		f.Times = c.recordFailureTime(f.Times, c.s.Config.Group(name).RestartLimit().Window)
	}
	return f
}

// clearExclusion removes the failure record that excludes the owner of g, because the group has now started on
// that node.
func (c applyContext) clearExclusion(g *Group) {
	if c.has(ruleFailuresEndWhenRunning) {
		g.Failures = nilIfEmpty(
			slices.DeleteFunc(slices.Clone(g.Failures), func(f Failure) bool { return f.Node == g.Owner.Node && f.ExcludesNode() }))
	}
}

// pruneFailures removes the failure records whose window has passed since the last failure. It keeps the record
// of a failed start, because nothing suggests that the next start would succeed, and a group with failback
// would be stopped in order to try. Such a record is removed only once the group is running and has no
// failback.
func (c applyContext) pruneFailures() {
	if c.draft.isSettled() {
		return
	}
	for i := range c.s.Groups {
		if len(c.s.Groups[i].Failures) == 0 {
			continue
		}
		expired := func(f Failure) bool {
			g, gc := &c.s.Groups[i], c.s.Config.Group(c.s.Groups[i].Name)
			stays := f.Start && !(c.has(ruleFailuresEndWhenRunning) && g.Phase == PhaseStarted && gc != nil && !gc.MovesBack())
			if stays || c.has(ruleTimedByEntries) {
				return !stays && len(f.Recent) == 0
			}
			return len(f.Times) > 0 && c.isOlderThan(f.Times[len(f.Times)-1], gc.RestartLimit().Window)
		}
		if slices.ContainsFunc(c.s.Groups[i].Failures, expired) {
			g := c.mutableGroup(c.s.Groups[i].Name)
			g.Failures = slices.DeleteFunc(slices.Clone(g.Failures), expired)
			if len(g.Failures) == 0 {
				g.Failures = nil
			}
		}
	}
}
