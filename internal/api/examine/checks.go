package examine

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// addCheckProbes asks the nodes to try the health checks that c adds or changes. Preconditions are omitted, because
// their examination includes a probe.
//
// A check of a service is tried only on the active node. If the group has none, it is tried on all its nodes,
// because someone else may have started the service on any of them.
func addCheckProbes(requests map[ids.Node]examineRequest, c state.Config, s state.State) {
	for _, gc := range c.Groups {
		old, g := enabledGroup(s.Config, gc.Name), s.Group(gc.Name)
		for _, r := range gc.Resources {
			if !r.IsCheck() || r.Check.Precondition || enabledGroup(c, gc.Name) == nil {
				continue
			}
			for _, n := range gc.Nodes {
				runsElsewhere := g != nil && g.Epoch != 0 && g.Owner.Node != n && !r.RunsEverywhere()
				if q := requests[n]; !hadResource(old, n, r) && !runsElsewhere && len(q.Probes) < maxExaminedResources {
					q.Probes = append(q.Probes, r)
					requests[n] = q
				}
			}
		}
	}
}

// reportFailedProbes adds a warning to v for each check that fails although its service should be up. running holds the
// groups that are running although the cluster has not started them.
func (e examineResults) reportFailedProbes(c config.Cluster, s state.State, running map[ids.Group]ids.Node, v *examineReport) {
	for _, gc := range c.Config.Groups {
		active, held := running[gc.Name], gc.Resources
		g := s.Group(gc.Name)
		started := g != nil && g.Phase == state.PhaseStarted
		if started {
			active, held = g.Owner.Node, g.Held
		}
		// A service that this configuration adds or changes is not running yet.
		if active == "" || slices.ContainsFunc(state.ResourcesToStop(gc.Resources, held), func(r state.ResourceConfig) bool { return !r.IsCheck() }) {
			continue
		}
		for _, r := range gc.Resources {
			for _, n := range gc.Nodes {
				why := e.responses[n].Probes[r.ID]
				if _, reported := e.responses[n].Resources[r.ID]; why == "" || reported || n != active && !r.RunsEverywhere() {
					continue
				}
				d := c.DiagAtResource(r.ID)
				d.Text, d.Fix = fmt.Sprintf("on %s: the check fails: %s", n, why), describeFailedProbe(gc.Name, r, started)
				v.warnings = append(v.warnings, d.OneLine())
			}
		}
	}
}

// describeFailedProbe returns the consequence of applying the failing check r to group g, which is running. started is
// set if the cluster has started the group.
func describeFailedProbe(g ids.Group, r state.ResourceConfig, started bool) string {
	switch {
	case r.RunsEverywhere():
		return fmt.Sprintf("group %s will avoid that node, and cannot start or move while the check fails on every node", g)
	case started || r.OnFail == state.OnFailIgnore:
		return fmt.Sprintf("group %s keeps running, but is not protected by this check until it passes", g)
	}
	return fmt.Sprintf("picket will treat the running group %s as failed, which interrupts its service; correct the check first", g)
}
